package raftlog

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/test/testkit"
)

// stillCluster is three followers with long timeouts. f knows no leader in term; a and b send it what a test says.
type stillCluster struct {
	f, a, b *member
	term    uint64
}

func (c *testCluster) startStill(change ...func(*member)) *stillCluster {
	t := c.t
	for _, m := range c.members {
		m.opts = func(o *Options) { o.Heartbeat, o.Election = 3*time.Second, 3*time.Second }
		for _, f := range change {
			f(m)
		}
	}
	c.startAll()
	c.agree(c.write(0, 3))
	leader := c.leader()
	followers := c.others(leader)
	s := &stillCluster{a: leader, b: followers[0], f: followers[1]}
	s.term = s.a.node.raft.CurrentTerm() + 1
	testkit.Eventually(t, "the leader steps down", func() bool { return s.b.beat(s.a, s.term) })
	time.Sleep(200 * time.Millisecond) // for its last heartbeats
	// A candidate with an empty log is refused, but f takes its term and forgets the leader.
	empty := &raft.RequestVoteRequest{RPCHeader: s.b.rpcHeader(), Term: s.term, LeadershipTransfer: true}
	testkit.Eventually(t, "the refusal", func() bool { _, err := s.b.ask(s.f, empty); return err == nil })
	return s
}

func (m *member) rpcHeader() raft.RPCHeader { return rpcHeader(m.id, m.addr) }

func (m *member) send(to *member, a *raft.AppendEntriesRequest) bool {
	var r raft.AppendEntriesResponse
	a.RPCHeader = m.rpcHeader()
	return m.node.transport.AppendEntries(raft.ServerID(to.id), raft.ServerAddress(to.addr), a, &r) == nil && r.Success
}

func (m *member) beat(to *member, term uint64) bool {
	return m.send(to, &raft.AppendEntriesRequest{Term: term})
}

func (m *member) ask(to *member, v *raft.RequestVoteRequest) (bool, error) {
	var r raft.RequestVoteResponse
	err := m.node.transport.RequestVote(raft.ServerID(to.id), raft.ServerAddress(to.addr), v, &r)
	return r.Granted, err
}

// slowStateWrite stands for a write of raft.state, such as that of a committed configuration, that lasts until end.
func (m *member) slowStateWrite() (end func()) {
	began, ended := make(chan struct{}), make(chan struct{})
	go func() { _ = m.node.stable.change(func(*state) { close(began); <-ended }) }()
	<-began
	return func() { close(ended) }
}

// voteAndBeat has b ask for f's vote, and then a send a heartbeat, both while f writes its state.
func (s *stillCluster) voteAndBeat(voteTerm, beatTerm uint64) (granted, agreed bool) {
	index, term, _ := s.f.node.store.lastEntry()
	end := s.f.slowStateWrite()
	vote, beat := make(chan bool, 1), make(chan bool, 1)
	go func() {
		ok, _ := s.b.ask(s.f, &raft.RequestVoteRequest{
			RPCHeader: s.b.rpcHeader(), Term: voteTerm, LastLogIndex: index, LastLogTerm: term,
		})
		vote <- ok
	}()
	time.Sleep(150 * time.Millisecond)
	go func() { beat <- s.a.beat(s.f, beatTerm) }()
	time.Sleep(150 * time.Millisecond)
	end()
	return <-vote, <-beat
}

// The candidate counts on this node to take nothing more from an earlier leader.
func TestAHeartbeatDoesNotLowerTheTermOfAVote(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		s := c.startStill()
		if granted, _ := s.voteAndBeat(s.term+2, s.term+1); !granted {
			t.Fatal("the heartbeat came first")
		}
		disk, err := s.f.node.stable.file.read()
		if now := s.f.node.raft.CurrentTerm(); err != nil || now < s.term+2 || disk.Term < disk.VoteTerm {
			t.Errorf("voted in term %d, but the term is %d, and %d on disk (%v)", disk.VoteTerm, now, disk.Term, err)
		}
		index, term, _ := s.f.node.store.lastEntry()
		if s.a.send(s.f, &raft.AppendEntriesRequest{
			Term: s.term + 1, PrevLogEntry: index, PrevLogTerm: term,
			Entries: []*raft.Log{{Index: index + 1, Term: s.term + 1, Type: raft.LogNoop}},
		}) {
			t.Errorf("acknowledged an entry of term %d after a vote in term %d", s.term+1, s.term+2)
		}
	})
}

// An accepted heartbeat is a promise to vote for nobody else, on which the leader's lease rests.
func TestAFollowerDoesNotBothPromiseALeaseAndVote(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		s := c.startStill()
		if granted, agreed := s.voteAndBeat(s.term+1, s.term); granted && agreed {
			t.Errorf("accepted a heartbeat of term %d and then gave another node its vote in term %d", s.term, s.term+1)
		}
	})
}

// A leader that was paused hears of its successor by a heartbeat, with writes still coming in. Entries of its own in
// the successor's term would pass for the successor's, and it would never be sent those.
func TestADeposedLeaderStoresNothingInTheNewTerm(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.agree(c.write(0, 3))
		old := c.leader()
		next, term := c.besides(old), old.node.raft.CurrentTerm()+100
		testkit.Eventually(t, "the heartbeat is answered", func() bool { return next.beat(old, term) })
		_ = old.propose("late", 3) // it fails, unless the node has been elected again
		testkit.Eventually(t, "an entry after the heartbeat", func() bool {
			_, last, err := old.node.store.lastEntry()
			return err == nil && last >= term
		})
		for index := old.log.FirstIndex(); index <= old.log.LastIndex(); index++ {
			if h, _, err := old.log.Entry(index, nil); err == nil && h.Term == term {
				t.Errorf("entry %d is of term %d, in which this node was not elected", index, term)
			}
		}
	})
}
