package netpoll

import (
	"testing"
	"time"

	"ayder/test/testkit"
)

// A loop that polls must still notice everything that would have woken it: input, posts, timers and the shutdown.
func TestPollingLoopsMissNothing(t *testing.T) {
	needUring(t)
	s := start(t, Options{Backend: BackendUring, Loops: 2}, &script{polls: true})
	for range 4 { // two connections on each loop
		c := dial(t, s)
		c.send("echo 2\nx\n")
		c.want("x\n")
		c.send("later y\n")
		c.want("y\n")
		c.send("busy 2\n")
		c.want("woken\n")
	}
	testkit.Eventually(t, "a poll", func() bool { return s.Loops()[0].Stats().Polls+s.Loops()[1].Stats().Polls > 0 })
}

func TestPollBackoff(t *testing.T) {
	// share is how much of a minute a loop polls if every yield takes that long.
	share := func(yield time.Duration) float64 {
		var b pollBackoff
		var polled int64
		for now := int64(time.Hour); now < int64(time.Hour+time.Minute); now += int64(yield) {
			if b.over(now) {
				b.yielded(now, now+int64(yield))
				polled += int64(yield)
			}
		}
		return float64(polled) / float64(time.Minute)
	}
	if got := share(100 * time.Microsecond); got != 1 {
		t.Errorf("beside a kernel worker it polls %.3f of the time", got)
	}
	if got := share(4 * time.Millisecond); got == 0 || got > 0.03 {
		t.Errorf("beside a busy thread it polls %.3f of the time", got)
	}

	var b pollBackoff
	now := int64(time.Hour)
	b.yielded(now-int64(5*time.Millisecond), now)
	if !b.over(now) {
		t.Error("one hiccup stopped the polling")
	}
	b.yielded(now, 2*now)
	if b.over(2*now) || !b.over(2*now+int64(3*time.Second)) {
		t.Errorf("after an hour's suspension it pauses for %v", time.Duration(b.until-2*now))
	}
}
