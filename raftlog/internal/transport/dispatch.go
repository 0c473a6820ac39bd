package transport

import (
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// Raft takes requests on its main goroutine, where a leader's entries or snapshot can keep it for long. Heartbeats must
// be answered meanwhile, so raft has a handler for them that runs beside that goroutine. But the handler takes no lock,
// and may change role, term and leader. So it runs only while raft's goroutine is inside a leader's request, and cannot
// leave it: there it neither times out nor votes.
//
// Raft leaves a request by sending its response. That channel is unbuffered, and call does not receive from it while a
// heartbeat has the token from Transport.inLeaderRequest.

// call gives raft a leader's entries or snapshot, and waits for its response.
func (c *inbound) call(rpc raft.RPC) (raft.RPCResponse, error) {
	defer c.startDeadline().Stop()
	rpc.RespChan = c.response
	if _, err := c.sendToRaft(rpc, nil); err != nil {
		return raft.RPCResponse{}, err
	}
	if rpc.Reader != nil { // the leader waits for a snapshot as long as it takes
		c.deadline.Stop()
	}
	for {
		select {
		case said := <-c.response:
			return said, nil
		case c.t.inLeaderRequest <- struct{}{}:
			<-c.t.inLeaderRequest
		case <-c.deadline.C: // the connection ends, but heartbeats on others still need the token
			c.end()
			c.t.peerTable.disconnected(c.record, &c.left)
		case <-c.t.ctx.Done():
			go func() { <-c.response }() // raft cannot stop before it has responded
			return raft.RPCResponse{}, ErrStopped
		}
	}
}

// heartbeat gives a heartbeat to raft's goroutine or, if that is inside a leader's request, to the handler.
func (c *inbound) heartbeat(a *raft.AppendEntriesRequest, response chan<- raft.RPCResponse) error {
	rpc := raft.RPC{Command: a, RespChan: response}
	handler, may := c.t.heartbeatHandler.Load(), c.t.o.MayOvertake
	if handler != nil && may == nil {
		(*handler)(rpc)
		return nil
	}
	defer c.startDeadline().Stop()
	for {
		if taken, err := c.sendToRaft(rpc, c.t.inLeaderRequest); taken || err != nil {
			return err
		}
		overtakes := handler != nil && may(raft.ServerID(c.peer.NodeID), a.Term)
		if overtakes {
			(*handler)(rpc)
		}
		c.t.inLeaderRequest <- struct{}{}
		if overtakes {
			return nil
		}
		time.Sleep(overtakePause) // raft may just be taking this leader's term
	}
}

// startDeadline limits how long a request waits for raft. Its sender has most likely given up by then, and asks again
// on another connection; this one, which nobody reads meanwhile, would be left open.
func (c *inbound) startDeadline() *time.Timer {
	c.deadline.Reset(forwardTimeouts * c.t.o.Timeout)
	return c.deadline
}

// sendToRaft waits until raft's goroutine has taken a request, or until a token comes instead.
func (c *inbound) sendToRaft(rpc raft.RPC, token <-chan struct{}) (taken bool, _ error) {
	select {
	case c.t.consume <- rpc:
		return true, nil
	case <-token:
		return false, nil
	case <-c.deadline.C:
		return false, net.ErrClosed
	case <-c.gone:
		return false, net.ErrClosed
	case <-c.t.ctx.Done():
		return false, ErrStopped
	}
}
