package raftlog

import (
	"sync"
	"time"

	"ayder/internal/congestion"
	"ayder/internal/record"
)

type proposalState uint8

const (
	proposed  proposalState = iota // on its way to StoreLogs
	storing                        // StoreLogs is reading the batch
	replicate                      // in the log, not committed
)

// A proposal becomes one entry. It belongs to the term in which its offsets were assigned. If raft reaches it in a
// later term, it is refused.
type proposal struct {
	id      uint64
	term    uint64
	owners  []*Proposer     // each once, because the engine counts on a shard's batches having an index each
	batches []*record.Batch // one of each owner
	bytes   int             // of all batches
	state   proposalState
	index   uint64
	timing  congestion.Commit
	lost    error   // found while storing
	tag     [8]byte // its id, as raft carries it to StoreLogs
}

// proposals are this node's proposals in flight, from a loop's Append until their outcome. The outcome is decided once,
// under the lock, by whichever comes first: the state machine (committed) or the loss of leadership (unknown). While
// StoreLogs is reading a batch, a loss is only recorded, because reporting it would let the loop reuse the batch.
type proposals struct {
	window *congestion.Window

	mu      sync.Mutex
	next    uint64
	byID    map[uint64]*proposal
	byIndex map[uint64]*proposal
	free    []*proposal // committed ones. Raft may still have the tag of one that was lost
}

func newProposals(window *congestion.Window) *proposals {
	return &proposals{window: window, byID: make(map[uint64]*proposal), byIndex: make(map[uint64]*proposal)}
}

// number returns the next proposal's.
func (p *proposals) number() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next++
	return p.next
}

// open returns a numbered proposal without batches.
func (p *proposals) open(term uint64) *proposal {
	id := p.number()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) == 0 {
		return &proposal{id: id, term: term}
	}
	x := p.free[len(p.free)-1]
	p.free = p.free[:len(p.free)-1]
	*x = proposal{id: id, term: term, owners: x.owners[:0], batches: x.batches[:0]}
	return x
}

// join adds an owner's batch.
func (x *proposal) join(owner *Proposer, b *record.Batch) {
	x.owners = append(x.owners, owner)
	x.batches = append(x.batches, b)
	x.bytes += b.Size()
}

// add enters a proposal.
func (p *proposals) add(x *proposal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	x.timing = p.window.Begin(time.Now(), len(p.byID), x.bytes)
	p.byID[x.id] = x
}

// remove takes a proposal out that one of its owners has ended. If it was undecided, it is lost for the others too.
func (p *proposals) remove(id uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if x := p.byID[id]; x != nil {
		p.lose(x, ErrLeadershipLost)
	}
}

// begin gives StoreLogs the batches to read, nil if the proposal was given up or is of another term.
func (p *proposals) begin(id, index, term uint64) []*record.Batch {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.byID[id]
	if x == nil {
		return nil
	}
	if x.term != term {
		p.lose(x, ErrLeadershipLost)
		return nil
	}
	x.state, x.index = storing, index
	p.byIndex[index] = x
	return x.batches
}

// end says that the batches were read, and have become this frame.
func (p *proposals) end(id uint64, frame []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.byID[id]
	if x == nil {
		return
	}
	x.state = replicate
	if x.lost != nil {
		p.lose(x, x.lost)
		return
	}
	for i, b := range x.batches {
		if len(x.batches) > 1 {
			b.SealedIn(frame)
		}
		if b.Synced != nil {
			x.owners[i].placed(x)
		}
	}
}

// commit takes the proposal at index out, and appends its batches to own. It appends none if the entry is not ours.
func (p *proposals) commit(index uint64, own []*record.Batch) []*record.Batch {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.byIndex[index]
	if x == nil {
		return own
	}
	delete(p.byIndex, index)
	delete(p.byID, x.id)
	p.window.End(x.timing, time.Now())
	own = append(own, x.batches...)
	clear(x.batches)
	p.free = append(p.free, x)
	return own
}

// truncate gives up the proposals from index on: another leader's entries take their places.
func (p *proposals) truncate(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, x := range p.byIndex {
		if i >= index {
			p.lose(x, ErrLeadershipLost)
		}
	}
}

// loseAll gives up everything.
func (p *proposals) loseAll(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, x := range p.byID {
		if x.state == storing {
			x.lost = err
			continue
		}
		p.lose(x, err)
	}
}

// lose gives up one. Under mu.
func (p *proposals) lose(x *proposal, err error) {
	delete(p.byID, x.id)
	if p.byIndex[x.index] == x {
		delete(p.byIndex, x.index)
	}
	if x.state == proposed { // StoreLogs will not find it
		err = ErrNotProposed
	}
	for _, owner := range x.owners {
		owner.lost(x.id, err)
	}
}

// count is how many proposals are under way.
func (p *proposals) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.byID)
}

// load is what is under way, with a writer for each loop's batch.
func (p *proposals) load() (all congestion.Load) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, x := range p.byID {
		all.Add(x.bytes, len(x.owners))
	}
	return all
}
