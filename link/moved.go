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
	var astray []uint32
	mark := trailMark(own)
	if q.Source == former {
		q.Source, q.Positions = own, slices.Clone(q.Positions)
		for i, at := range q.Positions {
			if at.Next > 0 && at.Next < shifts[i] && t.MayHaveHoles() { // the copy has closed holes after it
				astray = append(astray, uint32(i))
			}
			at.Trail = unmarked(mark, at.Trail)
			q.Positions[i] = at.skipTo(shifts[i])
			q.Positions[i].Next -= shifts[i]
		}
	}
	pg, err := l.Read(ctx, q, wait)
	if err != nil || pg.Source != own {
		return pg, err
	}
	pg.Source = former
	if astray != nil {
		pg.Diverged = slices.Compact(slices.Sorted(slices.Values(append(astray, pg.Diverged...))))
	}
	for i, shift := range shifts[:min(len(shifts), len(pg.Ranges))] {
		pg.Ranges[i].Earliest += shift
		pg.Ranges[i].Next += shift
	}
	for i := range pg.Parts {
		part := &pg.Parts[i]
		part.Offset += shifts[part.Partition]
		part.To.Next += shifts[part.Partition]
		part.To.Trail = marked(mark, part.To.Trail)
	}
	for n, at := range pg.Forks {
		at.Next, at.Trail = at.Next+shifts[n], marked(mark, at.Trail)
		pg.Forks[n] = at
	}
	return pg, nil
}

// trailMark begins the trails of a moved topic. They tell of its own runs and offsets, so those that a link has from
// the former topic mean nothing here, and the sum alone has to vouch for such a position.
func trailMark(own Source) string {
	return fmt.Sprintf("_%04x", uint16(checksumOf(marshal(own))))
}

func marked(mark, trail string) string {
	if trail == "" {
		return ""
	}
	if len(mark)+len(trail) > trailBytesMax { // a leg is longer than the mark
		trail = trail[:strings.LastIndex(trail, ".")]
	}
	return mark + trail
}

func unmarked(mark, trail string) string {
	if own, ok := strings.CutPrefix(trail, mark); ok {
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
