package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"math"

	"ayder/aof"
	"ayder/aof/repair"
)

// Healing recovers a node that cannot start, because entries that it must replay are unreadable. (Damage before
// the checkpoint is refilled while the node runs: refill.go.) The other nodes have those entries, so the node can
// rejoin. But it acknowledged entries that it no longer has, and majorities were counted on that basis.
//
// Before the log is opened, Quarantine records in raft.state how far the log reached (the bound: the term and index of
// its last entry). Only then does it move the damaged segment and all later ones aside (repair.Quarantine). The node
// starts with the shorter log that remains, and until that log reaches the bound:
//
//	it votes as if it still had the lost log: only for a candidate at least as up to date as the bound;
//	it does not stand for election, because it lacks entries that it may have been the last to hold;
//	it acknowledges only what it has, as always (gate R1), and reports that it is not ready.
//
// This is safe because Raft needs three things from a voter. It must vote once per term (raft.state is intact). Entries
// that it acknowledges must be on its disk (true from now on). And it must not elect a node that lacks an entry it
// acknowledged. The last is decided by comparing the candidate's last entry with the voter's, and there the bound
// stands in for the lost log. So every electable node has each entry that a majority, including this node,
// acknowledged, as if nothing had been lost. This node cannot be elected without those entries, because it does not
// stand.
//
// Healing is complete once the last entry on disk is at or past the bound, in Raft's order. That entry came from a
// leader whose log matches this one up to there (log matching). If its term is the bound's, this is the lost log, at
// least up to where it ended. If its term is later, that leader had everything that was committed before.
//
// If the last entry's term is unreadable, the bound uses the node's current term, which is at least as high. If even
// the log's length is unknown, the bound is the end of that term, and only a later term reaches it. Both can only
// overestimate the bound, which costs time but is safe. If no log in the cluster reaches its voters' bounds, the
// cluster elects nobody and reports that.
//
// The entries arrive as they do for any lagging follower: one by one, or as files if the other nodes have dropped them
// (install.go).

// logEnd is the place of a log's last entry, in Raft's order: by term, then by index.
type logEnd struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
}

// unknownIndex is the index of a bound that only a later term reaches.
const unknownIndex = math.MaxUint64

func (e logEnd) reaches(bound logEnd) bool {
	return e.Term > bound.Term || (e.Term == bound.Term && e.Index >= bound.Index)
}

// Quarantine makes a damaged log one that can be opened, if this node is one of several that vote. damage is Open's
// error; it is returned, with a reason, if nothing can be done here. all: less was not enough.
func Quarantine(fsys aof.FS, dir, node string, damage error, all bool, logger *slog.Logger) error {
	member, err := HasState(fsys, dir)
	if err != nil || !member {
		return errors.Join(damage, err)
	}
	st, _, err := openStable(fsys, dir, node)
	if err != nil {
		return errors.Join(damage, err)
	}
	s := st.get()
	if !s.othersVote(node) {
		return fmt.Errorf("%w; no other node is known to have the same entries", damage)
	}
	loss, err := repair.DiagnoseLoss(fsys, dir, all)
	if err != nil {
		return errors.Join(damage, err)
	}
	bound := boundOf(loss, s.Term)
	logger.Error("the log is damaged: moving the unreadable part and everything after it to quarantine; "+
		"the other nodes have a copy",
		"dir", dir, "damage", damage, "found", loss.Reason, "files", len(loss.Files),
		"first_index", loss.From, "had_index", loss.Index, "had_term", bound.Term)
	if err := st.change(func(s *state) { s.Lost = laterEnd(s.Lost, bound) }); err != nil {
		return errors.Join(damage, err)
	}
	return repair.Quarantine(fsys, dir, loss)
}

// OthersVote reports whether the node of a directory can get entries that it lacks from other nodes.
func OthersVote(fsys aof.FS, dir, node string) (bool, error) {
	st, _, err := openStable(fsys, dir, node)
	if err != nil {
		return false, err
	}
	s := st.get()
	return s.othersVote(node), nil
}

// RecordLoss sets the bound for a log that opens, but is known to have reached a later index. It precedes Start.
func RecordLoss(fsys aof.FS, dir, node string, index uint64, logger *slog.Logger) error {
	st, _, err := openStable(fsys, dir, node)
	if err != nil {
		return err
	}
	if bound := st.get().Lost; bound != nil && bound.Index >= index { // its term must not grow with every start
		return nil
	}
	logger.Error("the end of the log is missing; the other nodes have a copy", "dir", dir, "had_index", index)
	return st.change(func(s *state) { s.Lost = laterEnd(s.Lost, logEnd{index, s.Term}) })
}

// othersVote reports whether the newest configuration that the node knows to be committed names another voter. Others
// may commit the first one before this node hears of it. Until then it is enough that it has joined a leader or, as the
// founder, has met others and voted. But a log that it brought along may still be the only copy.
func (s *state) othersVote(node string) bool {
	if s.Cluster == "" {
		return false
	}
	if len(s.Configurations) == 0 {
		return !s.Founding || (len(s.Peers) > 0 && s.VoteTerm > 0 && s.FoundedEmpty)
	}
	return s.hasVoter(func(id string) bool { return id != node })
}

// boundOf is the end that the lost log had at most, given the node's term.
func boundOf(l *repair.Loss, term uint64) logEnd {
	switch {
	case l.EndUnknown:
		return logEnd{unknownIndex, term}
	case l.Index > l.Seen:
		return logEnd{l.Index, max(term, l.Term)}
	}
	return logEnd{l.Seen, l.Term}
}

// laterEnd is the later of two bounds, the first of which may not exist.
func laterEnd(old *logEnd, now logEnd) *logEnd {
	if old != nil && old.reaches(now) {
		return old
	}
	return &now
}

// healing holds a node to the bound in its state until its log reaches it.
type healing struct {
	o      *Options
	stable *stable
	failed func() bool // the node cannot go on
	led    func() bool // it knows the leader of its term
}

// emptyQuarantine gives up the files there, for their space. While the log lacks what it had, they may hold the last
// copy of something, until there is a leader: that one has all that was committed.
func (h *healing) emptyQuarantine() {
	if h.lost() != nil && !h.led() {
		return
	}
	if files, err := repair.EmptyQuarantine(h.o.FS, h.o.Dir); files > 0 && err == nil {
		h.o.Logger.Warn("the disk is full: removed the files in quarantine", "node", h.o.NodeID, "files", files)
	}
}

// lost is the bound that the log has still to reach, nil for none.
func (h *healing) lost() *logEnd { return h.stable.get().Lost }

// mayElect refuses a vote that the log which was lost would have refused.
func (h *healing) mayElect(candidate string, lastIndex, lastTerm uint64) error {
	bound, end := h.lost(), logEnd{lastIndex, lastTerm}
	if bound == nil || end.reaches(*bound) {
		return nil
	}
	return fmt.Errorf("raftlog: no vote for %s, whose log ends at index %d of term %d: "+
		"this node had %v before its log was damaged", candidate, end.Index, end.Term, bound)
}

// mayCampaign refuses to be a candidate, or a leader's successor.
func (h *healing) mayCampaign() error {
	if bound := h.lost(); bound != nil {
		return fmt.Errorf("raftlog: node %s cannot start an election until it has recovered %v, "+
			"lost from its damaged log", h.o.NodeID, bound)
	}
	return nil
}

// String says it for people.
func (e logEnd) String() string {
	if e.Index == unknownIndex {
		return fmt.Sprintf("an unknown number of entries of term %d", e.Term)
	}
	return fmt.Sprintf("index %d of term %d", e.Index, e.Term)
}

// check forgets the bound when the log on disk reaches it.
func (h *healing) check() {
	bound := h.lost()
	if bound == nil || h.failed() { // a failed node's log may be waiting to be discarded
		return
	}
	index := h.o.Log.Durable()
	header, _, err := h.o.Log.Entry(index, nil)
	end := logEnd{index, header.Term}
	if index == 0 || err != nil || !end.reaches(*bound) {
		return
	}
	if h.stable.change(func(s *state) { s.Lost = nil }) == nil {
		h.o.Logger.Info("the damaged log has been repaired", "node", h.o.NodeID, "index", index, "had", bound.String())
	}
}
