package broker

import (
	"errors"

	"ayder/broker/eval"
	"ayder/internal/record"
)

// ErrFetching ends a read that would have to wait for the tier store, and may not. See WaitingOnlyIf.
var ErrFetching = errors.New("the messages are being fetched from the tier store")

// IsEvicted reports whether [first, end) of s begins with a message that is only in the tier store.
func (b *Broker) IsEvicted(s record.Stream, first, end uint64) bool {
	return first < end && first < b.options.Engine.LocalFloor(s)
}

// Patiently returns a Reader for work that cannot be resumed. It waits out a short failure of the tier store, for as
// long as patient returns true. r must be a worker's own.
func Patiently(r Reader, patient func() bool) Reader {
	if topics, ok := r.(topicReader); ok {
		topics.manner.Patient = patient
		return topics
	}
	return r
}

// Peeking returns a Reader for messages that will be read again, so the cache of evicted ones must not take them for
// done with. r must be a worker's own.
func Peeking(r Reader) Reader {
	if topics, ok := r.(topicReader); ok {
		topics.manner.Peeks = true
		return topics
	}
	return r
}

// needing implements eval.Env.Needing.
func needing(r Reader, n eval.Need) Reader {
	if topics, ok := r.(topicReader); ok {
		topics.manner.Need = n
		return topics
	}
	return r
}

// WaitingOnlyIf returns a Reader whose Read waits for the tier store only while mayWait returns true. Otherwise it
// begins the fetch and stops with ErrFetching, also if the store is failing. So a page can end with what it has, and
// holds no memory during a wait.
func (b *Broker) WaitingOnlyIf(r Reader, mayWait func() bool) Reader {
	return impatientReader{r, b, mayWait}
}

type impatientReader struct {
	Reader
	broker  *Broker
	mayWait func() bool
}

// Read is Reader's.
func (r impatientReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	stopsAt := func(offset uint64) bool {
		if !block || !r.broker.IsEvicted(s, offset, end) || r.mayWait() {
			return false
		}
		ready, _ := r.broker.Prefetch(s, offset, nil) // A read that may wait gets the error.
		return !ready
	}
	if stopsAt(offset) {
		return offset, ErrFetching
	}
	stopped := false
	next, err := r.Reader.Read(s, offset, end, block, func(sec record.Section) bool {
		if !visit(sec) {
			return false
		}
		stopped = stopsAt(sec.Base + uint64(sec.Count))
		return !stopped
	})
	if stopped && err == nil {
		err = ErrFetching
	}
	return next, err
}
