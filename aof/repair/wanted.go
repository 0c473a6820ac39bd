package repair

import (
	"fmt"
	"math"

	"ayder/aof"
	"ayder/aof/internal/format"
)

// What a salvage without backup files says here lets its owner fetch only the copies that can help.

// Log is the log's id as in aof.Contents, or empty if no file has it.
func (s *Salvage) Log() string {
	if s.id == (format.LogID{}) {
		return ""
	}
	return fmt.Sprintf("%x", s.id)
}

// FirstSegment is the index at which the directory's oldest segment begins, or 0 if it has none.
func (s *Salvage) FirstSegment() uint64 {
	for _, name := range s.names {
		if first, ok := format.ParseSegmentName(name); ok {
			return first
		}
	}
	return 0
}

// Wanted lists the indexes that no file has in full, given a checkpoint at an index. It includes those that the log
// has dropped, and all after End.
func (s *Salvage) Wanted(checkpoint uint64) (all []aof.Range) {
	next := uint64(1)
	for _, t := range s.chosen {
		if t.src.remains || t.src.guessed || t.src.Extent.Last > checkpoint {
			continue
		}
		if next < t.first {
			all = append(all, aof.Range{First: next, Next: t.first})
		}
		next = t.last + 1
	}
	return append(all, aof.Range{First: next, Next: math.MaxUint64})
}

// NewestUpTo is the highest index up to last that a file has, or 0. A copy of it shows whether a backup is of the same
// history.
func (s *Salvage) NewestUpTo(last uint64) (index uint64) {
	for _, t := range s.chosen {
		if t.first <= last {
			index = min(t.last, last)
		}
	}
	return index
}
