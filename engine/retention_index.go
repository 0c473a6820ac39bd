package engine

import (
	"iter"
	"slices"
	"sort"
)

// mark is a position between two sections of a partition.
type mark struct {
	offset uint64 // of the first message behind it
	bytes  uint64 // of all messages below it that there ever were
	timeMs uint64 // of the frame of the newest message below it
}

// sparseIndex holds the marks of one partition. A slice's marks never change, so a capture can refer to them.
//
// A mark records how many bytes lie below an offset and how old they are. Retention can therefore find its floor
// without reading the log, and gets the same result on every node, because marks derive from the applied state.
//
//	offset     floor ······· mark ······· mark ········· mark ······ next
//	bytes      below it, counted from the partition's first message          total
//	time       of the newest message below it                                lastMs
//
// A mark is added before a section of records once enough bytes or time have accumulated since the last one: a 64th of
// what is retained, but at least 4 KiB or a second. Marks get further apart as a partition grows, and when there are
// 512 the old ones are thinned by the same rule. So a sparse index takes at most 12 KiB, and is accurate to about one
// and a half percent of what is retained, unless there are too many partitions for that (retention_thin.go).
//
// Rejected: the log's own index of segments and sections. Its sizes include more than records, it changes when segments
// are rewritten, and each node would have to read its disk.
type sparseIndex struct {
	floor  mark   // at the partition's floor
	marks  []mark // above the floor, growing
	total  uint64 // bytes of all messages that there ever were
	lastMs uint64 // time of the newest message's frame

	delays []delaySpan // in order, and at most one between two marks

	// lowestCommit spares a floor the look at every group: none has its offset from the floor up to here. It is not
	// stored, because 0 is always right.
	lowestCommit uint64

	counted int // its part of Engine.TopicBytes
}

// openIndex returns the partition's sparse index, made if need be.
func (p *Partition) openIndex(timeMs uint64) *sparseIndex {
	if p.index == nil {
		p.index = p.newIndex(timeMs)
	}
	return p.index
}

// newIndex is a sparse index without marks that takes what the partition has for written at a time.
func (p *Partition) newIndex(timeMs uint64) *sparseIndex {
	return &sparseIndex{floor: mark{offset: p.floor.Load(), timeMs: timeMs}, total: p.bytes.Load(), lastMs: timeMs}
}

// add accounts for a section of size bytes at an offset.
func (l *sparseIndex) add(offset, size, timeMs uint64) {
	if l.total == l.floor.bytes { // nothing is kept: its time counts from now on
		l.floor.timeMs = max(l.lastMs, timeMs)
		l.lastMs = l.floor.timeMs
	}
	last := l.last()
	if offset > last.offset &&
		(l.total-last.bytes >= l.bytesApart(indexParts) ||
			max(l.lastMs, timeMs)-last.timeMs >= l.timeApart(indexParts)) {
		if len(l.marks) >= indexMarksMax {
			l.dropCloseMarks(indexParts, indexMarksMax)
		}
		l.marks = append(l.marks, mark{offset, l.total, l.lastMs})
	}
	l.total += size
	l.lastMs = max(l.lastMs, timeMs)
}

// last is the highest mark.
func (l *sparseIndex) last() mark {
	if n := len(l.marks); n > 0 {
		return l.marks[n-1]
	}
	return l.floor
}

func (l *sparseIndex) bytesApart(parts uint64) uint64 {
	return max(indexBytesMin, (l.total-l.floor.bytes)/parts)
}

func (l *sparseIndex) timeApart(parts uint64) uint64 {
	return max(indexTimeMinMs, (l.lastMs-l.floor.timeMs)/parts)
}

// spread leaves out the marks without which their neighbours are at most one of so many parts apart.
func (l *sparseIndex) spread(parts uint64) iter.Seq[mark] {
	return func(yield func(mark) bool) {
		bytes, time := l.bytesApart(parts), l.timeApart(parts)
		below := l.floor
		for i, m := range l.marks[:len(l.marks)-1] {
			if above := l.marks[i+1]; above.bytes-below.bytes > bytes || above.timeMs-below.timeMs > time {
				if !yield(m) {
					return
				}
				below = m
			}
		}
		yield(l.last())
	}
}

func (l *sparseIndex) dropCloseMarks(parts uint64, capacity int) {
	l.marks = slices.AppendSeq(make([]mark, 0, capacity), l.spread(parts))
	l.fitDelays()
}

// below returns the highest mark at or below an offset.
func (l *sparseIndex) below(offset uint64) mark {
	n := sort.Search(len(l.marks), func(i int) bool { return l.marks[i].offset > offset })
	if n == 0 {
		return l.floor
	}
	return l.marks[n-1]
}

// cut makes m the floor.
func (l *sparseIndex) cut(m mark) {
	n := sort.Search(len(l.marks), func(i int) bool { return l.marks[i].offset > m.offset })
	l.floor, l.marks = m, l.marks[n:]
	l.fitDelays()
}

// end is behind the last message, whose offset is next-1.
func (l *sparseIndex) end(next uint64) mark { return mark{next, l.total, l.lastMs} }

// expired returns the highest offset below which every message has been due for longer than the policy wants, or is
// beyond the size that it allows. It is the floor itself where nothing is.
func (l *sparseIndex) expired(p Policy, next, nowMs, leadMs uint64, w Written) uint64 {
	offset := l.floor.offset
	if p.TTLMs > 0 && nowMs >= p.TTLMs {
		written := func(ms uint64) uint64 { return w.at(ms, nowMs) }
		offset = min(l.olderThan(nowMs-p.TTLMs, next, written).offset, l.dueBy(nowMs-p.TTLMs, leadMs, written))
	}
	if p.MaxBytes > 0 && l.total-l.floor.bytes > p.MaxBytes {
		offset = max(offset, l.beyond(p.MaxBytes).offset)
	}
	return offset
}

// leastBytesFrom is a lower bound for the size of the messages from an offset on. It leaves the floor aside, whose
// count may lack messages that were deleted between two marks.
func (l *sparseIndex) leastBytesFrom(offset uint64) uint64 {
	if n := sort.Search(len(l.marks), func(i int) bool { return l.marks[i].offset >= offset }); n < len(l.marks) {
		return l.total - l.marks[n].bytes
	}
	return 0
}

// olderThan returns the highest place below which everything was written at timeMs or before.
func (l *sparseIndex) olderThan(timeMs, next uint64, written func(uint64) uint64) mark {
	if written(l.lastMs) <= timeMs {
		return l.end(next)
	}
	n := sort.Search(len(l.marks), func(i int) bool { return written(l.marks[i].timeMs) > timeMs })
	if n == 0 {
		return l.floor
	}
	return l.marks[n-1]
}

// beyond returns the lowest place above which there are at most size bytes, or the highest there is.
func (l *sparseIndex) beyond(size uint64) mark {
	n := sort.Search(len(l.marks), func(i int) bool { return l.total-l.marks[i].bytes <= size })
	if n == len(l.marks) {
		return l.last()
	}
	return l.marks[n]
}

// capture returns a copy that stays as it is.
func (l *sparseIndex) capture() sparseIndex {
	c := *l
	c.marks, c.delays = slices.Clip(l.marks), slices.Clone(l.delays)
	return c
}
