package raftlog

import "ayder/internal/record"

// reservation is where a reserved batch waits.
type reservation struct {
	proposer *Proposer
	pending  *pendingBatch
}

// ReserveAppend takes the batch like Append, but leaves it to AppendReserved or CancelReserved on any loop. Until then
// this loop must append nothing.
func (p *Proposer) ReserveAppend(b *record.Batch) { b.Reservation = reservation{p, p.enqueue(b)} }

// AppendReserved proposes batches that several loops have reserved as one entry.
func (p *Proposer) AppendReserved(parts []*record.Batch) {
	l := &p.node.leadership
	l.proposeMu.Lock()
	defer l.proposeMu.Unlock()
	if !l.accepting.Load() {
		p.CancelReserved(parts)
		return
	}
	l.proposeHeld() // it may have earlier batches of these loops
	l.held = p.node.proposalOf(parts)
	l.proposeHeld()
}

// CancelReserved ends the batches with ErrNotProposed.
func (p *Proposer) CancelReserved(parts []*record.Batch) {
	x := p.node.proposalOf(parts)
	for _, owner := range x.owners {
		owner.lost(x.id, ErrNotProposed)
	}
}

func (n *Node) proposalOf(parts []*record.Batch) *proposal {
	x := n.proposals.open(n.leadership.term.Load())
	for _, b := range parts {
		at := b.Reservation.(reservation)
		at.proposer.mu.Lock()
		at.pending.id = x.id
		at.proposer.mu.Unlock()
		x.join(at.proposer, b)
	}
	return x
}
