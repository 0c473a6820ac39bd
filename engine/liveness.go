package engine

import (
	"math"

	"ayder/engine/internal/btree"
	"ayder/internal/record"
)

// Freed is how many bytes of messages have ceased to be kept since the start, because a floor or a local floor moved or
// their topic was deleted: when it grows, the log has space to give back. Any goroutine may ask.
func (e *Engine) Freed() uint64 { return e.freed.Load() }

// FloorOf returns the first offset of a stream that is kept, and false where nothing of it is and never will be again.
// What is below stays so, for good and on every node. A stream that is not known yet is kept whole. Any goroutine may
// ask.
func (e *Engine) FloorOf(s record.Stream) (offset uint64, kept bool) {
	if p := e.catalogue.partition(s); p != nil {
		return p.Floor(), true
	}
	if IsJournal(s) {
		return e.journalFloor(s)
	}
	if isManifest(s) {
		return e.manifestFloor(s)
	}
	return 0, !e.catalogue.deleted(s.Topic)
}

// NeededFrom is FloorOf, or less while some state, such as a pipeline's journal, needs messages below the floor.
func (e *Engine) NeededFrom(s record.Stream) (offset uint64, kept bool) {
	floor, kept := e.FloorOf(s)
	offset = floor
	for _, k := range kinds {
		offset = min(offset, k.liveness.hold(e, s, floor))
	}
	return offset, kept
}

// LiveSnapshot is the state that refers to an internal stream, at one moment. Any goroutine may use it. It must be
// released.
type LiveSnapshot struct {
	stream record.Stream
	next   uint64
	view   *btree.View
	// offsets lists the records that are needed, in any order, and says which of them will expire by themselves.
	offsets func(add func(offset uint64, expires bool))
}

// Release ends what the snapshot costs its shard's changes.
func (s LiveSnapshot) Release() { s.view.Close() }

// LiveSnapshots returns a snapshot for each of the shard's internal streams that has records. It takes microseconds.
func (s *Shard) LiveSnapshots() (all []LiveSnapshot) {
	for _, k := range kinds {
		all = append(all, k.liveness.snapshot(s)...)
	}
	return all
}

// Next is the end of what was applied of the stream.
func (s LiveSnapshot) Next() uint64 { return s.next }

// LiveRecords reports which records of the internal streams are still needed. It is immutable.
//
// These streams have no floor: a record is needed while the state refers to it, and checkpoints hold the effect of all
// others. The list takes 2 bytes per needed record. Records newer than the snapshot count as needed. Dead records never
// come back, so a stale list errs on the safe side.
type LiveRecords struct{ streams map[record.Stream]liveStream }

type liveStream struct {
	next     uint64 // what the list knows of the stream ends here
	offsets  offsetSet
	expiring uint64 // see FirstExpiring
}

// NewLiveRecords builds the list from the snapshots of all shards, and releases them.
func NewLiveRecords(all []LiveSnapshot, pause Pause) *LiveRecords {
	a := &LiveRecords{streams: map[record.Stream]liveStream{}}
	work := &longWork{pause: pause}
	for _, s := range all {
		offsets, expiring := offsetSetBuilder{}, uint64(math.MaxUint64)
		s.offsets(func(offset uint64, expires bool) {
			work.step()
			offsets.add(offset)
			if expires {
				expiring = min(expiring, offset)
			}
		})
		s.Release()
		a.streams[s.stream] = liveStream{s.next, offsets.finish(work), expiring}
	}
	return a
}

// FirstExpiring is the first needed record of a stream that will expire by itself, or math.MaxUint64. Where records
// have the same time to live, it moves as a topic's floor does under retention.
func (a *LiveRecords) FirstExpiring(s record.Stream) uint64 {
	if l, ok := a.streams[s]; ok {
		return l.expiring
	}
	return math.MaxUint64
}

// knownUpTo returns where in [first, next) the list's knowledge ends.
func (l *liveStream) knownUpTo(first, next uint64) uint64 { return max(first, min(next, l.next)) }

// Count returns how many offsets in [first, next) of a stream are needed.
func (a *LiveRecords) Count(s record.Stream, first, next uint64) uint64 {
	l := a.streams[s]
	end := l.knownUpTo(first, next)
	return l.offsets.below(end) - l.offsets.below(first) + next - end
}

// Each calls fn with the ranges that they form, which grow and do not touch.
func (a *LiveRecords) Each(s record.Stream, first, next uint64, fn func(first, next uint64)) {
	l := a.streams[s]
	end, run := l.knownUpTo(first, next), Range{first, first}
	extend := func(first, next uint64) {
		if first > run.Next {
			if run.First < run.Next {
				fn(run.First, run.Next)
			}
			run.First = first
		}
		run.Next = next
	}
	for offset := range l.offsets.between(first, end) {
		extend(offset, offset+1)
	}
	extend(end, next)
	if run.First < run.Next {
		fn(run.First, run.Next)
	}
}

// Missing describes something that the state needs and the log lacks, or returns "". It judges by the ends of each
// stream, which held returns. No loop may be running.
func (e *Engine) Missing(held func(record.Stream) Range) string {
	for _, k := range kinds {
		if what := k.liveness.missing(e, held); what != "" {
			return what
		}
	}
	return ""
}
