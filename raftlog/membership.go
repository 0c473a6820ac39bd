package raftlog

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/record"
)

// changeMembers runs one membership change at a time, so that its checks still hold when it is applied. A change keeps
// its turn even if ctx ends, because raft continues with it.
func (n *Node) changeMembers(ctx context.Context, change func() error) error {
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
//
// It is promoted when it has nearly the whole log: a voter that lags would count in every majority and help in none.
func (n *Node) Add(ctx context.Context, p Peer) error {
	return n.changeMembers(ctx, func() error { return n.add(p) })
}

func (n *Node) add(p Peer) error {
	if p.ID == "" || p.RaftAddr == "" {
		return fmt.Errorf("%w: a member needs an id and an address", ErrConflict)
	}
	m, err := n.member(p.ID)
	switch {
	case err == nil && m.Voter:
		return fmt.Errorf("%w: node %q is already a voter", ErrConflict, p.ID)
	case err != nil: // what an earlier disk of that name held is gone
		n.transport.Matches().Reset(raft.ServerID(p.ID))
	}
	added := n.raft.AddNonvoter(raft.ServerID(p.ID), raft.ServerAddress(p.RaftAddr), 0, changeTimeout)
	if err := n.change(added); err != nil {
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
	return n.changeMembers(ctx, func() error { return n.promote(id) })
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
	return n.changeMembers(ctx, func() error { return n.remove(id) })
}

func (n *Node) remove(id string) error {
	if err := n.mayRemove(id); err != nil {
		return err
	}
	if err := n.change(n.raft.RemoveServer(raft.ServerID(id), 0, changeTimeout)); err != nil {
		return err
	}
	return n.stable.change(func(s *state) { delete(s.Peers, id) })
}

// correctAddress has the configuration name a member where it was found, if that is another place than before: machines
// get new addresses, and a list may have been wrong at the beginning.
func (n *Node) correctAddress() {
	s := n.stable.get()
	at := s.newestConfiguration()
	if !n.leading.Load() || n.correcting.Load() || at == 0 {
		return
	}
	targets := make(map[raft.ServerID]string)
	for _, p := range n.transport.Peers() {
		if p.Connected {
			targets[p.ID] = p.DialedAddr
		}
	}
	for _, m := range n.raft.GetConfiguration().Configuration().Servers {
		target := targets[m.ID]
		if target == "" || target == string(m.Address) {
			continue
		}
		n.o.Logger.Info("a node's address has changed: updating the cluster configuration",
			"peer", m.ID, "was", m.Address, "is", target)
		n.correcting.Store(true)
		n.tasks.Go(func() {
			defer n.correcting.Store(false)
			if err := n.correct(m, target, at); err != nil {
				n.o.Logger.Warn("cannot update a node's address", "peer", m.ID, "error", err)
			}
		})
		return
	}
}

// correct gives a member another address, unless the configuration is another one by then than that at an index: who
// was removed meanwhile would be added again.
//
// While raft overwrites its record of the member, its replication may read it without the lock (hashicorp/raft issue
// 681). It uses only the id, which stays the same, and may log a garbled address.
func (n *Node) correct(m raft.Server, target string, at uint64) error {
	change := n.raft.AddVoter
	if m.Suffrage != raft.Voter {
		change = n.raft.AddNonvoter
	}
	return n.change(change(m.ID, raft.ServerAddress(target), at, changeTimeout))
}

// mayRemove refuses a removal after which those that answer would be no majority: nothing could be written then, not
// even another change of the members.
func (n *Node) mayRemove(id string) error {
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
	return fmt.Errorf("%w: without node %q only %d of the %d others would respond, which is not a majority, "+
		"so nothing could be written; first start or remove %s",
		ErrConflict, id, answer, voters, strings.Join(silent, ", "))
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

// EraseMembership turns a frame of raft's own into a no-op of the same size, for a copy of the log that is to leave its
// cluster. Other frames stay as they are.
func EraseMembership(f *record.Frame) {
	if f.Kind == record.KindRaft && len(f.Payload) > 0 && raft.LogType(f.Payload[0]) != raft.LogNoop {
		clear(f.Payload)
		f.Payload[0] = byte(raft.LogNoop)
	}
}
