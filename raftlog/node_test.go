package raftlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/raftlog/internal/transport"
	"ayder/test/testkit"
)

func TestThreeNodes(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 20)
		c.agree(want)
		// Everybody restarts, and it goes on.
		c.stopAll()
		for _, m := range c.members {
			m.start(true)
		}
		want = append(want, c.write(20, 5)...)
		c.agree(want)
	})
}

func TestAFollowerThatWasAwayCatchesUp(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 5)
		l := c.leader()
		var away *member
		for _, m := range c.members {
			if m != l {
				away = m
			}
		}
		away.stop()
		want = append(want, c.write(5, 300)...)
		away.start(false)
		c.agree(want)
	})
}

func TestADistantFollowerCatchesUpInFewRoundTrips(t *testing.T) {
	testkit.Slow(t)
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		const entries, roundTrip = 20 * transport.EntriesPerMessageMax, 100 * time.Millisecond
		c.startAll()
		want := c.write(0, 1)
		away := c.besides(c.leader())
		away.stop()
		want = append(want, c.write(1, entries)...)
		c.net.SetLine(away.id, roundTrip/2, 0)
		away.start(false)
		began := time.Now()
		c.agree(want)
		if trips := time.Since(began) / roundTrip; trips > 12 {
			t.Errorf("%d entries took %d round trips", entries, trips)
		}
	})
}

func TestALeaderThatStopsIsReplaced(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 5)
		old := c.leader()
		old.stop()
		want = append(want, c.write(5, 20)...)
		old.start(false)
		c.agree(want)
	})
}

func TestTransfer(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 5)
		for range 4 {
			l := c.leader()
			to := c.members[(slices.Index(c.members, l)+1)%3]
			c.elect(to)
			want = append(want, c.write(len(want), 3)...)
		}
		c.agree(want)
	})
}

// One node's directory, without a cluster's state, is the beginning of a cluster.
func TestASingleNodeBecomesTheFirst(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		log, err := aof.Open(m.logOptions(), nil)
		if err != nil {
			t.Fatal(err)
		}
		thread := log.NewThread(aof.ThreadOptions{})
		var want []string
		for i := range 10 {
			b := record.NewBatch()
			v := fmt.Sprintf("v%d", i)
			b.AppendRecord(payload, uint64(i), &record.Record{Value: []byte(v)})
			if err := thread.Append([]*record.Batch{b}); err != nil {
				t.Fatal(err)
			}
			thread.WaitDurable(b.Index)
			want = append(want, v)
		}
		thread.Close()
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
		c.startAll()
		want = append(want, c.write(10, 10)...)
		c.agree(want)
	})
}

func TestASingleNodesLogDoesNotJoin(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		log, err := aof.Open(m.logOptions(), nil)
		if err != nil {
			t.Fatal(err)
		}
		thread := log.NewThread(aof.ThreadOptions{})
		b := record.NewBatch()
		b.AppendRecord(payload, 0, &record.Record{Value: []byte("v")})
		if err := thread.Append([]*record.Batch{b}); err != nil {
			t.Fatal(err)
		}
		thread.Close()
		defer log.Close()
		o := Options{Log: log, Dir: m.dir, FS: m.fs, NodeID: "n1", Listener: m.listen(), Peers: c.peers()}
		if _, err := Start(o); err == nil {
			t.Fatal("it would have lost its messages to a leader's log")
		}
	})
}

func TestMembership(t *testing.T) {
	onCluster(t, 4, func(t *testing.T, c *testCluster) {
		late := c.members[3]
		c.members = c.members[:3]
		c.startAll()
		want := c.write(0, 10)
		c.members = append(c.members, late)
		late.start(false)
		ctx := context.Background()
		l := c.leader()
		if err := l.node.Add(ctx, Peer{ID: late.id, RaftAddr: late.addr}); err != nil {
			t.Fatal(err)
		}
		c.agree(want)
		if r := late.node.Status().Role; r != RoleLearner {
			t.Fatal("role", r)
		}
		testkit.Eventually(t, "promotion", func() bool { return c.leader().node.Promote(ctx, late.id) == nil })
		testkit.Eventually(t, "the vote", func() bool { return late.node.Status().Role == RoleFollower })
		want = append(want, c.write(10, 3)...)
		c.agree(want)
		gone := c.members[1]
		if gone == c.leader() {
			gone = c.members[2]
		}
		testkit.Eventually(t, "removal", func() bool { return c.leader().node.Remove(ctx, gone.id) == nil })
		if n := len(c.leader().node.Status().Members); n != 3 {
			t.Fatal("members", n)
		}
		if err := c.leader().node.Remove(ctx, "nobody"); !errors.Is(err, ErrUnknownNode) {
			t.Fatal(err)
		}
	})
}

// A transfer that comes to nothing leaves a leader that is told to begin anew, because batches that came meanwhile were
// lost.
func TestATransferThatFails(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		var begun atomic.Int32
		for i, m := range c.members {
			m.opts = func(o *Options) {
				o.Leading = func(won bool) {
					if won {
						begun.Add(1)
					}
				}
			}
			m.start(i == 0)
		}
		want := c.write(0, 3)
		l := c.leader()
		before := begun.Load()
		gone, cancel := context.WithCancel(context.Background())
		cancel()
		err := l.node.Transfer(gone, "")
		if err == nil {
			t.Fatal("handed over all the same")
		}
		testkit.Eventually(t, "a new beginning, here or elsewhere", func() bool { return begun.Load() > before })
		want = append(want, c.write(3, 3)...)
		c.agree(want)
	})
}
