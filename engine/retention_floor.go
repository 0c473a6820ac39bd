package engine

import (
	"encoding/binary"
	"fmt"
	"maps"

	"ayder/internal/record"
)

// Mark is a position in a partition: an offset, and the total size of all messages ever stored below it.
type Mark struct{ Offset, Bytes uint64 }

// Floors moves the floors of a shard's partitions, on request or as their policies require.
type Floors struct {
	written  Written // nil: the frame's time
	needs    Needs   // may be nil
	leadMs   uint64  // of the log's time over the wall's
	shard    *Shard
	pending  map[*Partition]pendingFloor
	excesses map[*Partition]excess
	cursor   uint32 // id of the last topic that Retain looked at
	thinned  uint32 // likewise for Thin

	diskFull    bool // see SetDiskFull
	marksStarts bool // see SetMarksStarts
	starts      int  // commands of MarkStarts in this call of Retain
}

// Floors returns the floors of the shard's partitions.
func (s *Shard) Floors() *Floors { return &s.floors }

// pendingFloor is a floor in flight.
type pendingFloor struct {
	at    Mark
	batch *record.Batch
}

// Cut is the result of moving a floor.
type Cut struct {
	Messages uint64        // that fall below it
	Bytes    uint64        // of these
	Batch    *record.Batch // respond once that is done; nil: nothing changed
}

// MarkBelow returns a place at or below offset that is known, at the floor or above it: the nearest one that the
// partition remembers. The bytes of the messages between it and offset make it a place for CutBefore.
func (p *Partition) MarkBelow(offset uint64) Mark {
	if p.index == nil {
		return Mark{Offset: p.Floor()}
	}
	m := p.index.below(offset)
	if offset == p.Next() { // counting the messages would miss those that compaction has removed
		m = p.index.end(offset)
	}
	return Mark{m.offset, m.bytes}
}

// CutBefore adds a command to b that raises the partition's floor to at. It does nothing if the floor, applied or in
// flight, is already that high. It returns ErrOffsetAbove if at is above Next.
//
// The floor is the first offset that a partition keeps. The command carries the offset and the bytes below it, so no
// node evaluates age or size on its own, and all agree on what was freed.
//
// A floor only moves up. Offsets, committed offsets and idempotency keys below it are unchanged.
func (fl *Floors) CutBefore(b *record.Batch, p *Partition, at Mark) (Cut, error) {
	fl.shard.mustOwnSealed(p)
	have := Mark{Offset: p.Floor()}
	if p.index != nil {
		have.Bytes = p.index.floor.bytes
	}
	pending, ok := fl.pending[p]
	if ok {
		have = pending.at
	}
	switch {
	case at.Offset > p.Next():
		return Cut{}, ErrOffsetAbove
	case at.Offset <= have.Offset:
		return Cut{Batch: pending.batch}, nil
	}
	// After a repair, the partition's count may lack evicted messages that the caller has counted.
	at.Bytes = min(at.Bytes, p.index.total-p.index.leastBytesFrom(at.Offset))
	at.Bytes = max(at.Bytes, have.Bytes) // its count may lack compacted messages that the last one had
	b.AppendCommand(record.SectionFloor, p.stream, at.Offset, binary.LittleEndian.AppendUint64(nil, at.Bytes))
	fl.pending[p] = pendingFloor{at, b}
	return Cut{Messages: at.Offset - have.Offset, Bytes: at.Bytes - have.Bytes, Batch: b}, nil
}

// applyFloor moves the floor.
func (p *Partition) applyFloor(sec section) error {
	if len(sec.Body) != 8 {
		return fmt.Errorf("floor with a body of %d bytes: %w", len(sec.Body), record.ErrMalformed)
	}
	if p.rocket != nil {
		return fmt.Errorf("floor of a rocket topic: %w", ErrDiverged)
	}
	if sec.Base == 0 {
		return p.applyThinning(binary.LittleEndian.Uint64(sec.Body))
	}
	at := Mark{sec.Base, binary.LittleEndian.Uint64(sec.Body)}
	if c, ok := p.owner.floors.pending[p]; ok && c.at.Offset <= at.Offset {
		delete(p.owner.floors.pending, p)
		defer p.owner.engine.pins.forget(p) // once readers see the new floor
	}
	if at.Offset <= p.floor.Load() {
		return nil
	}
	l := p.index
	if at.Offset > p.next.Load() || l == nil || at.Bytes < l.floor.bytes || at.Bytes > l.total {
		return fmt.Errorf("floor at offset %d with %d bytes below it, of %d messages: %w",
			at.Offset, at.Bytes, p.next.Load(), ErrDiverged)
	}
	p.overtake(at.Offset, sec.timeMs)
	p.owner.engine.freed.Add(at.Bytes - l.floor.bytes)
	timeMs := l.below(at.Offset).timeMs
	if at.Offset == p.next.Load() {
		timeMs = l.lastMs
	}
	l.cut(mark{at.Offset, at.Bytes, timeMs})
	p.countIndex()
	p.bytes.Store(l.total - at.Bytes)
	p.floor.Store(at.Offset)
	p.owner.engine.cuts.Add(1)
	return nil
}

// FloorMoves grows after the floor of a sealed partition has moved. Any goroutine may ask.
func (e *Engine) FloorMoves() uint64 { return e.cuts.Load() }

func (fl *Floors) rollback() {
	clear(fl.pending)
	fl.shard.engine.pins.forgetAll(func(p *Partition) bool { return p.owner == fl.shard })
}

func (fl *Floors) dropDeleted() {
	maps.DeleteFunc(fl.pending, func(p *Partition, _ pendingFloor) bool { return p.DeletedAt() != 0 })
	maps.DeleteFunc(fl.excesses, func(p *Partition, _ excess) bool { return p.DeletedAt() != 0 })
	fl.shard.engine.pins.forgetAll(func(p *Partition) bool { return p.DeletedAt() != 0 })
}

// prepareFloor corrects the count of bytes below a floor, where the partition's own count lacks missing messages.
func (v *Salvager) prepareFloor(p *Partition, sec *section) error {
	v.skip(p, sec.Base)
	if v.skipped[p] && sec.Base > 0 { // a thinning has no bytes
		bytes := p.index.below(sec.Base).bytes
		if sec.Base == p.Next() {
			bytes = p.index.total
		}
		sec.Body = binary.LittleEndian.AppendUint64(nil, bytes)
	}
	return nil
}
