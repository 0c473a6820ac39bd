package raftlog

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
	"ayder/test/testkit"
)

// An emptied directory does not count again under its old id until the node was removed and added.
func TestAWipedNodeIsNotTrusted(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 10)
		c.agree(want)
		l := c.leader()
		wiped := c.besides(l)
		wiped.stop()
		wiped.wipe()
		wiped.start(false)
		want = append(want, c.write(10, 10)...)
		if got := wiped.values(); len(got) != 0 || wiped.node.Status().Cluster != "" {
			t.Fatal("an emptied node was taken back", got)
		}
		ctx := context.Background()
		testkit.Eventually(t, "removal", func() bool { return c.leader().node.Remove(ctx, wiped.id) == nil })
		testkit.Eventually(t, "adding", func() bool {
			return c.leader().node.Add(ctx, Peer{ID: wiped.id, RaftAddr: wiped.addr}) == nil
		})
		c.agree(want)
		testkit.Eventually(t, "promotion", func() bool { return c.leader().node.Promote(ctx, wiped.id) == nil })
	})
}

// A founder that was emptied founds another cluster, whose entries nobody takes.
func TestAWipedFounderIsRefused(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 10)
		c.agree(want)
		founder := c.members[0]
		founder.stop()
		founder.wipe()
		founder.start(true)
		rest := &testCluster{t: t, members: c.members[1:]}
		want = append(want, rest.write(10, 10)...)
		rest.agree(want)
		if got := founder.values(); len(got) != 0 || founder.node.Leading() {
			t.Fatal("two clusters", got)
		}
	})
}

// A node that belongs nowhere votes for a founder and nobody else.
func TestVotesOfANodeThatBelongsNowhere(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		m := c.members[1]
		m.start(false)
		vote := func(id string) error { return m.node.stable.Set([]byte(keyVoteFor), []byte(id)) }
		if vote("n1") == nil {
			t.Fatal("a vote for anybody")
		}
		some := transport.Hello{
			Version: transport.Version, NodeID: "n1", RaftAddr: "a:1", Cluster: [16]byte{1}, Incarnation: [16]byte{2},
		}
		if err := m.node.accept(some); err != nil || vote("n1") == nil {
			t.Fatal("a vote for a member of a cluster that exists", err)
		}
		some.Founding = true
		if err := m.node.accept(some); err != nil || vote("n1") != nil || vote("n3") == nil {
			t.Fatal("the founder has its vote", err)
		}
	})
}

func TestIncarnationsAreRemembered(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		m.opts = func(o *Options) { // n9 exists in its hello only
			o.Dial = func(context.Context, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
		}
		m.start(true)
		c.leader()
		if err := m.node.Add(t.Context(), Peer{ID: "n9", RaftAddr: "a:1"}); err != nil {
			t.Fatal(err)
		}
		peer := transport.Hello{
			Version: transport.Version,
			NodeID:  "n9", RaftAddr: "a:1", Cluster: m.node.identity.clusterID(), Incarnation: [16]byte{2},
		}
		other := peer
		other.Incarnation = [16]byte{3}
		if err := errors.Join(m.node.accept(peer), m.node.accept(peer)); err != nil {
			t.Fatal(err)
		}
		if m.node.accept(other) == nil {
			t.Fatal("another directory under the same id")
		}
		m.stop()
		m.start(true)
		if m.node.accept(other) == nil {
			t.Fatal("forgotten at a restart")
		}
		foreign := peer
		foreign.Cluster = [16]byte{9}
		if m.node.accept(foreign) == nil {
			t.Fatal("a node of another cluster")
		}
	})
}

// Who joins a cluster knows the directory of the leader that took it in: that one may be emptied before they meet
// again.
func TestWhoJoinsKnowsItsLeader(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		founder := c.leader()
		c.agree(c.write(0, 1))
		for _, m := range c.members {
			if s, f := m.node.stable.get(), founder.node.stable.get(); m != founder &&
				s.Peers[founder.id] != f.Incarnation {
				t.Errorf("%s knows %v", m.id, s.Peers)
			}
		}
	})
}

// Two nodes that found a cluster each may both reach a third one. It belongs to the one whose entries it took, and
// hears the other no more.
func TestANodeJoinsWhoseEntriesItTakes(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		m := c.members[2]
		m.start(false)
		founder := func(i int) func(term uint64, entries ...*raft.Log) error {
			h := transport.Hello{
				NodeID: c.members[i].id, RaftAddr: c.members[i].addr,
				Cluster: [16]byte{byte(i + 1)}, Founding: true, Version: transport.Version,
			}
			leader := c.stranger(h, transport.Options{})
			return func(term uint64, entries ...*raft.Log) error {
				a := &raft.AppendEntriesRequest{
					RPCHeader: rpcHeader(h.NodeID, h.RaftAddr), Term: term, Entries: entries,
				}
				return leader.AppendEntries(raft.ServerID(m.id), raft.ServerAddress(m.addr), a,
					new(raft.AppendEntriesResponse))
			}
		}
		first, second := founder(0), founder(1)
		if err := errors.Join(first(1), second(1)); err != nil {
			t.Fatal(err)
		}
		if err := first(1, &raft.Log{Index: 1, Term: 1, Type: raft.LogNoop}); err != nil {
			t.Fatal(err)
		}
		if got := m.node.identity.clusterID(); got != [16]byte{1} {
			t.Errorf("it has joined %x", got)
		}
		if err := second(1000); err == nil || m.node.raft.CurrentTerm() != 1 {
			t.Errorf("term %d, by the word of another cluster's leader: %v", m.node.raft.CurrentTerm(), err)
		}
	})
}

// A node may be met before this one knows that its membership is committed: that was its directory all the same.
func TestAnIncarnationIsRememberedAtTheFirstMeeting(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		busy, applying := newValve(), make(chan bool, 1)
		m.opts = func(o *Options) {
			o.Dial = func(context.Context, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
			apply := o.Apply
			o.Apply = func(fs []Committed) {
				applying <- true
				busy.wait()
				apply(fs)
			}
		}
		m.start(true)
		c.leader()
		busy.close()
		ended := make(chan error, 2)
		go func() { ended <- m.propose("v", 0) }()
		<-applying
		go func() { ended <- m.node.Add(context.Background(), Peer{ID: "n9", RaftAddr: inside}) }()
		testkit.Eventually(t, "a member", func() bool { return m.node.members.has("n9") })
		peer := transport.Hello{
			Version: transport.Version,
			NodeID:  "n9", RaftAddr: inside, Cluster: m.node.identity.clusterID(), Incarnation: [16]byte{2},
		}
		err := m.node.accept(peer)
		busy.reopen()
		if err := errors.Join(err, <-ended, <-ended); err != nil {
			t.Fatal(err)
		}
		peer.Incarnation = [16]byte{3}
		if m.node.accept(peer) == nil {
			t.Error("another directory under the same id")
		}
	})
}

// What a node says of itself counts more than the settings.
func TestWhatAHelloTeaches(t *testing.T) {
	r := newKnownPeers("n1", []Peer{{ID: "n2", HTTPAddr: "a:1", HTTPSAddr: "a:2"}})
	h := transport.Hello{NodeID: "n2", RaftAddr: "b:3", HTTPAddr: "b:1", HTTPSAddr: "b:2"}
	r.update(&h)
	if p := r.peer("n2"); p != (Peer{ID: "n2", RaftAddr: "b:3", HTTPAddr: "b:1", HTTPSAddr: "b:2"}) {
		t.Errorf("%+v", p)
	}
	h.HTTPSAddr = ""
	r.update(&h)
	if p := r.peer("n2"); p.HTTPSAddr != "" {
		t.Errorf("from one that has ceased to serve TLS: %+v", p)
	}
}

// A leader's restart does not wait for ever, and a node that was never told of a cluster waits.
func TestANodeAloneWaits(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		m := c.members[2]
		m.start(false)
		time.Sleep(2 * heartbeatDefault)
		if s := m.node.Status(); s.Leader != "" || s.Role == RoleLeader || s.Cluster != "" {
			t.Fatalf("%+v", s)
		}
	})
}

// Followers have nothing else to say to each other.
func TestFollowersWithKafkaAddressesGreetEachOther(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		for i, m := range c.members {
			m.opts = func(o *Options) { o.Peers[i].KafkaAddr = m.id + ":9092" }
			m.start(i == 0)
		}
		followers := c.others(c.leader())
		n, other := followers[0].node, followers[1]
		testkit.Eventually(t, "the other's address and version", func() bool {
			return n.peers.peer(other.id).KafkaAddr == other.id+":9092" && n.peers.version(other.id) == NewestVersion
		})
	})
}
