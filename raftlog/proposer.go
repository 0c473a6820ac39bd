package raftlog

import (
	"sync"
	"sync/atomic"

	"ayder/aof"
	"ayder/internal/record"
)

// A Proposer is one loop's way into the replicated log; Append and Deliver belong to that loop. The life of a batch:
//
//	Admit ─► (it is filled) ─► Append ─► coalesce ─► raft ─► StoreLogs ─► a majority of disks ─► fsm ─► the loop: Done
//	                                               └─ leadership lost: Deliver ─► Done with an error
//
// Batches end in the order in which they were appended: one that raft refused and one that it lost leave by Deliver,
// and a committed one takes everything before it along.
type Proposer struct {
	node *Node
	wake func()                     // any thread
	done func(*record.Batch, error) // committed, bound once

	pending []*pendingBatch // of the loop: appended and not ended, oldest first
	free    []*pendingBatch

	held           atomic.Bool   // see Held; set and cleared under proposeMu
	refused        atomic.Bool   // Admit said no for want of capacity; the node wakes when there is some
	wantSynced     atomic.Bool   // a batch in flight has Synced
	wantEverywhere atomic.Uint64 // index that the loop waits for, 0: none
	wantDurable    atomic.Uint64 // likewise, on this node's disk

	mu      sync.Mutex
	losses  map[uint64]error  // by number of the proposal; not yet delivered
	indexes map[uint64]uint64 // indexes of those with Synced
}

// pendingBatch is a batch between Append and Done.
type pendingBatch struct {
	id     uint64 // of its proposal. That of a prepared batch is set later, under its proposer's mu
	batch  *record.Batch
	done   func(b *record.Batch, err error) // the loop's
	synced bool
}

// NewProposer registers a loop; wake makes it call Deliver soon, from any thread. To be called before Start returns to
// anybody who proposes.
func (n *Node) NewProposer(wake func()) *Proposer {
	p := &Proposer{node: n, wake: wake, losses: make(map[uint64]error), indexes: make(map[uint64]uint64)}
	p.done = p.committed
	n.proposers.add(p)
	return p
}

// Admit reports whether a batch may be opened: nil, ErrNotLeader, aof.ErrBusy or aof.ErrNoSpace (wake follows when it
// is worth asking again), or why the log has stopped.
func (p *Proposer) Admit() error {
	n := p.node
	if err := n.o.Log.Err(); err != nil {
		return err
	}
	if !n.leadership.accepting.Load() || n.handover.underWay.Load() {
		return ErrNotLeader
	}
	short := n.Shortage() != aof.NoShortage
	if !short && n.hasCapacity() {
		return nil
	}
	p.refused.Store(true)
	if short {
		return aof.ErrNoSpace
	}
	if n.hasCapacity() { // it has come just now, and found nobody to wake
		return nil
	}
	return aof.ErrBusy
}

// Append proposes the batch and returns at once. Its Done is called later, once, in order, on this loop: with nil when
// the batch is committed and to be applied, else with an error that wraps ErrLeadershipLost.
func (p *Proposer) Append(b *record.Batch) {
	f := p.enqueue(b)
	n := p.node
	n.leadership.proposeMu.Lock()
	defer n.leadership.proposeMu.Unlock()
	if !n.leadership.accepting.Load() {
		f.id = n.proposals.number()
		p.lost(f.id, ErrNotProposed)
		return
	}
	if f.synced {
		p.wantSynced.Store(true)
	}
	f.id = n.leadership.coalesce(p, b)
}

func (p *Proposer) enqueue(b *record.Batch) *pendingBatch {
	var f *pendingBatch
	if n := len(p.free); n > 0 {
		f, p.free = p.free[n-1], p.free[:n-1]
	} else {
		f = &pendingBatch{}
	}
	*f = pendingBatch{batch: b, done: b.Done, synced: b.Synced != nil}
	b.Done = p.done
	p.pending = append(p.pending, f)
	return f
}

// committed is the Done of a batch on its way: the loop is about to apply it.
func (p *Proposer) committed(b *record.Batch, err error) {
	for len(p.pending) > 0 && p.pending[0].batch != b {
		p.end(ErrLeadershipLost)
	}
	if len(p.pending) == 0 {
		panic("bug: a batch ends that was never appended")
	}
	if f := p.pending[0]; f.synced {
		p.sync(f)
	}
	p.end(err)
}

// end takes the oldest batch out and ends it.
func (p *Proposer) end(err error) {
	f := p.pending[0]
	p.pending = append(p.pending[:0], p.pending[1:]...)
	p.node.proposals.remove(f.id)
	p.node.leadership.onProposalEnded()
	p.mu.Lock()
	delete(p.losses, f.id)
	delete(p.indexes, f.id)
	p.mu.Unlock()
	b, done := f.batch, f.done
	b.Done = done
	f.batch, f.done = nil, nil
	p.free = append(p.free, f)
	done(b, err)
}

// Deliver ends the batches that were lost and tells of those that are on this node's disk.
func (p *Proposer) Deliver() {
	for len(p.pending) > 0 {
		p.mu.Lock()
		err := p.losses[p.pending[0].id]
		p.mu.Unlock()
		if err == nil {
			break
		}
		p.end(err)
	}
	if !p.wantSynced.Load() {
		return
	}
	durable, more := p.node.o.Log.Durable(), false
	for _, f := range p.pending {
		if !f.synced {
			continue
		}
		p.mu.Lock()
		index, placed := p.indexes[f.id]
		p.mu.Unlock()
		if !placed || index > durable {
			more = true
			break
		}
		p.sync(f)
	}
	p.wantSynced.Store(more)
}

func (p *Proposer) sync(f *pendingBatch) {
	f.synced = false
	f.batch.Synced(f.batch)
}

// placed notes where a batch is whose loop waits for its disk. Any goroutine.
func (p *Proposer) placed(x *proposal) {
	p.mu.Lock()
	p.indexes[x.id] = x.index
	p.mu.Unlock()
}

// lost notes that the outcome of a proposal will not be known. Any goroutine.
func (p *Proposer) lost(id uint64, err error) {
	p.mu.Lock()
	p.losses[id] = err
	p.mu.Unlock()
	p.wake()
}

// IndexOnAllVoters is the highest index that is on the disks of all voters.
func (p *Proposer) IndexOnAllVoters() uint64 { return p.node.IndexOnAllVoters() }

// CommitIndex is how far the log is known to be committed.
func (p *Proposer) CommitIndex() uint64 { return p.node.commitIndex() }

// ReplicaCount is how many voters have index on their disks.
func (p *Proposer) ReplicaCount(index uint64) int { return p.node.ReplicaCount(index) }

// WakeWhenOnAllVoters has the loop woken once index is on the disks of all voters.
func (p *Proposer) WakeWhenOnAllVoters(index uint64) {
	p.wantEverywhere.Store(index)
	if p.IndexOnAllVoters() >= index {
		p.wake()
	}
}

// DurableIndex is the highest index that is on this node's disk.
func (p *Proposer) DurableIndex() uint64 { return p.node.o.Log.Durable() }

// WakeWhenDurable has the loop woken once index is on this node's disk.
func (p *Proposer) WakeWhenDurable(index uint64) {
	p.wantDurable.Store(index)
	if p.DurableIndex() >= index {
		p.wake()
	}
}

// progress wakes the loop if something came true that it waits for. Any goroutine.
func (p *Proposer) progress(durable bool) {
	if durable && p.wantSynced.Load() {
		p.wake()
		return
	}
	if want := p.wantDurable.Load(); want != 0 && p.DurableIndex() >= want && p.wantDurable.CompareAndSwap(want, 0) {
		p.wake()
	}
	if want := p.wantEverywhere.Load(); want != 0 && p.IndexOnAllVoters() >= want &&
		p.wantEverywhere.CompareAndSwap(want, 0) {
		p.wake()
	}
}

// proposerList holds the proposers of all loops. It only grows.
type proposerList struct {
	mu   sync.Mutex
	list []*Proposer
}

func (ps *proposerList) add(p *Proposer) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.list = append(ps.list, p)
}

func (ps *proposerList) all() []*Proposer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.list
}

// progress wakes the loops that wait for a disk. durable is set if it is this node's that has more.
func (ps *proposerList) progress(durable bool) {
	for _, p := range ps.all() {
		p.progress(durable)
	}
}

// wakeRefused wakes the loops that had no capacity.
func (ps *proposerList) wakeRefused() {
	for _, p := range ps.all() {
		if p.refused.Load() && p.refused.Swap(false) {
			p.wake()
		}
	}
}
