package link

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/record"
)

// ReadAsMoved is Read for another server. To that, a topic which was moved here is still the one that it came from,
// with the same offsets, so a link that is given the new address goes on where it was. Whoever asks for the topic's
// own Source gets its own offsets.
func (l Local) ReadAsMoved(ctx context.Context, q Query, wait time.Duration) (*Page, error) {
	t, err := l.call.SealedTopic(l.topic, false)
	if err != nil {
		return nil, err
	}
	site, err := l.call.Site()
	if err != nil {
		return nil, err
	}
	move := broker.MoveOf(t.Configs())
	own, former := Source{site, t.ID()}, Source{move.Site, move.Topic}
	switch {
	case q.Source == own || move.From == "":
		return l.Read(ctx, q, wait)
	case move.Arriving:
		return nil, problem.TopicClosed.With("topic %q is still being moved here", l.topic)
	}
	shifts := make([]uint64, max(len(q.Positions), len(move.Shifts)))
	copy(shifts, move.Shifts)
	var unmappable []uint32
	prefix := lineagePrefixOf(own)
	if q.Source == former {
		q.Source, q.Positions = own, slices.Clone(q.Positions)
		for i, at := range q.Positions {
			if at.Next > 0 && at.Next < shifts[i] && t.MayHaveHoles() { // the copy has closed holes after it
				unmappable = append(unmappable, uint32(i))
			}
			at.Lineage = cutLineagePrefix(prefix, at.Lineage)
			q.Positions[i] = at.skipTo(shifts[i])
			q.Positions[i].Next -= shifts[i]
		}
	}
	pg, err := l.Read(ctx, q, wait)
	if err != nil || pg.Source != own {
		return pg, err
	}
	pg.Source = former
	if unmappable != nil {
		pg.Diverged = slices.Compact(slices.Sorted(slices.Values(append(unmappable, pg.Diverged...))))
	}
	for i, shift := range shifts[:min(len(shifts), len(pg.Ranges))] {
		pg.Ranges[i].Earliest += shift
		pg.Ranges[i].Next += shift
	}
	for i := range pg.Parts {
		part := &pg.Parts[i]
		part.Offset += shifts[part.Partition]
		part.To.Next += shifts[part.Partition]
		part.To.Lineage = addLineagePrefix(prefix, part.To.Lineage)
	}
	for n, at := range pg.Forks {
		at.Next, at.Lineage = at.Next+shifts[n], addLineagePrefix(prefix, at.Lineage)
		pg.Forks[n] = at
	}
	return pg, nil
}

// lineagePrefixOf begins the lineages of a moved topic. They tell of its own epochs and offsets, so those that a
// link has from the former topic mean nothing here, and the sum alone has to confirm such a position.
func lineagePrefixOf(own Source) string {
	return fmt.Sprintf("_%04x", uint16(checksumOf(marshal(own))))
}

func addLineagePrefix(prefix, text string) string {
	if text == "" {
		return ""
	}
	if len(prefix)+len(text) > lineageBytesMax { // an entry is longer than the prefix
		text = text[:strings.LastIndex(text, ".")]
	}
	return prefix + text
}

func cutLineagePrefix(prefix, text string) string {
	if own, ok := strings.CutPrefix(text, prefix); ok {
		return own
	}
	return ""
}

// Sums returns a checksum of each of the page's messages. A move keeps them, so they tell where a message has gone.
func (pg *Page) Sums() (sums []uint32, err error) {
	if pg.Bytes < 0 || pg.Bytes > record.FrameBytesMax {
		return nil, problem.BadPage
	}
	records, err := decoder().DecodeAll(pg.records, make([]byte, 0, pg.Bytes))
	if err != nil {
		return nil, err
	}
	var m record.Record
	var encoded []byte
	it := (&record.Section{Type: record.SectionRecords, Body: records}).Records()
	for it.Read(&m) {
		encoded = m.AppendTo(encoded[:0])
		sums = append(sums, checksumOf(encoded))
	}
	return sums, it.Err()
}
