package broker

import (
	"testing"
	"time"
)

func TestPollsOnlyForQuickCommitsThatAFewAwait(t *testing.T) {
	const most = int64(time.Millisecond)
	bs := &batcher{loop: &Loop{broker: &Broker{options: Options{BusyPollNs: most}}}}
	want := func(why string, deadline int64) {
		t.Helper()
		if got := bs.pollDeadline(); got != deadline {
			t.Errorf("%s: polls until %d, want %d", why, got, deadline)
		}
	}
	want("nothing in flight", 0)
	oldest := &pendingBatch{submitted: 100}
	bs.inFlight = []*pendingBatch{oldest, {submitted: 200}}
	want("a background write", 0)
	oldest.waiters = make([]Waiter, pollWaitersMax+1)
	want("a large commit", 0)
	oldest.waiters = make([]Waiter, 1)
	want("somebody waits", 100+most)

	for range slowCommitsMax - 1 {
		bs.timeCommit(most + 1)
	}
	want("a few slow commits", 100+most)
	for range 2 {
		bs.timeCommit(most + 1)
		want("a slow disk", 0)
	}
	bs.timeCommit(most)
	want("the disk is quick again", 100+most)

	bs.loop.broker.options.BusyPollNs = 0
	want("turned off", 0)
}
