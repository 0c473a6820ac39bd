package raftlog

import (
	"errors"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
)

// A follower that is the only node with a full disk falls behind, and cannot store the entries leading up to the
// deletion that would free its disk. Once the leader's log is small enough to fit in place of its own, it discards its
// own log and fetches the leader's files.
//
// It does so only once an entry past its last one is committed: a majority without this node then holds every committed
// entry that it has. Until it has caught up, it votes as if it still had its log, like a node whose log was damaged
// (heal.go).
//
// Discarding is an install with no files (install.go), so any version of the server completes it at the next start.

const (
	discardAfter      = 3 * time.Second // without progress: the node may be about to free space by itself
	leaderlessRestart = 2 * discardAfter
)

// stuckFollower notices that discarding the log is the way out.
type stuckFollower struct {
	last  uint64 // index
	bytes int64  // of the log and of what was fetched
	since time.Time
}

func (s *stuckFollower) check(n *Node) {
	log := n.o.Log
	last := log.LastIndex()
	if n.o.Restart == nil || !log.BlockedOnSpace() || last == 0 || n.space.leaderCommit.Load() <= last {
		*s = stuckFollower{}
		return
	}
	_, fetched, _ := aof.DirUsage(n.o.FS, filepath.Join(n.o.Dir, InstallDir)) // as far as it can be seen
	bytes := log.DiskBytes() + fetched
	if last != s.last || bytes > s.bytes {
		*s = stuckFollower{last, bytes, n.runningTime()}
	}
	// The leader's data may shrink less than this node's did, and this node may compress less than the leader does.
	_, saved := log.CopyBytes()
	needed := n.space.leaderBytes.Load() - min(saved, n.space.leaderSaved.Load())
	// A late heartbeat only postpones the decision. If it restarted the wait, a loaded node would wait forever.
	leaderSilent := time.Since(n.raft.LastContact()) > n.o.Heartbeat
	if n.runningTime().Sub(s.since) < discardAfter || leaderSilent || needed <= 0 || needed > bytes {
		return
	}
	if err := n.discardLog(); err != nil {
		n.o.Logger.Warn("cannot discard the log", "error", err)
	} else {
		n.o.Logger.Warn(
			"the disk is full and the leader's log is smaller: discarding this node's log and fetching the leader's",
			"node", n.o.NodeID, "last_index", last, "bytes", bytes, "leader_bytes", needed)
	}
	n.fatal(n.o.Restart())
}

// restartIfDeposed ends a leader that has a successor but cannot step down, because raft's goroutine waits for disk
// space. It starts again as a follower.
func (n *Node) restartIfDeposed() {
	seen := n.transport.Matches().Term()
	byHeartbeat := n.raft.State() == raft.Leader && seen > n.raft.CurrentTerm()
	byEntries := n.Leading() && seen > n.leadership.term.Load() // raft takes their term at once, but tells us later
	if n.o.Restart == nil || (!byHeartbeat && !byEntries) || !n.thread.AppendBlocked() || !n.o.Log.Full() {
		return
	}
	n.o.Logger.Warn("the disk is full and another node leads now: restarting as a follower", "node", n.o.NodeID)
	n.fatal(n.o.Restart())
}

// leaderlessFollower restarts a follower that has lost its leader while raft's goroutine waits for disk space. It could
// never vote, and the others may need that vote to elect the leader which would free its disk.
type leaderlessFollower struct{ lastContact, since time.Time }

func (f *leaderlessFollower) check(n *Node) {
	if lastContact := n.raft.LastContact(); f.since.IsZero() || !lastContact.Equal(f.lastContact) {
		*f = leaderlessFollower{lastContact, n.runningTime()}
	}
	if n.o.Restart == nil || n.runningTime().Sub(f.since) < n.o.Heartbeat+leaderlessRestart ||
		n.raft.State() == raft.Leader || !n.thread.AppendBlocked() || !n.o.Log.Full() || n.failed.Load() {
		return
	}
	n.o.Logger.Warn("the disk is full and no leader is heard: restarting to take part in elections", "node", n.o.NodeID)
	n.fatal(n.o.Restart())
}

// discardLog has the next start remove the log. The node stores nothing more.
func (n *Node) discardLog() error {
	if n.space.storingTerm.Load() != n.raft.CurrentTerm() { // its log may contradict this one (mayTruncate)
		return errors.New("the leader changed: restarting the node to compare logs first")
	}
	n.thread.Close()
	index, term, err := n.store.lastEntry()
	if err != nil {
		return err
	}
	if n.space.leaderCommit.Load() <= index {
		return errors.New("the node has caught up in the meantime")
	}
	if err := n.stable.change(func(s *state) { s.Lost = laterEnd(s.Lost, logEnd{index, term}) }); err != nil {
		return err
	}
	return n.incoming.discardLog()
}
