package engine

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sort"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var gapKind = stateKind{
	name:        "gaps",
	sections:    noSections,
	rollback:    nothingInFlight,
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{gapsTag, captureGaps, restoreGaps},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const gapsTag = 7

// Gap is the range of offsets from First up to but not including Next whose messages a repair has discarded. Readers
// skip them; any other missing message is damage. Only a Salvager creates gaps, so they never change while a server
// runs, and a log that was never cut has none.
type Gap struct{ First, Next uint64 }

// Gaps returns the gaps of a stream that end above offset, in order. Any goroutine may ask.
func (e *Engine) Gaps(s record.Stream, offset uint64) []Gap {
	all := e.gaps[s]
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
	if e.gaps == nil {
		e.gaps = make(map[record.Stream][]Gap)
	}
	e.gaps[s] = slices.Insert(e.gaps[s], len(e.gaps[s])-len(e.Gaps(s, g.First)), g)
}

// captureGaps leaves out the gaps that floors have passed.
//
//	extension 7  gaps u32 | × ( topic u32 | partition u32 | first u64 | next u64 ), by stream and offset
func captureGaps(c *Capture) encoder {
	le := binary.LittleEndian
	var body []byte
	count := uint32(0)
	for _, s := range slices.SortedFunc(maps.Keys(c.engine.gaps), func(a, b record.Stream) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}) {
		p := c.engine.catalogue.partition(s)
		if p == nil || !c.includes(p.owner) {
			continue
		}
		for _, g := range c.engine.Gaps(s, p.Floor()) {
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
