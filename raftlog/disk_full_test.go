package raftlog

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/raftlog/internal/transport"
	"ayder/test/testkit"
)

// quiet stops raft on a and b, which then send only what the test says.
func (s *stillCluster) quiet() *stillCluster {
	s.a.node.raft.Shutdown()
	s.b.node.raft.Shutdown()
	return s
}

func onFullFS(m *member) { m.fs = &fullFS{FS: m.fs} }

// overflow is a request with more entries than m's disk, which is full from now on, has space for.
func (m *member) overflow(term uint64) *raft.AppendEntriesRequest {
	testkit.Eventually(m.t, "capacity", m.log.CanAppend)
	m.fs.(*fullFS).full.Store(true)
	index, last, _ := m.node.store.lastEntry()
	return &raft.AppendEntriesRequest{
		Term: term, PrevLogEntry: index, PrevLogTerm: last, Entries: tooMuch(index+1, term),
	}
}

// fillDiskOf sends another member entries of a term until its raft waits for space.
func (m *member) fillDiskOf(to *member, term uint64) {
	go m.send(to, to.overflow(term))
	testkit.Eventually(m.t, "a full disk", to.log.BlockedOnSpace)
}

func meanwhile(do func() bool) <-chan bool {
	result := make(chan bool, 1)
	go func() { result <- do() }()
	time.Sleep(150 * time.Millisecond)
	return result
}

// vote has b ask for f's vote with a log that is long enough.
func (s *stillCluster) vote(term uint64) bool {
	ok, _ := s.b.ask(s.f, &raft.RequestVoteRequest{
		RPCHeader: s.b.rpcHeader(), Term: term, LastLogIndex: 1 << 20, LastLogTerm: s.term,
	})
	return ok
}

// A node that was told to stand for election stays a candidate while it takes entries from the winner of that term.
// Unless it hears heartbeats, it never discards its log (stuckFollower).
func TestACandidateThatWaitsForSpaceHearsItsLeader(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		s := c.startStill(onFullFS).quiet()
		s.f.node.transport.InjectTimeoutNow()
		testkit.Eventually(t, "the candidacy", func() bool { return s.f.node.raft.CurrentTerm() == s.term+1 })
		s.a.fillDiskOf(s.f, s.term+1)
		testkit.Eventually(t, "an answer to its leader's heartbeat", func() bool { return s.a.beat(s.f, s.term+1) })
	})
}

func TestTwoHeartbeatsDoNotLowerTheTermOfAFullFollower(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		s := c.startStill(onFullFS).quiet()
		s.a.fillDiskOf(s.f, s.term)
		end := s.f.slowStateWrite()
		newer := meanwhile(func() bool { return s.b.beat(s.f, s.term+2) })
		older := meanwhile(func() bool { return s.a.beat(s.f, s.term+1) })
		end()
		agreed, _ := <-newer, <-older
		if now := s.f.node.raft.CurrentTerm(); agreed && now < s.term+2 {
			t.Errorf("accepted a heartbeat of term %d, and the term is now %d", s.term+2, now)
		}
	})
}

// The wait for space ends while a heartbeat that was let past is still in raft's handler.
func TestNoLeaseAndVoteWhenSpaceComesBack(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		s := c.startStill(onFullFS).quiet()
		want := s.f.log.LastIndex() + transport.EntriesPerMessageMax
		s.a.fillDiskOf(s.f, s.term)
		end := s.f.slowStateWrite()
		beat := meanwhile(func() bool { return s.a.beat(s.f, s.term+1) })
		s.f.fs.(*fullFS).full.Store(false)
		if _, err := s.f.log.Reclaim(everyFourth{}, aof.ReclaimOptions{}); err != nil { // it wakes the allocator
			t.Fatal(err)
		}
		testkit.Eventually(t, "the entries", func() bool { return s.f.log.Durable() == want })
		vote := meanwhile(func() bool { return s.vote(s.term + 2) })
		end()
		if agreed, granted := <-beat, <-vote; agreed && granted {
			t.Errorf("accepted a heartbeat of term %d and then voted in term %d", s.term+1, s.term+2)
		}
	})
}

// The heartbeat comes while raft stores the term of the same leader's first entries. A moment later it may overtake.
func TestAHeartbeatThatCameEarlyOvertakesLater(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		s := c.startStill(onFullFS).quiet()
		a := s.f.overflow(s.term + 1)
		end := s.f.slowStateWrite()
		meanwhile(func() bool { return s.a.send(s.f, a) })
		early := meanwhile(func() bool { return s.a.beat(s.f, s.term+1) })
		end()
		if !<-early {
			t.Error("the heartbeat was never answered")
		}
	})
}

// Nobody reads a connection while raft is inside its request, which may be for ever.
func TestAFollowerThatWaitsForSpaceSeesItsLeaderGo(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		s := c.startStill(onFullFS).quiet()
		s.a.fillDiskOf(s.f, s.term)
		s.a.stop()
		testkit.Eventually(t, "the end of the leader's connections", func() bool {
			m, err := s.f.node.members.status(s.a.id)
			return err == nil && !m.Connected
		})
	})
}

// A leader whose raft waits for space cannot step down. It must start over once it hears of its successor.
func TestADeposedLeaderThatWaitsForSpaceStartsOver(t *testing.T) {
	t.Parallel()
	for name, fill := range map[string]func(old, next *member, term uint64){
		"for its own entries": func(old, _ *member, _ uint64) {
			old.fs.(*fullFS).full.Store(true)
			frame := record.NewBatch()
			noop := append([]byte{byte(raft.LogNoop)}, make([]byte, largeValueBytes)...)
			frame.Load(&record.Header{Kind: record.KindRaft}, noop)
			data := frame.Seal(record.Header{}, 0)
			testkit.Eventually(old.t, "a full disk", func() bool {
				if !old.node.Leading() {
					old.t.Fatal("it was deposed too early")
				}
				old.node.raft.Apply(data, time.Millisecond) // past Admit, like raft's own entries
				return old.log.BlockedOnSpace()
			})
		},
		"for its successor's": func(old, next *member, term uint64) {
			next.node.raft.Shutdown()
			next.fillDiskOf(old, term)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, 3, func(t *testing.T, c *testCluster) {
				for _, m := range c.members {
					onFullFS(m)
				}
				c.startAll()
				c.agree(c.write(0, 3))
				old := c.leader()
				next, term := c.besides(old), old.node.raft.CurrentTerm()+100
				fill(old, next, term)
				next.node.raft.Shutdown()
				testkit.Eventually(t, "it no longer leads", func() bool {
					next.beat(old, term)
					return old.restarts.Load() > 0 || !old.node.Leading()
				})
			})
		})
	}
}
