package raftlog

import (
	"context"
	"math"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/raftlog/internal/transport"
	"ayder/test/testkit"
)

// Nodes that move, come back empty, or are there twice.

// skipUnderRace is for tests in which a member's address changes. The race detector would now and then report raft's
// own race (see membership.updateAddress), and a report cannot be suppressed.
func skipUnderRace(t *testing.T) {
	t.Helper()
	if testkit.Race {
		t.Skip("hashicorp/raft issue 681")
	}
}

// awaitAddresses waits until the leader has committed where the other members are.
func (c *testCluster) awaitAddresses() {
	c.t.Helper()
	testkit.Eventually(c.t, "the others' new addresses", func() bool {
		l := c.leader()
		committed, _, _ := l.node.stable.configurationAt(math.MaxUint64)
		return !slices.ContainsFunc(c.members, func(m *member) bool {
			want := raft.Server{ID: raft.ServerID(m.id), Address: raft.ServerAddress(m.addr)}
			return m != l && !slices.Contains(committed.Servers, want)
		})
	})
}

// move gives a member a new address.
func (m *member) move() { m.addr = m.id + ":7001" }

// TestAllNodesMove at once: every one is told all the new addresses, and the configuration follows.
func TestAllNodesMove(t *testing.T) {
	skipUnderRace(t)
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 5)
		c.agree(want)
		c.stopAll()
		for _, m := range c.members {
			m.move()
		}
		for _, m := range c.members {
			m.start(false)
		}
		want = append(want, c.write(5, 5)...)
		c.agree(want)
		c.awaitAddresses()
	})
}

// TestWhoWasRemovedIsNotCorrected back into the cluster: the correction of an address waits for other changes.
func TestWhoWasRemovedIsNotCorrected(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.agree(c.write(0, 5))
		l := c.leader()
		gone := c.besides(l)
		s := l.node.stable.get()
		at := s.newestConfiguration()
		testkit.Eventually(t, "removal", func() bool { return l.node.Remove(t.Context(), gone.id) == nil })
		if err := l.node.members.updateAddress(raft.Server{
			ID: raft.ServerID(gone.id), Suffrage: raft.Voter,
		}, gone.addr, at); err == nil || l.node.members.has(raft.ServerID(gone.id)) {
			t.Errorf("it is a member again: %v", err)
		}
	})
}

// TestOneNodeMoves: the others have its old address in their settings, and learn the new one from it.
func TestOneNodeMoves(t *testing.T) {
	skipUnderRace(t)
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 5)
		moved := c.members[1]
		moved.stop()
		moved.move()
		moved.start(false)
		want = append(want, c.write(5, 5)...)
		c.agree(want)
		c.awaitAddresses()
	})
}

// TestAnEmptiedFounderJoins the cluster that there is, although it was told to found one.
func TestAnEmptiedFounderJoins(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 5)
		founder := c.members[0]
		founder.stop()
		founder.wipe()
		ctx := context.Background()
		testkit.Eventually(t, "removal", func() bool { return c.leader().node.Remove(ctx, founder.id) == nil })
		founder.start(true)
		testkit.Eventually(t, "adding", func() bool {
			return c.leader().node.Add(ctx, Peer{ID: founder.id, RaftAddr: founder.addr}) == nil
		})
		c.agree(want)
		testkit.Eventually(t, "a vote", func() bool { return c.leader().node.Promote(ctx, founder.id) == nil })
	})
}

// TestWhoOnlyAskedIsNotRemembered: a node alone that is to found a cluster, learns that there is one, and is emptied as
// it asks to be, joins it.
func TestWhoOnlyAskedIsNotRemembered(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		late := c.members[2]
		late.c = &testCluster{t: t, net: c.net, members: []*member{late}}
		late.start(true)
		late.c.write(0, 3)
		late.stop()
		late.c, c.stopped = c, late.c.stopped
		if err := late.fs.Remove(filepath.Join(late.dir, stateName)); err != nil {
			t.Fatal(err)
		}
		for i, m := range c.members[:2] {
			m.start(i == 0)
		}
		want := c.write(0, 5)
		log, err := aof.Open(late.logOptions(), nil)
		if err != nil {
			t.Fatal(err)
		}
		_, err = Start(Options{
			Log: log, Dir: late.dir, FS: late.fs, NodeID: late.id, Peers: c.peers(), Bootstrap: true,
			Listener: late.listen(), Dial: late.host.Dial,
		})
		if err == nil || !strings.Contains(err.Error(), "or empty it") {
			t.Fatal(err)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
		late.wipe()
		late.start(true)
		c.agree(want)
	})
}

// TestTwoEmptiedNodesFoundNothing beside the one that has everything.
func TestTwoEmptiedNodesFoundNothing(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.agree(c.write(0, 5))
		for _, m := range c.members[:2] {
			m.stop()
			m.wipe()
		}
		for _, m := range c.members[:2] {
			m.start(true)
		}
		time.Sleep(3 * (heartbeatDefault + electionDefault))
		for _, m := range c.members {
			if m.node.Leading() || m.node.raft.State() == raft.Leader {
				t.Errorf("%s leads", m.id)
			}
		}
	})
}

// TestACopyIsRefused while the node runs elsewhere.
func TestACopyIsRefused(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.agree(c.write(0, 5))
		l := c.leader()
		original := c.besides(l)
		copied := original.node.hello()
		copied.RaftAddr = "elsewhere:1"
		testkit.Eventually(t, "word from the original", func() bool {
			err := l.node.accept(copied)
			return err != nil && strings.Contains(err.Error(), "copy")
		})
		if addr := l.node.peers.peer(original.id).RaftAddr; addr != original.addr {
			t.Errorf("the copy's address %s was believed", addr)
		}
	})
}

// TestTheLastMajorityStays: with one of three nodes away, the other cannot be removed by mistake.
func TestTheLastMajorityStays(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 5)
		l, ctx := c.leader(), context.Background()
		var others []*member
		for _, m := range c.members {
			if m != l {
				others = append(others, m)
			}
		}
		dead, wrong := others[0], others[1]
		dead.stop()
		testkit.Eventually(t, "silence", func() bool {
			m, err := l.node.members.status(dead.id)
			return err == nil && time.Since(m.LastContact) > l.node.o.Heartbeat
		})
		if err := l.node.Remove(ctx, wrong.id); err == nil || !strings.Contains(err.Error(), dead.id) {
			t.Fatalf("the only other one that answers was removed: %v", err)
		}
		testkit.Eventually(t, "the dead one's removal", func() bool {
			return c.leader().node.Remove(ctx, dead.id) == nil
		})
		want = append(want, c.write(5, 5)...)
		c.agree(want)
	})
}

// TestACaughtUpNodeHasWhatItMissed: it knows how much that is before it says so.
func TestACaughtUpNodeHasWhatItMissed(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 5)
		c.agree(want)
		l := c.leader()
		away := c.besides(l)
		away.stop()
		want = append(want, c.write(5, 50)...)
		away.start(false)
		testkit.Eventually(t, "everything", func() bool { return away.node.Status().CaughtUp })
		if got := away.values(); len(got) < len(want) {
			t.Errorf("it has caught up with %d of %d messages", len(got), len(want))
		}
	})
}

// TestIncarnationsAreToldOn: a leader that has not met a node before it was emptied refuses it all the same.
func TestIncarnationsAreToldOn(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.agree(c.write(0, 5))
		n1, n2 := c.members[0].node, c.members[1].node
		forget := func(n *Node) {
			if err := n.stable.change(func(s *state) { delete(s.Peers, "n3") }); err != nil {
				t.Fatal(err)
			}
		}
		if err := n2.accept(c.members[2].node.hello()); err != nil {
			t.Fatal(err)
		}
		forget(n1)
		if err := n1.accept(n2.hello()); err != nil {
			t.Fatal(err)
		}
		emptied := transport.Hello{
			NodeID: "n3", RaftAddr: c.members[2].addr, Incarnation: [16]byte{9}, Version: transport.Version,
		}
		if n1.accept(emptied) == nil {
			t.Error("an emptied node was taken for the one that the others know")
		}
		later := emptied
		later.Cluster, later.Configuration = n1.identity.clusterID(), n1.hello().Configuration+1
		if err := n1.accept(later); err != nil {
			t.Errorf("a node that was added while this one was away: %v", err)
		}
	})
}

// TestTheMiddleClockCounts where a leader's own is far off.
func TestTheMiddleClockCounts(t *testing.T) {
	voters := []raft.ServerID{"a", "b", "c"}
	c := clockSkew{self: "a", voters: func() []raft.ServerID { return voters }, logger: testLogger(t, "a")}
	shows := func(id raft.ServerID, ahead time.Duration) {
		c.observe(id, uint64(time.Now().Add(ahead).UnixMilli()), time.Now())
	}
	near := func(want time.Duration) {
		t.Helper()
		if got := time.Duration(c.correction.Load()); (got-want).Abs() > time.Minute || (want == 0 && got != 0) {
			t.Errorf("a correction of %v, want %v", got, want)
		}
	}
	shows("b", 100*time.Millisecond)
	near(0)
	shows("b", time.Hour) // one of two: the earlier one counts
	near(0)
	shows("b", -time.Hour)
	near(-time.Hour)
	shows("c", 0)
	near(0)
	shows("c", -time.Hour)
	near(-time.Hour)
	shows("b", 0)
	near(0)
	shows("stranger", time.Hour)
	near(0)

	t.Log("Its own clock is set, and no heartbeat has been answered since:")
	const decades = 50 * 365 * 24 * time.Hour
	shows("b", decades)
	shows("c", decades)
	near(decades)
	c.rebase(clockOrigin() + decades.Milliseconds())
	near(0)
	c.rebase(clockOrigin() + (decades + time.Hour).Milliseconds())
	near(-time.Hour)
}

// TestWhatWasCommittedIsNotCut at the word of a leader that has lost it: the node stops, and says so at every start.
func TestWhatWasCommittedIsNotCut(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		var ended atomic.Pointer[error]
		m.opts = func(o *Options) { o.Fatal = func(err error) { ended.Store(&err) } }
		m.start(true)
		c.agree(c.write(0, 5))
		last := m.log.LastIndex()
		if err := m.node.store.DeleteRange(last-1, last); err == nil || m.log.LastIndex() != last {
			t.Errorf("the log ends at %d, not %d: %v", m.log.LastIndex(), last, err)
		}
		if err := ended.Load(); err == nil || !strings.Contains((*err).Error(), "snapshot") {
			t.Errorf("the node goes on: %v", err)
		}
		m.stop()
		st, _, err := openStable(m.fs, m.dir, m.id)
		if err != nil || st.get().Contradicted != last-1 {
			t.Errorf("%+v, %v", st.get(), err)
		}
		if VerifyState(m.fs, m.dir) == nil {
			t.Error("a state that no start accepts is found sound")
		}
	})
}

// TestAResetIsNoDeath: a firewall resets connections and refuses new ones, too, and its leader lives on.
func TestAResetIsNoDeath(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		var refuses atomic.Bool
		for i, m := range c.members {
			m.opts = func(o *Options) {
				dial := o.Dial
				o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
					if refuses.Load() {
						return nil, syscall.ECONNREFUSED
					}
					return dial(ctx, addr)
				}
			}
			m.start(i == 0)
		}
		c.agree(c.write(0, 5))
		l := c.leader()
		follower := c.besides(l)
		testkit.Eventually(t, "connections", func() bool { return l.node.Leased() })
		refuses.Store(true)
		follower.node.onPeerGone(raft.ServerID(l.id), false)
		if state := follower.node.raft.State(); state != raft.Follower {
			t.Error("after a reset it is a", state)
		}
		follower.node.onPeerGone(raft.ServerID(l.id), true)
		testkit.Eventually(t, "an election after a death", func() bool {
			return follower.node.raft.State() != raft.Follower || !l.node.Leading()
		})
		refuses.Store(false)
	})
}

// inside is where nobody reaches a node.
const inside = "inside:1"

// startBehindAProxy has the first node say that it is inside; the others' settings know better. It leads.
func (c *testCluster) startBehindAProxy() (l, follower *member) {
	for i, m := range c.members {
		m.opts = func(o *Options) {
			if i == 0 {
				o.Peers[0].RaftAddr = inside
			}
			dial := o.Dial
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				if addr == inside {
					return nil, syscall.ECONNREFUSED
				}
				return dial(ctx, addr)
			}
		}
		m.start(i == 0)
		// Another node that leads for a moment would correct the first one's address.
		m.node.members.correcting.Store(true)
	}
	c.elect(c.members[0])
	return c.members[0], c.members[1]
}

// TestALeaderBehindAProxyLives although nobody listens where it says that it is.
func TestALeaderBehindAProxyLives(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		l, follower := c.startBehindAProxy()
		c.agree(c.write(0, 5))
		term := follower.node.raft.CurrentTerm()
		follower.node.onPeerGone(raft.ServerID(l.id), true)
		if state := follower.node.raft.State(); state != raft.Follower || follower.node.raft.CurrentTerm() != term {
			t.Errorf("it stood for election and is a %v in term %d, after %d",
				state, follower.node.raft.CurrentTerm(), term)
		}
	})
}

// TestFilesComeFromBehindAProxy, too.
func TestFilesComeFromBehindAProxy(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		l, follower := c.startBehindAProxy()
		c.dropFront(c.write(0, 3), (*aof.Log).DropBefore)
		files, _, err := l.log.Files(l.node.Applied)
		testkit.Must(t, err)
		leader, _ := follower.node.Leader()
		// The directory of an install will not do, since any entry that arrives clears it.
		testkit.Must(t, follower.node.incoming.fetchFile(follower.node.o.FS, "/data/fetched", leader, files[0]))
	})
}

// TestWhoWasRemovedWhileItWasAway learns of it from the others.
func TestWhoWasRemovedWhileItWasAway(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.agree(c.write(0, 5))
		l, ctx := c.leader(), context.Background()
		away := c.besides(l)
		away.stop()
		testkit.Eventually(t, "removal", func() bool { return c.leader().node.Remove(ctx, away.id) == nil })
		away.start(false)
		testkit.Eventually(t, "word of it", func() bool { return away.node.Status().Removed })
		testkit.Eventually(t, "adding", func() bool {
			return c.leader().node.Add(ctx, Peer{ID: away.id, RaftAddr: away.addr}) == nil
		})
		testkit.Eventually(t, "a leader", func() bool { return !away.node.Status().Removed })
	})
}

// TestTwoNodesOfOneAddress, as each of them says behind a proxy, do not have one vote both.
func TestTwoNodesOfOneAddress(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startBehindAProxy()
		c.agree(c.write(0, 5))
		voter := c.members[2]
		votes := 0
		for _, m := range c.members[:2] {
			h := m.node.hello()
			h.RaftAddr = inside
			m.stop()
			candidate := c.stranger(h, transport.Options{})
			request := &raft.RequestVoteRequest{
				RPCHeader: rpcHeader(h.NodeID, inside),
				Term:      1000, LastLogIndex: 1000, LastLogTerm: 999, LeadershipTransfer: true,
			}
			var r raft.RequestVoteResponse
			testkit.Eventually(t, "an answer", func() bool {
				err := candidate.RequestVote(raft.ServerID(voter.id), raft.ServerAddress(voter.addr), request, &r)
				return err == nil
			})
			if r.Granted {
				votes++
			}
		}
		if votes != 1 {
			t.Errorf("%d votes in one term", votes)
		}
	})
}
