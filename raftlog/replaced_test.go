package raftlog

import (
	"context"
	"sync"
	"testing"
	"time"

	"ayder/internal/record"
	"ayder/internal/testkit"
)

// Members that are removed, come back, or are stopped.

// TestANewDiskHoldsNothing of what the one held that had its name before, in the same term.
func TestANewDiskHoldsNothing(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.write(0, 20)
		l, ctx := c.leader(), context.Background()
		testkit.Eventually(t, "everything is everywhere", func() bool {
			return l.node.Everywhere() >= l.log.LastIndex()
		})
		replaced := c.besides(l)
		term := l.node.Status().Term
		replaced.stop()
		replaced.wipe()
		testkit.Eventually(t, "removal", func() bool { return c.leader().node.Remove(ctx, replaced.id) == nil })
		testkit.Eventually(t, "adding", func() bool {
			return c.leader().node.Add(ctx, Peer{ID: replaced.id, RaftAddr: replaced.addr}) == nil
		})
		if l.node.Status().Term != term {
			t.Fatal("another term began")
		}
		if m, err := l.node.members.status(replaced.id); err != nil || m.Match != 0 || m.Lag < 20 {
			t.Errorf("an empty disk counts for %d entries: %+v, %v", m.Match, m, err)
		}
	})
}

// TestALeaderIsRemovedAndAdded again, while its process runs.
func TestALeaderIsRemovedAndAdded(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 10)
		c.agree(want)
		ctx, old := context.Background(), c.leader()
		testkit.Eventually(t, "removal", func() bool { return old.node.Remove(ctx, old.id) == nil })
		testkit.Eventually(t, "another leader", func() bool { return c.leader() != old })
		testkit.Eventually(t, "adding", func() bool {
			return c.leader().node.Add(ctx, Peer{ID: old.id, RaftAddr: old.addr}) == nil
		})
		want = append(want, c.write(10, 10)...)
		c.agree(want)
	})
}

// TestOneLoopFillsItsFlight with as many batches as --commits-in-flight allows.
func TestOneLoopFillsItsFlight(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		m.start(true)
		c.leader()
		const inFlight = 64
		ended := make(chan error, inFlight)
		m.loop <- func() {
			for i := range inFlight {
				b := record.NewBatch()
				b.TimeMs = 1000
				b.AppendRecord(payload, uint64(i), &record.Record{Value: []byte("v")})
				b.Done = func(_ *record.Batch, err error) { ended <- err }
				m.p.Append(b)
			}
		}
		for i := range inFlight {
			if err := <-ended; err != nil {
				t.Error(i, err)
			}
		}
	})
}

// TestStoppedTwice: two signals are two calls.
func TestStoppedTwice(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		m.start(true)
		node := m.node
		var calls sync.WaitGroup
		begin := make(chan struct{})
		for range 64 {
			calls.Go(func() {
				<-begin
				ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
				defer cancel()
				if err := node.Shutdown(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		close(begin)
		calls.Wait()
	})
}
