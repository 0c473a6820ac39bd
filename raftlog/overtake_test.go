package raftlog

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/internal/record"
)

// quiet stops raft on a and b, which then send only what the test says.
func (s *stillCluster) quiet() *stillCluster {
	s.a.node.raft.Shutdown()
	s.b.node.raft.Shutdown()
	return s
}

func onFullFS(m *member) { m.fs = &fullFS{FS: aof.OS()} }

// starve has a send f entries of a term until f's raft waits for room.
func (s *stillCluster) starve(term uint64) {
	f := s.f
	until(f.t, "room", f.log.Room)
	f.fs.(*fullFS).full.Store(true)
	index, last, _ := f.node.store.lastEntry()
	a := &raft.AppendEntriesRequest{RPCHeader: s.a.rpcHeader(), Term: term, PrevLogEntry: index, PrevLogTerm: last}
	a.Addr = a.ID
	data := make([]byte, 40<<10)
	for i := range uint64(300) {
		a.Entries = append(a.Entries, &raft.Log{Index: index + 1 + i, Term: term, Type: raft.LogNoop, Data: data})
	}
	f.node.transport.consume <- raft.RPC{Command: a, RespChan: make(chan raft.RPCResponse, 1)}
	until(f.t, "a full disk", f.log.Starved)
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
func TestACandidateThatWaitsForRoomHearsItsLeader(t *testing.T) {
	t.Parallel()
	s := newStillCluster(t, onFullFS).quiet()
	s.f.node.transport.injectTimeoutNow()
	until(t, "the candidacy", func() bool { return s.f.node.raft.CurrentTerm() == s.term+1 })
	s.starve(s.term + 1)
	if !s.a.beat(s.f, s.term+1) {
		t.Errorf("a %v that waits for room does not answer its leader", s.f.node.raft.State())
	}
}

func TestTwoHeartbeatsDoNotLowerTheTermOfAStarvedFollower(t *testing.T) {
	t.Parallel()
	s := newStillCluster(t, onFullFS).quiet()
	s.starve(s.term)
	end := s.f.slowStateWrite()
	newer := meanwhile(func() bool { return s.b.beat(s.f, s.term+2) })
	older := meanwhile(func() bool { return s.a.beat(s.f, s.term+1) })
	end()
	agreed, _ := <-newer, <-older
	if now := s.f.node.raft.CurrentTerm(); agreed && now < s.term+2 {
		t.Errorf("accepted a heartbeat of term %d, and the term is now %d", s.term+2, now)
	}
}

// The wait for room ends while a heartbeat that was let past is still in raft's handler.
func TestNoLeaseAndVoteWhenRoomComesBack(t *testing.T) {
	t.Parallel()
	s := newStillCluster(t, onFullFS).quiet()
	want := s.f.log.LastIndex() + 300
	s.starve(s.term)
	end := s.f.slowStateWrite()
	// Without the deadline of a heartbeat's call: the allocator may take longer to try again.
	beat := meanwhile(func() bool {
		answer := make(chan raft.RPCResponse, 1)
		if !s.f.node.mayOvertake(raft.ServerID(s.a.id), s.term+1) {
			return false
		}
		a := &raft.AppendEntriesRequest{RPCHeader: s.a.rpcHeader(), Term: s.term + 1}
		(*s.f.node.transport.beat.Load())(raft.RPC{Command: a, RespChan: answer})
		return (<-answer).Response.(*raft.AppendEntriesResponse).Success
	})
	s.f.fs.(*fullFS).full.Store(false)
	until(t, "the entries", func() bool { return s.f.log.Durable() == want })
	vote := meanwhile(func() bool { return s.vote(s.term + 2) })
	end()
	if agreed, granted := <-beat, <-vote; agreed && granted {
		t.Errorf("accepted a heartbeat of term %d and then gave another node its vote in term %d", s.term+1, s.term+2)
	}
}

// The follower gives up on its leader between the check and raft's handler.
func TestNoLeaseAndVoteAfterTheCheck(t *testing.T) {
	t.Parallel()
	var afterCheck atomic.Pointer[func()]
	s := newStillCluster(t, func(m *member) {
		opts := m.opts
		m.opts = func(o *Options) {
			opts(o)
			o.rewire = func(n *Node, w *wiring) {
				w.transport.MayOvertake = func(from raft.ServerID, term uint64) bool {
					may := n.mayOvertake(from, term)
					if f := afterCheck.Swap(nil); f != nil {
						(*f)()
					}
					return may
				}
			}
		}
	}).quiet()
	r := s.f.node.raft
	until(t, "a leader", func() bool { return s.a.beat(s.f, s.term) })
	time.Sleep(time.Until(r.LastContact().Add(2900 * time.Millisecond)))
	var vote <-chan bool
	end, paused := s.f.slowStateWrite(), make(chan struct{})
	pause := func() {
		defer close(paused)
		// Its timer runs out now instead of at a random time.
		rc := r.ReloadableConfig()
		for r.State() == raft.Follower {
			rc.HeartbeatTimeout = r.ReloadableConfig().HeartbeatTimeout - time.Millisecond
			_ = r.ReloadConfig(rc)
			time.Sleep(5 * time.Millisecond)
		}
		vote = meanwhile(func() bool { return s.vote(s.term + 1) })
	}
	time.Sleep(time.Until(r.LastContact().Add(r.ReloadableConfig().HeartbeatTimeout - 100*time.Millisecond)))
	afterCheck.Store(&pause)
	agreed := s.a.beat(s.f, s.term)
	<-paused
	end()
	if granted := <-vote; agreed && granted {
		t.Errorf("accepted a heartbeat of term %d and then gave another node its vote in term %d", s.term, s.term+1)
	}
}

// A leader whose raft waits for room cannot step down. It must start over once it hears of its successor.
func TestADeposedLeaderThatWaitsForRoomStartsOver(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	var restarted atomic.Bool
	for _, m := range c.members {
		onFullFS(m)
		m.opts = func(o *Options) { o.Restart = func() error { restarted.Store(true); return ErrStopped } }
	}
	c.startAll()
	c.agree(c.write(0, 3))
	old := c.leader()
	next, term := c.besides(old), old.node.raft.CurrentTerm()+100
	old.fs.(*fullFS).full.Store(true)
	frame := record.NewBatch()
	frame.Load(&record.Header{Kind: record.KindRaft}, append([]byte{byte(raft.LogNoop)}, make([]byte, 40<<10)...))
	for range 300 { // past Admit, like raft's own entries
		old.node.raft.Apply(frame.Seal(record.Header{}, 0), time.Millisecond)
	}
	until(t, "a full disk", old.log.Starved)
	next.node.raft.Shutdown()
	next.node.transport.o.Committed = func() uint64 { return 1 << 20 }
	next.node.transport.o.OfferBytes = func() int64 { return 1 }
	for end := time.Now().Add(3 * discardAfter); time.Now().Before(end) && !restarted.Load(); {
		next.beat(old, term)
		time.Sleep(10 * time.Millisecond)
	}
	if !restarted.Load() {
		t.Errorf("long after its successor's first heartbeat it is a %v, and Leading is %v",
			old.node.raft.State(), old.node.Leading())
	}
}
