package raftlog

import (
	"encoding/binary"
	"slices"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/internal/record"
)

// An entry costs every node far more than a message does. So a node has no more small entries under way than its window
// admits, and the batches that other loops append meanwhile are coalesced into the next one.

// coalesce adds a batch to the held proposal, and returns its number. Under proposeMu.
func (l *leadership) coalesce(p *Proposer, b *record.Batch) uint64 {
	most := coalescedBytesMax
	if l.node.Shortage() != aof.NoShortage {
		most = aof.ShortBatchBytes
	}
	if x := l.held; x != nil && (x.bytes+b.Size() > most || slices.Contains(x.owners, p)) {
		l.proposeHeld()
	}
	if l.held == nil {
		l.held = l.node.proposals.open(l.term.Load())
	}
	x := l.held
	x.join(p, b)
	p.held.Store(true)
	id := x.id // once raft has the proposal, it may be committed and used again
	// A batch with Synced must not wait for the majority of an earlier entry. But the window would never drain if
	// several loops took turns in passing it.
	urgent := b.Synced != nil || x.bytes > most/2
	if (urgent && !l.node.proposals.window.Draining()) || l.mayProposeHeld() {
		l.proposeHeld()
	}
	return id
}

// mayProposeHeld asks the window. Under proposeMu.
func (l *leadership) mayProposeHeld() bool {
	proposals := l.node.proposals
	return proposals.window.Admits(proposals.load(), len(l.held.batches))
}

// onProposalEnded is called when a proposal has ended.
func (l *leadership) onProposalEnded() {
	l.proposeMu.Lock()
	defer l.proposeMu.Unlock()
	if l.held != nil && l.mayProposeHeld() {
		l.proposeHeld()
	}
}

// proposeHeld gives the held proposal to raft, if there is one. Under proposeMu.
func (l *leadership) proposeHeld() {
	x := l.held
	if x == nil {
		return
	}
	l.held = nil
	for _, p := range x.owners {
		p.held.Store(false)
	}
	l.node.proposals.add(x)
	l.node.raft.ApplyLog(raft.Log{Extensions: binary.LittleEndian.AppendUint64(x.tag[:0], x.id)}, 0)
}

// Held reports that the loop's last batch waits to share an entry. Another Append would end that wait.
func (p *Proposer) Held() bool { return p.held.Load() }
