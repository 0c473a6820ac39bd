package raftlog

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// Members that are removed, come back, or are stopped.

// TestANewDiskHoldsNothing of what the one held that had its name before, in the same term.
func TestANewDiskHoldsNothing(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.write(0, 20)
		l, ctx := c.leader(), context.Background()
		testkit.Eventually(t, "everything is everywhere", func() bool {
			return l.node.IndexOnAllVoters() >= l.log.LastIndex()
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

// A leader's removal of itself reaches nobody. Those who are left need its vote, and cannot get it with their logs.
func TestARemovalThatOnlyTheRemovedHas(t *testing.T) {
	t.Parallel()
	for _, voters := range []int{2, 4} {
		t.Run(fmt.Sprint(voters, " voters"), func(t *testing.T) {
			onCluster(t, voters, func(t *testing.T, c *testCluster) {
				c.startAll()
				want := c.write(0, 3)
				c.agree(want)
				old := c.leader()
				others := c.others(old)
				for _, m := range others {
					c.net.Block(old.id, m.id)
				}
				if err := old.node.Remove(t.Context(), old.id); !errors.Is(err, ErrNotLeader) {
					t.Fatal(err)
				}
				c.stopAll()
				c.net.Heal()
				old.start(false)
				for _, m := range others[:voters/2] {
					m.start(false)
				}
				testkit.Eventually(t, "another leader", func() bool { return c.leader() != old })
				c.agree(want)
				c.write(3, 3)
				if c.leader().node.members.has(raft.ServerID(old.id)) || old.node.raft.State() != raft.Follower {
					t.Error("it is still a member, or has not stepped down")
				}
			})
		})
	}
}

// A node that was removed while a transfer waited for it does not take over.
func TestARemovedNodeRefusesATransfer(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.agree(c.write(0, 3))
		l := c.leader()
		gone, term := c.besides(l), l.node.raft.CurrentTerm()
		testkit.Must(t, l.node.Remove(t.Context(), gone.id))
		testkit.Eventually(t, "it has its removal", func() bool { return !gone.node.members.votes() })
		if err := l.node.Transfer(t.Context(), gone.id); !errors.Is(err, ErrUnknownNode) {
			t.Error("a transfer that begins now:", err)
		}
		err := l.node.transport.SendTimeoutNow(raft.ServerID(gone.id), raft.ServerAddress(gone.addr), term)
		if err == nil || !strings.Contains(err.Error(), "not a voter") {
			t.Error("a transfer that had begun:", err)
		}
		time.Sleep(5 * time.Second)
		if !l.node.leadership.leadsIn(term) || gone.node.raft.CurrentTerm() != term {
			t.Error("an election was held")
		}
	})
}

// A removed node seldom hears that its removal is committed. A voter that has missed it still asks for its vote.
func TestARemovedNodeLeavesALeaderAlone(t *testing.T) {
	onCluster(t, 4, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.agree(c.write(0, 3))
		l := c.leader()
		others, term := c.others(l), l.node.raft.CurrentTerm()
		gone, away := others[0], others[1]
		c.net.Block(l.id, away.id)
		c.net.Block(others[2].id, away.id)
		testkit.Must(t, l.node.Remove(t.Context(), gone.id))
		time.Sleep(10 * time.Second)
		c.net.Heal()
		time.Sleep(10 * time.Second)
		if !l.node.leadership.leadsIn(term) || gone.node.raft.State() != raft.Follower {
			t.Errorf("term %d became %d, and the removed node is a %v",
				term, l.node.raft.CurrentTerm(), gone.node.raft.State())
		}
	})
}

// A voter repeats its vote in a term without comparing logs. So a candidate must not forget that term in a crash, which
// may also take the end of its log.
func TestACandidateStoresItsTermBeforeItAsks(t *testing.T) {
	onCluster(t, 2, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.agree(c.write(0, 3))
		old := c.leader()
		other := c.others(old)[0]
		c.net.Block(old.id, other.id)
		_ = old.node.Remove(t.Context(), old.id) // from now on it has no vote of its own to store
		c.stopAll()
		c.net.Heal()
		other.opts = func(o *Options) {
			o.rewire = func(n *Node, _ *wiring) {
				n.stable.mayVote = func(candidate string) error {
					s, err := (&stateFile{fsys: old.fs, dir: old.dir}).read()
					if candidate == old.id && (err != nil || s.Term < n.stable.voteTerm) {
						t.Errorf("it asks in term %d with term %d on its disk: %v", n.stable.voteTerm, s.Term, err)
					}
					return nil
				}
			}
		}
		old.start(false)
		other.start(false)
		testkit.Eventually(t, "another leader", func() bool { return c.leader() == other })
	})
}
