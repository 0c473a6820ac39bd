package broker

import (
	"bytes"
	"time"

	"ayder/engine"
)

const (
	queueStoreReadsMax   = 4 // of one group at a time
	queueStoreReadBytes  = 4 << 20
	queueStoreRetryAfter = time.Second
)

// storeReads are a queue group's reads of evicted messages. Unlike those from the disk, they do not stop the group: it
// passes over that source of the partition until the read has succeeded. That is no part of the group's state, so a
// store that fails costs no job an attempt.
type storeReads struct {
	running map[engine.QueueSource]bool
	failed  map[engine.QueueSource]bool // until the timer
	err     error                       // of one of those
	timer   Timer
}

// worthWaiting reports whether a take that finds nothing else waits for the reads. After a failure it does not, because
// those of many partitions could follow each other without end.
func (s *storeReads) worthWaiting() bool { return len(s.running) > 0 && s.err == nil }

func (q *Queue) isEvicted(ref engine.QueueRef) bool {
	return ref.Offset < q.loop.engine.LocalFloor(ref.Stream)
}

// loadEvicted is load for a message in the tier store. If too many are being read, it only passes over the source.
func (q *Queue) loadEvicted(ref engine.QueueRef, from engine.QueueSource, nowMs uint64) error {
	s := &q.store
	if len(s.running) < queueStoreReadsMax && !s.running[from] {
		if err := q.startLoad(ref, from, nowMs, func(err error) { q.endEvictedLoad(from, err) }); err != nil {
			return err
		}
		if s.running == nil {
			s.running, s.failed = map[engine.QueueSource]bool{}, map[engine.QueueSource]bool{}
		}
		s.running[from] = true
	}
	q.group.PassOver(from)
	return nil
}

func (q *Queue) endEvictedLoad(from engine.QueueSource, err error) {
	s := &q.store
	delete(s.running, from)
	if err != nil {
		if s.err == nil {
			q.loop.SetTimer(&s.timer, q.loop.net.Now()+int64(queueStoreRetryAfter), func(int64) {
				q.forgetStoreFailures()
				q.markDirtyAndWake()
				if q.worker != nil { // it reports the failure until its next take, even if those jobs are gone
					q.worker.takeAgain()
				}
			})
		}
		s.failed[from], s.err = true, err
	}
	q.resumeSources()
}

func (q *Queue) forgetStoreFailures() {
	q.loop.StopTimer(&q.store.timer)
	clear(q.store.failed)
	q.store.err = nil
	q.resumeSources()
}

func (q *Queue) resumeSources() {
	q.group.ResumeSources(func(from engine.QueueSource) bool { return !q.store.running[from] && !q.store.failed[from] })
}

// awaitsStore reports that the group has nothing to hand out until the store answers.
func (q *Queue) awaitsStore() bool {
	return q.store.worthWaiting() && q.group.Exists() && q.loop.mayMaintain() && q.group.Pending() == nil &&
		!q.ready() && !q.group.Dispatcher().Stopped()
}

// waitingOnce returns a Reader that waits for the store at most for its first message, and only if that is evicted.
// What is merely read ahead must not hold up the group.
func (b *Broker) waitingOnce(r Reader, evicted bool) Reader {
	return b.WaitingOnlyIf(r, func() (may bool) {
		may, evicted = evicted, false
		return may
	})
}

// withValue gives a large message its value back. A take would otherwise read that after the lease, and use up an
// attempt if the store has failed by then.
func withValue(r Reader, ref engine.QueueRef, row copiedRow) (copiedRow, error) {
	whole := copiedRow{}
	err := readEach(r, []engine.QueueRef{ref}, true, func(_ engine.QueueRef, m copiedRow) bool {
		whole = row
		whole.whole = bytes.Clone(m.encoded)
		return false
	})
	return whole, err
}
