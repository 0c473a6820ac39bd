package raftlog

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/internal/testkit"
)

// quiet stops raft on a and b, which then send only what the test says.
func (s *stillCluster) quiet() *stillCluster {
	s.a.node.raft.Shutdown()
	s.b.node.raft.Shutdown()
	for _, m := range []*member{s.a, s.b, s.f} {
		if m.node.raft.CurrentTerm() > s.term {
			m.t.Skip("an election came first")
		}
	}
	return s
}

func onFullFS(m *member) { m.fs = &fullFS{FS: aof.OS()} }

// inbound is m's end of a connection on which nothing comes. The test makes its calls.
func (m *member) inbound(from *member) *inbound {
	conn, _ := net.Pipe()
	c := newInbound(m.node.transport, newWire(conn))
	c.peer.NodeID = from.id
	return c
}

// overflow is a request of from with more entries than m's disk, which is full from now on, has room for.
func (m *member) overflow(from *member, term uint64) *raft.AppendEntriesRequest {
	testkit.Eventually(m.t, "room", m.log.Room)
	m.fs.(*fullFS).full.Store(true)
	index, last, _ := m.node.store.lastEntry()
	a := &raft.AppendEntriesRequest{RPCHeader: from.rpcHeader(), Term: term, PrevLogEntry: index, PrevLogTerm: last}
	a.Addr, a.Entries = a.ID, tooMuch(index+1, term)
	return a
}

// starve has a send f entries of a term until f's raft waits for room.
func (s *stillCluster) starve(term uint64) {
	rpc := raft.RPC{Command: s.f.overflow(s.a, term)}
	go func() { _, _ = s.f.inbound(s.a).call(rpc) }()
	testkit.Eventually(s.f.t, "a full disk", s.f.log.Starved)
}

// flood sends another member entries of a term over the network, until its raft waits for room.
func (m *member) flood(to *member, term uint64) {
	a := to.overflow(m, term)
	testkit.Eventually(m.t, "a full disk", func() bool { m.send(to, a); return to.log.Starved() })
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
	testkit.Eventually(t, "the candidacy", func() bool { return s.f.node.raft.CurrentTerm() == s.term+1 })
	s.starve(s.term + 1)
	testkit.Eventually(t, "an answer to its leader's heartbeat", func() bool { return s.a.beat(s.f, s.term+1) })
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
	beat := meanwhile(func() bool { // the allocator may take longer to try again than a heartbeat's call may last
		answer := make(chan raft.RPCResponse, 1)
		a := &raft.AppendEntriesRequest{RPCHeader: s.a.rpcHeader(), Term: s.term + 1}
		err := s.f.inbound(s.a).heartbeat(a, answer)
		return err == nil && (<-answer).Response.(*raft.AppendEntriesResponse).Success
	})
	s.f.fs.(*fullFS).full.Store(false)
	testkit.Eventually(t, "the entries", func() bool { return s.f.log.Durable() == want })
	vote := meanwhile(func() bool { return s.vote(s.term + 2) })
	end()
	if agreed, granted := <-beat, <-vote; agreed && granted {
		t.Errorf("accepted a heartbeat of term %d and then gave another node its vote in term %d", s.term+1, s.term+2)
	}
}

// Outside a leader's request raft's goroutine may time out or vote at any moment.
func TestAHeartbeatOvertakesOnlyInsideARequest(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.restart(func(o *transportOptions) { o.MayOvertake = func(raft.ServerID, uint64) bool { return true } })
		b.disk.holds(100)
		handled := make(chan raft.RPC)
		b.SetHeartbeatHandler(func(rpc raft.RPC) { handled <- rpc; agree(<-handled) })
		send := func(r *raft.AppendEntriesRequest) func() bool {
			return later(func() {
				if resp, err := a.appendTo("b", r); err != nil || !resp.Success {
					t.Errorf("got %+v, %v", resp, err)
				}
			})
		}

		send(a.beats())
		select {
		case rpc := <-b.Consumer():
			agree(rpc)
		case rpc := <-handled:
			t.Error("the handler got a heartbeat while raft's goroutine was free")
			handled <- rpc
		}

		appended := send(a.request(1))
		request := <-b.Consumer()
		answered := send(a.beats())
		beat := <-handled
		left := later(func() { agree(request) })
		if left() {
			t.Error("raft's goroutine left the request while the handler ran")
		}
		handled <- beat
		time.Sleep(10 * travel)
		if !left() || !appended() || !answered() {
			t.Error("a request is unanswered")
		}
	})
}

// The heartbeat comes while raft stores the term of the same leader's first entries. A moment later it may overtake.
func TestAHeartbeatThatCameEarlyOvertakesLater(t *testing.T) {
	t.Parallel()
	s := newStillCluster(t, onFullFS).quiet()
	a := s.f.overflow(s.a, s.term+1)
	end := s.f.slowStateWrite()
	meanwhile(func() bool { _, err := s.f.inbound(s.a).call(raft.RPC{Command: a}); return err == nil })
	began := time.Now()
	early := meanwhile(func() bool {
		beat := &raft.AppendEntriesRequest{RPCHeader: s.a.rpcHeader(), Term: s.term + 1}
		return s.f.inbound(s.a).heartbeat(beat, make(chan raft.RPCResponse, 1)) == nil
	})
	end()
	testkit.Eventually(t, "a later heartbeat is answered", func() bool { return s.a.beat(s.f, s.term+1) })
	if time.Since(began) > forwardTimeouts*rpcTimeout/2 {
		t.Skip("the earlier heartbeat may have missed its deadline")
	}
	if !<-early {
		t.Error("the earlier heartbeat of the same leader and term was never answered")
	}
}

// Nobody reads a connection while raft is inside its request, which may be for ever.
func TestAFollowerThatWaitsForRoomSeesItsLeaderGo(t *testing.T) {
	t.Parallel()
	s := newStillCluster(t, onFullFS).quiet()
	s.a.flood(s.f, s.term)
	s.a.stop()
	testkit.Eventually(t, "the end of the leader's connections", func() bool {
		m, err := s.f.node.member(s.a.id)
		return err == nil && !m.Connected
	})
}

// A leader whose raft waits for room cannot step down. It must start over once it hears of its successor.
func TestADeposedLeaderThatWaitsForRoomStartsOver(t *testing.T) {
	t.Parallel()
	for name, fill := range map[string]func(old, next *member, term uint64){
		"for its own entries": func(old, _ *member, _ uint64) {
			old.fs.(*fullFS).full.Store(true)
			frame := record.NewBatch()
			noop := append([]byte{byte(raft.LogNoop)}, make([]byte, 40<<10)...)
			frame.Load(&record.Header{Kind: record.KindRaft}, noop)
			data := frame.Seal(record.Header{}, 0)
			testkit.Eventually(old.t, "a full disk", func() bool {
				if !old.node.Leading() {
					old.t.Skip("it was deposed too early")
				}
				old.node.raft.Apply(data, time.Millisecond) // past Admit, like raft's own entries
				return old.log.Starved()
			})
		},
		"for its successor's": func(old, next *member, term uint64) {
			next.node.raft.Shutdown()
			next.flood(old, term)
		},
	} {
		t.Run(name, func(t *testing.T) {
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
			fill(old, next, term)
			next.node.raft.Shutdown()
			testkit.Eventually(t, "it no longer leads", func() bool {
				next.beat(old, term)
				return restarted.Load() || !old.node.Leading()
			})
		})
	}
}
