package raftlog

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/test/testkit"
)

// freezer holds what a node's connections receive, as the kernel does for a process that is stopped.
type freezer struct {
	net.Listener
	until atomic.Int64 // Unix nanoseconds
}

type frozenConn struct {
	net.Conn
	f *freezer
}

func (c frozenConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	time.Sleep(time.Until(time.Unix(0, c.f.until.Load())))
	return n, err
}

func (f *freezer) wrap(conn net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return frozenConn{conn, f}, nil
}

func (f *freezer) Accept() (net.Conn, error) { return f.wrap(f.Listener.Accept()) }

// The answers to its heartbeats, and the hellos of the others, tell the time at which the freeze began.
func TestAFreezeIsNotTakenForAWrongClock(t *testing.T) {
	for ahead, warnings := range map[time.Duration]int{0: 0, time.Hour: 1} {
		t.Run(ahead.String(), func(t *testing.T) {
			onCluster(t, 3, func(t *testing.T, c *testCluster) {
				const freeze = 20 * time.Second
				f, log := new(freezer), new(testkit.Output)
				m := c.members[0]
				m.opts = func(o *Options) {
					f.Listener, o.Listener = o.Listener, f
					o.Dial = func(ctx context.Context, to string) (net.Conn, error) {
						return f.wrap(m.host.Dial(ctx, to))
					}
					o.Logger = slog.New(slog.NewTextHandler(log, nil))
					o.ClockSkew = func() time.Duration { return ahead }
				}
				c.startAll()
				c.elect(m)
				time.Sleep(time.Second)
				f.until.Store(time.Now().Add(freeze).UnixNano())
				for _, other := range c.others(m) {
					go other.node.transport.ExchangeHellos(raft.Server{ID: "n1", Address: raft.ServerAddress(m.addr)})
				}
				time.Sleep(2 * freeze)
				correction := m.node.ClockCorrection().Round(time.Second)
				if n := strings.Count(log.String(), "clock differs"); n != warnings || correction != -ahead {
					t.Errorf("a correction of %v, and %d warnings: %s", correction, n, log)
				}
			})
		})
	}
}

// It gets only hellos that it has not asked for, and those look the same as after a freeze.
func TestAFollowerNoticesThatItsClockIsAhead(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		m := c.besides(c.leader())
		m.stop()
		m.opts = func(o *Options) {
			o.ClockSkew = func() time.Duration { return time.Hour }
			o.Heartbeat, o.Election = time.Minute, time.Minute // it must not learn by campaigning
		}
		m.start(false)
		time.Sleep(20 * time.Second)
		if correction := m.node.ClockCorrection().Round(time.Second); correction != -time.Hour {
			t.Errorf("a correction of %v", correction)
		}
	})
}

// A node that starts has its port for a while before it answers, and then takes the hellos that have waited.
func TestHellosThatHaveWaitedDoNotAddUp(t *testing.T) {
	voters := []raft.ServerID{"n1", "n2"}
	c := &clockSkew{self: "n1", voters: func() []raft.ServerID { return voters }, logger: slog.New(slog.DiscardHandler)}
	for waited := range 5 {
		sent := time.Now().Add(-time.Duration(waited) * clockTolerance * 2 / 3)
		c.observe("n2", uint64(sent.UnixMilli()), time.Time{})
	}
	if correction := time.Duration(c.correction.Load()); correction != 0 {
		t.Errorf("a correction of %v", correction)
	}
}
