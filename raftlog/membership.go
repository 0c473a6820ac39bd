package raftlog

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// Membership and what can be seen of it. Changes go through the log, one node at a time, and are the leader's to make. A node
// comes in without a vote, receives the log, and is promoted when it has almost all of it: a voter that lacks much would
// count in every majority and help in none.
//
// Status is put together from raft, the transport and the log at every call; nothing of it is kept.

// inTurn runs one change of the members at a time, so that what it has checked still holds when it is made. A change keeps its turn
// when ctx ends, because raft goes on with it.
func (n *Node) inTurn(ctx context.Context, change func() error) error {
	select {
	case n.changing <- struct{}{}:
		return n.wait(ctx, func() error {
			defer func() { <-n.changing }()
			return change()
		})
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Add makes p a member that receives everything and does not vote. Errors: ErrNotLeader, or why not.
func (n *Node) Add(ctx context.Context, p Peer) error {
	return n.inTurn(ctx, func() error { return n.add(p) })
}

func (n *Node) add(p Peer) error {
	if p.ID == "" || p.RaftAddr == "" {
		return fmt.Errorf("%w: a member needs an id and an address", ErrConflict)
	}
	m, err := n.member(p.ID)
	switch {
	case err == nil && m.Voter:
		return fmt.Errorf("%w: node %q is a voter already", ErrConflict, p.ID)
	case err != nil: // what an earlier disk of that name held is gone
		n.transport.match.forget(raft.ServerID(p.ID))
	}
	if err := n.change(n.raft.AddNonvoter(raft.ServerID(p.ID), raft.ServerAddress(p.RaftAddr), 0, changeTimeout)); err != nil {
		return err
	}
	n.mu.Lock()
	if old, ok := n.known[p.ID]; !ok || old.HTTPAddr == "" {
		n.known[p.ID] = p
	}
	n.mu.Unlock()
	return nil
}

// Promote gives a member a vote.
func (n *Node) Promote(ctx context.Context, id string) error {
	return n.inTurn(ctx, func() error { return n.promote(id) })
}

func (n *Node) promote(id string) error {
	m, err := n.member(id)
	if err != nil {
		return err
	}
	if m.Voter {
		return nil
	}
	if m.Lag > transferLagMax || !m.Connected {
		return fmt.Errorf("%w: node %q is %d entries behind", ErrNotCurrent, id, m.Lag)
	}
	return n.change(n.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(m.RaftAddr), 0, changeTimeout))
}

// Remove takes a member out. A leader that removes itself steps down.
func (n *Node) Remove(ctx context.Context, id string) error {
	return n.inTurn(ctx, func() error { return n.remove(id) })
}

func (n *Node) remove(id string) error {
	if err := n.mayGo(id); err != nil {
		return err
	}
	if err := n.change(n.raft.RemoveServer(raft.ServerID(id), 0, changeTimeout)); err != nil {
		return err
	}
	return n.stable.change(func(s *state) { delete(s.Peers, id) })
}

// correctAddress has the configuration name a member where it was found, if that is another place than before: machines get new
// addresses, and a list may have been wrong at the beginning.
func (n *Node) correctAddress() {
	s := n.stable.get()
	at := s.newestConfiguration()
	if !n.leading.Load() || n.correcting.Load() || at == 0 {
		return
	}
	places := make(map[raft.ServerID]string)
	for _, p := range n.transport.peers() {
		if p.Connected {
			places[p.ID] = p.Place
		}
	}
	for _, m := range n.raft.GetConfiguration().Configuration().Servers {
		place := places[m.ID]
		if place == "" || place == string(m.Address) {
			continue
		}
		n.o.Logger.Info("a node has another address: the cluster's configuration is corrected", "peer", m.ID, "was", m.Address, "is", place)
		n.correcting.Store(true)
		n.tasks.Go(func() {
			defer n.correcting.Store(false)
			if err := n.correct(m, place, at); err != nil {
				n.o.Logger.Warn("a node's address was not corrected", "peer", m.ID, "error", err)
			}
		})
		return
	}
}

// correct gives a member another address, unless the configuration is another one by then than that at an index: who was removed
// meanwhile would be added again.
func (n *Node) correct(m raft.Server, place string, at uint64) error {
	change := n.raft.AddVoter
	if m.Suffrage != raft.Voter {
		change = n.raft.AddNonvoter
	}
	return n.change(change(m.ID, raft.ServerAddress(place), at, changeTimeout))
}

// mayGo refuses a removal after which those that answer would be no majority: nothing could be written then, not even another change
// of the members.
func (n *Node) mayGo(id string) error {
	gone, err := n.member(id)
	if err != nil || !gone.Voter {
		return err
	}
	voters, answer := 0, 0
	var silent []string
	for _, m := range n.Status().Members {
		switch {
		case !m.Voter || m.ID == id:
			continue
		case m.ID == n.o.NodeID || m.Connected && time.Since(m.LastContact) < n.o.Heartbeat:
			answer++
		default:
			silent = append(silent, m.ID)
		}
		voters++
	}
	if answer > voters/2 || !n.leading.Load() {
		return nil
	}
	return fmt.Errorf("%w: without node %q only %d of the %d others would answer, which is no majority, and nothing could be written any more; "+
		"first start or remove %s", ErrConflict, id, answer, voters, strings.Join(silent, ", "))
}

func (n *Node) change(f raft.IndexFuture) error { return n.wait(context.Background(), f.Error) }

func (n *Node) member(id string) (MemberStatus, error) {
	for _, m := range n.Status().Members {
		if m.ID == id {
			return m, nil
		}
	}
	return MemberStatus{}, fmt.Errorf("%w: %q", ErrUnknownNode, id)
}

// Role of a node.
type Role int

// The roles, numbered as operators' scripts know them.
const (
	RoleLeader Role = iota
	RoleFollower
	RoleCandidate
	RoleLearner
)

// String is the role's name.
func (r Role) String() string {
	return [...]string{"leader", "follower", "candidate", "learner"}[r]
}

// Status is what a node knows of itself and its cluster.
type Status struct {
	NodeID       string
	Cluster      string // hexadecimal, empty until joined
	Role         Role
	Term         uint64
	Leader       string // id, empty if unknown
	LeaderHTTP   string
	LeaderHTTPS  string // empty: it serves no TLS, or has not said where
	CommitIndex  uint64
	AppliedIndex uint64
	DurableIndex uint64
	LastIndex    uint64
	LeaderCommit uint64 // the leader's commit index as last heard
	CaughtUp     bool   // since its start, this node has once applied everything that the leader had committed
	DiskFull     bool   // there is no space for another segment
	Removed      bool   // others have a later configuration without this node
	Lost         uint64 // index up to which this node lacks entries that its log had before it was damaged; 0: none
	FreshQuorum  bool   // a majority answered within the lease (leader), or the leader was heard within the heartbeat timeout
	Members      []MemberStatus
}

// MemberStatus is one member as this node sees it. On a follower only its own numbers are known.
type MemberStatus struct {
	Peer
	Voter       bool
	Match       uint64    // highest index known to be on its disk
	Lag         uint64    // entries behind the leader's last
	LastContact time.Time // when it last answered; zero: never, or this node
	Connected   bool
}

// Status may be called from any goroutine.
func (n *Node) Status() *Status {
	s := &Status{
		NodeID: n.o.NodeID, Role: n.role(), Term: n.raft.CurrentTerm(), CommitIndex: n.committed(),
		DurableIndex: n.o.Log.Durable(), LastIndex: n.o.Log.LastIndex(),
	}
	s.AppliedIndex = n.appliedOf(s.CommitIndex)
	if bound := n.lost(); bound != nil {
		s.Lost = bound.Index
	}
	s.Removed, s.DiskFull = n.identity.removed.Load(), n.o.Log.Full()
	if c := *n.identity.cluster.Load(); c != [16]byte{} {
		s.Cluster = fmt.Sprintf("%x", c)
	}
	if p, ok := n.Leader(); ok {
		s.Leader, s.LeaderHTTP, s.LeaderHTTPS = p.ID, p.HTTPAddr, p.HTTPSAddr
	}
	if at := n.raft.LastContact(); s.Role != RoleLeader && !at.IsZero() {
		s.FreshQuorum = s.Leader != "" && time.Since(at) < n.o.Heartbeat
	}
	if s.Role == RoleLeader {
		asked := n.transport.agreedSince()
		s.FreshQuorum = !asked.IsZero() && time.Since(asked) < n.o.Heartbeat
	}
	s.LeaderCommit = max(s.CommitIndex, n.transport.heard.Load())
	// A leader that has committed nothing yet, like a founder whose files are being fetched, gives no measure.
	known := s.LeaderCommit > 0 && (s.Role == RoleLeader || n.transport.told.Load())
	if s.Leader != "" && s.FreshQuorum && known && s.AppliedIndex >= s.LeaderCommit {
		n.caughtUp.Store(true)
	}
	s.CaughtUp = n.caughtUp.Load()
	n.members(s)
	return s
}

func (n *Node) role() Role {
	switch n.raft.State() {
	case raft.Leader:
		return RoleLeader
	case raft.Candidate:
		return RoleCandidate
	}
	if !n.votes() {
		return RoleLearner
	}
	return RoleFollower
}

func (n *Node) members(s *Status) {
	seen := make(map[string]peerStatus)
	for _, p := range n.transport.peers() {
		seen[string(p.ID)] = p
	}
	for _, m := range n.raft.GetConfiguration().Configuration().Servers {
		x := MemberStatus{Peer: n.peer(string(m.ID)), Voter: m.Suffrage == raft.Voter}
		x.RaftAddr = string(m.Address)
		if x.ID == n.o.NodeID {
			x.Match, x.Connected = s.DurableIndex, true
		} else if p, ok := seen[x.ID]; ok {
			x.Match, x.Connected, x.LastContact = p.Match, p.Connected, p.LastContact
		}
		x.Lag = s.LastIndex - min(x.Match, s.LastIndex)
		s.Members = append(s.Members, x)
	}
}

// Everywhere is the highest index that is on the disks of all voters. Meaningful on the leader.
func (n *Node) Everywhere() uint64 { return n.transport.everywhere() }

// Holders is how many voters are known to have index on their disks. Meaningful on the leader.
func (n *Node) Holders(index uint64) int { return n.transport.holders(index) }
