package broker

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"ayder/aof"
	"ayder/broker/brokertest"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/netpoll"
	"ayder/test/testkit"
)

// commit begins a group's commit of offset 1 in partitions of topic t.
func (f *fixture) commit(group string, linger time.Duration, partitions ...*engine.Partition) <-chan error {
	q := GroupCommit{Group: group}
	for _, p := range partitions {
		q.Offsets = append(q.Offsets, PartitionOffset{Topic: "t", Partition: p.Stream().Partition, Offset: 1})
	}
	if linger > 0 {
		q.LingerUntil = netpoll.Now() + int64(linger)
	}
	return f.begin(func(c *Call) error { return c.CommitOffsets(q) })
}

// linger is a commit that would linger for an hour. It returns once that has begun in all the partitions.
func (f *fixture) linger(group string, partitions ...*engine.Partition) <-chan error {
	f.t.Helper()
	result := f.commit(group, time.Hour, partitions...)
	for _, p := range partitions {
		testkit.Eventually(f.t, "the commit to linger", func() (is bool) {
			f.on(p.Stream(), func(l *Loop) { is = p.HasGroup([]byte(group)) && l.batches.awaitsWrite() })
			return is
		})
	}
	return result
}

func (f *fixture) writes() (n int) {
	f.log.Set(func(l *brokertest.Log) { n = int(l.Index) })
	return n
}

// withMessage returns the first partition of a new topic t, with one message.
func (f *fixture) withMessage() *engine.Partition {
	p := f.create("t", 1).Partition(0)
	testkit.Must(f.t, <-f.append(p, "a"))
	return p
}

func (f *fixture) committed(group string, p *engine.Partition) (offset uint64) {
	f.on(p.Stream(), func(*Loop) { offset, _ = p.Committed([]byte(group)) })
	return offset
}

func TestLingeringCommitsShareOneWrite(t *testing.T) {
	for why, next := range map[string]func(*fixture, *engine.Partition) error{
		"a produce":       func(f *fixture, p *engine.Partition) error { return <-f.append(p, "b") },
		"the same commit": func(f *fixture, p *engine.Partition) error { return <-f.commit("g0", 0, p) },
		"another commit":  func(f *fixture, p *engine.Partition) error { return <-f.commit("other", 0, p) },
		"the earliest time": func(f *fixture, p *engine.Partition) error {
			return <-f.commit("other", 5*time.Millisecond, p)
		},
		"a transfer": func(f *fixture, _ *engine.Partition) error {
			f.SubmitOpen()
			return nil
		},
	} {
		f := newFixture(t, 1)
		p := f.withMessage()
		before := f.writes()
		first, second := f.linger("g0", p), f.linger("g1", p)
		if f.writes() != before || len(first)+len(second) > 0 || f.committed("g0", p) != 0 {
			t.Errorf("%s: a commit did not wait", why)
		}
		testkit.Must(t, errors.Join(next(f, p), <-first, <-second))
		if n := f.writes() - before; n != 1 || f.committed("g0", p) != 1 || f.committed("g1", p) != 1 {
			t.Errorf("%s: %d writes", why, n)
		}
	}
}

func TestACommitLingersInAllItsShardsAtOnce(t *testing.T) {
	f := newFixture(t, 2)
	all := Partitions(f.create("t", 2))
	testkit.Must(t, errors.Join(<-f.append(all[0], "a"), <-f.append(all[1], "a")))
	before, done := f.writes(), f.linger("g", all...)
	testkit.Must(t, <-f.append(all[1], "b"))
	if len(done) > 0 || f.committed("g", all[1]) != 1 {
		t.Error("each shard's part must go with that shard's write")
	}
	testkit.Must(t, errors.Join(<-f.append(all[0], "b"), <-done))
	if n := f.writes() - before; n != 2 {
		t.Errorf("%d writes", n)
	}

	done = f.linger("h", all[1])
	f.on(all[0].Stream(), func(l *Loop) {
		l.batches.shared = noSpace{}
		l.batches.reserveLogSpace(1)
		l.batches.shared = nil
	})
	testkit.Must(t, <-done) // or it would keep the space that the other loop needs
}

type noSpace struct{ Shared }

func (noSpace) ReserveSpace(int) bool { return false }

func TestALingeringCommitUndoesNoReset(t *testing.T) {
	f := newFixture(t, 1)
	p := f.withMessage()
	done := f.linger("g", p)
	_, err := f.call().ResetGroup(Reset{Group: "g", Topic: "t"})
	testkit.Must(t, errors.Join(err, <-done))
	if got := f.committed("g", p); got != 0 {
		t.Errorf("the group is at %d", got)
	}
}

func TestALingeringCommitEndsWithItsTerm(t *testing.T) {
	f := newFixture(t, 1)
	p := f.withMessage()
	before, done := f.writes(), f.linger("g", p)
	f.EndTerm()
	if err := <-done; err != ErrNotLeader || f.writes() != before {
		t.Errorf("%v, after %d writes", err, f.writes()-before)
	}
}

func TestALingeringCommitDoesNotHoldUpAStop(t *testing.T) {
	var f *fixture
	var before int
	t.Run("until the stop", func(t *testing.T) {
		f = newFixture(t, 1)
		p := f.withMessage()
		before = f.writes()
		f.linger("g", p)
	})
	if f.writes() != before+1 {
		t.Error("the commit was not written")
	}
}

func TestABatchThatHasLingeredIsAsGoodAsNew(t *testing.T) {
	f := newFixture(t, 1)
	p := f.withMessage()
	var sticky uint32
	f.on(p.Stream(), func(l *Loop) { sticky = l.StickyPartition() })
	done, since := f.linger("g", p), f.clock.stamp()
	testkit.Eventually(t, "queries to see past the batch", func() bool { return f.visibleBeforeMs() > since })
	f.on(p.Stream(), func(l *Loop) {
		if l.StickyPartition() == sticky {
			t.Error("messages without a key stay in one partition")
		}
		if to, err := l.Appender(1, 100, p); err != nil || to.TimeMs() <= since {
			t.Errorf("a message would get the time of the commit; %v", err)
		}
	})

	f.log.Set(func(l *brokertest.Log) { l.Refusal = aof.ErrNoSpace })
	if err := <-f.append(p, "b"); !errors.Is(err, problem.DiskFull) {
		t.Errorf("a produce to a disk that has filled meanwhile: %v", err)
	}
	testkit.Must(t, <-done)
}

func TestLingeringCommitsAreNoClientsThatReturn(t *testing.T) {
	f := newFixture(t, 1)
	p := f.withMessage()
	var errs []<-chan error
	for i := range 3 {
		errs = append(errs, f.linger(fmt.Sprint("g", i), p))
	}
	testkit.Must(t, errors.Join(<-f.append(p, "b"), <-errs[0], <-errs[1], <-errs[2]))
	f.on(p.Stream(), func(l *Loop) {
		if bs := &l.batches; bs.clients.waiters != 1 || bs.linger.expected != 1 {
			t.Errorf("%d and %d clients are expected", bs.clients.waiters, bs.linger.expected)
		}
	})
}

func TestALingerIsNoTimeout(t *testing.T) {
	f := newFixture(t, 1)
	p := f.withMessage()
	done := f.linger("g", p)
	f.on(p.Stream(), func(l *Loop) { l.waits.scan(l.commitDeadline() + int64(time.Second)) })
	testkit.Must(t, errors.Join(<-f.append(p, "b"), <-done))
}
