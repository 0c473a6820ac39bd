package transport

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Outside a leader's request raft's goroutine may time out or vote at any moment.
func TestAHeartbeatOvertakesOnlyInsideARequest(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.restart(func(o *Options) { o.MayOvertake = func(raft.ServerID, uint64) bool { return true } })
		b.disk.holds(100)
		handled := make(chan raft.RPC)
		b.SetHeartbeatHandler(func(rpc raft.RPC) { handled <- rpc; agree(<-handled) })
		send := func(r *raft.AppendEntriesRequest) func() bool {
			return later(func() {
				if resp, err := a.appendTo("b", r); err != nil || !resp.Success {
					t.Errorf("got %+v, %v", resp, err)
				}
			})
		}

		send(a.beats())
		select {
		case rpc := <-b.Consumer():
			agree(rpc)
		case rpc := <-handled:
			t.Error("the handler got a heartbeat while raft's goroutine was free")
			handled <- rpc
		}

		appended := send(a.request(1))
		request := <-b.Consumer()
		answered := send(a.beats())
		beat := <-handled
		left := later(func() { agree(request) })
		if left() {
			t.Error("raft's goroutine left the request while the handler ran")
		}
		handled <- beat
		time.Sleep(10 * travel)
		if !left() || !appended() || !answered() {
			t.Error("a request is unanswered")
		}
	})
}
