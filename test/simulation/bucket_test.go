//go:build sim

package simulation

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"ayder/backup/objstore"
	"ayder/test/testkit/sim"
)

// bucket is the store of tiered topics, which all nodes share. A request that is on its way arrives even if its sender
// has died or given up.
type bucket struct {
	objects map[string][]byte // whose bytes are never changed
	latency time.Duration     // each way

	versioned bool
	old       []oldVersion // oldest first
	serial    int          // of the last of them

	manner      manner // of one request in rudeOneIn
	rudeOneIn   int
	frozenUntil time.Time
	holdPut     chan struct{} // if set, the next Put of a file fails, and arrives when this is closed
	holdClaim   chan struct{} // likewise, of a claim
	liesOneIn   int           // of the files are answered, and lost or stored damaged; 0: none

	slowFiles map[string]time.Time // before which no read of them is answered

	// These leave out the claims, at which a leader looks all the time.
	requests, puts int // that were sent
	underWay       int
}

// oldVersion is what a bucket with versioning keeps of an object that was replaced or deleted.
type oldVersion struct {
	objstore.Version
	data  []byte
	file  *tierFile // nil unless it is a server's file
	since time.Time
}

func newBucket(latency time.Duration) *bucket {
	return &bucket{objects: map[string][]byte{}, latency: latency, rudeOneIn: 1}
}

func (b *bucket) names() []string { return slices.Sorted(maps.Keys(b.objects)) }

// request runs an effect, or does not. The effect is told whether its sender has stopped waiting for it.
func (b *bucket) request(ctx context.Context, name string, hold chan struct{}, effect func(late bool) error) error {
	counts := 1
	if isClaim(name) {
		counts = 0
	}
	b.requests += counts
	m, way := serves, b.latency
	sender := sim.Current()
	if oneIn(b.rudeOneIn) {
		m = b.manner
	}
	if m == stalls || m == arrivesLate {
		way = between(time.Second/4, faultMax)
	}
	answer := make(chan error, 1)
	if m == fails || m == arrivesLate || hold != nil {
		time.AfterFunc(b.latency, func() { answer <- pick(errNoAnswer, errors.New("access denied")) })
	}
	if m != fails {
		b.underWay += counts
		sim.Outside(func() {
			b.travel(way, hold)
			givenUp := m == arrivesLate || hold != nil
			err := effect(givenUp || ctx.Err() != nil || sender.Dead())
			b.underWay -= counts
			time.Sleep(b.latency)
			if m == losesAnswer {
				err = errNoAnswer
			}
			if !givenUp {
				answer <- err
			}
		})
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-answer:
		return err
	}
}

func (b *bucket) travel(way time.Duration, hold chan struct{}) {
	if hold != nil {
		<-hold
	}
	time.Sleep(way)
	for time.Now().Before(b.frozenUntil) {
		time.Sleep(time.Until(b.frozenUntil))
	}
}

// store replaces an object, or with nil deletes it. It must come before the model learns of a new file.
func (t *tiering) store(b *bucket, name string, data []byte) {
	keep := func(v oldVersion) {
		b.serial++
		v.Name, v.ID = name, fmt.Sprint(b.serial)
		v.since = time.Now()
		b.old = append(b.old, v)
	}
	if b.versioned && b.objects[name] != nil {
		keep(oldVersion{data: b.objects[name], file: t.files[name]})
	}
	if data != nil {
		b.objects[name] = data
		return
	}
	delete(b.objects, name)
	if b.versioned {
		keep(oldVersion{Version: objstore.Version{Marker: true}})
	}
}

// dropVersion brings an object back if only this marker has hidden it.
func (t *tiering) dropVersion(b *bucket, name, id string) {
	b.old = slices.DeleteFunc(b.old, func(v oldVersion) bool { return v.Name == name && v.ID == id })
	for i, v := range slices.Backward(b.old) {
		if v.Name != name {
			continue
		}
		if !v.Marker && b.objects[name] == nil {
			t.note("an old version of %s comes back", name)
			b.objects[name], b.old = v.data, slices.Delete(b.old, i, i+1)
			if v.file != nil {
				t.files[name] = v.file
			}
		}
		return
	}
}

// bucketClient is a node's objstore.Store. The model judges each change when it is sent, and when it arrives.
type bucketClient struct {
	model *tiering
	node  *node
}

// bucket is where a request goes that is sent now.
func (c bucketClient) bucket() *bucket { return cmp.Or(c.node.ownBucket, c.model.bucket) }

// request has the local floors judged before the bucket changes, or is read.
func (c bucketClient) request(
	ctx context.Context, name string, hold chan struct{}, effect func(b *bucket, late bool) error,
) error {
	b := c.bucket()
	return b.request(ctx, name, hold, func(late bool) error {
		c.model.checkFloors()
		return effect(b, late)
	})
}

func (c bucketClient) Put(ctx context.Context, name string, data []byte, once bool) error {
	data = bytes.Clone(data)
	if isClaim(name) {
		return c.putClaim(ctx, name, data, once)
	}
	t, b := c.model, c.bucket()
	f, hold := t.sendsPut(c.node, name, data, once), b.holdPut
	b.puts, b.holdPut = b.puts+1, nil
	return c.request(ctx, name, hold, func(b *bucket, late bool) error {
		if _, there := b.objects[name]; there && once {
			return objstore.ErrExists
		}
		lies := b.liesOneIn > 0 && oneIn(b.liesOneIn)
		if old := t.present(name); lies && old != nil && oneIn(2) {
			t.note("the bucket keeps the old %s", name)
			old.late = true // as if that had arrived after this
			return nil
		}
		t.store(b, name, data)
		if b != t.bucket { // For the right one, that is as if somebody had removed it.
			f.harmed, f.folder.arrived = true, append(f.folder.arrived, f)
			return nil
		}
		t.putArrives(c.node, f, late)
		if lies {
			pick(t.remove, t.damage)(f)
		}
		return nil
	})
}

func (c bucketClient) putClaim(ctx context.Context, name string, data []byte, once bool) error {
	arrives, hold := c.model.sendsClaim(c.node, name, data), c.bucket().holdClaim
	c.bucket().holdClaim = nil
	return c.request(ctx, name, hold, func(b *bucket, _ bool) error {
		if _, there := b.objects[name]; there && once {
			return objstore.ErrExists
		}
		arrives()
		c.model.store(b, name, data)
		return nil
	})
}

func (c bucketClient) Delete(ctx context.Context, name string) error {
	if !isClaim(name) {
		c.model.sendsDelete(c.node, name)
	}
	return c.request(ctx, name, nil, func(b *bucket, _ bool) error {
		c.model.note("%s is deleted by %s", name, c.node.name)
		c.model.store(b, name, nil)
		return nil
	})
}

func (c bucketClient) DeleteOld(ctx context.Context, name, id string) error {
	if !isClaim(name) {
		c.model.sendsDeleteOld(c.node, name, id)
	}
	return c.request(ctx, name, nil, func(b *bucket, _ bool) error {
		c.model.note("version %s of %s is deleted by %s", id, name, c.node.name)
		c.model.dropVersion(b, name, id)
		return nil
	})
}

func (c bucketClient) Get(ctx context.Context, name string) ([]byte, error) {
	data, _, err := c.GetRange(ctx, name, 0, math.MaxInt32)
	return data, err
}

func (c bucketClient) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	var whole, part []byte // a late request sets them when the caller has gone
	err := c.request(ctx, name, nil, func(b *bucket, late bool) error {
		if whole = b.objects[name]; whole == nil {
			return objstore.ErrNotFound
		}
		start := min(int(off), len(whole))
		if off < 0 {
			start = max(len(whole)-int(n), 0)
		}
		part = whole[start:min(start+int(n), len(whole))]
		if !late && b == c.model.bucket {
			c.model.readArrives(c.node, name, start, start+len(part))
		}
		if until, slow := b.slowFiles[name]; slow {
			time.Sleep(time.Until(until))
		}
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	return bytes.Clone(part), int64(len(whole)), nil
}

// Expiry announces none.
func (c bucketClient) Expiry(ctx context.Context, name string) (*objstore.Expiry, error) {
	return nil, c.request(ctx, name, nil, func(*bucket, bool) error { return nil })
}

// List fails, because the tier's files are in folders within folders.
func (c bucketClient) List(context.Context, string, string, func(objstore.Entry) error) error {
	return errors.ErrUnsupported
}

func (c bucketClient) Walk(ctx context.Context, folder string, visit func(objstore.Object) error) error {
	return inTwoPages(ctx, c, folder, visit, func(b *bucket, after objstore.Object) (page []objstore.Object) {
		for _, path := range b.names() {
			if name, within := below(folder, path); within && name > after.Name {
				page = append(page, objstore.Object{Name: name, Size: int64(len(b.objects[path]))})
			}
		}
		return page
	})
}

func (c bucketClient) WalkOld(ctx context.Context, folder string, visit func(objstore.Version) error) error {
	order := func(a, b objstore.Version) int { // by name, and the newest first
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(len(b.ID), len(a.ID)), cmp.Compare(b.ID, a.ID))
	}
	return inTwoPages(ctx, c, folder, visit, func(b *bucket, after objstore.Version) (page []objstore.Version) {
		for _, v := range b.old {
			var within bool
			if v.Name, within = below(folder, v.Name); within && order(v.Version, after) > 0 {
				page = append(page, v.Version)
			}
		}
		slices.SortFunc(page, order)
		return page
	})
}

func below(folder, path string) (name string, within bool) {
	return strings.CutPrefix(path, strings.TrimPrefix(folder+"/", "/"))
}

// inTwoPages makes a listing that can fail halfway, and miss what arrives meanwhile.
func inTwoPages[T any](
	ctx context.Context, c bucketClient, folder string, visit func(T) error, list func(b *bucket, after T) []T,
) error {
	var after T
	for pages := 2; pages > 0; pages-- {
		var page []T
		if err := c.request(ctx, folder, nil, func(b *bucket, _ bool) error {
			page = list(b, after)
			return nil
		}); err != nil {
			return err
		}
		for _, after = range page[:len(page)/pages] {
			if err := visit(after); err != nil {
				return err
			}
		}
	}
	return nil
}

// disturbBucket has it refuse, stall, lose answers or act late, for every request or for some.
func disturbBucket(n *node, d time.Duration) {
	b := n.w.tiers.bucket
	b.manner, b.rudeOneIn = pick(fails, stalls, losesAnswer, arrivesLate, arrivesLate), pick(1, 2, 4)
	time.AfterFunc(d, func() { b.manner = serves })
}

func haveBucketLie(n *node, d time.Duration) {
	b := n.w.tiers.bucket
	b.liesOneIn = pick(1, 2, 4)
	time.AfterFunc(d, func() { b.liesOneIn = 0 })
}

func freezeBucket(n *node, d time.Duration) {
	b := n.w.tiers.bucket
	b.frozenUntil = latest(b.frozenUntil, time.Now().Add(d))
}

// endLeaderInUpload takes the lead from whoever is about to store a file.
func endLeaderInUpload(n *node, d time.Duration) {
	t := n.w.tiers
	if oneIn(2) {
		t.bucket.holdPut = closedAfter(d)
	}
	select {
	case n = <-t.uploads:
	case <-time.After(2 * uploadMax):
	}
	t.endLeadSoon(n, d, 2*t.bucket.latency)
}

// endLeadSoon does so within the time that the bucket takes, and the write that follows.
func (t *tiering) endLeadSoon(n *node, d, inBucket time.Duration) {
	time.Sleep(rand.N(inBucket + t.writeTime()))
	if t.truce || n.held {
		return
	}
	t.troubleFor(d)
	pick(func() { n.crash(oneIn(2), d) }, func() { n.process.Freeze(d) }, func() { isolate(n, d) })()
}

func closedAfter(d time.Duration) chan struct{} {
	c := make(chan struct{})
	time.AfterFunc(d, func() { close(c) })
	return c
}

// startWithoutBucket restarts a node without --tier-to, and later with it.
func startWithoutBucket(n *node, d time.Duration) {
	n.lacksBucket = true
	n.crash(false, 0)
	time.AfterFunc(d, func() {
		n.lacksBucket = false
		n.crash(false, 0)
	})
}

// harmBucket removes or damages a file, mostly a recent one, or puts somebody else's beside it.
func harmBucket(n *node, _ time.Duration) {
	t := n.w.tiers
	files := t.stored()
	if len(files) == 0 {
		return
	}
	slices.SortStableFunc(files, func(a, b *tierFile) int { return b.sent.Compare(a.sent) })
	f := files[rand.N(1+rand.N(len(files)))]
	pick(t.remove, t.remove, t.damage, t.addStrangers)(f)
}

func (t *tiering) remove(f *tierFile) {
	t.checkFloors()
	t.note("somebody removes %s", f.name)
	f.harmed = true
	t.store(t.bucket, f.name, nil)
}

func (t *tiering) damage(f *tierFile) {
	t.checkFloors()
	t.note("somebody damages %s", f.name)
	f.harmed = true
	data := bytes.Clone(t.bucket.objects[f.name])
	data[rand.N(len(data))] ^= 1 << rand.N(8)
	t.bucket.objects[f.name] = data
}

// addStrangers puts what other programs leave in such folders.
func (t *tiering) addStrangers(f *tierFile) {
	day := f.name[:strings.LastIndex(f.name, "/")]
	for _, name := range []string{f.folder.name + "/_SUCCESS", day + "/part-00000.parquet", f.name + ".bak"} {
		t.bucket.objects[name] = t.bucket.objects[f.name]
	}
}
