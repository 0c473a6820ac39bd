package engine

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"sync"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var gapKind = stateKind{
	name:        "gaps",
	sections:    []handler{inPartition(record.SectionGap, (*Partition).applyGap, (*Salvager).prepareOffset)},
	rollback:    nothingInFlight,
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{gapsTag, captureGaps, restoreGaps},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const gapsTag = 7

// Gap is the range of offsets from First up to but not including Next whose messages are lost: a repair has discarded
// them, or they were given up with their tiered file. Readers skip them; any other missing message is damage.
// Evicted messages may become a gap at any time, also during a read.
type Gap struct{ First, Next uint64 }

// gapTable has a []Gap for each record.Stream that has any. Only the stream's shard changes that, by replacing it.
type gapTable struct{ sync.Map }

func (t *gapTable) of(s record.Stream) []Gap {
	stored, _ := t.Load(s)
	all, _ := stored.([]Gap)
	return all
}

func (t *gapTable) streams(yield func(record.Stream) bool) {
	t.Range(func(s, _ any) bool { return yield(s.(record.Stream)) })
}

// Gaps returns the gaps of a stream that end above offset, in order. Any goroutine may ask.
func (e *Engine) Gaps(s record.Stream, offset uint64) []Gap {
	all := e.gaps.of(s)
	return all[sort.Search(len(all), func(i int) bool { return all[i].Next > offset }):]
}

// SkipGaps returns the first offset from offset on that is in no gap. Any goroutine may ask.
func (e *Engine) SkipGaps(s record.Stream, offset uint64) uint64 {
	for _, g := range e.Gaps(s, offset) {
		if g.First > offset {
			break
		}
		offset = g.Next
	}
	return offset
}

func (e *Engine) addGap(s record.Stream, g Gap) {
	all := e.gaps.of(s)
	e.gaps.Store(s, slices.Insert(slices.Clip(all), len(all)-len(e.Gaps(s, g.First)), g))
}

// OutsideGaps lists the parts of a range of a stream that are in no gap. Any goroutine may ask.
func (e *Engine) OutsideGaps(s record.Stream, r Range) []Range { return e.except(s, r, nil) }

// GiveUp adds a command to b that makes a gap of messages which the partition has had. Repeating it does no harm. As
// with a floor, MarkStarts must precede it. It returns ErrOffsetAbove if the gap ends above Next.
func (p *Partition) GiveUp(b *record.Batch, g Gap) error {
	p.owner.mustOwnSealed(p)
	if g.Next > p.Next() {
		return ErrOffsetAbove
	}
	b.AppendCommand(record.SectionGap, p.stream, g.Next, binary.LittleEndian.AppendUint64(nil, g.First))
	return nil
}

func (p *Partition) applyGap(sec section) error {
	if len(sec.Body) != 8 {
		return fmt.Errorf("gap with a body of %d bytes: %w", len(sec.Body), record.ErrMalformed)
	}
	if p.rocket != nil || sec.Base > p.Next() {
		return fmt.Errorf("gap up to offset %d, of %d messages: %w", sec.Base, p.Next(), ErrDiverged)
	}
	for _, r := range p.owner.engine.OutsideGaps(p.stream, Range{binary.LittleEndian.Uint64(sec.Body), sec.Base}) {
		p.loseToGap(Gap(r), sec.timeMs)
	}
	return nil
}

// captureGaps leaves out the gaps below what is needed.
//
//	extension 7  gaps u32 | × ( topic u32 | partition u32 | first u64 | next u64 ), by stream and offset
func captureGaps(c *Capture) encoder {
	le := binary.LittleEndian
	var body []byte
	count := uint32(0)
	for _, s := range slices.SortedFunc(c.engine.gaps.streams, func(a, b record.Stream) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}) {
		p := c.engine.catalogue.partition(s)
		if p == nil || !c.includes(p.owner) {
			continue
		}
		needed, _ := c.engine.NeededFrom(s)
		for _, g := range c.engine.Gaps(s, needed) {
			body = le.AppendUint32(le.AppendUint32(body, s.Topic), s.Partition)
			body = le.AppendUint64(le.AppendUint64(body, g.First), g.Next)
			count++
		}
	}
	if count == 0 {
		return nil
	}
	return func(dst []byte) []byte { return append(le.AppendUint32(dst, count), body...) }
}

func restoreGaps(e *Engine, d *codec.Reader) error {
	for range d.Uint32() {
		s, g := record.Stream{Topic: d.Uint32(), Partition: d.Uint32()}, Gap{d.Uint64(), d.Uint64()}
		switch p := e.catalogue.partition(s); {
		case d.Failed():
			return errShort
		case e.catalogue.deleted(s.Topic):
		case p == nil || g.First >= g.Next || g.Next > p.Next() || len(e.Gaps(s, g.First)) > 0:
			return fmt.Errorf("gap %v of stream %v is impossible", g, s)
		default:
			e.addGap(s, g)
		}
	}
	return nil
}
