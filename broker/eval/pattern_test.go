package eval

import (
	"runtime"
	"slices"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/query"
	"ayder/test/testkit"
)

// countingReader has the same sections in every partition, and counts what is asked of it.
type countingReader struct {
	sections      []record.Section
	next          uint64
	reads, visits int
}

// add appends a section that was stored at a time, with a message for each timestamp.
func (r *countingReader) add(storedMs uint64, valueBytes int, times ...uint64) {
	sec := record.Section{Type: record.SectionRecords, Base: r.next, Count: uint32(len(times)), FrameMs: storedMs}
	for _, ms := range times {
		sec.Body = (&record.Record{TimeMs: ms, Value: make([]byte, valueBytes)}).AppendTo(sec.Body)
		if ms > storedMs {
			sec.Flags |= record.FlagSectionAhead
		}
	}
	r.sections, r.next = append(r.sections, sec), r.next+uint64(len(times))
}

func (r *countingReader) Read(
	s record.Stream, offset, end uint64, _ bool, visit func(record.Section) bool,
) (uint64, error) {
	return r.ReadSince(s, offset, end, 0, visit)
}

func (r *countingReader) ReadSince(
	_ record.Stream, offset, end, sinceMs uint64, visit func(record.Section) bool,
) (uint64, error) {
	r.reads++
	for _, sec := range r.sections {
		behind := sec.Base + uint64(sec.Count)
		if behind <= offset || sec.Base >= end {
			continue
		}
		offset = behind
		if sec.FrameMs >= sinceMs || sec.Flags&record.FlagSectionAhead != 0 {
			r.visits++
			if !visit(sec) {
				break
			}
		}
	}
	return offset, nil
}

func (r *countingReader) scanOf(source *query.Source, topics int) *scan {
	in := &Input{source: source, pattern: new(engine.Pattern), turn: scanPageMessages}
	for id := range uint32(topics) {
		in.extents = append(in.extents, extent{stream: record.Stream{Topic: id + 1}, topic: id + 1, end: r.next})
	}
	return &scan{Input: in, reader: r, page: new(scanPage), proceed: func() error { return nil }}
}

func timesFrom(first uint64, count int) (times []uint64) {
	for i := range uint64(count) {
		times = append(times, first+i)
	}
	return times
}

func TestAQueryReadsEachTopicOfAPatternOnce(t *testing.T) {
	const topics, each = 10_000, 30
	var r countingReader
	r.add(100, 50, timesFrom(1, each)...)
	messages := 0
	for range r.scanOf(new(query.Source), topics).all() {
		messages++
	}
	if messages != topics*each || r.reads != topics {
		t.Errorf("%d messages took %d reads", messages, r.reads)
	}
}

func TestTheMergeOfAPatternStaysWithinItsMemory(t *testing.T) {
	const topics, each = 2000, 40
	const pageBytes = patternBytesMax / 4 / 10_000
	for _, c := range []struct{ pageBytes, valueBytes, readsMax int }{
		{pageBytes, 50, each / 5},
		{pageBytes, 500, each},
		{patternPageBytesMin, 50, each / 2},
		{patternPageBytesMin, 2000, each * 3 / 2},
	} {
		var r countingReader
		r.add(100, c.valueBytes, timesFrom(1, each)...)
		s := r.scanOf(new(query.Source), topics)
		s.pageBytes = c.pageBytes
		before, held := heapInUse(), 0
		messages, last := 0, mergeRank{}
		for m := range s.byTime(nil) {
			rank := mergeRank{int64(m.TimeMs), m.Topic, m.Partition}
			if !last.before(rank) || len(m.Value) != c.valueBytes {
				t.Fatalf("%+v: %v of %d bytes follows %v", c, rank, len(m.Value), last)
			}
			messages, last = messages+1, rank
			if messages == topics*each/2 {
				held = heapInUse() - before
			}
		}
		testkit.Must(t, s.err)
		if messages != topics*each || r.reads > topics*c.readsMax {
			t.Errorf("%+v: %d messages took %d reads", c, messages, r.reads)
		}
		if held > topics*(patternMergeBytes+c.pageBytes) {
			t.Errorf("%+v: %d bytes for each topic", c, held/topics)
		}
	}
}

func heapInUse() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestATimeRangeIsSought(t *testing.T) {
	const minute, hour = 60_000, 3_600_000
	const from, to = 10 * hour, 10*hour + 10*minute
	inOrder := func(r *countingReader, first, end uint64) {
		for ms := first; ms < end; ms += minute {
			r.add(ms, 1, slices.Repeat([]uint64{ms}, 10)...)
		}
	}
	aMinute := new(int64(minute))
	for _, c := range []struct {
		name       string
		fill       func(r *countingReader)
		latenessMs *int64
		want       int
		visitsMax  int
	}{
		{"the server's timestamps", func(r *countingReader) { inOrder(r, 0, 20*hour) }, aMinute, 100, 15},
		{"a clock that is ahead", func(r *countingReader) {
			r.add(0, 1, from, 30*hour)
			inOrder(r, 0, from+minute)
			r.add(from, 1, timesFrom(30*hour, 100)...)
			inOrder(r, from+minute, 20*hour)
		}, aMinute, 101, 230}, // two pages are read before it seeks again
		{"late by less than a minute, and by more", func(r *countingReader) {
			inOrder(r, 0, to)
			r.add(to+minute-1, 1, timesFrom(to, 100)...)
			r.add(to+minute-1, 1, to-1, from, from-1)
			inOrder(r, to+minute, to+hour)
			r.add(to+hour, 1, from)
		}, aMinute, 102, 20},
		{"late by what is allowed", func(r *countingReader) {
			inOrder(r, 0, to+hour)
			r.add(to+hour, 1, from)
			inOrder(r, to+hour, 20*hour)
		}, new(int64(hour)), 101, 80},
		{"an import with a few wrong times", func(r *countingReader) {
			r.add(100*hour, 1, from-1, from)
			r.add(100*hour, 1, timesFrom(50*hour, seekEndRun-1)...)
			r.add(100*hour, 1, to-1)
			for range 1000 {
				r.add(100*hour, 1, to+hour)
			}
		}, aMinute, 2, 25},
	} {
		var r countingReader
		c.fill(&r)
		source := &query.Source{FromTsMs: new(uint64(from)), ToTsMs: new(uint64(to)), AllowedLatenessMs: c.latenessMs}
		s := r.scanOf(source, 1)
		s.within = new(s.times())
		testkit.Must(t, s.SeekTimes(nil, &r, s.proceed))
		found := 0
		for m := range s.all() {
			if m.TimeMs < from || m.TimeMs >= to {
				t.Errorf("%s: a message of the time %d", c.name, m.TimeMs)
			}
			found++
		}
		if s.err != nil || found != c.want || r.visits > c.visitsMax {
			t.Errorf("%s: %d messages in %d visits of %d sections: %v", c.name, found, r.visits, len(r.sections), s.err)
		}
	}
}

// The index cannot find the end of a range in imported history. If each page looked for it first, paging through the
// range would take quadratic time.
func TestTheEndOfAnImportedRangeIsSoughtAsItIsRead(t *testing.T) {
	const sections, each = 200, 1000
	const from, to = 1, 150_001
	var r countingReader
	for i := range uint64(sections) {
		r.add(1e9, 0, timesFrom(from+i*each, each)...)
	}
	r.add(1e9, 0, from) // too late
	for _, c := range []struct{ wanted, found, visitsMax int }{{1, 1, 25}, {to, to - from, 3 * sections}} {
		s := r.scanOf(&query.Source{ToTsMs: new(uint64(to)), AllowedLatenessMs: new(int64(0))}, 1)
		s.within, r.visits = new(s.times()), 0
		testkit.Must(t, s.SeekTimes(nil, &r, s.proceed))
		found := 0
		for m := range s.all() {
			if m.Offset != uint64(found) {
				t.Fatalf("offset %d, want %d", m.Offset, found)
			}
			found++
			if found == c.wanted {
				break
			}
		}
		if s.err != nil || found != c.found || r.visits > c.visitsMax {
			t.Errorf("%+v: %d messages in %d visits: %v", c, found, r.visits, s.err)
		}
	}
}
