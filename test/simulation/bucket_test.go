//go:build sim

package simulation

import (
	"bytes"
	"context"
	"errors"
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

	manner      manner // of one request in rudeOneIn
	rudeOneIn   int
	frozenUntil time.Time
	holdPut     chan struct{} // if set, the next Put fails, and arrives when this is closed
	liesOneIn   int           // of the Puts are answered, and lost or stored damaged; 0: none

	requests, puts int // that were sent
	underWay       int
}

func newBucket(latency time.Duration) *bucket {
	return &bucket{objects: map[string][]byte{}, latency: latency, rudeOneIn: 1}
}

func (b *bucket) names() []string { return slices.Sorted(maps.Keys(b.objects)) }

// request runs an effect, or does not. The effect is told whether its sender has stopped waiting for it.
func (b *bucket) request(ctx context.Context, hold chan struct{}, effect func(late bool) error) error {
	b.requests++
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
		b.underWay++
		sim.Outside(func() {
			b.travel(way, hold)
			givenUp := m == arrivesLate || hold != nil
			err := effect(givenUp || ctx.Err() != nil || sender.Dead())
			b.underWay--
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

// bucketClient is a node's objstore.Store. The model judges each Put and Delete when it is sent, and when it arrives.
type bucketClient struct {
	*bucket
	model *tiering
	node  *node
}

// request has the local floors judged before the bucket changes, or is read.
func (c bucketClient) request(ctx context.Context, hold chan struct{}, effect func(late bool) error) error {
	return c.bucket.request(ctx, hold, func(late bool) error {
		c.model.checkFloors()
		return effect(late)
	})
}

func (c bucketClient) Put(ctx context.Context, name string, data []byte, once bool) error {
	data = bytes.Clone(data)
	f, hold := c.model.sendsPut(c.node, name, data, once), c.holdPut
	c.puts, c.holdPut = c.puts+1, nil
	return c.request(ctx, hold, func(late bool) error {
		if _, there := c.objects[name]; there && once {
			return objstore.ErrExists
		}
		lies := c.liesOneIn > 0 && oneIn(c.liesOneIn)
		if old := c.model.present(name); lies && old != nil && oneIn(2) {
			c.model.note("the bucket keeps the old %s", name)
			old.late = true // as if that had arrived after this
			return nil
		}
		c.objects[name] = data
		c.model.putArrives(c.node, f, late)
		if lies {
			pick(c.model.remove, c.model.damage)(f)
		}
		return nil
	})
}

func (c bucketClient) Delete(ctx context.Context, name string) error {
	c.model.sendsDelete(c.node, name)
	return c.request(ctx, nil, func(bool) error {
		c.model.note("%s is deleted by %s", name, c.node.name)
		delete(c.objects, name)
		return nil
	})
}

func (c bucketClient) Get(ctx context.Context, name string) ([]byte, error) {
	data, _, err := c.GetRange(ctx, name, 0, math.MaxInt32)
	return data, err
}

func (c bucketClient) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	var whole, part []byte // a late request sets them when the caller has gone
	err := c.request(ctx, nil, func(late bool) error {
		if whole = c.objects[name]; whole == nil {
			return objstore.ErrNotFound
		}
		start := min(int(off), len(whole))
		if off < 0 {
			start = max(len(whole)-int(n), 0)
		}
		part = whole[start:min(start+int(n), len(whole))]
		if !late && c.bucket == c.model.bucket {
			c.model.readArrives(c.node, name, start, start+len(part))
		}
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	return bytes.Clone(part), int64(len(whole)), nil
}

// List fails, because the tier's files are in folders within folders.
func (c bucketClient) List(context.Context, string, string, func(objstore.Entry) error) error {
	return errors.ErrUnsupported
}

// Walk asks for two pages, so it can fail halfway, and miss what arrives meanwhile.
func (c bucketClient) Walk(ctx context.Context, folder string, visit func(objstore.Object) error) error {
	for after, pages := "", 2; pages > 0; pages-- {
		var page []objstore.Object
		if err := c.request(ctx, nil, func(bool) error {
			for _, path := range c.names() {
				if name, within := strings.CutPrefix(path, folder+"/"); within && name > after {
					page = append(page, objstore.Object{Name: name, Size: int64(len(c.objects[path]))})
				}
			}
			return nil
		}); err != nil {
			return err
		}
		for _, o := range page[:len(page)/pages] {
			if err := visit(o); err != nil {
				return err
			}
			after = o.Name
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
		t.bucket.holdNextPut(d)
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

// holdNextPut makes it fail, and arrive after d. It returns at once.
func (b *bucket) holdNextPut(d time.Duration) {
	hold := make(chan struct{})
	b.holdPut = hold
	time.AfterFunc(d, func() { close(hold) })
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
	delete(t.bucket.objects, f.name)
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
