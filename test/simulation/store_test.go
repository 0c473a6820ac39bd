//go:build sim

package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"

	"ayder/backup"
	"ayder/backup/archive/archivetest"
	"ayder/backup/objstore"
	"ayder/internal/clock"
)

const overtakenMax = 4 // a late request arrives after up to so many others

var errNoAnswer = fmt.Errorf("%w: no answer", objstore.ErrUnavailable)

// manner is how a store treats a request.
type manner int

const (
	serves manner = iota
	fails
	stalls
	losesAnswer // the request has its effect
	arrivesLate // the request fails, and has its effect after later ones
)

// object is never changed, only replaced, so a snapshot shares it.
type object struct {
	data     []byte
	archived bool
}

// store is the bucket of one continuous backup. Unlike a disk, it can be rude, and be copied in an instant.
type store struct {
	objstore.Store // nil: what a backup never calls

	objects  map[string]object
	latency  time.Duration   // each way
	puts     clock.Alarm     // is rung when an upload begins, if somebody waits
	read     map[string]bool // the names that Get has found
	capacity int             // bytes; 0: no limit
	manner   manner          // of every other request
	late     []lateRequest

	// What its backup is held to.
	log      string     // the id of the log that it belongs to, once that is known
	promised uint64     // the highest index with which it has said that it is healthy
	landmark landmark   // an earlier state that it must still have
	moments  []landmark // what was applied at some times since it was first healthy
	doubted  bool       // somebody has harmed it, and it has not got over that yet
	harmed   bool       // at any time, so that earlier states may be lost
}

type lateRequest struct {
	after  int // so many more requests
	effect func() error
}

func newStore() *store {
	return (&store{objects: map[string]object{}}).snapshot(between(time.Millisecond, 100*time.Millisecond))
}

// snapshot is a polite store with the objects of this moment.
func (s *store) snapshot(latency time.Duration) *store {
	return &store{
		objects: maps.Clone(s.objects), latency: latency, puts: make(clock.Alarm),
		read: map[string]bool{}, harmed: s.harmed,
	}
}

// deliver lets the late requests arrive that have waited for no more than so many others.
func (s *store) deliver(requests int) {
	for i := range s.late {
		s.late[i].after -= requests
		if s.late[i].after <= 0 {
			_ = s.late[i].effect() // nobody waits for the answer
		}
	}
	s.late = slices.DeleteFunc(s.late, func(r lateRequest) bool { return r.after <= 0 })
}

func (s *store) usedBytes() (size int) {
	for _, o := range s.objects {
		size += len(o.data)
	}
	return size
}

// request runs an effect, or does not.
func (s *store) request(ctx context.Context, effect func() error) error {
	m, wait := pick(serves, s.manner), s.latency
	if m == stalls {
		wait = between(time.Second, faultMax)
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(wait):
	}
	switch m {
	case fails:
		return pick(errNoAnswer, errors.New("access denied"))
	case arrivesLate:
		s.late = append(s.late, lateRequest{1 + rand.N(overtakenMax), effect})
		return errNoAnswer
	}
	err := effect()
	s.deliver(1)
	time.Sleep(s.latency)
	if m == losesAnswer {
		return errNoAnswer
	}
	return err
}

func (s *store) Put(ctx context.Context, name string, data []byte, once bool) error {
	data = bytes.Clone(data)
	s.puts.Ring()
	return s.request(ctx, func() error {
		if _, there := s.objects[name]; there && once {
			return objstore.ErrExists
		}
		if s.capacity > 0 && s.usedBytes()+len(data) > s.capacity {
			return syscall.ENOSPC
		}
		s.objects[name] = object{data: data}
		return nil
	})
}

func (s *store) Get(ctx context.Context, name string) ([]byte, error) {
	var data []byte // a late request sets it when the caller has gone
	err := s.request(ctx, func() error {
		switch o, there := s.objects[name]; {
		case !there:
			return objstore.ErrNotFound
		case o.archived:
			return objstore.ErrArchived
		}
		data, s.read[name] = s.objects[name].data, true
		return nil
	})
	if err != nil {
		return nil, err
	}
	return bytes.Clone(data), nil
}

func (s *store) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	return archivetest.RangeOf(ctx, s.Get, name, off, n)
}

// List asks for two pages, so it can fail halfway.
func (s *store) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) error {
	var entries []objstore.Entry
	if err := s.request(ctx, func() error {
		for path, o := range s.objects {
			if name, within := strings.CutPrefix(path, folder+"/"); within && name > after {
				entries = append(entries, objstore.Entry{Name: name, Archived: o.archived})
			}
		}
		return nil
	}); err != nil {
		return err
	}
	for i, e := range entries {
		if i > 0 && i == len(entries)/2 {
			if err := s.request(ctx, func() error { return nil }); err != nil {
				return err
			}
		}
		if err := visit(e); err != nil {
			return err
		}
	}
	return nil
}

func (s *store) Delete(ctx context.Context, name string) error {
	return s.request(ctx, func() error {
		delete(s.objects, name)
		return nil
	})
}

// onBackup turns a fault to a node that has a continuous backup.
func onBackup(do func(*node, time.Duration)) func(*node, time.Duration) {
	return func(n *node, d time.Duration) { do(pick(n.site.backedUp()...), d) }
}

func beRude(n *node, d time.Duration) {
	s := n.store
	s.manner = pick(fails, stalls, losesAnswer, arrivesLate)
	time.AfterFunc(d, func() { s.manner = serves })
}

func fillStore(n *node, d time.Duration) {
	s := n.store
	s.capacity = s.usedBytes() + 1 + rand.N(200_000)
	time.AfterFunc(d, func() { s.capacity = 0 })
}

// cutPowerInUpload does so just before or after an object has arrived.
func cutPowerInUpload(n *node, d time.Duration) {
	for range 1 + rand.N(3) {
		select {
		case <-n.store.puts:
		case <-time.After(2 * backupEvery):
		}
	}
	time.Sleep(rand.N(2 * n.store.latency))
	if !n.w.truce {
		n.w.troubleFor(d)
		n.crash(true, d)
	}
}

// harmStore empties a store, or harms an object that the newest state needs. The backup's word does not count until
// it has noticed that, but it must then mend it. Earlier states may stay lost.
func harmStore(n *node, _ time.Duration) {
	n.awaitBackup()
	s, before := n.store, n.store.snapshot(0)
	if _, err := restoreTo(newDisk(), before, backup.Target{}); err != nil {
		n.w.found("the healthy backup of %s does not restore: %v", n.name, err)
	}
	needed := slices.Sorted(maps.Keys(before.read))
	name := needed[min(rand.N(len(needed)), rand.N(len(needed)))] // blobs are few, and sort first
	o, how := s.objects[name], pick("deleted", "archived", "changed", "deleted with all steps", "deleted with all")
	if oneIn(4) {
		how = "deleted with all steps" // The others seldom break the chain.
	}
	n.w.note("%s in the store of %s is %s", name, n.name, how)
	switch how {
	case "deleted":
		delete(s.objects, name)
	case "archived":
		s.objects[name] = object{o.data, true}
	case "changed":
		data := bytes.Clone(o.data)
		data[rand.N(len(data))] ^= 1 << rand.N(8)
		s.objects[name] = object{data: data}
	case "deleted with all steps":
		maps.DeleteFunc(s.objects, func(other string, _ object) bool {
			return other == name || strings.HasPrefix(other, "steps/")
		})
	default:
		clear(s.objects)
	}
	s.doubted, s.harmed = true, true
	n.awaitBackup()
	s.doubted = false
}
