package raftlog

import (
	"errors"
	"path/filepath"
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

// fullFS has no space for new segments once it is full.
type fullFS struct {
	aof.FS
	full atomic.Bool
}

func (f *fullFS) Open(path string, mode aof.Mode) (aof.File, error) {
	if mode == aof.CreateBlocks && f.full.Load() && strings.HasPrefix(filepath.Base(path), "spare") {
		return nil, syscall.ENOSPC
	}
	return f.FS.Open(path, mode)
}

// fullFollower is a follower whose disk ran full in the middle of a request of term 1. The test plays its leader, which
// has a tiny log.
type fullFollower struct {
	*member
	leader *transport.Transport
	commit atomic.Uint64 // of the leader
}

func (c *testCluster) startFullFollower() *fullFollower { return c.startFullFollowerWith(time.Minute) }

func (c *testCluster) startFullFollowerWith(heartbeatTimeout time.Duration) *fullFollower {
	t := c.t
	s, disk := &fullFollower{member: c.members[0]}, &fullFS{FS: c.members[0].fs}
	s.fs = disk
	s.opts = func(o *Options) {
		o.Heartbeat, o.Election = heartbeatTimeout, time.Minute
	}
	s.start(false)
	testkit.Eventually(t, "capacity", s.log.CanAppend)
	disk.full.Store(true)
	s.leader = c.stranger(transport.Hello{NodeID: "leader", Version: transport.Version},
		transport.Options{
			Committed: func() uint64 { return 0 }, // it has just started, and needs this follower to commit
			Offer:     func() (int64, int64, uint64) { return 1, 0, s.commit.Load() },
		})
	go func() { _, _ = s.send(1, tooMuch(1, 1)) }()
	testkit.Eventually(t, "a full disk", s.log.BlockedOnSpace)
	return s
}

// tooMuch is more entries, from an index on, than a member with a full disk has space for.
func tooMuch(first, term uint64) (entries []*raft.Log) {
	data := make([]byte, largeValueBytes)
	for i := range uint64(transport.EntriesPerMessageMax) {
		entries = append(entries, &raft.Log{Index: first + i, Term: term, Type: raft.LogNoop, Data: data})
	}
	return entries
}

func (s *fullFollower) send(term uint64, entries []*raft.Log) (confirmed bool, err error) {
	var r raft.AppendEntriesResponse
	a := &raft.AppendEntriesRequest{RPCHeader: rpcHeader("leader", "leader"), Term: term, Entries: entries}
	err = s.leader.AppendEntries(raft.ServerID(s.id), raft.ServerAddress(s.addr), a, &r)
	return r.Success, err
}

func (s *fullFollower) heartbeat(term, commit uint64) {
	s.commit.Store(commit)
	if _, err := s.send(term, nil); err != nil {
		s.t.Error("the heartbeat waits for raft's goroutine, which waits for space:", err)
	}
}

// nextStart reports whether the log is still there after what every version does at its start.
func (s *fullFollower) nextStart() (kept bool) {
	s.stop()
	if _, err := FinishInstall(s.fs, s.dir); err != nil {
		s.t.Fatal(err)
	}
	return len(s.files("*.aof")) > 0
}

func TestDiscard(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		s := c.startFullFollower()
		s.heartbeat(1, 1000)
		testkit.Eventually(t, "a restart that fails", s.node.failed.Load)
		s.node.healing.check()
		if bound := s.node.healing.lost(); bound == nil || *bound != (logEnd{s.log.LastIndex(), 1}) {
			t.Errorf("the log ended at index %d, and the node votes by %v", s.log.LastIndex(), bound)
		}
		if _, err := FinishInstall(s.fs, s.dir); !errors.Is(err, aof.ErrLocked) {
			t.Errorf("a second process on the directory: %v", err)
		}
		if s.nextStart() {
			t.Error("the log is still there")
		}
	})
}

// On an overloaded machine, heartbeats are often late. That must not keep a node from ever discarding its log, but it
// does so only while it hears from the leader.
func TestDiscardBetweenLateHeartbeats(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		s := c.startFullFollowerWith(discardAfter / 3)
		s.heartbeat(1, 1000)
		time.Sleep(2 * discardAfter)
		if s.node.failed.Load() {
			t.Fatal("the log was discarded without a leader")
		}
		s.heartbeat(1, 1000)
		testkit.Eventually(t, "a restart that fails", s.node.failed.Load)
	})
}

// The others may need this node's vote, which raft cannot give while it waits for space.
func TestAFullFollowerWithoutALeaderRestarts(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		s := c.startFullFollowerWith(time.Second)
		s.heartbeat(1, 0)
		s.awaitRestart()
		if !s.nextStart() {
			t.Error("the log was discarded")
		}
	})
}

// A node that stood still could hear no leader meanwhile. The monitor stands still here, where it wakes a loop.
func TestAFullFollowerThatWasPausedDoesNotRestart(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		s := c.startFullFollowerWith(time.Second)
		s.heartbeat(1, 0)
		resumed := make(chan struct{})
		s.node.NewProposer(func() { time.Sleep(2 * leaderlessRestart); close(resumed) }).refused.Store(true)
		<-resumed
		time.Sleep(time.Second)
		if s.node.failed.Load() {
			t.Error("the node has restarted")
		}
	})
}

// The leader repeats the request of which a part was stored, before the program has started over.
func TestDiscardWhileEntriesArrive(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		s := c.startFullFollower()
		s.heartbeat(1, 1000)
		s.awaitRestart()
		if confirmed, err := s.send(1, tooMuch(1, 1)); confirmed || err != nil {
			t.Errorf("the entries were confirmed: %v, %v", confirmed, err)
		}
	})
}

// The others were put back to an earlier state, so this log may be the only one with the newest entries.
func TestNoDiscardForAnotherHistory(t *testing.T) {
	t.Parallel()
	for name, leader := range map[string]logEnd{"shorter": {Index: 1, Term: 1}, "longer": {Index: 2000, Term: 2}} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, 1, func(t *testing.T, c *testCluster) {
				s := c.startFullFollower()
				s.heartbeat(1, 1000)
				s.heartbeat(leader.Term, leader.Index)
				if leader.Term > 1 {
					s.awaitRestart() // after which raft compares the logs
				} else {
					time.Sleep(discardAfter + time.Second)
				}
				if !s.nextStart() {
					t.Error("the log was discarded")
				}
			})
		})
	}
}

// Entries from before a gap would take the space that the files need, and the node would discard its log again and
// again.
func TestAnEmptyNodeIsSentNoEntriesBeforeFiles(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.dropFront(c.write(0, 3), rewriteMiddle)
		n := c.leader().node
		err := n.store.GetLog(1, new(raft.Log))
		if bytes, _, _ := n.heartbeatOffer(); bytes == 0 || !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("%d bytes are offered; the first entry: %v", bytes, err)
		}
	})
}
