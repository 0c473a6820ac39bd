package raftlog

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// followLeadership acts on raft's word about this node, in order.
func (n *Node) followLeadership() {
	for {
		select {
		case won := <-n.notify:
			n.lead(won)
		case <-n.transferEnded:
			if n.leading.Load() && !n.accepting.Load() && n.raft.State() == raft.Leader {
				n.lead(true)
			}
		case <-n.stop:
			return
		}
	}
}

// lead follows a change of leadership. After a win, a barrier brings everything committed earlier to the state machine;
// only then are reads linearizable and writes admitted. After a loss, proposals under way end with an unknown outcome.
func (n *Node) lead(won bool) {
	n.timeouts.adapt()
	if !won {
		n.stopAccepting()
		n.leading.Store(false)
		n.proposals.loseAll(ErrLeadershipLost)
		n.o.Leading(false)
		n.o.Logger.Info("no longer leader", "node", n.o.NodeID, "term", n.raft.CurrentTerm())
		return
	}
	term := n.raft.CurrentTerm()
	if !n.awaitBarrier(term) {
		return
	}
	n.o.Leading(true)
	n.noteConnected()
	n.term.Store(term)
	n.leading.Store(true)
	n.accepting.Store(true)
	if n.raft.State() != raft.Leader || n.raft.CurrentTerm() != term { // the loss is in the channel
		n.accepting.Store(false)
		n.leading.Store(false)
		return
	}
	n.o.Logger.Info("leader", "node", n.o.NodeID, "term", term)
}

// awaitBarrier waits until everything before this term has reached the state machine.
func (n *Node) awaitBarrier(term uint64) bool {
	for n.raft.State() == raft.Leader && n.raft.CurrentTerm() == term {
		done := make(chan error, 1)
		barrier := n.raft.Barrier(barrierTimeout)
		go func() { done <- barrier.Error() }()
		select {
		case err := <-done:
			if err == nil {
				return true
			}
		case <-n.stop:
			return false
		}
		select { // raft refuses at once while it hands leadership over
		case <-time.After(barrierPause):
		case <-n.stop:
			return false
		}
	}
	return false
}

// stopAccepting ends proposing; afterwards every proposal there is has been given to raft.
func (n *Node) stopAccepting() {
	n.gate.Lock()
	n.accepting.Store(false)
	n.gate.Unlock()
}

// Leading tells that this node leads and that everything committed before its term has been applied.
func (n *Node) Leading() bool { return n.leading.Load() }

// Leased tells that no other node can lead at this moment, so that a read of the state is linearizable.
func (n *Node) Leased() bool {
	if !n.leading.Load() {
		return false
	}
	// By the wall clock, too: the monotonic one stands still while a machine is suspended.
	end := n.transport.Matches().LeaseEnd()
	now := time.Now()
	return now.Before(end) && now.UnixNano() < end.UnixNano()
}

// ReadBarrier returns when a read of what is applied then is linearizable. Errors: ErrNotLeader, ErrStopped, ctx's.
func (n *Node) ReadBarrier(ctx context.Context) error {
	if n.Leased() {
		return nil
	}
	if !n.leading.Load() {
		return ErrNotLeader
	}
	commit := n.committed()
	if err := n.confirm(ctx); err != nil {
		return err
	}
	if !n.AwaitApplied(commit, ctx.Done()) {
		return errors.Join(ctx.Err(), ErrStopped)
	}
	return nil
}

// confirm returns when a majority has agreed that this node leads to requests that were sent from now on. Raft's
// VerifyLeader alone counts answers to requests that were under way: while such an answer is late, another node can be
// elected.
func (n *Node) confirm(ctx context.Context) error {
	for asked := time.Now(); ; {
		if err := n.verify(ctx); err != nil {
			return err
		}
		if !n.transport.Matches().AgreedSince().Before(asked) {
			return nil
		}
	}
}

// verify sends heartbeats and waits until a majority has answered.
func (n *Node) verify(ctx context.Context) error {
	return n.wait(ctx, func() error { return n.raft.VerifyLeader().Error() })
}

// wait is what raft answers, or gives up when the node stops or ctx ends.
func (n *Node) wait(ctx context.Context, ask func() error) error {
	done := make(chan error, 1)
	go func() { done <- ask() }()
	select {
	case err := <-done:
		if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) {
			return ErrNotLeader
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-n.stop:
		return ErrStopped
	}
}

// Leader is the node that leads, as far as this one knows.
func (n *Node) Leader() (Peer, bool) {
	_, id := n.raft.LeaderWithID()
	return n.peer(string(id)), id != ""
}

// mayOvertake tells whether a heartbeat may be handled while raft's goroutine is inside a leader's request. It may if
// it changes neither role, term nor leader, which that goroutine may be changing, too. One that waits for disk space is
// past that point, and the node must hear of a new leader (discard.go).
func (n *Node) mayOvertake(from raft.ServerID, term uint64) bool {
	if !n.running() {
		return false
	}
	_, leader := n.raft.LeaderWithID()
	return n.raft.State() == raft.Follower && leader == from && term == n.raft.CurrentTerm() || n.thread.AwaitsRoom()
}

// peerGone is called when a leader's connection breaks. If the leader's machine closed it and refuses a new one, the
// process is dead, and this node starts an election; higher-ranked nodes start sooner. A reset followed by a refused
// dial could come from a firewall, with the leader alive and holding its lease, so in that case this node waits like
// any follower.
func (n *Node) peerGone(id raft.ServerID, closed bool) {
	if !n.running() || !closed {
		return
	}
	if _, leader := n.raft.LeaderWithID(); leader != id || n.failed.Load() {
		return
	}
	turn := candidacyStagger + n.timeouts.voteTime() // a candidate may store its own vote before it asks
	if !n.pause(time.Duration(n.rankAmongOthers(string(id))) * turn) {
		return
	}
	if !n.refusedEverywhere(n.transport.AddressesOf(id, raft.ServerAddress(n.peer(string(id)).RaftAddr))) {
		return
	}
	if _, now := n.raft.LeaderWithID(); now == id && n.votes() && n.healing.lost() == nil {
		n.o.Logger.Info("the leader's process is gone: starting an election", "leader", id)
		n.transport.InjectTimeoutNow()
	}
}

// refusedEverywhere tells whether nobody listens in any of the places where a node may be, although their machines
// answer.
func (n *Node) refusedEverywhere(targets []string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), n.o.Heartbeat)
	defer cancel()
	for _, target := range targets {
		c, err := n.o.Dial(ctx, target)
		if err == nil {
			_ = c.Close()
			return false
		}
		if !refused(err) {
			return false
		}
	}
	return true
}

// rankAmongOthers is this node's place in the order of priority without node id.
func (n *Node) rankAmongOthers(id string) int {
	rank, mine, gone := n.rank(), n.peer(n.o.NodeID), n.peer(id)
	if gone.Priority > mine.Priority || gone.Priority == mine.Priority && gone.ID < mine.ID {
		rank--
	}
	return rank
}

// votes tells whether this node is a voter.
func (n *Node) votes() bool {
	for _, id := range n.voters() {
		if string(id) == n.o.NodeID {
			return true
		}
	}
	return false
}

// refused tells that nobody listens there although the machine answers.
func refused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
