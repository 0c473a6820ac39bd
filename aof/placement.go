package aof

import (
	"fmt"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// placement is where a frame goes.
type placement struct {
	seg     *segment
	pos     int64  // of the frame
	commit  uint64 // by number
	index   uint64
	timeMs  uint64
	durable uint64 // when it was placed
	skipped int64  // bytes left zero before it
}

// nextPos is where a frame of n bytes would begin in the active segment. Under mu.
func (l *Log) nextPos(n int64) int64 {
	if l.queue.tailWritten() || l.openWrite(l.active, l.pos+n) != nil {
		return l.pos
	}
	return disk.BlockUp(l.pos)
}

// place assigns a frame of n bytes (a multiple of 8) the next index, a position and a commit. The caller holds mu.
//
// Placement decides, under one short lock, where each frame goes; everything costly (checksum, copy, index, the write
// itself) happens outside it. docs/FORMAT.md proves these rules:
//
//  1. A frame starts directly after the last one if it joins that one's commit, or if that commit is done: the tail
//     block is then written again with its old bytes unchanged.
//  2. Otherwise the tail block belongs to another write and must not be touched. The frame starts at the next block
//     boundary, and the rest of the tail block stays zero permanently. No padding is written; the scanner checks both
//     positions.
//  3. A frame that does not fit the rest of the segment starts the next one: a prepared spare, so rolling over is just
//     an assignment. The spare is renamed later, in the background; recovery goes by content, not by name.
func (l *Log) place(n int64, timeMs uint64) placement {
	pos := l.nextPos(n)
	skipped := pos - l.pos
	if l.active == nil || pos+n > l.active.Size {
		skipped = l.roll()
		pos = BlockBytes
	}
	if l.allocator.dropped {
		l.allocator.restoreSpares()
	}
	l.last++
	l.timeMs = max(l.timeMs, timeMs)
	l.pos = pos + n
	l.active.Note(l.last, pos, l.pos, l.timeMs)
	l.space.recount()
	l.prefaulter.notePlaced(n)
	// under the lock: the next frame may be copied there before this one
	clear(l.active.img.Load().mem[l.pos:disk.BlockUp(l.pos)])
	return placement{l.active, pos, l.enqueue(pos).number, l.last, l.timeMs, l.durable.Load(), skipped}
}

// copyFrame seals a frame, copies it to its place in the image and indexes it.
func (l *Log) copyFrame(b *record.Batch, p *placement) {
	frame := b.Seal(l.header(p, b), p.seg.Seed)
	size := record.AlignedSize(len(frame))
	mem := p.seg.img.Load().mem[p.pos:][:size]
	clear(mem[copy(mem, frame):])
	view := b.Frame()
	if err := l.index.addFrame(p.seg, &view, p.pos); err != nil {
		panic(fmt.Sprintf("bug: append: %v", err))
	}
	l.stats.AppendedBytes.Add(uint64(size))
	l.stats.PaddingBytes.Add(uint64(p.skipped))
}

// roll seals the active segment and makes a spare the active one. It returns the bytes that stay unused.
func (l *Log) roll() (unused int64) {
	if len(l.ready) == 0 {
		panic("bug: batch appended without a successful Admit")
	}
	if l.active != nil {
		unused = l.active.Size - l.pos
		l.indexer.add(l.active)
	}
	s := l.ready[0]
	l.ready = append(l.ready[:0], l.ready[1:]...)
	s.First = l.last + 1
	l.active = s
	l.segs = append(l.segs, s)
	l.stats.Rolls.Add(1)
	l.indexer.nameLater(s)
	l.allocator.kick()
	l.prefaulter.noteRoll()
	l.zeroer.unsynced.noteRoll(s)
	return unused
}

// header is the frame header of b at p; size, sections and flags come from the batch.
func (l *Log) header(p *placement, b *record.Batch) record.Header {
	h := record.Header{
		Index: p.index, Term: b.Term, TimeMs: p.timeMs, Staged: p.durable, Durable: p.durable, Kind: b.Kind,
	}
	if h.Term == 0 {
		h.Term = soloTerm
	}
	if l.o.Committed != nil {
		h.Staged = l.o.Committed()
	}
	return h
}
