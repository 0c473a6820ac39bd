package transport

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// The candidate c has heard nothing from the leader a, so only b's vote can tell it of the lease.
func TestAWinnerWaitsForWhatItsVotersHavePromised(t *testing.T) {
	const (
		heartbeat = 3 * time.Second
		lease     = 2 * time.Second
		silence   = time.Second
	)
	onNet(t, 3, func(t *testing.T, nodes ...*wireNode) {
		for _, n := range nodes {
			hello := n.opts.Self()
			hello.Version, hello.Times = Version, Times{HeartbeatTimeout: heartbeat, Lease: lease}
			n.restart(func(o *Options) { o.Self = func() Hello { return hello } })
		}
		a := nodes[0]
		b := nodes[1]
		c := nodes[2]
		waits := func(when string, term uint64, want time.Duration) {
			t.Helper()
			if got := c.LeasesLeft(term); got < want || got > want+want/10 {
				t.Errorf("%s: the winner of term %d waits %v, want %v", when, term, got, want)
			}
		}
		b.SetHeartbeatHandler(agree)
		b.raft(func(rpc raft.RPC) { rpc.Respond(&raft.RequestVoteResponse{Granted: true}, nil) })
		c.raft(func(rpc raft.RPC) { rpc.Respond(&raft.TimeoutNowResponse{}, nil) })
		if _, err := a.appendTo("b", a.beats()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(silence)
		waits("before the vote", 3, 0)
		err := c.RequestVote("b", "b:1", &raft.RequestVoteRequest{RPCHeader: c.header()}, new(raft.RequestVoteResponse))
		if err != nil {
			t.Fatal(err)
		}
		waits("after the vote", 3, lease-silence)

		if err := a.SendTimeoutNow("c", "c:1", 2); err != nil {
			t.Fatal(err)
		}
		waits("after the lease was given up", 3, 0)
		waits("after another node may have led", 4, lease-silence)
	})
}
