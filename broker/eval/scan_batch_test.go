package eval

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/internal/record"
	"ayder/internal/recordbatch"
	"ayder/query"
	"ayder/test/testkit"
)

const batchMessages = 700

// batchReader has the same sections in every partition.
type batchReader struct {
	Reader
	sections []record.Section
	keep     func(record.Section) bool
	expanded int
	headers  bool // the scans want them
}

// newBatchReader has five sections, of which all but the third are compressed.
func newBatchReader(t *testing.T) *batchReader {
	r := &batchReader{}
	for n := range 5 {
		sec := record.Section{Type: record.SectionRecords, Base: uint64(n * batchMessages), Count: batchMessages}
		message := func(i int) *record.Record {
			i += int(sec.Base)
			m := record.Record{TimeMs: uint64(1000 + i), HasKey: i%3 > 0, Null: i%11 == 0}
			if m.HasKey {
				m.Key = []byte(strings.Repeat("k", i%70))
			}
			if !m.Null {
				m.Value = fmt.Appendf(nil, "%0*d", i%200, i)
			}
			if i%7 == 0 {
				m.Headers = record.AppendHeader(nil, []byte("name"), []byte("value"))
			}
			return &m
		}
		c, ok := recordbatch.Compress(recordbatch.Snappy, batchMessages, message)
		if !ok {
			t.Fatal("not compressed")
		}
		sec.Flags, sec.Body = record.FlagSectionCompressed, c.AppendTo(nil)
		if n == 2 {
			sec, _ = recordbatch.Expand(sec, nil)
		}
		r.sections = append(r.sections, sec)
	}
	return r
}

func (r *batchReader) Read(
	_ record.Stream, offset, end uint64, _ bool, visit func(record.Section) bool,
) (_ uint64, err error) {
	for more := true; more && offset < end; {
		sec := r.sections[offset/batchMessages]
		if sec.IsCompressed() && (r.keep == nil || !r.keep(sec)) {
			r.expanded++
			if sec, err = recordbatch.Expand(sec, nil); err != nil {
				return offset, err
			}
		}
		offset, more = sec.Base+batchMessages, visit(sec)
	}
	return offset, nil
}

// shown are the messages from next to end of two partitions, in the order of one of the two scans.
func (r *batchReader) shown(byPartition bool, next, end uint64) (all []string, _ error) {
	s := scan{Input: &Input{turn: scanTurnMessages}, reader: r, page: new(scanPage)}
	for n := range uint32(2) {
		s.extents = append(s.extents, extent{
			stream: record.Stream{Partition: n}, first: next, next: next, end: end, headers: r.headers,
		})
	}
	messages := s.all()
	r.keep, r.expanded = nil, 0
	if byPartition {
		messages = s.byPartition(&Env{KeepCompressed: func(_ Reader, keep func(record.Section) bool) Reader {
			r.keep = keep
			return r
		}})
	}
	messages(func(m *query.Message) bool {
		all = append(all, fmt.Sprintf("%d %05d %d %v %q %q %q",
			m.Partition, m.Offset, m.TimeMs, m.HasKey, m.Key, m.Value, m.Headers))
		return true
	})
	return all, s.err
}

func TestWholeBatchesGiveTheSameMessages(t *testing.T) {
	r := newBatchReader(t)
	ranges := [][2]uint64{{0, 5 * batchMessages}, {1, 2}, {699, 701}, {350, 3000}, {1500, 1600}}
	for i, c := range slices.Concat(ranges, ranges) {
		r.headers = i >= len(ranges)
		want, err := r.shown(false, c[0], c[1])
		testkit.Must(t, err)
		slices.Sort(want)
		got, err := r.shown(true, c[0], c[1])
		if err != nil || len(got) != int(2*(c[1]-c[0])) || !slices.Equal(got, want) || r.expanded > 0 {
			t.Errorf("offsets %v: %d messages, %d sections through the cache: %v", c, len(got), r.expanded, err)
		}
	}
}

func TestAMergeTakesTheBatchesThatFitItsPages(t *testing.T) {
	r := newBatchReader(t)
	env := &Env{KeepCompressed: func(_ Reader, keep func(record.Section) bool) Reader {
		r.keep = keep
		return r
	}}
	merged := func(pageBytes int) (all []string) {
		r.expanded = 0
		s := scan{Input: &Input{turn: scanTurnMessages}, reader: withBatches(env, r, pageBytes)}
		for n := range uint32(3) {
			s.extents = append(s.extents, extent{
				stream: record.Stream{Partition: n}, first: 333 * uint64(n), end: 3000, headers: n == 1,
			})
		}
		for m := range s.byTime(nil) {
			all = append(all, fmt.Sprintf("%d %d %d %q %q %q",
				m.Partition, m.Offset, m.TimeMs, m.Key, m.Value, m.Headers))
		}
		testkit.Must(t, s.err)
		return all
	}
	want := merged(r.sections[0].PlainBytes() / 2)
	if r.expanded == 0 || len(want) != 3*3000-3*333 {
		t.Errorf("small pages: %d messages, %d sections through the cache", len(want), r.expanded)
	}
	if got := merged(scanPageBytes); r.expanded > 0 || !slices.Equal(got, want) {
		t.Errorf("large pages: %d messages, %d sections through the cache", len(got), r.expanded)
	}
}

func TestAPageThatIsReadAheadHasItsHeaders(t *testing.T) {
	p, at := scanPage{packs: true}, extent{end: batchMessages, headers: true}
	p.add(&at, &newBatchReader(t).sections[0], scanPageMessages, scanPageBytes)
	testkit.Must(t, p.unpack())
	var m query.Message
	p.get(7, &m)
	if len(m.Headers) != 1 {
		t.Errorf("headers: %q", m.Headers)
	}
}

func TestAMalformedBatchFailsTheScan(t *testing.T) {
	r := newBatchReader(t)
	r.sections[1].Count--
	if _, err := r.shown(true, 0, 5*batchMessages); err == nil || !strings.Contains(err.Error(), "at offset 700") {
		t.Error(err)
	}
}

func TestAPageGoesOnWhereTheLastHasEnded(t *testing.T) {
	sec := newBatchReader(t).sections[2]
	at := extent{next: sec.Base, end: sec.Base + batchMessages}
	var p scanPage
	nextIn := func(sec record.Section) uint64 {
		at := at
		p.reset()
		p.add(&at, &sec, 1, scanPageBytes)
		if len(p.messages) == 0 {
			return 0
		}
		return p.messages[0].timeMs - 1000
	}
	p.add(&at, &sec, 100, scanPageBytes)

	shorter := sec // as after a rewrite
	first, _ := record.SkipRecords(sec.Body, 1)
	shorter.Body = append((&record.Record{}).AppendTo(nil), sec.Body[first:]...)
	if got := nextIn(shorter); got != at.next {
		t.Errorf("in a section that has changed: message %d, want %d", got, at.next)
	}
	clear(sec.Body[:first])
	if got := nextIn(sec); got != at.next {
		t.Errorf("the records before it were read again: message %d, want %d", got, at.next)
	}
}

func (r *batchReader) ReadSince(
	s record.Stream, offset, end, _ uint64, visit func(record.Section) bool,
) (uint64, error) {
	return (&batchReader{sections: r.sections}).Read(s, offset, end, true, visit)
}

// The search for the end of a range stops inside a batch again and again, and each time the scan decompresses that one.
func TestAPageKeepsNoBatchThatIsOutOfRange(t *testing.T) {
	first := newBatchReader(t).sections[0]
	r := &batchReader{keep: func(record.Section) bool { return true }}
	for sec := first; sec.Base < 3*seekEndMessages; sec.Base += batchMessages {
		r.sections = append(r.sections, sec)
	}
	times := timeRange{2000, 3000}
	s := scan{
		Input: &Input{source: &query.Source{
			FromTsMs: &times.fromMs, ToTsMs: &times.toMs, AllowedLatenessMs: new(int64(60_000)),
		}},
		reader: r, within: &times, proceed: func() error { return nil },
	}
	var p scanPage
	total := uint64(len(r.sections) * batchMessages)
	at := extent{end: 1, unsought: total - 1}
	testkit.Must(t, s.fill(&p, &at, scanPageMessages, scanPageBytes))
	if at.next != total || len(p.messages) > 0 || len(p.bytes) > 0 {
		t.Errorf("%d messages up to %d, in %d bytes", len(p.messages), at.next, len(p.bytes))
	}
}
