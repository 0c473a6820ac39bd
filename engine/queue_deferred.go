package engine

import (
	"iter"
	"maps"
	"math"
	"math/bits"

	"ayder/internal/record"
)

// A message that must wait need not cost a job. The cursor can *defer* it: pass it, and keep only one bit for it.
//
//   - A delayed message is found again by its block, which knows when its first message is due.
//   - A message that waits for its key is found again by the key's backlog, a range of offsets to search.
//
// This file has that state, and the changes to it. queue_defer.go decides what to defer, queue_scan.go finds it again,
// and queue_trail.go spares most searches. Decision 0058 has the costs.

// deferredBlock is the deferred messages among deferredBlockSize offsets.
type deferredBlock struct {
	first  uint64 // a multiple of deferredBlockSize
	mask   uint64 // bit i stands for offset first + i
	dateMs uint64 // none of them is due before this date
	dueMs  uint64 // as job.dueMs
}

func blockStart(offset uint64) uint64 { return offset - offset%deferredBlockSize }

func blockEnd(offset uint64) uint64 { return blockStart(offset) + deferredBlockSize }

// maskOf has the bits of the offsets from one to before another, as far as they lie in b.
func (b deferredBlock) maskOf(from, to uint64) uint64 {
	below := func(offset uint64) uint64 { return 1<<(offset-min(offset, b.first)) - 1 }
	return below(to) &^ below(from)
}

// cut returns b with only the messages from one offset to before another.
func (b deferredBlock) cut(from, to uint64) deferredBlock {
	b.mask &= b.maskOf(from, to)
	return b
}

func (b deferredBlock) has(offset uint64) bool { return b.mask>>(offset-b.first)&1 != 0 }
func (b deferredBlock) count() uint64          { return uint64(bits.OnesCount64(b.mask)) }
func (b deferredBlock) lowest() uint64         { return b.first + uint64(bits.TrailingZeros64(b.mask)) }

// deferredSet is some deferred messages of a partition. Each block is stored as a waiting job, so it takes as much
// memory as one, and is shared with clones and found by its time in the same way.
type deferredSet struct {
	table    jobTable
	messages uint64
}

func (b deferredBlock) asJob() job {
	return job{offset: b.first / deferredBlockSize, key: b.mask, atMs: b.dateMs, dueMs: b.dueMs, state: jobWaiting}
}

func blockOf(j job) deferredBlock {
	return deferredBlock{j.offset * deferredBlockSize, j.key, j.atMs, j.dueMs}
}

// block returns the one that covers offset. It may be empty, and then is never due.
func (s *deferredSet) block(offset uint64) deferredBlock {
	if j := s.table.get(offset / deferredBlockSize); j.state != 0 {
		return blockOf(j)
	}
	return deferredBlock{first: blockStart(offset), dateMs: heldMs, dueMs: heldMs}
}

func (s *deferredSet) has(offset uint64) bool { return s.messages > 0 && s.block(offset).has(offset) }

// dueMs is that of the block that is due first, or neverMs.
func (s *deferredSet) dueMs() uint64 { return s.table.dueMs(jobWaiting) }

// blocks yields those that have messages from one offset to before another, cut to these.
func (s *deferredSet) blocks(from, to uint64) iter.Seq[deferredBlock] {
	return s.datedBy(heldMs, from, to)
}

// datedBy is blocks for only those whose date has come. It does not look at the others.
func (s *deferredSet) datedBy(dateMs, from, to uint64) iter.Seq[deferredBlock] {
	return func(yield func(deferredBlock) bool) {
		dated := func(t *jobTable) bool { return ^t.notAtMs <= dateMs && t.first <= to/deferredBlockSize }
		s.table.walk(from/deferredBlockSize, dated, func(j job) bool {
			b := blockOf(j).cut(from, to)
			return b.first < to && (b.mask == 0 || b.dateMs > dateMs || yield(b))
		})
	}
}

// dueBy yields the whole blocks from an offset on that the leader has to look at by some time.
func (s *deferredSet) dueBy(ms, from uint64) iter.Seq[deferredBlock] {
	return func(yield func(deferredBlock) bool) {
		due := func(t *jobTable) bool { return t.dueMs(jobWaiting) <= ms }
		s.table.walk(from/deferredBlockSize, due, func(j job) bool { return j.dueMs > ms || yield(blockOf(j)) })
	}
}

// next returns the first message from an offset on, or math.MaxUint64.
func (s *deferredSet) next(from uint64) uint64 {
	for b := range s.blocks(from, math.MaxUint64) {
		return b.lowest()
	}
	return math.MaxUint64
}

// deferredAt returns the set that has a message, or nil.
func (l *lane) deferredAt(offset uint64) *deferredSet {
	switch {
	case offset >= l.next:
	case l.delayed.has(offset):
		return &l.delayed
	case l.blocked.has(offset):
		return &l.blocked
	}
	return nil
}

// defers reports whether the lane has a deferred message.
func (l *lane) defers() bool { return l.delayed.messages+l.blocked.messages > 0 }

func (l *lane) nextDeferred(from uint64) uint64 {
	return min(l.delayed.next(from), l.blocked.next(from))
}

// putBlock stores b in one of a lane's sets, or removes it if it is empty.
func (s *QueueState) putBlock(set *deferredSet, b deferredBlock) {
	old := set.block(b.first)
	set.messages += b.count() - old.count()
	switch {
	case b.mask != 0 && old.mask != 0:
		set.table.replace(b.asJob())
	case b.mask != 0:
		set.table.insert(b.asJob())
		s.blocks++
	case old.mask != 0:
		set.table.remove(b.asJob().offset)
		s.blocks--
	}
}

// undefer takes the messages from one offset to before another out of the first one's block, and returns how many.
func (s *QueueState) undefer(l *lane, set *deferredSet, from, to uint64) uint64 {
	b := set.block(from)
	removed := b.cut(from, to)
	b.mask &^= removed.mask
	s.putBlock(set, b)
	if set == &l.blocked && set.messages == 0 { // no take need come to find them empty
		s.backlogs.drop(l.stream)
	}
	return removed.count()
}

// laneKey is the hash of a key, in one partition.
type laneKey struct {
	stream record.Stream
	key    uint64
}

// keyBacklogs say where keys have blocked messages, by partition and key. While a key has a range, its new messages are
// deferred. A partition without blocked messages has none.
type keyBacklogs struct {
	ranges map[record.Stream]map[uint64]Range
	count  int
	shared bool // a clone has the same maps
}

// own must precede a change.
func (k *keyBacklogs) own() {
	if k.shared || k.ranges == nil {
		all := make(map[record.Stream]map[uint64]Range, len(k.ranges))
		for stream, ranges := range k.ranges {
			all[stream] = maps.Clone(ranges)
		}
		k.ranges, k.shared = all, false
	}
}

// drop removes those of a partition.
func (k *keyBacklogs) drop(stream record.Stream) {
	if ranges, ok := k.ranges[stream]; ok {
		k.own()
		k.count -= len(ranges)
		delete(k.ranges, stream)
	}
}

// setBacklog stores a key's range, or removes it if that is the zero Range.
func (s *QueueState) setBacklog(l *lane, key uint64, r Range) {
	if l.blocked.messages == 0 { // a repair has lost them
		return
	}
	k := &s.backlogs
	k.own()
	if k.ranges[l.stream] == nil {
		k.ranges[l.stream] = map[uint64]Range{}
	}
	ranges := k.ranges[l.stream]
	k.count -= len(ranges)
	if r == (Range{}) {
		delete(ranges, key)
	} else {
		ranges[key] = r
	}
	k.count += len(ranges)
}

func (s *QueueState) backlog(l *lane, key uint64) (r Range, ok bool) {
	if l.blocked.messages > 0 {
		r, ok = s.backlogs.ranges[l.stream][key]
	}
	return r, ok
}

// changeDeferred applies the changes that concern only deferred messages. The error is ErrDiverged.
func (s *QueueState) changeDeferred(l *lane, c *queueChange) error {
	offset, set := c.ref.Offset, l.deferredAt(c.ref.Offset)
	switch {
	case c.kind == changeDeferDelayed && set == &l.blocked && c.n == 1: // the group is no longer ordered
		s.undefer(l, set, offset, offset+1)
		s.deferRun(&l.delayed, c)
	case c.kind == changeDeferDelayed && l.hasRun(offset, c.n):
		s.deferRun(&l.delayed, c)
		l.next += c.n
	case c.kind == changeDeferBlocked && l.hasRun(offset, c.n):
		s.deferRun(&l.blocked, c)
		l.next += c.n
	case c.kind == changeKeyBacklog && offset <= c.to:
		s.setBacklog(l, c.key, Range{offset, c.to})
	case c.kind == changeBlockDate:
		b := l.delayed.block(offset)
		b.dateMs, b.dueMs = c.to, c.to
		s.putBlock(&l.delayed, b)
	case c.kind == changeExpireDeferred && set != nil:
		s.Totals.Expired += s.undefer(l, set, offset, c.to)
	default:
		return ErrDiverged
	}
	return nil
}

// hasRun reports whether so many messages begin at the cursor, and end within its block.
func (l *lane) hasRun(offset, n uint64) bool {
	return offset == l.next && n > 0 && n <= deferredBlockSize && offset+n <= l.runEnd()
}

// runEnd is how far one change can defer the messages at the cursor.
func (l *lane) runEnd() uint64 {
	end := blockEnd(l.next)
	if len(l.passed) > 0 {
		end = min(end, l.passed[0])
	}
	if l.ofLetters() {
		end = min(end, l.end)
	}
	return end
}

func (s *QueueState) deferRun(set *deferredSet, c *queueChange) {
	b := set.block(c.ref.Offset)
	b.mask |= b.maskOf(c.ref.Offset, c.ref.Offset+c.n)
	b.dateMs, b.dueMs = min(b.dateMs, c.to), min(b.dueMs, c.to)
	s.putBlock(set, b)
}

// recall gives a deferred message its job. A blocked one is the first of its key's backlog, which moves past it.
func (s *QueueState) recall(l *lane, set *deferredSet, j job) {
	s.undefer(l, set, j.offset, j.offset+1)
	l.jobs.insert(j)
	r, ok := s.backlog(l, j.key)
	if set != &l.blocked || !ok || !r.has(j.offset) {
		return
	}
	r.First = j.offset + 1
	if r.First == r.Next {
		r = Range{}
	}
	s.setBacklog(l, j.key, r)
}

func (r Range) has(offset uint64) bool { return r.First <= offset && offset < r.Next }
