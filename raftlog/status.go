package raftlog

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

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
	Filling      bool   // it began without a log, and has caught up neither in this process nor in an earlier one
	DiskFull     bool   // there is no space for another segment
	Removed      bool   // others have a later configuration without this node
	Lost         uint64 // index up to which this node lacks entries that its log had before it was damaged; 0: none
	FreshQuorum  bool   // the leader (on the leader: a majority) was heard within the heartbeat timeout
	Members      []MemberStatus

	LeaderChanges []LeaderChange // since this process began, newest first; shared, so nobody may change it
}

// MemberStatus is one member as this node sees it. On a follower only its own numbers are known.
type MemberStatus struct {
	Peer
	Voter       bool
	Match       uint64    // highest index known to be on its disk
	Lag         uint64    // entries behind the leader's last
	LastContact time.Time // when it last answered; zero: never, or this node
	Connected   bool
	TooOld      string        // why this node refuses its release, if it does
	ClockAhead  time.Duration // of this node's clock, when it last answered
}

// Status is put together from raft, the transport and the log at every call. Any goroutine.
func (n *Node) Status() *Status {
	s := &Status{
		NodeID: n.o.NodeID, Role: n.role(), Term: n.raft.CurrentTerm(), CommitIndex: n.commitIndex(),
		DurableIndex: n.o.Log.Durable(), LastIndex: n.o.Log.LastIndex(), LeaderChanges: n.leaders.list(),
	}
	s.AppliedIndex = n.appliedOf(s.CommitIndex)
	if bound := n.healing.lost(); bound != nil {
		s.Lost = bound.Index
	}
	s.Removed, s.DiskFull = n.identity.isRemoved(), n.o.Log.Full()
	if c := n.identity.clusterID(); c != [16]byte{} {
		s.Cluster = fmt.Sprintf("%x", c)
	}
	if p, ok := n.Leader(); ok {
		s.Leader = p.ID
		s.LeaderHTTP = p.HTTPAddr
		s.LeaderHTTPS = p.HTTPSAddr
	}
	if at := n.raft.LastContact(); s.Role != RoleLeader && !at.IsZero() {
		s.FreshQuorum = s.Leader != "" && time.Since(at) < n.o.Heartbeat
	}
	if s.Role == RoleLeader {
		asked := n.transport.Matches().AgreedSince()
		s.FreshQuorum = !asked.IsZero() && time.Since(asked) < n.o.Heartbeat
	}
	leaderCommit, heard := n.transport.LeaderCommit()
	s.LeaderCommit = max(s.CommitIndex, leaderCommit)
	// A leader that has committed nothing yet, like a founder whose files are being fetched, gives no measure.
	known := s.LeaderCommit > 0 && (s.Role == RoleLeader || heard)
	if s.Leader != "" && s.FreshQuorum && known && s.AppliedIndex >= s.LeaderCommit {
		n.age.reach(s.AppliedIndex)
		if !n.caughtUp.Swap(true) {
			close(n.justCaughtUp)
		}
	}
	s.CaughtUp = n.caughtUp.Load()
	s.Filling = n.startedFilling && !s.CaughtUp
	n.addMembers(s)
	return s
}

func (n *Node) role() Role {
	switch n.raft.State() {
	case raft.Leader:
		return RoleLeader
	case raft.Candidate:
		return RoleCandidate
	}
	if !n.members.votes() {
		return RoleLearner
	}
	return RoleFollower
}

func (n *Node) addMembers(s *Status) {
	seen := make(map[string]transport.PeerStatus)
	for _, p := range n.transport.Peers() {
		seen[string(p.ID)] = p
	}
	for _, m := range n.members.all() {
		x := MemberStatus{Peer: n.peers.peer(string(m.ID)), Voter: m.Suffrage == raft.Voter}
		x.RaftAddr = string(m.Address)
		if s.Role == RoleLeader || s.Leader == "" { // a follower no longer dials, so it would not notice an upgrade
			x.TooOld = n.transport.TooOld(m.ID)
		}
		if x.ID == n.o.NodeID {
			x.Match, x.Connected = s.DurableIndex, true
		} else if p, ok := seen[x.ID]; ok {
			x.Match = p.Match
			x.Connected = p.Connected
			x.LastContact = p.LastContact
			x.ClockAhead = n.clockSkew.ahead(m.ID)
		}
		x.Lag = s.LastIndex - min(x.Match, s.LastIndex)
		s.Members = append(s.Members, x)
	}
}

// IndexOnAllVoters is the highest index that is on the disks of all voters. Meaningful on the leader.
func (n *Node) IndexOnAllVoters() uint64 { return n.transport.Matches().IndexOnAllVoters() }

// ReplicaCount is how many voters are known to have index on their disks. Meaningful on the leader.
func (n *Node) ReplicaCount(index uint64) int { return n.transport.Matches().ReplicaCount(index) }
