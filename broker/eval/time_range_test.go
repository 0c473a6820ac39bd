package eval

import (
	"errors"
	"slices"
	"testing"

	"ayder/internal/record"
	"ayder/query"
	"ayder/test/testkit"
)

// copyingReader counts the sections that are read for a page.
type copyingReader struct {
	*countingReader
	copied *int
}

func (r copyingReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	return r.countingReader.Read(s, offset, end, block, func(sec record.Section) bool {
		*r.copied++
		return visit(sec)
	})
}

func TestAnExactRangeMissesNoMessage(t *testing.T) {
	const minute, each = 60_000, 256
	const from, to = 500 * minute, 510 * minute
	const end = 1000 * minute
	const pageSections = scanPageMessages / each
	var r countingReader
	for ms := uint64(0); ms < end; ms += minute {
		r.add(ms, 1, slices.Repeat([]uint64{ms}, each)...)
		if ms == 700*minute {
			r.add(ms, 1, to, from, from-1)
		}
	}
	r.add(end, 1, to-1)
	for _, c := range []struct {
		name                        string
		source                      query.Source
		found, visitsMax, copiedMax int
	}{
		{"exact", query.Source{}, 10*each + 2, 510, 10 + 5*pageSections},
		{"with lateness", query.Source{AllowedLatenessMs: new(int64(minute))}, 10 * each, 15, 11},
		{"empty", query.Source{ToTsMs: new(uint64(from))}, 0, 0, 0},
	} {
		c.source.FromTsMs = new(uint64(from))
		if c.source.ToTsMs == nil {
			c.source.ToTsMs = new(uint64(to))
		}
		var copied, found int
		s := r.scanOf(&c.source, 1)
		s.within, r.visits = new(s.times()), 0
		s.reader = copyingReader{&r, &copied}
		testkit.Must(t, s.SeekTimes(nil, s.reader, s.proceed))
		for m := range s.all() {
			if m.TimeMs < from || m.TimeMs >= to {
				t.Errorf("%s: a message of the time %d", c.name, m.TimeMs)
			}
			found++
		}
		if s.err != nil || found != c.found || r.visits > c.visitsMax || copied > c.copiedMax {
			t.Errorf("%s: %d messages in %d visits, of which %d copy: %v", c.name, found, r.visits, copied, s.err)
		}
	}
}

func TestASearchThatRunsOutOfTimeAmongLaterMessagesCanGoOn(t *testing.T) {
	const sections, each = 5000, 4
	const visitsInTime = 500
	var r countingReader
	for ms := range uint64(sections) {
		r.add(ms, 1, slices.Repeat([]uint64{ms}, each)...)
	}
	r.add(sections, 1, 0)
	for _, backward := range []bool{true, false} {
		s := &search{scan: r.scanOf(&query.Source{ToTsMs: new(uint64(1))}, 1), backward: backward}
		s.within, s.expired = new(s.times()), func() bool { return r.visits > visitsInTime }
		s.proceed = func() error {
			if r.visits > 2*visitsInTime {
				return errors.New("its overtime has run out")
			}
			return nil
		}
		c := &searchCursor{progress: &s.extents[0], low: each, high: r.next, chunk: 2}
		if backward {
			c.low, c.high = 0, r.next-1
		}
		for pages := 0; c.high-c.low > each+c.chunk; pages++ {
			r.visits = 0
			if err := s.skipHole(c); err != nil || pages > 4*sections/visitsInTime {
				t.Fatalf("backward %v: page %d leaves %d to %d: %v", backward, pages, c.low, c.high, err)
			}
		}
		if c.low == c.high || (backward && c.high < each) {
			t.Errorf("backward %v: it has passed over a match, to %d and %d", backward, c.low, c.high)
		}
	}
}
