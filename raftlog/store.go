package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/internal/record"
)

// The log store implements raft.LogStore on top of the AOF, without a second copy on disk. An entry is a frame:
//
//	command        the frame that the loops' batches became; raft.Log.Data is all of it, header included
//	anything else  a frame of kind raft without sections, whose payload is raft's type and data
//
// StoreLogs places the entries and returns; the log's thread writes them. That lets the leader's sync overlap the
// followers', and the gates in node.go make it safe. StoreLogs does wait for entries that raft itself depends on
// (no-op, barrier, configuration): gate R4. A proposal arrives as an empty command with a number, and is filled in
// here, where its index and term are known, so a batch is sealed once and in place.
//
// The store never returns a failure: if the log cannot continue, the process exits, because raft reacts to a failed
// StoreLogs by stepping down and being elected again (hashicorp/raft issue 614).

type store struct {
	log          *aof.Log
	thread       *aof.Thread
	cache        *entryCache
	proposals    *proposals
	serial       bool // wait for every entry
	fatal        func(error)
	prepare      func(last uint64) error  // called before entries up to an index are stored
	mayTruncate  func(first uint64) error // refuses a truncation from an index on
	beyondRepair func() bool              // no copy was found of what is damaged
	// onlySent reports that raft can want an entry only to give it to the transport, which then finds out the rest.
	onlySent func(index uint64) bool

	backlog    backlog
	terms      commandTerms
	unreadable unreadableEntries

	stopped bool            // a call has failed, perhaps halfway: raft does not know where the log ends
	batches []*record.Batch // of the call that is going on
	loaded  []*record.Batch // hold foreign and coalesced entries during a call
}

// IsMonotonic tells raft that entries follow one another without a gap.
func (s *store) IsMonotonic() bool { return true }

// FirstIndex implements raft.LogStore.
func (s *store) FirstIndex() (uint64, error) { return s.log.FirstIndex(), nil }

// LastIndex implements raft.LogStore.
func (s *store) LastIndex() (uint64, error) { return s.log.LastIndex(), nil }

// StoreLog implements raft.LogStore.
func (s *store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (s *store) StoreLogs(ls []*raft.Log) error {
	if len(ls) == 0 {
		return nil
	}
	if err := s.place(ls); err != nil {
		s.stopped = true
		return err
	}
	wait := ls[len(ls)-1].Index
	if !s.serial && !slices.ContainsFunc(ls, func(l *raft.Log) bool { return l.Type != raft.LogCommand }) { // gate R4
		wait -= min(wait, backlogEntriesMax)
	}
	if !s.thread.WaitDurable(wait) {
		s.stopped = true
		return aof.ErrClosed
	}
	return nil
}

// place appends entries without waiting for the disk.
func (s *store) place(ls []*raft.Log) error {
	if s.stopped {
		return aof.ErrClosed
	}
	if next := s.log.LastIndex() + 1; ls[0].Index != next {
		panic(fmt.Sprintf("bug: raft stores index %d, the log continues at %d", ls[0].Index, next))
	}
	if err := s.prepare(ls[len(ls)-1].Index); err != nil {
		s.fatal(err)
		return err
	}
	s.batches = s.batches[:0]
	for i, l := range ls {
		s.batches = append(s.batches, s.batch(i, l))
		s.backlog.add(l.Index, s.batches[i].Size())
	}
	switch err := s.append(ls[0], s.batches); {
	case errors.Is(err, aof.ErrClosed): // the node is being stopped
		return err
	case err != nil:
		s.fatal(fmt.Errorf("store index %d: %w", ls[0].Index, err))
		return err
	}
	for i, l := range ls {
		s.stored(l, s.batches[i])
	}
	clear(s.batches) // a large one would keep the whole message that it came in
	return nil
}

// append places the batches. A follower's write is left to the transport, which knows whether more is coming.
func (s *store) append(first *raft.Log, bs []*record.Batch) error {
	if len(first.Extensions) == 0 && first.Type == raft.LogCommand {
		return s.thread.Place(bs)
	}
	return s.thread.Append(bs)
}

// batch is what entry l, the i-th of its call, is appended as.
func (s *store) batch(i int, l *raft.Log) *record.Batch {
	var own []*record.Batch
	if l.Type == raft.LogCommand && len(l.Extensions) == 8 {
		own = s.proposals.begin(binary.LittleEndian.Uint64(l.Extensions), l.Index, l.Term)
	}
	if len(own) == 1 {
		own[0].Term = l.Term
		return own[0]
	}
	for i >= len(s.loaded) { // a proposal of one batch has taken none
		s.loaded = append(s.loaded, record.NewBatch())
	}
	b := s.loaded[i]
	b.Reset(loadedBytesKept)
	switch {
	case own != nil:
		b.Term = l.Term
		for _, part := range own {
			b.Join(part)
		}
	case l.Type == raft.LogCommand && len(l.Data) >= record.FrameHeaderBytes:
		h, err := record.ReadHeader(l.Data)
		if err != nil {
			panic(fmt.Sprintf("bug: entry %d is not a frame: %v", l.Index, err))
		}
		h.Term = l.Term
		if len(l.Data) > loadedBytesMax { // nobody else has the entry yet
			return record.BatchIn(&h, l.Data)
		}
		b.Load(&h, l.Data[record.FrameHeaderBytes:])
	case l.Type == raft.LogCommand: // proposed by a node that gave it up since: it takes its place and does nothing
		b.Load(&record.Header{Kind: record.KindBatch, Term: l.Term}, nil)
	default:
		b.Load(&record.Header{Kind: record.KindRaft, Term: l.Term}, append([]byte{byte(l.Type)}, l.Data...))
	}
	return b
}

// stored makes l what other nodes and the state machine are to see.
func (s *store) stored(l *raft.Log, b *record.Batch) {
	if b.Index != l.Index {
		panic(fmt.Sprintf("bug: raft's index %d was stored as %d", l.Index, b.Index))
	}
	if l.Type == raft.LogCommand && len(l.Data) == 0 {
		l.Data = append([]byte(nil), b.Bytes()...)
		if len(l.Extensions) == 8 {
			s.proposals.end(binary.LittleEndian.Uint64(l.Extensions), l.Data)
			l.Extensions = nil
		}
	}
	s.cache.put(l)
	if l.Type == raft.LogCommand {
		s.terms.add(l.Index, l.Term, s.terms.cuts.Load())
	}
}

// DeleteRange implements raft.LogStore: of a suffix, when a leader's log differs from ours. Of a prefix, when raft has
// a snapshot instead, nothing is to be done: messages are in those frames, and space comes back by aof.Log.Reclaim.
func (s *store) DeleteRange(first, last uint64) error {
	if s.stopped {
		return aof.ErrClosed
	}
	if last < s.log.LastIndex() {
		return nil
	}
	if err := s.mayTruncate(first); err != nil {
		s.fatal(err)
		return err
	}
	s.cache.truncate(first)
	s.proposals.truncate(first)
	defer s.terms.truncate(first)
	if err := s.log.Truncate(first - 1); err != nil {
		s.fatal(fmt.Errorf("truncate to index %d: %w", first-1, err))
		return err
	}
	return nil
}

// lastEntry is index and term of the log's end, zeros for an empty log.
func (s *store) lastEntry() (index, term uint64, err error) {
	if index = s.log.LastIndex(); index == 0 {
		return 0, 0, nil
	}
	h, _, err := s.log.Entry(index, nil)
	return index, h.Term, err
}
