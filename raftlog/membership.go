package raftlog

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/record"
)

// membership reads raft's latest configuration, and changes it.
type membership struct {
	node              *Node
	latest            *atomic.Value // holds raft's latest raft.Configuration; set before the node runs
	lastVoters        atomic.Pointer[voterCache]
	changeLock        chan struct{} // held while the members are changed
	correcting        atomic.Bool   // a member's address is being changed
	askedByShorterLog atomic.Bool   // a candidate with a shorter log has asked for this node's vote
	preVoting         atomic.Bool   // finishRemoval is asking the voters
}

// voterCache saves finding the voters again while the members stay the same.
type voterCache struct {
	members []raft.Server
	voters  []raft.ServerID
}

// all are the members by the latest configuration; none, while raft is being started. Nobody may change the result.
func (m *membership) all() []raft.Server {
	if !m.node.running() {
		return nil
	}
	c, _ := m.latest.Load().(raft.Configuration)
	return c.Servers
}

// has reports whether the latest configuration names a node.
func (m *membership) has(id raft.ServerID) bool {
	return m.any(func(s raft.Server) bool { return s.ID == id })
}

func (m *membership) hasAt(id raft.ServerID, addr raft.ServerAddress) bool {
	return m.any(func(s raft.Server) bool { return s.ID == id && s.Address == addr })
}

func (m *membership) any(is func(raft.Server) bool) bool {
	return slices.ContainsFunc(m.all(), is)
}

// voters is who of them votes. Nobody may change the result.
func (m *membership) voters() []raft.ServerID {
	members := m.all()
	if last := m.lastVoters.Load(); last != nil && slices.Equal(last.members, members) {
		return last.voters
	}
	var ids []raft.ServerID
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	m.lastVoters.Store(&voterCache{members, ids})
	return ids
}

// votes reports whether this node is a voter.
func (m *membership) votes() bool {
	for _, id := range m.voters() {
		if string(id) == m.node.o.NodeID {
			return true
		}
	}
	return false
}

// mayElect is healing's, and notes a candidate whom raft will refuse for its log.
func (n *Node) mayElect(candidate string, lastIndex, lastTerm uint64) error {
	if n.running() && !n.members.votes() {
		index, term, err := n.store.lastEntry()
		if err == nil && !(logEnd{lastIndex, lastTerm}).reaches(logEnd{index, term}) {
			n.members.askedByShorterLog.Store(true)
		}
	}
	return n.healing.mayElect(candidate, lastIndex, lastTerm)
}

// finishRemoval has this node stand for election if its own removal is in its log, but perhaps in no other. Those who
// lack that entry may need this node's vote, and cannot get it, and hashicorp/raft never lets it stand. Raft does
// (dissertation, 4.2.2): it needs a majority of the others, and steps down once the removal is committed.
//
// It asks first, as any candidate does. A removed node seldom hears of the commit, and would otherwise raise the term
// of a voter that is cut off, which deposes the leader later.
func (m *membership) finishRemoval() {
	n := m.node
	if !m.askedByShorterLog.Swap(false) || !m.mayFinishRemoval() || m.preVoting.Swap(true) {
		return
	}
	n.tasks.Go(func() {
		defer m.preVoting.Store(false)
		index, term, err := n.store.lastEntry()
		members := n.members.all()
		if err == nil && n.transport.WouldElect(members, index, term) && m.mayFinishRemoval() {
			n.o.Logger.Info("this node's removal may not be committed: starting an election", "node", n.o.NodeID)
			n.transport.InjectTimeoutNow()
		}
	})
}

func (m *membership) mayFinishRemoval() bool {
	n := m.node
	if m.votes() || n.identity.isRemoved() || n.healing.mayCampaign() != nil {
		return false
	}
	commit := n.raft.CommitIndex()
	if _, led := n.Leader(); led || n.raft.State() != raft.Follower || n.appliedOf(commit) < commit {
		return false
	}
	s := n.stable.get()
	return s.hasVoter(func(id string) bool { return id == n.o.NodeID })
}

// change runs one membership change at a time, so that its checks still hold when it is applied. A change keeps
// the lock even if ctx ends, because raft continues with it.
func (m *membership) change(ctx context.Context, change func() error) error {
	select {
	case m.changeLock <- struct{}{}:
		return m.node.awaitRaft(ctx, func() error {
			defer func() { <-m.changeLock }()
			return change()
		})
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Add makes p a member that receives everything and does not vote. Errors: ErrNotLeader, or why not.
//
// It is promoted when it has nearly the whole log: a voter that lags would count in every majority and help in none.
func (n *Node) Add(ctx context.Context, p Peer) error {
	return n.members.change(ctx, func() error { return n.members.add(p) })
}

func (m *membership) add(p Peer) error {
	n := m.node
	if p.ID == "" || p.RaftAddr == "" {
		return fmt.Errorf("%w: a member needs an id and an address", ErrConflict)
	}
	if err := m.checkNewcomer(p); err != nil {
		return err
	}
	member, err := m.status(p.ID)
	switch {
	case err == nil && member.Voter:
		return fmt.Errorf("%w: node %q is already a voter; if it has lost its directory, remove it first",
			ErrConflict, p.ID)
	case err != nil: // what an earlier disk of that name held is gone
		n.transport.Matches().Reset(raft.ServerID(p.ID))
		n.peers.versions.Delete(p.ID)
	}
	added := n.raft.AddNonvoter(raft.ServerID(p.ID), raft.ServerAddress(p.RaftAddr), 0, changeTimeout)
	if err := m.await(added); err != nil {
		return err
	}
	n.peers.add(p)
	return nil
}

// checkNewcomer refuses a node that is too old. One that does not run yet can be added, and is judged by its hello.
func (m *membership) checkNewcomer(p Peer) error {
	n := m.node
	if n.raft.State() != raft.Leader {
		return ErrNotLeader
	}
	if peer, err := probe(&n.o, p.RaftAddr, n.hello()); err == nil {
		if err := n.checkVersion(&peer); err != nil {
			return fmt.Errorf("%w: %w", ErrConflict, err)
		}
	}
	return nil
}

// Promote gives a member a vote.
func (n *Node) Promote(ctx context.Context, id string) error {
	return n.members.change(ctx, func() error { return n.members.promote(id) })
}

func (m *membership) promote(id string) error {
	member, err := m.status(id)
	if err != nil {
		return err
	}
	if member.Voter {
		return nil
	}
	// A node that has stored nothing gives no vote (identity.go), however short the log is.
	if member.Match == 0 || member.Lag > transferLagMax || !member.Connected {
		return fmt.Errorf("%w: node %q is %d entries behind", ErrNotCurrent, id, member.Lag)
	}
	return m.await(m.node.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(member.RaftAddr), 0, changeTimeout))
}

// Remove takes a member out. A leader that removes itself steps down.
func (n *Node) Remove(ctx context.Context, id string) error {
	return n.members.change(ctx, func() error { return n.members.remove(id) })
}

func (m *membership) remove(id string) error {
	if err := m.mayRemove(id); err != nil {
		return err
	}
	if err := m.await(m.node.raft.RemoveServer(raft.ServerID(id), 0, changeTimeout)); err != nil {
		return err
	}
	return m.node.stable.change(func(s *state) { delete(s.Peers, id) })
}

// correctAddress has the configuration name a member where it was found, if that is another place than before: machines
// get new addresses, and a list may have been wrong at the beginning.
func (m *membership) correctAddress() {
	n := m.node
	s := n.stable.get()
	at := s.newestConfiguration()
	if !n.Leading() || m.correcting.Load() || at == 0 {
		return
	}
	targets := make(map[raft.ServerID]string)
	for _, p := range n.transport.Peers() {
		if p.Connected {
			targets[p.ID] = p.DialedAddr
		}
	}
	for _, member := range n.members.all() {
		target := targets[member.ID]
		if target == "" || target == string(member.Address) {
			continue
		}
		n.o.Logger.Info("a node's address has changed: updating the cluster configuration",
			"peer", member.ID, "was", member.Address, "is", target)
		m.correcting.Store(true)
		n.tasks.Go(func() {
			defer m.correcting.Store(false)
			if err := m.updateAddress(member, target, at); err != nil {
				n.o.Logger.Warn("cannot update a node's address", "peer", member.ID, "error", err)
			}
		})
		return
	}
}

// updateAddress gives a member another address, unless the configuration is another one by then than that at an index:
// who was removed meanwhile would be added again.
//
// While raft overwrites its record of the member, its replication may read it without the lock (hashicorp/raft issue
// 681). It uses only the id, which stays the same, and may log a garbled address.
func (m *membership) updateAddress(member raft.Server, target string, at uint64) error {
	change := m.node.raft.AddVoter
	if member.Suffrage != raft.Voter {
		change = m.node.raft.AddNonvoter
	}
	return m.await(change(member.ID, raft.ServerAddress(target), at, changeTimeout))
}

// mayRemove refuses a removal after which those that answer would be no majority: nothing could be written then, not
// even another change of the members.
func (m *membership) mayRemove(id string) error {
	n := m.node
	gone, err := m.status(id)
	if err != nil || !gone.Voter {
		return err
	}
	voters, answer := 0, 0
	var silent []string
	for _, member := range n.Status().Members {
		switch {
		case !member.Voter || member.ID == id:
			continue
		case member.ID == n.o.NodeID || (member.Connected && time.Since(member.LastContact) < n.o.Heartbeat):
			answer++
		default:
			silent = append(silent, member.ID)
		}
		voters++
	}
	if answer > voters/2 || !n.Leading() {
		return nil
	}
	return fmt.Errorf("%w: without node %q only %d of the %d others would respond, which is not a majority, "+
		"so nothing could be written; first start or remove %s",
		ErrConflict, id, answer, voters, strings.Join(silent, ", "))
}

func (m *membership) await(f raft.IndexFuture) error {
	return m.node.awaitRaft(context.Background(), f.Error)
}

func (m *membership) status(id string) (MemberStatus, error) {
	for _, member := range m.node.Status().Members {
		if member.ID == id {
			return member, nil
		}
	}
	return MemberStatus{}, fmt.Errorf("%w: %q", ErrUnknownNode, id)
}

// EraseMembership turns a frame of raft's own into a no-op of the same size, for a copy of the log that is to leave its
// cluster. Other frames stay as they are.
func EraseMembership(f *record.Frame) {
	if f.Kind == record.KindRaft && len(f.Payload) > 0 && raft.LogType(f.Payload[0]) != raft.LogNoop {
		clear(f.Payload)
		f.Payload[0] = byte(raft.LogNoop)
	}
}
