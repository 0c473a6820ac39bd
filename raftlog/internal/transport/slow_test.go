package transport

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// slowConn sends at a limited rate.
type slowConn struct {
	net.Conn
	bytesPerSecond int
}

func (c *slowConn) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		part := p[n:min(n+16<<10, len(p))]
		time.Sleep(time.Duration(len(part)) * time.Second / time.Duration(c.bytesPerSecond))
		var m int
		m, err = c.Conn.Write(part)
		n += m
	}
	return n, err
}

// slowly has a node send at that rate on each connection.
func slowly(bytesPerSecond int) func(o *Options) {
	return func(o *Options) {
		dial := o.Dial
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := dial(ctx, addr)
			if err != nil {
				return nil, err
			}
			return &slowConn{conn, bytesPerSecond}, nil
		}
	}
}

// heavy is an AppendEntries with one entry of that size.
func (n *wireNode) heavy(size int) *raft.AppendEntriesRequest {
	a := n.numbered(1)
	a.Entries[0].Data = bytes.Repeat([]byte("x"), size)
	return a
}

// TestALargeMessageOverASlowLink takes as long as it takes: its timeout is one for progress.
func TestALargeMessageOverASlowLink(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		a.restart(slowly(100_000))
		b.disk.holds(1)
		b.raft(agree)
		const size = 2_000_000 // 20 s, ten times the timeout
		if r, err := a.appendTo("b", a.heavy(size)); err != nil || !r.Success {
			t.Errorf("a call: %+v, %v", r, err)
		}
		p := a.pipe()
		defer p.Close()
		sent := later(func() {
			if _, err := p.AppendEntries(a.heavy(size), new(raft.AppendEntriesResponse)); err != nil {
				t.Error(err)
			}
		})
		f := <-p.Consumer()
		if err := f.Error(); err != nil || !f.Response().Success || !sent() {
			t.Errorf("a pipeline: %+v, %v", f.Response(), err)
		}
	})
}

// TestALateHeartbeatLeavesWhatMoves: on a link that is full of one message heartbeats are late, and the message would
// begin anew.
func TestALateHeartbeatLeavesWhatMoves(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		a.restart(slowly(100_000))
		b.disk.holds(1)
		b.raft(agree)
		b.SetHeartbeatHandler(func(raft.RPC) {}) // no answer
		p := a.pipe()
		defer p.Close()
		sent := later(func() {
			if _, err := p.AppendEntries(a.heavy(1_000_000), new(raft.AppendEntriesResponse)); err != nil {
				t.Error(err)
			}
		})
		if _, err := a.appendTo("b", a.beats()); !isTimeout(err) {
			t.Error("the heartbeat was answered", err)
		}
		f := <-p.Consumer()
		if err := f.Error(); err != nil || !f.Response().Success || !sent() {
			t.Errorf("%+v, %v", f.Response(), err)
		}
	})
}
