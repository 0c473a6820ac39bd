package eval

import (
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
