package raftlog

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// leadership tracks whether this node leads, and whether it admits writes.
type leadership struct {
	node *Node

	// proposeMu is held to propose, so that raft gets proposals in their order, and taken to stop them.
	proposeMu sync.Mutex
	held      *proposal     // not given to raft yet, so that more batches can join it; under proposeMu
	accepting atomic.Bool   // this node leads and admits writes
	leading   atomic.Bool   // this node leads and has applied everything before its term
	term      atomic.Uint64 // in which it leads

	notify  chan bool     // raft reports wins and losses here
	resumed chan struct{} // a transfer has ended, and this node may still lead
}

// run acts on raft's word about this node, in order.
func (l *leadership) run() {
	for {
		select {
		case won := <-l.notify:
			l.onChange(won)
		case <-l.resumed:
			if l.leading.Load() && !l.accepting.Load() && l.node.raft.State() == raft.Leader {
				l.onChange(true)
			}
		case <-l.node.stop:
			return
		}
	}
}

// onChange acts on a win or a loss. After a win, the leases of earlier leaders run out, and a barrier brings everything
// committed earlier to the state machine; only then are reads linearizable and writes admitted. After a loss, proposals
// under way end with an unknown outcome.
func (l *leadership) onChange(won bool) {
	n := l.node
	n.timeouts.adapt()
	if !won {
		l.stopAccepting()
		l.leading.Store(false)
		n.proposals.loseAll(ErrLeadershipLost)
		n.o.Leading(false)
		n.o.Logger.Info("no longer leader", "node", n.o.NodeID, "term", n.raft.CurrentTerm())
		return
	}
	term := n.raft.CurrentTerm()
	if !l.leadsIn(term) || !n.sleep(n.transport.LeasesLeft(term)) || !l.awaitBarrier(term) {
		return
	}
	n.o.Leading(true)
	n.handover.noteConnected()
	l.term.Store(term)
	l.leading.Store(true)
	l.accepting.Store(true)
	if !l.leadsIn(term) { // the loss is in the channel
		l.accepting.Store(false)
		l.leading.Store(false)
		return
	}
	n.o.LeaderChanged()
	n.o.Logger.Info("leader", "node", n.o.NodeID, "term", term)
}

// leadsIn reports whether raft leads in term. The field leading follows raft only when its goroutine gets to run, and
// by then raft may have voted for another node, or have lost this term and won a later one.
func (l *leadership) leadsIn(term uint64) bool {
	return l.node.raft.State() == raft.Leader && l.node.raft.CurrentTerm() == term
}

// awaitBarrier waits until everything before this term has reached the state machine.
func (l *leadership) awaitBarrier(term uint64) bool {
	n := l.node
	for l.leadsIn(term) {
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

// resume has this node begin its term anew if it still leads after an attempt to hand over: batches that came
// meanwhile were lost, and the loops write nothing before they are told.
func (l *leadership) resume() {
	select {
	case l.resumed <- struct{}{}:
	default:
	}
}

// stopAccepting ends proposing; afterwards every proposal there is has been given to raft.
func (l *leadership) stopAccepting() {
	l.proposeMu.Lock()
	l.accepting.Store(false)
	l.proposeHeld()
	l.proposeMu.Unlock()
}

// Leading reports whether this node leads and everything committed before its term has been applied.
func (n *Node) Leading() bool { return n.leadership.leading.Load() }

// Leased reports whether no other node can lead at this moment, so that a read of the state is linearizable.
func (n *Node) Leased() bool {
	if !n.Leading() {
		return false
	}
	term, end := n.leadership.term.Load(), n.transport.Matches().LeaseEnd()
	// By the wall clock, too: the monotonic one stands still while a machine is suspended. Raft is asked last, so that
	// end is known to belong to term.
	now := time.Now()
	return now.Before(end) && now.UnixNano() < end.UnixNano() && n.leadership.leadsIn(term)
}

// ReadBarrier returns when a read of what is applied then is linearizable. Errors: ErrNotLeader, ErrStopped, ctx's.
func (n *Node) ReadBarrier(ctx context.Context) error {
	if n.Leased() {
		return nil
	}
	if !n.Leading() {
		return ErrNotLeader
	}
	term, commit := n.leadership.term.Load(), n.commitIndex()
	if err := n.leadership.confirmQuorum(ctx); err != nil {
		return err
	}
	if !n.leadership.leadsIn(term) { // the majority has agreed to a later term, for which this node is not ready
		return ErrNotLeader
	}
	if !n.AwaitApplied(commit, ctx.Done()) {
		return errors.Join(ctx.Err(), ErrStopped)
	}
	return nil
}

// confirmQuorum returns when a majority has agreed that this node leads to requests that were sent from now on. Raft's
// VerifyLeader alone counts answers to requests that were under way: while such an answer is late, another node can be
// elected.
func (l *leadership) confirmQuorum(ctx context.Context) error {
	for asked := time.Now(); ; {
		if err := l.verify(ctx); err != nil {
			return err
		}
		if !l.node.transport.Matches().AgreedSince().Before(asked) {
			return nil
		}
	}
}

// verify sends heartbeats and waits until a majority has answered.
func (l *leadership) verify(ctx context.Context) error {
	return l.node.awaitRaft(ctx, func() error { return l.node.raft.VerifyLeader().Error() })
}

// sendHeartbeats has a leader send them to all followers at once. Raft has a random timer for each, and waking the
// process is most of what an idle node costs.
func (l *leadership) sendHeartbeats() {
	n := l.node
	tick := time.NewTicker(n.timeouts.heartbeatInterval())
	defer tick.Stop()
	for {
		select {
		case <-n.stop:
			return
		case <-tick.C:
		}
		if n.raft.State() == raft.Leader {
			_ = l.verify(context.Background()) // raft tells of a lost term by itself
		}
	}
}

// awaitRaft is what raft answers, or gives up when the node stops or ctx ends.
func (n *Node) awaitRaft(ctx context.Context, ask func() error) error {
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
	return n.peers.peer(string(id)), id != ""
}

// mayOvertake reports whether a heartbeat may be handled while raft's goroutine is inside a leader's request. It may if
// it changes neither role, term nor leader, which that goroutine may be changing, too. One that waits for disk space is
// past that point, and the node must hear of a new leader (discard.go).
func (n *Node) mayOvertake(from raft.ServerID, term uint64) bool {
	if !n.running() {
		return false
	}
	_, leader := n.raft.LeaderWithID()
	return (n.raft.State() == raft.Follower && leader == from && term == n.raft.CurrentTerm()) ||
		n.thread.AppendBlocked()
}
