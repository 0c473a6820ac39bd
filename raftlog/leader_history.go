package raftlog

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// leaderChangesMax is how many changes of leader a node remembers.
const leaderChangesMax = 16

// LeaderChange is a change of leader, as this node saw it.
type LeaderChange struct {
	At       time.Time
	Term     uint64
	Leader   string
	Previous string        // empty: the first leader since this node started
	Gap      time.Duration // since the previous one was last heard from, give or take monitorEvery
}

// observeLeader is the filter of an observer without a channel. Raft calls it in place, so it can miss no change.
func (n *Node) observeLeader(o *raft.Observation) bool {
	if _, is := o.Data.(raft.LeaderObservation); is {
		if n.o.ExtraTimeout != nil {
			n.timeouts.adapt() // before raft sets its next timer
		}
		n.o.LeaderChanged()
	}
	return false
}

// leaderHistory remembers who has led since this process began. Only the monitor writes it.
type leaderHistory struct {
	changes     atomic.Pointer[[]LeaderChange] // newest first; a list never changes once it is stored
	lastContact time.Time                      // from the newest leader
}

func (h *leaderHistory) list() []LeaderChange {
	if changes := h.changes.Load(); changes != nil {
		return *changes
	}
	return nil
}

func (h *leaderHistory) check(n *Node) {
	term := n.raft.CurrentTerm()
	_, id := n.raft.LeaderWithID()
	lastContact := n.raft.LastContact()
	if n.raft.State() == raft.Leader {
		lastContact = time.Now()
	}
	if id != "" && n.raft.CurrentTerm() == term {
		h.note(LeaderChange{At: time.Now(), Term: term, Leader: string(id)}, lastContact)
	}
}

// note takes who leads now, and when that node was last heard from.
func (h *leaderHistory) note(now LeaderChange, lastContact time.Time) {
	past, before := h.list(), h.lastContact
	h.lastContact = lastContact
	if len(past) > 0 {
		if past[0].Term == now.Term && past[0].Leader == now.Leader {
			return
		}
		now.Previous, now.Gap = past[0].Leader, now.At.Sub(before)
		if past[0].Term == now.Term { // raft counts the term up a moment before it forgets the old leader
			now.Previous = past[0].Previous
			now.Gap = past[0].Gap + now.Gap
			past = past[1:]
		}
	}
	h.changes.Store(new(slices.Concat([]LeaderChange{now}, past[:min(len(past), leaderChangesMax-1)])))
}
