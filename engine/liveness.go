package engine

import (
	"cmp"
	"math"
	"slices"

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

// LiveSnapshot is the state that refers to an internal stream, at one moment. Any goroutine may use it.
type LiveSnapshot struct {
	stream record.Stream
	next   uint64
	// offsets lists the records that are needed, in any order. expiring is the first of them that will expire by
	// itself, or math.MaxUint64.
	offsets func(*longWork) (all []uint64, expiring uint64)
}

// LiveSnapshots returns a snapshot for each of the shard's internal streams that has records. It takes microseconds.
func (s *Shard) LiveSnapshots() (all []LiveSnapshot) {
	for _, k := range kinds {
		all = append(all, k.liveness.snapshot(s)...)
	}
	return all
}

// Next is the end of what was applied of the stream.
func (s *LiveSnapshot) Next() uint64 { return s.next }

// LiveRecords reports which records of the internal streams are still needed. It is immutable.
//
// These streams have no floor: a record is needed while the state refers to it, and checkpoints hold the effect of all
// others. The list takes 8 bytes per needed record. Records newer than the snapshot count as needed. Dead records never
// come back, so a stale list errs on the safe side.
type LiveRecords struct{ streams map[record.Stream]liveStream }

type liveStream struct {
	next     uint64   // what the list knows of the stream ends here
	offsets  []uint64 // sorted
	expiring uint64   // see FirstExpiring
}

// NewLiveRecords builds the list from the snapshots of all shards. It takes a second for ten million keys.
func NewLiveRecords(all []LiveSnapshot, pause Pause) *LiveRecords {
	a := &LiveRecords{streams: map[record.Stream]liveStream{}}
	work := &longWork{pause: pause}
	for _, s := range all {
		offsets, expiring := s.offsets(work)
		slices.SortFunc(offsets, func(a, b uint64) int {
			work.step()
			return cmp.Compare(a, b)
		})
		a.streams[s.stream] = liveStream{s.next, offsets, expiring}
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

// in returns the listed offsets in [first, next), and where in that range the list's knowledge ends.
func (a *LiveRecords) in(s record.Stream, first, next uint64) (known []uint64, end uint64) {
	l := a.streams[s]
	end = min(next, l.next)
	from, _ := slices.BinarySearch(l.offsets, first)
	to, _ := slices.BinarySearch(l.offsets, end)
	return l.offsets[from:max(from, to)], max(first, end)
}

// Count returns how many offsets in [first, next) of a stream are needed.
func (a *LiveRecords) Count(s record.Stream, first, next uint64) uint64 {
	known, end := a.in(s, first, next)
	return uint64(len(known)) + next - end
}

// Each calls fn with the ranges that they form, which grow and do not touch.
func (a *LiveRecords) Each(s record.Stream, first, next uint64, fn func(first, next uint64)) {
	known, end := a.in(s, first, next)
	for i := 0; i < len(known); {
		from := i
		for i++; i < len(known) && known[i] == known[i-1]+1; i++ {
			continue
		}
		if i == len(known) && known[i-1]+1 == end {
			fn(known[from], next)
			return
		}
		fn(known[from], known[i-1]+1)
	}
	if end < next {
		fn(end, next)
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
