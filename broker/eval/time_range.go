package eval

import (
	"math"

	"ayder/engine"
	"ayder/internal/record"
)

// timeRange is the timestamps that a source reads: from fromMs, and before toMs.
//
// Timestamps need not be in order. The log's index still finds the first message of a range exactly, because it knows
// which messages are newer than their frames. Nothing tells it how late an old one may be stored, so the rest of the
// partition is passed over by its timestamps, without copying or decoding a message.
//
// A source may say how late that is. Then the end is where a partition has evidently moved on: at seekEndRun messages
// in a row that are past the range by that lateness, both by their timestamps and by when they were stored. So a clock
// that is ahead cannot end a range, nor can a few wrong times in an import.
type timeRange struct{ fromMs, toMs uint64 }

var allTimes = timeRange{0, math.MaxUint64}

func (r timeRange) has(ms uint64) bool {
	return ms >= r.fromMs && (ms < r.toMs || r.toMs == allTimes.toMs)
}

func (in *Input) times() timeRange {
	r := allTimes
	if ms := in.source.FromTsMs; ms != nil {
		r.fromMs = *ms
	}
	if ms := in.source.ToTsMs; ms != nil {
		r.toMs = *ms
	}
	return r
}

// SeekTimes narrows each partition to the source's time range. It blocks, and gives up when proceed returns an error.
func (in *Input) SeekTimes(e *engine.Engine, r Reader, proceed func() error) (err error) {
	s := scan{Input: in, engine: e, reader: r, proceed: proceed}
	times := in.times()
	for i := 0; i < len(in.extents) && times != allTimes && err == nil; i++ {
		at := &in.extents[i]
		if in.isExact() && times.toMs <= times.fromMs {
			at.end = at.next
		}
		if times.fromMs > 0 {
			err = s.skipTo(at, timeRange{times.fromMs, allTimes.toMs})
			at.first = at.next
		}
		if err == nil && times.toMs <= math.MaxInt64 && !in.isExact() {
			at.end, at.unsought = at.next, at.end-at.next
			err = s.seekEnd(at)
		}
	}
	return err
}

func (in *Input) isExact() bool { return in.source.AllowedLatenessMs == nil }

// skipTo moves on to the next message in a range, or to the end.
func (s *scan) skipTo(at *extent, times timeRange) (err error) {
	at.next, err = s.seek(at, times.fromMs, func(_, timeMs, _ uint64) bool { return times.has(timeMs) })
	return err
}

// seekEnd moves the extent's end on, to where the partition has moved past the range.
//
// In imported history and in rocket topics that takes a look at every message. So it stops after seekEndMessages of
// those, and is called again when the scan gets there: a page of a query does not pay for the pages after it.
func (s *scan) seekEnd(at *extent) error {
	pastMs := s.times().toMs + uint64(*s.source.AllowedLatenessMs)
	rest := at.between(at.end, at.end+at.unsought, false)
	var first, run, looked uint64
	last, err := s.seek(rest, pastMs, func(offset, timeMs, storedMs uint64) bool {
		if min(timeMs, storedMs) < pastMs {
			run = 0
			if storedMs >= pastMs || storedMs == 0 { // no node's index skips these, so all stop at the same message
				looked++
			}
			return looked == seekEndMessages
		}
		if run > 0 && offset != first+run && first < s.engine.LocalFloor(at.stream) {
			run = 0 // The tier store passes over older messages, however late they were stored.
		}
		run++
		if run == 1 {
			first = offset
		}
		return run == seekEndRun
	})
	if run == seekEndRun {
		at.end, at.unsought = first, 0
	} else {
		at.end = min(last+1, rest.end)
		at.unsought = rest.end - at.end
	}
	return err
}

// seekEnds finds the end of every extent for good.
func (s *scan) seekEnds() (err error) {
	for i := range s.extents {
		for at := &s.extents[i]; at.unsought > 0 && err == nil; {
			err = s.seekEnd(at)
		}
	}
	return err
}

// seek returns the offset of the first message from at.next on that is wanted, else at.end. Those before sinceMs may be
// passed over. storedMs is 0 in a rocket topic, which has no frames.
func (s *scan) seek(at *extent, sinceMs uint64, wanted func(offset, timeMs, storedMs uint64) bool) (uint64, error) {
	var m record.Record
	found, left := at.end, 0
	for from := at.next; from < at.end && found == at.end && left == 0; {
		if err := s.proceed(); err != nil {
			return at.end, err
		}
		left = scanPauseSections
		next, err := s.reader.ReadSince(at.stream, from, at.end, sinceMs, func(sec record.Section) bool {
			it, offset := sec.Records(), max(from, sec.Base)
			for it.Skip(int(offset - sec.Base)); offset < at.end && it.Read(&m); offset++ {
				if wanted(offset, m.TimeMs, sec.FrameMs) {
					found = offset
					return false
				}
			}
			left--
			if IsGap(&sec) { // finding that out may have taken a request to the tier store
				left = 0
			}
			return left > 0
		})
		if err != nil && s.engine.TopicByID(at.stream.Topic) == nil {
			return at.end, s.topicDeleted(at)
		} else if err != nil {
			return at.end, ReadProblem(err)
		}
		from = next
	}
	return found, nil
}

// keepWithin takes those messages from the i-th on out of the page that are not in a range.
func (p *scanPage) keepWithin(i int, times timeRange) {
	kept, end := p.messages[:i], 0
	if i > 0 {
		end = kept[i-1].end // not where the next begins: a batch also has the bytes of records that were passed over
	}
	for _, m := range p.messages[i:] {
		if times.has(m.timeMs) {
			kept, end = append(kept, m), m.end
		}
	}
	p.messages, p.bytes = kept, p.bytes[:end]
}
