package format

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// Entry is one section of records.
type Entry struct {
	Base    uint64 // first offset
	Frame   uint32 // where the frame starts, bytes from the start of the segment
	Section uint32 // where the section starts, bytes from the start of the frame: a multiple of 8, and aheadBit
}

// aheadBit stands for record.FlagSectionAhead.
const aheadBit = 1

// Pos is where the section starts, bytes from the start of the frame.
func (e Entry) Pos() int { return int(e.Section &^ aheadBit) }

// Ahead reports whether the section may hold records that are newer than their frame.
func (e Entry) Ahead() bool { return e.Section&aheadBit != 0 }

func newEntry(sec *record.Section, frame int64) Entry {
	e := Entry{sec.Base, uint32(frame), uint32(sec.Pos)}
	if sec.Flags&record.FlagSectionAhead != 0 {
		e.Section |= aheadBit
	}
	return e
}

// StreamRun is the sections that one stream has in one segment.
type StreamRun struct {
	Stream   record.Stream
	First    uint64 // first offset
	Next     uint64 // one past the last offset
	Messages uint64
	Bytes    uint64 // of sections, headers and padding included

	Heap         *entryList // nil when only the sidecar has the entries
	start, Count uint32     // entries in the sidecar
}

// Add accounts for one section.
func (r *StreamRun) Add(sec *record.Section, frame int64) {
	if r.Messages == 0 {
		r.First = sec.Base
	}
	r.Next = sec.Base + uint64(sec.Count)
	r.Messages += uint64(sec.Count)
	r.Bytes += SectionBytes(sec)
	r.Heap.add(newEntry(sec, frame))
}

// SectionBytes is what a section occupies, header and padding included.
func SectionBytes(sec *record.Section) uint64 {
	return uint64(record.AlignedSize(record.SectionHeaderBytes + len(sec.Body)))
}

// entryList is a list that grows without moving its elements. A busy partition's run has hundreds of thousands of
// entries, and copying them would stall the loop for milliseconds.
type entryList struct {
	chunks [][]Entry
	n      int
}

func (l *entryList) add(e Entry) {
	last := len(l.chunks) - 1
	if last < 0 || len(l.chunks[last]) == cap(l.chunks[last]) {
		l.chunks = append(l.chunks, make([]Entry, 0, min(max(entryChunkMin, l.n), entryChunkMax)))
		last++
	}
	l.chunks[last] = append(l.chunks[last], e)
	l.n++
}

// From copies the entries from the one that may hold offset on, as many as fit dst.
func (l *entryList) From(offset uint64, dst []Entry) []Entry {
	dst = dst[:0]
	c := sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i][0].Base > offset })
	c = max(c-1, 0)
	for skip := true; c < len(l.chunks) && len(dst) < cap(dst); c++ {
		part := l.chunks[c]
		if skip {
			i := sort.Search(len(part), func(i int) bool { return part[i].Base > offset })
			part, skip = part[max(i-1, 0):], false
		}
		dst = append(dst, part[:min(len(part), cap(dst)-len(dst))]...)
	}
	return dst
}

// NewRun adds an empty run of a stream.
func (s *Segment) NewRun(stream record.Stream) *StreamRun {
	r := &StreamRun{Stream: stream, Heap: new(entryList)}
	s.mu.Lock()
	s.runs = append(s.runs, r)
	s.mu.Unlock()
	return r
}

// Runs is the segment's stream table.
func (s *Segment) Runs() []*StreamRun {
	s.mu.Lock()
	runs := slices.Clone(s.runs)
	s.mu.Unlock()
	slices.SortFunc(runs, func(a, b *StreamRun) int { return compareStreams(a.Stream, b.Stream) })
	return runs
}

// SetRuns replaces the stream table.
func (s *Segment) SetRuns(runs []*StreamRun) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs = runs
}

// Streams is the length of the stream table.
func (s *Segment) Streams() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.runs)
}

// Table is a stream table that refers to runs.
func Table(runs []StreamRun) []*StreamRun {
	table := make([]*StreamRun, len(runs))
	for i := range runs {
		table[i] = &runs[i]
	}
	return table
}

// FindRun returns the run of s in a stream table, or nil.
func FindRun(table []*StreamRun, s record.Stream) *StreamRun {
	if i, ok := sort.Find(len(table), func(i int) int { return compareStreams(s, table[i].Stream) }); ok {
		return table[i]
	}
	return nil
}

func compareStreams(a, b record.Stream) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// IndexBuilder indexes the frames of one segment, apart from the index of a running log.
type IndexBuilder struct {
	*Segment
	byStream map[record.Stream]*StreamRun
}

// NewIndexBuilder starts a new description of the same file as s, which it leaves alone.
func NewIndexBuilder(s *Segment) *IndexBuilder {
	return &IndexBuilder{NewSegment(s.SegmentHeader, s.Path(), s.First), make(map[record.Stream]*StreamRun)}
}

// Add indexes the next frame. The error wraps ErrDamaged if the offsets of a stream do not grow.
func (b *IndexBuilder) Add(f *Frame) error {
	b.Note(f.Index, f.Pos, f.End(), f.TimeMs)
	b.AddSums(&f.Frame)
	return IndexSections(&f.Frame, func(sec record.Section) bool {
		r := b.byStream[sec.Stream]
		if r == nil {
			r = b.NewRun(sec.Stream)
			b.byStream[sec.Stream] = r
		}
		if sec.Base < r.Next {
			return false
		}
		r.Add(&sec, f.Pos)
		if b.Cold() { // only their number is needed
			r.Heap.chunks[0] = r.Heap.chunks[0][:0]
		}
		return true
	})
}

// IndexSections gives each section of records to add, which refuses one whose offsets do not grow. The error then wraps
// ErrDamaged. Sections go by value, so that nothing is allocated.
func IndexSections(f *record.Frame, add func(record.Section) bool) error {
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if sec.Type == record.SectionRecords && !add(sec) {
			return fmt.Errorf("%w: duplicate offset %d of %v", disk.ErrDamaged, sec.Base, sec.Stream)
		}
	}
	return nil
}
