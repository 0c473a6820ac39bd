package raftlog

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// overflow is a request of from with more entries than m's disk, which is full from now on, has room for.
func (m *member) overflow(from *member, term uint64) *raft.AppendEntriesRequest {
	until(m.t, "room", m.log.Room)
	m.fs.(*fullFS).full.Store(true)
	index, last, _ := m.node.store.lastEntry()
	a := &raft.AppendEntriesRequest{RPCHeader: from.rpcHeader(), Term: term, PrevLogEntry: index, PrevLogTerm: last}
	a.Addr = a.ID
	data := make([]byte, 40<<10)
	for i := range uint64(300) {
		a.Entries = append(a.Entries, &raft.Log{Index: index + 1 + i, Term: term, Type: raft.LogNoop, Data: data})
	}
	return a
}

// The heartbeat comes while raft stores the term of the same leader's first entries. A moment later it may overtake.
func TestAHeartbeatThatCameEarlyOvertakesLater(t *testing.T) {
	t.Parallel()
	s := newStillCluster(t, onFullFS).quiet()
	a := s.f.overflow(s.a, s.term+1)
	end := s.f.slowStateWrite()
	meanwhile(func() bool { _, err := s.f.inbound(s.a).call(raft.RPC{Command: a}); return err == nil })
	early := meanwhile(func() bool {
		beat := &raft.AppendEntriesRequest{RPCHeader: s.a.rpcHeader(), Term: s.term + 1}
		return s.f.inbound(s.a).heartbeat(beat, make(chan raft.RPCResponse, 1)) == nil
	})
	end()
	until(t, "a later heartbeat is answered", func() bool { return s.a.beat(s.f, s.term+1) })
	if !<-early {
		t.Error("the earlier heartbeat of the same leader and term was never answered")
	}
}

// Raft calls itself a follower at once, but says that it has lost only when it has left the request.
func TestALeaderDeposedByEntriesWithoutRoomStopsLeading(t *testing.T) {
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
	next.node.raft.Shutdown()
	go next.send(old, old.overflow(next, term))
	until(t, "a full disk", old.log.Starved)
	over := func() bool { return restarted.Load() || !old.node.Leading() }
	for end := time.Now().Add(2 * discardAfter); time.Now().Before(end) && !over(); time.Sleep(10 * time.Millisecond) {
		next.beat(old, term)
	}
	if !over() {
		t.Errorf("long after its successor's entries it is a %v, Leading is true, and accepting is %v",
			old.node.raft.State(), old.node.accepting.Load())
	}
}

// Nobody reads a connection while raft is inside its request, which may be for ever.
func TestAFollowerThatWaitsForRoomSeesItsLeaderGo(t *testing.T) {
	t.Parallel()
	s := newStillCluster(t, onFullFS).quiet()
	s.a.send(s.f, s.f.overflow(s.a, s.term))
	until(t, "a full disk", s.f.log.Starved)
	s.a.stop()
	connected := func() bool {
		for _, m := range s.f.node.Status().Members {
			if m.ID == s.a.id {
				return m.Connected
			}
		}
		return false
	}
	for end := time.Now().Add(2 * forwardTimeouts * rpcTimeout); connected(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the leader has long stopped, and counts as connected")
		}
	}
}
