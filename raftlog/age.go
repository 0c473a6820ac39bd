package raftlog

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// ageMarksMax is how many heartbeats a follower remembers while it lacks what they call committed. With more, its age
// is overestimated.
const ageMarksMax = 64

// age tracks when this node last had all that was committed. Each heartbeat tells the leader's commit index, so a
// follower that has applied so much is at least as new as that heartbeat. Contact alone would not do: a follower may
// hear its leader and still be far behind.
type age struct {
	started time.Time
	current atomic.Int64 // after started, in nanoseconds; 0: never. Written under mu, and read by every loop

	mu      sync.Mutex
	applied uint64
	marks   []ageMark // not applied yet; both fields ascend
}

// ageMark says that nothing beyond an index was committed at a time.
type ageMark struct {
	at     time.Time
	commit uint64
}

// mark notes the leader's commit index.
func (a *age) mark(at time.Time, commit uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.marks); n == ageMarksMax || (n > 0 && a.marks[n-1].commit >= commit) {
		a.marks = a.marks[:n-1]
	}
	a.marks = append(a.marks, ageMark{at, commit})
}

// reach notes how much is applied.
func (a *age) reach(applied uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.applied = max(a.applied, applied)
	n := 0
	for ; n < len(a.marks) && a.marks[n].commit <= a.applied; n++ {
		a.current.Store(max(a.current.Load(), int64(a.marks[n].at.Sub(a.started)), 1))
	}
	a.marks = slices.Delete(a.marks, 0, n)
}

func (a *age) at(now time.Time) (_ time.Duration, known bool) {
	current := time.Duration(a.current.Load())
	return max(0, now.Sub(a.started)-current), current != 0
}

// Age is how long ago this node last had all that was committed. If it has not since its start, the age is unknown, and
// the time since then is returned. Any goroutine; it does not allocate.
func (n *Node) Age() (_ time.Duration, known bool) {
	if n.Leased() {
		return 0, true
	}
	return n.age.at(time.Now())
}

// updateAge is the monitor's. It covers a leader, which gets no heartbeats, and raft's own entries.
func (n *Node) updateAge() {
	commit := n.commitIndex()
	if n.Leading() {
		term := n.leadership.term.Load()
		if agreed := n.transport.Matches().AgreedSince(); !agreed.IsZero() && n.leadership.leadsIn(term) {
			n.age.mark(agreed, commit)
		}
	}
	n.age.reach(n.appliedOf(commit))
}
