package raftlog

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"ayder/internal/record"
)

// outcomes collects what happened to the batches of one proposer, without a node.
func proposerAlone() (*Proposer, *int) {
	wakes := new(int)
	return &Proposer{wake: func() { *wakes++ }, losses: map[uint64]error{}, indexes: map[uint64]uint64{}}, wakes
}

// propose enters a batch in term 3.
func propose(p *Proposer, ps *proposals, b *record.Batch) uint64 {
	id := ps.number()
	ps.add(&proposal{id: id, term: 3, owners: []*Proposer{p}, batches: []*record.Batch{b}})
	return id
}

// Whoever decides first decides: a batch is committed or lost, never both.
func TestAnOutcomeIsDecidedOnce(t *testing.T) {
	ps := newProposals(NewWindow(2))
	p, wakes := proposerAlone()
	a, b := record.NewBatch(), record.NewBatch()
	idA, idB := propose(p, ps, a), propose(p, ps, b)
	if ps.begin(idA, 10, 3)[0] != a || ps.begin(idB, 11, 3)[0] != b {
		t.Fatal("StoreLogs gets the batches")
	}
	ps.end(idA, nil)
	ps.end(idB, nil)
	if ps.commit(10, nil)[0] != a || ps.commit(10, nil) != nil {
		t.Fatal("committed once")
	}
	ps.loseAll(ErrLeadershipLost)
	if ps.commit(11, nil) != nil || len(p.losses) != 1 || p.losses[idB] == nil || *wakes != 1 || ps.count() != 0 {
		t.Fatal("lost once", p.losses, *wakes)
	}
}

// A batch that StoreLogs is reading is not given back to the loop, which would write into it.
func TestALossWaitsForStoreLogs(t *testing.T) {
	ps := newProposals(NewWindow(2))
	p, wakes := proposerAlone()
	b := record.NewBatch()
	id := propose(p, ps, b)
	ps.begin(id, 10, 3)
	ps.loseAll(ErrLeadershipLost)
	if *wakes != 0 {
		t.Fatal("given back while it is read")
	}
	ps.end(id, nil)
	if *wakes != 1 || p.losses[id] != ErrLeadershipLost {
		t.Fatal("not given back afterwards")
	}
}

// A proposal that was given up before raft came to it is stored as nothing.
func TestAGivenUpProposalIsNotRead(t *testing.T) {
	ps := newProposals(NewWindow(2))
	p, _ := proposerAlone()
	id := propose(p, ps, record.NewBatch())
	ps.loseAll(ErrLeadershipLost)
	if ps.begin(id, 10, 3) != nil {
		t.Fatal("its batch may be in use again")
	}
}

func TestACutGivesUpWhatItTakesAway(t *testing.T) {
	ps := newProposals(NewWindow(2))
	p, _ := proposerAlone()
	var ids []uint64
	for i := range uint64(4) {
		id := propose(p, ps, record.NewBatch())
		ps.begin(id, 10+i, 3)
		ps.end(id, nil)
		ids = append(ids, id)
	}
	ps.truncate(12)
	if len(p.losses) != 2 || p.losses[ids[2]] == nil || p.losses[ids[3]] == nil || ps.count() != 2 {
		t.Fatal(p.losses)
	}
}

// Offsets were given in one term; in another they may be wrong.
func TestAProposalOfAnotherTermIsRefused(t *testing.T) {
	ps := newProposals(NewWindow(2))
	p, wakes := proposerAlone()
	id := propose(p, ps, record.NewBatch())
	if ps.begin(id, 10, 5) != nil || !errors.Is(p.losses[id], ErrNotProposed) || *wakes != 1 || ps.count() != 0 {
		t.Fatal("stored in a later term")
	}
}

// Leadership can be lost in the middle of StoreLogs: an entry that was given up then follows some that were not.
func TestALossInTheMiddleOfStoreLogs(t *testing.T) {
	s := &store{proposals: newProposals(NewWindow(2))}
	p, _ := proposerAlone()
	for i := range 3 {
		own, lost := record.NewBatch(), i == 2
		id := propose(p, s.proposals, own)
		if lost {
			s.proposals.loseAll(ErrLeadershipLost)
		}
		b := s.batch(i, &raft.Log{
			Index: uint64(10 + i), Term: 3, Extensions: binary.LittleEndian.AppendUint64(nil, id),
		})
		if stored := b == own; stored == lost {
			t.Errorf("entry %d: lost %v, stored %v", i, lost, stored)
		}
	}
}
