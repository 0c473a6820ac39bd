package raftlog

import "ayder/internal/record"

// preparedBatch is where a prepared batch waits.
type preparedBatch struct {
	proposer *Proposer
	pending  *pendingBatch
}

// PrepareAppend takes the batch like Append, but leaves it to AppendPrepared or CancelPrepared on any loop. Until then
// this loop must append nothing.
func (p *Proposer) PrepareAppend(b *record.Batch) { b.Prepared = preparedBatch{p, p.enqueue(b)} }

// AppendPrepared proposes batches that several loops have prepared as one entry.
func (p *Proposer) AppendPrepared(parts []*record.Batch) {
	l := &p.node.leadership
	l.proposeMu.Lock()
	defer l.proposeMu.Unlock()
	if !l.accepting.Load() {
		p.CancelPrepared(parts)
		return
	}
	l.proposeHeld() // it may have earlier batches of these loops
	l.held = p.node.proposalOf(parts)
	l.proposeHeld()
}

// CancelPrepared ends the batches with ErrNotProposed.
func (p *Proposer) CancelPrepared(parts []*record.Batch) {
	x := p.node.proposalOf(parts)
	for _, owner := range x.owners {
		owner.lost(x.id, ErrNotProposed)
	}
}

func (n *Node) proposalOf(parts []*record.Batch) *proposal {
	x := n.proposals.open(n.leadership.term.Load())
	for _, b := range parts {
		at := b.Prepared.(preparedBatch)
		at.proposer.mu.Lock()
		at.pending.id = x.id
		at.proposer.mu.Unlock()
		x.join(at.proposer, b)
	}
	return x
}
