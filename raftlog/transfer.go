package raftlog

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
)

// handover transfers leadership to another node.
type handover struct {
	node      *Node
	underWay  atomic.Bool
	connected atomic.Pointer[map[string]bool] // peers connected when this node won; immutable, set before it leads
}

// Transfer hands leadership to the node id, or to the best candidate if id is empty. It returns ErrNotLeader, or the
// reason that the transfer failed, in which case this node remains the leader.
//
// Proposals are stopped first, so that raft does not reject any as too late. Raft's own LeadershipTransfer is not used:
// if the term ends while it waits for a slow follower it never returns, and raft then refuses every entry until the
// process ends, in later terms too.
func (n *Node) Transfer(ctx context.Context, id string) error { return n.handover.transfer(ctx, id) }

func (h *handover) transfer(ctx context.Context, id string) error {
	n := h.node
	if !n.Leading() {
		return ErrNotLeader
	}
	to, err := h.successor(id)
	if err != nil {
		return err
	}
	if !h.underWay.CompareAndSwap(false, true) {
		return errors.New("a leadership transfer is already in progress")
	}
	n.o.LeaderChanged()
	defer n.o.LeaderChanged()
	defer h.underWay.Store(false)
	n.o.HandingOver()
	n.leadership.stopAccepting()
	defer n.leadership.resume()
	for until := time.Now().Add(transferDrain); n.proposals.count() > 0 && time.Now().Before(until); {
		time.Sleep(transferPoll)
	}
	n.o.Logger.Info("transferring leadership", "node", n.o.NodeID, "to", to.ID)
	if err := h.transferTo(ctx, &to); err != nil {
		return fmt.Errorf("transfer leadership to %s: %w", to.ID, err)
	}
	return nil
}

// transferTo waits until a node has everything, has it stand for election, and waits for the end of this node's term:
// for as long as an election may take each time.
func (h *handover) transferTo(ctx context.Context, to *Peer) error {
	n := h.node
	id, term := raft.ServerID(to.ID), n.leadership.term.Load()
	current := func() bool { return n.transport.Matches().MatchIndex(id) >= n.raft.LastIndex() }
	if !h.pollUntil(ctx, n.timeouts.electionTime(), current) {
		last := n.raft.LastIndex()
		missing := last - min(n.transport.Matches().MatchIndex(id), last)
		return errors.Join(ctx.Err(), fmt.Errorf("it is %d entries behind", missing))
	}
	if err := n.transport.SendTimeoutNow(id, raft.ServerAddress(to.RaftAddr), term); err != nil {
		return err
	}
	ended := func() bool { // the transport hears of a new term even while raft waits for its disk
		return !n.leadership.leadsIn(term) || n.transport.Matches().Term() > term
	}
	if h.pollUntil(ctx, n.timeouts.electionTime(), ended) {
		return nil
	}
	// If raft waits for its disk, this does not end before ctx.
	switch err := n.leadership.confirmQuorum(ctx); {
	case errors.Is(err, ErrNotLeader):
		return nil
	case err != nil:
		return err
	}
	return errors.New("it was not elected in time")
}

// pollUntil polls until ok says so, for a time; false: it did not, or ctx or the node has ended.
func (h *handover) pollUntil(ctx context.Context, most time.Duration, ok func() bool) bool {
	for until := time.Now().Add(most); !ok(); {
		select {
		case <-time.After(transferPoll):
		case <-ctx.Done():
			return ok()
		case <-h.node.stop:
			return false
		}
		if time.Now().After(until) {
			return ok()
		}
	}
	return true
}

// mayTakeOver refuses to stand for election on the word of a node that does not lead, as far as this one knows: it was
// long under way, and would depose whoever leads by now.
func (h *handover) mayTakeOver(id string) error {
	n := h.node
	if !n.running() {
		return errors.New("raftlog: the node is still starting")
	}
	if leader, _ := n.Leader(); leader.ID != id {
		return fmt.Errorf("raftlog: node %s cannot take over from %q: the leader is %q", n.o.NodeID, id, leader.ID)
	}
	if !n.members.votes() { // it was removed while the transfer waited
		return fmt.Errorf("raftlog: node %s cannot take over: it is not a voter", n.o.NodeID)
	}
	return n.healing.mayCampaign()
}

// successor is the node that leadership may go to: a voter that has almost everything and answered within a heartbeat.
func (h *handover) successor(id string) (Peer, error) {
	n := h.node
	if id == n.o.NodeID {
		return Peer{}, fmt.Errorf("node %q is already the leader", id)
	}
	var best Peer
	found := false
	for _, m := range n.Status().Members {
		if m.ID == n.o.NodeID || !m.Voter || (id != "" && m.ID != id) {
			continue
		}
		found = true
		if h.canLead(&m) && (best.ID == "" || m.Priority > best.Priority) {
			best = m.Peer
		}
	}
	switch {
	case !found && id != "":
		return best, fmt.Errorf("%w: %q", ErrUnknownNode, id)
	case best.ID == "":
		return best, errors.New("no other voter is up to date and responding")
	}
	return best, nil
}

// canLead reports whether leadership can go to m without stopping writes for long.
func (h *handover) canLead(m *MemberStatus) bool {
	return m.Connected && time.Since(m.LastContact) < h.node.o.Heartbeat && m.Lag <= transferLagMax
}

// attempt is Transfer for this node's own reasons. Its time runs out only if raft itself is stuck.
func (h *handover) attempt(id string) error {
	ctx, cancel := withRunningTimeout(transferTimeout + 4*h.node.timeouts.voteTime())
	defer cancel()
	err := h.transfer(ctx, id)
	if err != nil {
		h.node.o.Logger.Warn("leadership transfer failed", "to", id, "error", err)
	}
	return err
}

// priorityWatch hands leadership to a higher-priority node that has been healthy for a while. A node that gave up
// leadership itself, because its disk is full or an operator asked, is skipped for some time.
type priorityWatch struct {
	id           string
	since        time.Time
	before       string               // who led just before this node; empty once that has been considered
	backoffUntil map[string]time.Time // until when
}

func (b *priorityWatch) check(n *Node) {
	if !n.Leading() {
		b.id = ""
		if p, ok := n.Leader(); ok && p.ID != n.o.NodeID {
			b.before = p.ID
		}
		return
	}
	s := n.Status()
	b.updateBackoffs(s, *n.handover.connected.Load())
	mine, best := n.peers.peer(n.o.NodeID), Peer{}
	for _, m := range s.Members {
		if m.Voter && m.Priority > mine.Priority && m.Priority > best.Priority && n.handover.canLead(&m) &&
			b.backoffUntil[m.ID].IsZero() && n.space.shortageOf(m.ID) == aof.NoShortage {
			best = m.Peer
		}
	}
	switch now := time.Now(); {
	case best.ID == "":
		b.id = ""
	case best.ID != b.id:
		b.id, b.since = best.ID, now
	case now.Sub(b.since) >= n.o.PriorityHold:
		b.id = ""
		if n.handover.attempt(best.ID) != nil {
			b.backOff(best.ID, transferRetryFactor*n.o.PriorityHold)
		}
	}
}

// backOff spares a node that will not, or cannot, be the leader now: every attempt keeps writes waiting for a moment.
func (b *priorityWatch) backOff(id string, d time.Duration) {
	if b.backoffUntil == nil {
		b.backoffUntil = make(map[string]time.Time)
	}
	b.backoffUntil[id] = time.Now().Add(d)
}

// noteConnected notes who is connected as this node begins to lead. Whoever led before and is among them has given
// leadership away; one whose process had died is not, however soon it comes back.
func (h *handover) noteConnected() {
	ids := make(map[string]bool)
	for _, p := range h.node.transport.Peers() {
		ids[string(p.ID)] = p.Connected
	}
	h.connected.Store(&ids)
}

// updateBackoffs notes at the beginning of a term that its predecessor was alive then (connected), and forgets who went
// away or whose time is up.
func (b *priorityWatch) updateBackoffs(s *Status, connected map[string]bool) {
	now := time.Now()
	for _, m := range s.Members {
		if !m.Connected || now.After(b.backoffUntil[m.ID]) {
			delete(b.backoffUntil, m.ID)
		}
		if m.ID == b.before && m.Connected && connected[m.ID] {
			b.backOff(m.ID, handBackDelay)
		}
	}
	b.before = ""
}
