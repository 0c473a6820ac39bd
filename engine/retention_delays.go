package engine

import (
	"math"
	"sort"

	"ayder/internal/record"
)

// delaySpan covers the delayed messages between two marks of a sparse index. Others may lie among them.
type delaySpan struct {
	Range
	delayMs uint64 // the longest of those that count from their frame
	dateMs  uint64 // the latest of those that wait for a date
}

const (
	delayMsMax  = 1 << 61        // which is never, and can still be added to
	delaySpanMs = math.MaxUint64 // the last_ms that tells a span from an index in a checkpoint
)

// Delays lists the ranges outside which the partition has no delayed message.
func (p *Partition) Delays() (all []Range) {
	if p.index != nil {
		for _, s := range p.index.delays {
			all = append(all, s.Range)
		}
	}
	return all
}

// addDelays notes the delayed messages of the section that was added last.
func (l *sparseIndex) addDelays(sec *record.Section) {
	var m record.Record
	for it, offset := sec.Records(), sec.Base; offset < sec.Base+uint64(sec.Count) && it.Read(&m); offset++ {
		at := (Range{offset, offset + 1})
		switch {
		case m.DeliverAtMs == 0:
		case m.IsDelay:
			l.addSpan(delaySpan{Range: at, delayMs: min(m.DeliverAtMs-m.TimeMs, delayMsMax)}, l.last())
		default:
			l.addSpan(delaySpan{Range: at, dateMs: min(m.DeliverAtMs, delayMsMax)}, l.last())
		}
	}
}

// addSpan appends s, or joins it to the last span if that lies above the same mark.
func (l *sparseIndex) addSpan(s delaySpan, below mark) {
	if n := len(l.delays); n > 0 && l.delays[n-1].Next > below.offset {
		last := &l.delays[n-1]
		last.Next = s.Next
		last.delayMs = max(last.delayMs, s.delayMs)
		last.dateMs = max(last.dateMs, s.dateMs)
		return
	}
	l.delays = append(l.delays, s)
}

// fitDelays must follow the removal of marks.
func (l *sparseIndex) fitDelays() {
	all := l.delays
	l.delays = l.delays[:0]
	for _, s := range all {
		if s.First = max(s.First, l.floor.offset); s.First < s.Next {
			l.addSpan(s, l.below(s.First))
		}
	}
}

// dueBy returns the offset below which every delayed message was due at timeMs, by the log's time.
func (l *sparseIndex) dueBy(timeMs, leadMs uint64, written func(uint64) uint64) uint64 {
	for _, s := range l.delays {
		frameMs := l.lastMs
		if n := sort.Search(len(l.marks), func(i int) bool { return l.marks[i].offset >= s.Next }); n < len(l.marks) {
			frameMs = l.marks[n].timeMs
		}
		if max(written(frameMs)+s.delayMs, s.dateMs+leadMs) > timeMs {
			return s.First
		}
	}
	return math.MaxUint64
}

// asIndex is how a checkpoint stores s, in front of its partition's index. Version 0.2.0 has delays but no spans, and
// refuses an unknown extension. It reads this form, and replaces it with the index that follows.
func (s delaySpan) asIndex(floor uint64) *sparseIndex {
	return &sparseIndex{
		floor: mark{floor, s.First, s.delayMs}, marks: []mark{{s.Next, s.First, s.delayMs + s.dateMs}},
		lastMs: delaySpanMs,
	}
}

// restore takes over an entry of a checkpoint, which is the index itself or one of its spans.
func (l *sparseIndex) restore(entry sparseIndex) {
	if entry.lastMs != delaySpanMs || len(entry.marks) != 1 {
		entry.delays, entry.counted = l.delays, l.counted
		*l = entry
		return
	}
	from, to := entry.floor, entry.marks[0]
	l.delays = append(l.delays, delaySpan{Range{from.bytes, to.offset}, from.timeMs, to.timeMs - from.timeMs})
}
