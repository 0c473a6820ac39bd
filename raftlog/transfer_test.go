package raftlog

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"

	"ayder/test/testkit"
)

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
	if len(p) > 4<<10 {
		c.v.wait()
	}
	return c.Conn.Write(p)
}

// TestALeaderThatDidNotHandOverLeadsOn, with a lease, and says that it hears the others. Nobody was told to stand for
// election.
func TestALeaderThatDidNotHandOverLeadsOn(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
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
		c.elect(c.members[0])
		l := c.leader()
		testkit.Eventually(t, "a lease", func() bool { return l.node.Status().FreshQuorum && l.node.Leased() })
		term := l.node.Status().Term
		links.close()
		c.commit(strings.Repeat("x", largeValueBytes), 3) // on two disks
		err := l.node.Transfer(t.Context(), to.id)
		links.reopen()
		if err == nil {
			t.Fatal("it leads without the last entry")
		}
		testkit.Eventually(t, "a lease of the same leader", func() bool {
			s := l.node.Status()
			if s.Term != term {
				t.Fatal("another term began")
			}
			return s.FreshQuorum && l.node.Leased()
		})
	})
}
