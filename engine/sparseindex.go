package engine

import (
	"slices"
	"sort"
)

// mark is a place in a partition between two sections.
type mark struct {
	offset uint64 // of the first message behind it
	bytes  uint64 // of all messages below it that there ever were
	timeMs uint64 // of the frame of the newest message below it
}

// sparseIndex is the marks of one partition. Those of a slice never change, so that a capture may refer to them.
//
// Marks say how many bytes lie below an offset and how old they are. So retention finds its floor without reading the
// log, and alike on every node, because marks follow from what was applied.
//
//	offset     floor ······· mark ······· mark ········· mark ······ next
//	bytes      below it, counted from the partition's first message          total
//	time       of the newest message below it                                lastMs
//
// A mark is laid in front of a section of records when so much was written since the last one, or so much time has
// passed: a 64th of what is kept, but no less than 4 KiB and a second. As a partition grows, its marks get further
// apart; when there are 512, the old ones are thinned out by the same measure. So a partition's sparse index is 12 KiB
// at most, and what it says is right to about one and a half percent of what is kept.
//
// Rejected: the log's own index of segments and sections. It knows sizes but not what of them is records, what it knows
// changes when segments are rewritten, and each node would have to ask its disk.
type sparseIndex struct {
	floor  mark   // at the partition's floor
	marks  []mark // above the floor, growing
	total  uint64 // bytes of all messages that there ever were
	lastMs uint64 // time of the newest message's frame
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
		(l.total-last.bytes >= l.bytesApart() || max(l.lastMs, timeMs)-last.timeMs >= l.timeApart()) {
		if len(l.marks) >= indexMarksMax {
			l.thin()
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

func (l *sparseIndex) bytesApart() uint64 {
	return max(indexBytesMin, (l.total-l.floor.bytes)/indexParts)
}

func (l *sparseIndex) timeApart() uint64 {
	return max(indexTimeMinMs, (l.lastMs-l.floor.timeMs)/indexParts)
}

// thin leaves out marks whose neighbours are near enough without them.
func (l *sparseIndex) thin() {
	bytes, time := l.bytesApart(), l.timeApart()
	kept := make([]mark, 0, indexMarksMax)
	below := l.floor
	for i, m := range l.marks[:len(l.marks)-1] {
		if above := l.marks[i+1]; above.bytes-below.bytes > bytes || above.timeMs-below.timeMs > time {
			kept = append(kept, m)
			below = m
		}
	}
	l.marks = append(kept, l.last())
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
}

// end is behind the last message, whose offset is next-1.
func (l *sparseIndex) end(next uint64) mark { return mark{next, l.total, l.lastMs} }

// expired returns the highest place below which every message is older than the policy wants, or beyond the size that
// it allows. It is the floor itself where nothing is.
func (l *sparseIndex) expired(p Policy, next, nowMs uint64) mark {
	m := l.floor
	if p.TTLMs > 0 && nowMs >= p.TTLMs {
		m = l.olderThan(nowMs-p.TTLMs, next)
	}
	if p.MaxBytes > 0 && l.total-m.bytes > p.MaxBytes {
		m = l.beyond(p.MaxBytes)
	}
	return m
}

// olderThan returns the highest place below which everything was written at timeMs or before.
func (l *sparseIndex) olderThan(timeMs, next uint64) mark {
	if l.lastMs <= timeMs {
		return l.end(next)
	}
	n := sort.Search(len(l.marks), func(i int) bool { return l.marks[i].timeMs > timeMs })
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
	c.marks = slices.Clip(l.marks)
	return c
}
