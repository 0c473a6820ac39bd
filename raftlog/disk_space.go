package raftlog

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
)

// space tracks the free space that the other nodes report.
//
// A deletion must be stored by a majority before it frees anything, so the leader has to stop accepting data while a
// majority still has space for commands. Followers report their shortage in heartbeat responses. A full minority blocks
// nothing: it falls behind, and recovers separately (discard.go).
type space struct {
	majority     atomic.Uint32 // the least aof.Shortage that a majority is within, while this node leads
	leaderBytes  atomic.Int64  // see heartbeatOffer
	leaderSaved  atomic.Int64  // likewise
	leaderCommit atomic.Uint64 // in the newest heartbeat; it goes back if the others were put back to an earlier state
	storingTerm  atomic.Uint64 // in which raft last agreed to store entries or files

	memoryFull atomic.Pointer[time.Time] // when a follower last said that its memory is full; nil: not lately

	mu    sync.Mutex
	peers map[raft.ServerID]aof.Shortage // only those that are short
}

// memoryFullBit goes with the aof.Shortage in a heartbeat's response.
const memoryFullBit = 1 << 8

func (n *Node) reportShortage() uint64 {
	report := uint64(n.o.Log.Shortage())
	if n.o.MemoryFull != nil && n.o.MemoryFull() {
		report |= memoryFullBit
	}
	return report
}

func (s *space) onShortage(id raft.ServerID, report uint64) {
	s.observe(id, aof.Shortage(report))
	if report&memoryFullBit != 0 {
		s.memoryFull.Store(new(time.Now()))
	}
}

// FollowerMemoryFull reports whether a follower has lately said that it has no memory for more state. One is enough:
// unlike a full disk, that would not make it fall behind, but get it killed. Any goroutine; cheap.
func (n *Node) FollowerMemoryFull() bool {
	at := n.space.memoryFull.Load()
	if at != nil && time.Since(*at) > rpcTimeout {
		n.space.memoryFull.CompareAndSwap(at, nil)
		return false
	}
	return at != nil
}

func (s *space) observe(id raft.ServerID, level aof.Shortage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if level == aof.NoShortage {
		delete(s.peers, id)
		return
	}
	if s.peers == nil {
		s.peers = make(map[raft.ServerID]aof.Shortage)
	}
	s.peers[id] = level
}

func (s *space) onOffer(bytes, saved int64, commit uint64) {
	s.leaderCommit.Store(commit)
	s.leaderSaved.Store(saved)
	s.leaderBytes.Store(bytes)
}

func (s *space) shortageOf(id string) aof.Shortage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.peers[raft.ServerID(id)]
}

func (s *space) anyShort() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.peers) > 0
}

// Shortage is what this node refuses for lack of space: on its own disk or, as the leader, on those of a majority. Any
// goroutine; cheap.
func (n *Node) Shortage() aof.Shortage {
	return max(n.o.Log.Shortage(), aof.Shortage(n.space.majority.Load()))
}

// MemberDiskFull reports whether this node leads, and a member that answers has a full disk. Any goroutine.
func (n *Node) MemberDiskFull() bool {
	return n.Leading() && n.space.anyShort() && slices.ContainsFunc(n.Status().Members, func(m MemberStatus) bool {
		return n.answers(&m) && n.space.shortageOf(m.ID) != aof.NoShortage
	})
}

func (n *Node) answers(m *MemberStatus) bool {
	return m.ID == n.o.NodeID || (m.Connected && time.Since(m.LastContact) < rpcTimeout)
}

// majorityShortage counts only the voters that answer. It never refuses deletions: trying one costs nothing.
func (n *Node) majorityShortage() aof.Shortage {
	if !n.Leading() || !n.space.anyShort() {
		return aof.NoShortage
	}
	var levels []aof.Shortage
	for _, m := range n.Status().Members {
		if m.Voter && n.answers(&m) {
			levels = append(levels, n.space.shortageOf(m.ID))
		}
	}
	slices.Sort(levels)
	if i := len(n.members.voters()) / 2; i < len(levels) {
		return min(levels[i], aof.NoKeyDeletes)
	}
	return aof.NoShortage
}

// fullDiskWatch is the leader's check of the disks. It transfers leadership if its own disk is the only thing blocking
// writes.
type fullDiskWatch struct{ since, tried time.Time }

// fullDiskGrace is the time for space to come back here, and for disks of the same size to report that they are full as
// well.
const fullDiskGrace = 500 * time.Millisecond

func (f *fullDiskWatch) check(n *Node) {
	own := n.o.Log.Shortage()
	n.space.observe(raft.ServerID(n.o.NodeID), own)
	majority := n.majorityShortage()
	n.space.majority.Store(uint32(majority))
	if !n.Leading() || own <= majority {
		f.since = n.runningTime()
	}
	if n.runningTime().Sub(f.since) < fullDiskGrace || time.Since(f.tried) < fullDiskRetry {
		return
	}
	for _, m := range n.Status().Members {
		if m.Voter && n.handover.canLead(&m) && n.space.shortageOf(m.ID) <= majority {
			f.tried = time.Now()
			n.o.Logger.Warn("the disk is full: transferring leadership", "node", n.o.NodeID)
			_ = n.handover.attempt(m.ID)
			return
		}
	}
}
