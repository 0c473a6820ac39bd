package broker

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/clock"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// evictedQueue is a group that defers all delayed messages. Its tier store has what the log has.
type evictedQueue struct {
	*twoTiers
	clock.System
	topic  *engine.Topic
	passed atomic.Int64 // besides the real time
}

func (g *evictedQueue) Now() time.Time { return time.Now().Add(time.Duration(g.passed.Load())) }

func (g *evictedQueue) Read() (time.Time, time.Duration) {
	_, steady := g.System.Read()
	return g.Now(), steady + time.Duration(g.passed.Load())
}

type logStore struct {
	Remote
	log Reader
}

func (s logStore) Prefetch(record.Stream, uint64, func()) (bool, error) { return true, nil }

func (s logStore) Read(q RemoteRead, visit func(record.Section) bool) error {
	_, err := s.log.Read(q.Stream, q.Offset, q.End, true, func(sec record.Section) bool {
		return visit(CutSection(sec, q.Offset, q.End))
	})
	return err
}

func newEvictedQueue(t *testing.T, dispatch engine.Dispatch, partitions uint32) *evictedQueue {
	g := new(evictedQueue)
	g.twoTiers = &twoTiers{fixture: newFixture(t, 1, func(o *Options) {
		o.Engine = engine.New(engine.Config{Shards: 1, MemoryFull: func() bool { return true }})
		o.Clock, o.Remote = g, logStore{log: o.NewReader()}
	})}
	g.topic = g.create("t", partitions)
	g.p = g.topic.Partition(0)
	testkit.Must(t, g.call().SetTierRule("t", &engine.TierSettings{}))
	_, _, err := g.call().ConfigureQueue("t", "g", false, func(s *engine.QueueSettings) {
		s.Dispatch, s.LeaseMs = dispatch, engine.QueueLeaseMsMax
	})
	testkit.Must(t, err)
	return g
}

// add appends so many messages of a size.
func (g *evictedQueue) add(partition uint32, messages, bytes int, delay time.Duration) {
	p := g.topic.Partition(partition)
	testkit.Must(g.t, <-g.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
		to, err := l.Appender(messages, messages*(bytes+2*record.RecordHeaderBytes), p)
		if err == nil {
			_, err = to.AppendAll(p, messages, nil, engine.ProduceOptions{}, func(int) *record.Record {
				m := &record.Record{Value: make([]byte, bytes), DeliverAtMs: uint64(g.Now().Add(delay).UnixMilli())}
				to.Stamp(m)
				return m
			})
		}
		return to.Batch(), err
	}))
}

func (g *evictedQueue) onQueue(do func(*Queue) (*record.Batch, error)) {
	testkit.Must(g.t, <-g.write(g.p.Stream(), func(l *Loop) (*record.Batch, error) {
		q, err := l.OpenQueue(&Request{Access: LeaderOnly}, []byte("t"), []byte("g"), false)
		if err != nil {
			return nil, err
		}
		return do(q)
	}))
}

// take is one take, which does not wait. The store answers before the next.
func (g *evictedQueue) take(limit int) (all []Receipt) {
	g.onQueue(func(q *Queue) (*record.Batch, error) {
		got, err := q.Take(Take{Limit: limit, Bytes: 1 << 20}, func(d *Delivery) {
			all = append(all, Receipt{Receipt: d.Receipt})
		})
		if _, waits := errors.AsType[*Wait](err); waits {
			err = nil
		}
		return got.Batch, err
	})
	testkit.Eventually(g.t, "the store's answer", func() (answered bool) {
		g.onQueue(func(q *Queue) (*record.Batch, error) {
			answered = len(q.store.running) == 0
			return nil, nil
		})
		return answered
	})
	return all
}

func (g *evictedQueue) release(all []Receipt) {
	g.onQueue(func(q *Queue) (*record.Batch, error) {
		return q.change(engine.QueueChangesBytes(len(all), 0), func(d *engine.Dispatcher, nowMs uint64) {
			for _, r := range all {
				d.ApplyVerdict(r.Receipt, engine.Verdict{Kind: engine.Release}, nowMs)
			}
		})
	})
}

// mustGive demands a job of partition 0 from one of a few takes.
func (g *evictedQueue) mustGive(offset uint64, take func() []Receipt) {
	g.t.Helper()
	const takes = 5
	wanted := func(r Receipt) bool { return r.QueueRef == engine.QueueRef{Stream: g.p.Stream(), Offset: offset} }
	for range takes {
		if slices.ContainsFunc(take(), wanted) {
			return
		}
	}
	g.t.Errorf("offset %d is in none of %d takes", offset, takes)
}

// A read ends before a large message, so the block takes two.
func TestAnEvictedDelayedJobComesFromBehindALargeMessage(t *testing.T) {
	g := newEvictedQueue(t, engine.DispatchBatched, 1)
	g.add(0, 1, 1, 3*time.Hour)
	g.add(0, 1, 2*queueValueBytesMax, 0)
	g.add(0, 1, 1, time.Minute)
	g.take(3)
	g.take(3)
	g.evict(3)
	g.passed.Add(int64(time.Hour))
	g.mustGive(2, func() []Receipt { return g.take(1) })
}

func TestAnEvictedRetryGetsItsTurnAmongLocalOnes(t *testing.T) {
	g := newEvictedQueue(t, engine.DispatchFair, 3)
	for partition := range uint32(3) {
		g.add(partition, 1, 1, 0)
	}
	held := g.take(3)
	g.evict(1)
	g.release(held[:2])
	held = held[2:]
	g.mustGive(0, func() (jobs []Receipt) {
		for range 2 { // the second job is not yet due when the store is asked
			job := g.take(1)
			g.release(held)
			held, jobs = job, append(jobs, job...)
		}
		return jobs
	})
}
