package broker

import (
	"errors"
	"testing"

	"ayder/test/testkit"
)

func TestGatheringEnds(t *testing.T) {
	type turn struct {
		waiters int
		now     int64
	}
	for why, turns := range map[string][]turn{ // all but the last keep the batch open
		"all are back":          {{1, 1}, {6, 2}, {10, 3}},
		"a turn brought no one": {{1, 1}, {4, 2}, {4, 3}},
		"its time is up":        {{1, 1}, {2, 99}, {3, 100}},
	} {
		g := linger{expected: 10, until: 100}
		for i, turn := range turns {
			if got := g.continues(turn.waiters, turn.now); got != (i < len(turns)-1) {
				t.Errorf("%s: turn %d: %v", why, i, got)
			}
		}
		if g.continues(5, 4) {
			t.Errorf("%s: the next batch is held, too", why)
		}
	}
}

func TestAStragglerWaitsForCompany(t *testing.T) {
	f := newFixture(t, 1)
	p := f.create("t", 1).Partition(0)
	f.hold()
	first := f.append(p, "a")
	f.awaitCommits(1)
	f.on(p.Stream(), func(l *Loop) { // the batch in flight gets a second waiter
		l.Park(l.LastBatch(), Waiter{To: errorFunc(func(error) {}), Deadline: l.commitDeadline()})
	})
	second := f.append(p, "b")
	f.on(p.Stream(), func(l *Loop) {
		l.batches.submitUnlessLingering()
		if len(l.batches.inFlight) != 1 {
			t.Error("one write was sent behind a batch of two")
		}
	})
	third := f.append(p, "c")
	f.awaitCommits(2)
	f.log.Release()
	testkit.Must(f.t, errors.Join(<-first, <-second, <-third))
}
