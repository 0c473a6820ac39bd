package raftlog

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/testkit"
)

// What nodes say to each other over links that are slow, or still for a while.

// slowConn sends so many bytes a second.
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

// slowly has a node send so many bytes a second on each connection.
func slowly(bytesPerSecond int) func(o *transportOptions) {
	return func(o *transportOptions) {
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

// heavy is an AppendEntries with one entry of so many bytes.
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

// valve holds large writes back while it is closed.
type valve struct {
	mu   sync.Mutex
	open chan struct{}
}

func newValve() *valve {
	v := &valve{open: make(chan struct{})}
	close(v.open)
	return v
}

func (v *valve) close() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.open = make(chan struct{})
}

func (v *valve) reopen() {
	v.mu.Lock()
	defer v.mu.Unlock()
	close(v.open)
}

func (v *valve) wait() {
	v.mu.Lock()
	open := v.open
	v.mu.Unlock()
	<-open
}

type valveConn struct {
	net.Conn
	v *valve
}

func (c *valveConn) Write(p []byte) (int, error) {
	if len(p) > 16<<10 {
		c.v.wait()
	}
	return c.Conn.Write(p)
}

// TestALeaderThatDidNotHandOverLeadsOn, with a lease, and says that it hears the others. Nobody was told to stand for
// election.
func TestALeaderThatDidNotHandOverLeadsOn(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	links := newValve()
	to := c.members[2]
	for i, m := range c.members {
		m.opts = func(o *Options) {
			dial := o.Dial
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := dial(ctx, addr)
				if err == nil && addr == to.addr {
					conn = &valveConn{conn, links}
				}
				return conn, err
			}
		}
		m.start(i == 0)
	}
	c.write(0, 3)
	testkit.Eventually(t, "another leader", func() bool {
		if l := c.leader(); l == to {
			_ = l.node.Transfer(t.Context(), "")
		}
		return c.leader() != to
	})
	l := c.leader()
	testkit.Eventually(t, "a lease", func() bool { return l.node.Status().FreshQuorum && l.node.Leased() })
	term := l.node.Status().Term
	links.close()
	c.commit(strings.Repeat("x", 50_000), 3) // on two disks
	err := l.node.Transfer(t.Context(), to.id)
	links.reopen()
	if err == nil {
		t.Fatal("it leads without the last entry")
	}
	testkit.Eventually(t, "a lease of the same leader", func() bool {
		s := l.node.Status()
		if s.Term != term {
			t.Skip("another term began")
		}
		return s.FreshQuorum && l.node.Leased()
	})
}
