package together

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"ayder/backup/objstore"
)

const (
	rudeRequests = 12 // that one spell of rudeness hits; then it is over by itself
	stallMax     = 80 * time.Millisecond
	overtakenMax = 4 // a late request arrives after up to so many others
)

var errNoAnswer = fmt.Errorf("%w: no answer", objstore.ErrUnavailable)

// manner is how a place treats a request.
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

// place is the store of one continuous backup. Unlike a disk, it can be rude, and be copied in an instant.
type place struct {
	random      *rand.Rand
	counts      *counts
	ignoresOnce bool // like a store without conditional writes

	mu       sync.Mutex
	objects  map[string]object
	read     map[string]bool // the names that Get has found; only a snapshot notes them
	capacity int             // bytes; 0: no limit
	offline  bool
	manner   manner
	rudeFor  int // requests
	late     []lateRequest
}

type lateRequest struct {
	after  int // so many more requests
	effect func() error
}

// snapshot is a polite place with the objects of this moment.
func (p *place) snapshot() *place {
	p.mu.Lock()
	defer p.mu.Unlock()
	return &place{objects: maps.Clone(p.objects), read: map[string]bool{}}
}

// locked runs a function that looks at the place or changes it.
func (p *place) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// open is called when a node starts. What its last run has sent arrives first: without conditional writes, no writer
// can protect itself from requests that it knows nothing of.
func (p *place) open() objstore.Store {
	p.locked(func() { p.deliver(overtakenMax) })
	return p
}

// behave ends all rudeness.
func (p *place) behave() {
	p.locked(func() {
		p.capacity = 0
		p.offline = false
		p.rudeFor = 0
		p.deliver(overtakenMax)
	})
}

// deliver lets the late requests arrive that have waited for no more than so many others.
func (p *place) deliver(requests int) {
	for i := range p.late {
		p.late[i].after -= requests
		if p.late[i].after <= 0 {
			_ = p.late[i].effect() // nobody waits for the answer
		}
	}
	p.late = slices.DeleteFunc(p.late, func(r lateRequest) bool { return r.after <= 0 })
}

func (p *place) usedBytes() (size int) {
	for _, o := range p.objects {
		size += len(o.data)
	}
	return size
}

func (p *place) nextManner() (m manner) {
	p.locked(func() {
		if p.offline {
			m = fails
		} else if p.rudeFor > 0 && p.random.IntN(2) == 0 {
			m = p.manner
			p.rudeFor--
			p.counts.add("requests that the store was rude to", 1)
		}
	})
	return m
}

// request runs an effect under the lock, or does not.
func (p *place) request(ctx context.Context, effect func() error) error {
	m := p.nextManner()
	if m == stalls {
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(p.random.Int64N(int64(stallMax)))):
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch m {
	case fails:
		return pick(p.random, errNoAnswer, errors.New("access denied"))
	case arrivesLate:
		p.late = append(p.late, lateRequest{1 + p.random.IntN(overtakenMax), effect})
		return errNoAnswer
	}
	err := effect()
	p.deliver(1)
	if m == losesAnswer {
		return errNoAnswer
	}
	return err
}

func (p *place) Put(ctx context.Context, name string, data []byte, once bool) error {
	data = bytes.Clone(data)
	return p.request(ctx, func() error {
		if _, there := p.objects[name]; there && once && !p.ignoresOnce {
			return objstore.ErrExists
		}
		if p.capacity > 0 && p.usedBytes()+len(data) > p.capacity {
			return syscall.ENOSPC
		}
		p.objects[name] = object{data: data}
		return nil
	})
}

func (p *place) Get(ctx context.Context, name string) ([]byte, error) {
	var data []byte // a late request sets it when the caller has gone
	err := p.request(ctx, func() error {
		switch o, there := p.objects[name]; {
		case !there:
			return objstore.ErrNotFound
		case o.archived:
			return objstore.ErrArchived
		case p.read != nil:
			p.read[name] = true
		}
		data = p.objects[name].data
		return nil
	})
	if err != nil {
		return nil, err
	}
	return bytes.Clone(data), nil
}

// List asks for two pages, so it can fail halfway.
func (p *place) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) error {
	var entries []objstore.Entry
	if err := p.request(ctx, func() error {
		for path, o := range p.objects {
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
			if err := p.request(ctx, func() error { return nil }); err != nil {
				return err
			}
		}
		if err := visit(e); err != nil {
			return err
		}
	}
	return nil
}

func (p *place) Delete(ctx context.Context, name string) error {
	return p.request(ctx, func() error {
		delete(p.objects, name)
		return nil
	})
}
