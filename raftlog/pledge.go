package raftlog

import "ayder/internal/record"

// pledge is where a pledged batch waits.
type pledge struct {
	proposer *Proposer
	pending  *pendingBatch
}

// Pledge takes the batch like Append, but leaves it to AppendPledged or CancelPledged on any loop. Until then this
// loop must append nothing.
func (p *Proposer) Pledge(b *record.Batch) { b.Pledge = pledge{p, p.park(b)} }

// AppendPledged proposes batches that several loops have pledged as one entry.
func (p *Proposer) AppendPledged(parts []*record.Batch) {
	l := &p.node.leadership
	l.gate.Lock()
	defer l.gate.Unlock()
	if !l.accepting.Load() {
		p.CancelPledged(parts)
		return
	}
	l.release() // it may have earlier batches of these loops
	l.held = p.node.proposalOf(parts)
	l.release()
}

// CancelPledged ends the batches with ErrNotProposed.
func (p *Proposer) CancelPledged(parts []*record.Batch) {
	x := p.node.proposalOf(parts)
	for _, owner := range x.owners {
		owner.lost(x.id, ErrNotProposed)
	}
}

func (n *Node) proposalOf(parts []*record.Batch) *proposal {
	x := &proposal{id: n.proposals.number(), term: n.leadership.term.Load(), batches: parts}
	for _, b := range parts {
		at := b.Pledge.(pledge)
		at.proposer.mu.Lock()
		at.pending.id = x.id
		at.proposer.mu.Unlock()
		x.owners, x.bytes = append(x.owners, at.proposer), x.bytes+b.Size()
	}
	return x
}
