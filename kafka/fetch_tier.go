package kafka

import (
	"errors"

	"ayder/broker"
	"ayder/internal/record"
)

// A fetch reads evicted records only once they have come from the tier store. Until then it leaves their partition
// empty, and waits as it does for new records: with no memory, turn or worker, and not at all if others have records.

// storeError is why a partition's evicted records cannot be read. It does not hasten the answer as other errors do,
// because most clients would ask again without a pause.
type storeError struct{ error }

func (e storeError) Unwrap() error { return e.error }

func isStoreError(err error) bool {
	_, is := errors.AsType[storeError](err)
	return is
}

func (f *fetch) isEvicted(r *read) bool {
	return r.offset < f.conn.loop.server.broker.Engine().LocalFloor(r.partition.Stream())
}

// fetchEvicted postpones the reads that would wait for the store, and reports whether any is left out.
func (f *fetch) fetchEvicted() (leftOut bool) {
	var local, evicted, failing bool
	f.storeAnswered = false
	for i := range f.reads {
		r := &f.reads[i]
		r.postponed = false
		switch {
		case !r.hasRecords():
		case !f.isEvicted(r):
			local = true
		default:
			evicted = true
			f.conn.fetchFromStore(r)
		}
		failing = failing || (r.err != nil && isStoreError(r.err))
		leftOut = leftOut || failing || r.postponed
	}
	until := f.header.began + int64(fetchStoreWait)
	switch {
	case failing && !local:
		f.minBytes, f.until = max(f.minBytes, 1), until
	case evicted && !local:
		f.minBytes, f.until = max(f.minBytes, 1), max(f.until, until)
	}
	return leftOut
}

// fetchFromStore postpones or fails r unless its records are at hand. The connection's fetch is woken when they have
// come. Thousands of fetches may pass before that, so only the first of them leaves a callback.
func (c *conn) fetchFromStore(r *read) {
	b, s := c.loop.server.broker, r.partition.Stream()
	var done func()
	if !c.awaitedFromStore[s] {
		done = func() { c.loop.net.Post(func() { c.onStoreAnswer(s) }) }
	}
	switch ready, err := b.Prefetch(s, b.Engine().SkipGaps(s, r.offset), done); {
	case err != nil:
		r.err = storeError{broker.ReadProblem(err)}
	case !ready:
		r.postponed = true
		if c.awaitedFromStore == nil {
			c.awaitedFromStore = map[record.Stream]bool{}
		}
		c.awaitedFromStore[s] = true
	}
}

func (c *conn) onStoreAnswer(s record.Stream) {
	delete(c.awaitedFromStore, s)
	if f := c.fetch; f != nil {
		f.storeAnswered = true
		if f.idle {
			f.wake()
		}
	}
}
