package transport

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// full is the i-th request of a series in which each has as many entries as it may.
func (n *wireNode) full(i int) *raft.AppendEntriesRequest {
	previous := uint64(i * EntriesPerMessageMax)
	return &raft.AppendEntriesRequest{
		RPCHeader: n.header(), Term: 2, PrevLogEntry: previous, PrevLogTerm: 2,
		Entries: entries(previous+1, EntriesPerMessageMax),
	}
}

func TestADistantFollowerTakesManyRequestsInARoundTrip(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		const requests, roundTrip = 400, 300 * time.Millisecond
		a, b := nodes[0], nodes[1]
		a.network.SetDelay(roundTrip/2, roundTrip/2)
		b.disk.holds(1 << 30)
		b.raft(agree)
		p, start := a.pipe(), time.Now()
		later(func() {
			for i := range requests {
				a.send(p, a.full(i))
			}
		})
		for range requests {
			if err := (<-p.Consumer()).Error(); err != nil {
				t.Fatal(err)
			}
		}
		if trips := time.Since(start) / roundTrip; trips > 12 {
			t.Errorf("%d requests took %d round trips", requests, trips)
		}
	})
}

func TestWhatLimitsAWindow(t *testing.T) {
	const far = 100 * time.Millisecond
	for why, c := range map[string]struct {
		bytes         int
		first, others time.Duration
		want          int
	}{
		"a near follower":    {100, time.Millisecond, time.Millisecond, inFlightDefault},
		"one that is paused": {100, time.Millisecond, far, inFlightDefault},
		"a full line":        {100, far, 2 * far, inFlightDefault},
		"requests":           {100, far, far, windowRequestsMax},
		"bytes":              {windowBytesMax / 50, far, far, 50},
		"large entries":      {windowBytesMax, far, far, inFlightDefault},
	} {
		w, took := newWindow(inFlightDefault), c.first
		for range 2 * windowRequestsMax {
			for w.tryEnter(c.bytes) {
			}
			w.leave(c.bytes, took)
			took = c.others
		}
		for w.tryEnter(c.bytes) {
		}
		if w.requests != c.want {
			t.Errorf("%s: %d requests are under way, want %d", why, w.requests, c.want)
		}
	}
}

func TestOnlyADistantFollowerCatchesUpThroughAPipeline(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.disk.holds(1 << 30)
		b.raft(agree)
		want := func(i int, want error) {
			t.Helper()
			if _, err := a.appendTo("b", a.full(i)); !errors.Is(err, want) {
				t.Errorf("request %d: %v, want %v", i, err, want)
			}
		}
		const slow = distantRoundTrip
		for i, delay := range []time.Duration{slow, travel, slow, slow, slow, travel} { // near, with a busy disk
			a.network.SetDelay(delay, delay)
			want(i, nil)
		}
		a.network.SetDelay(slow, slow)
		want(10, nil)
		want(11, nil)
		want(12, ErrUsePipeline)
		want(12, nil) // so a follower gets on even if no pipeline can be made
	})
}
