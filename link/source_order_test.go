package link

import (
	"maps"
	"math"
	"slices"
	"testing"

	"ayder/broker"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// storedTopic has each message in a section of its own.
type storedTopic struct {
	broker.Reader
	partitions [][]storedMessage
}

type storedMessage struct {
	key       byte
	ms        uint64
	tombstone bool
}

func (s *storedTopic) Read(
	stream record.Stream, offset, end uint64, _ bool, visit func(record.Section) bool,
) (uint64, error) {
	for more := true; more && offset < end; offset++ {
		m := s.partitions[stream.Partition][offset]
		body := (&record.Record{HasKey: true, Key: []byte{m.key}, Null: m.tombstone}).AppendTo(nil)
		more = visit(record.Section{Type: record.SectionRecords, Base: offset, Count: 1, FrameMs: m.ms, Body: body})
	}
	return offset, nil
}

const storedMessageBytes = record.RecordHeaderBytes + 1

func (s *storedTopic) ends(t *testing.T, o order, from []uint64) []uint64 {
	var ranges []Range
	for _, p := range s.partitions {
		ranges = append(ranges, Range{Next: uint64(len(p))})
	}
	o.reader = s
	ends, err := o.ends(from, ranges)
	testkit.Must(t, err)
	return ends
}

// The copy stores each page's parts in any order, and a page may lack some of what it could have.
func TestPagesEndWithTheLastMessageOfEachKey(t *testing.T) {
	r := testkit.Random(t)
	for range 50 {
		s, want := &storedTopic{partitions: make([][]storedMessage, 2+r.IntN(3))}, map[byte]uint64{}
		keys, left := 1+r.IntN(30), 60
		for ms := range uint64(left) {
			p, m := r.IntN(len(s.partitions)), storedMessage{byte(r.IntN(keys)), ms, r.IntN(4) == 0}
			s.partitions[p], want[m.key] = append(s.partitions[p], m), ms
		}
		at, got := make([]uint64, len(s.partitions)), map[byte]uint64{}
		for left > 0 {
			ends := s.ends(t, order{bytes: r.IntN(40 * storedMessageBytes), settledMs: math.MaxUint64}, at)
			if slices.Equal(ends, at) {
				t.Fatalf("no page follows %v in %v", at, s.partitions)
			}
			for _, p := range r.Perm(len(at)) {
				for ; at[p] < ends[p] && r.IntN(20) > 0; at[p]++ {
					m := s.partitions[p][at[p]]
					got[m.key], left = m.ms, left-1
				}
			}
		}
		if !maps.Equal(got, want) {
			t.Fatalf("got %v, want %v of %v", got, want, s.partitions)
		}
	}
}

func TestOnlyTheLastMessageOfAKeyInSeveralPartitionsWaits(t *testing.T) {
	for name, c := range map[string]struct {
		partitions [][]storedMessage
		want       []uint64
	}{
		"each key in one partition": {
			[][]storedMessage{{{'a', 1, false}, {'a', 3, false}}, {{'b', 2, false}, {'b', 4, true}}}, []uint64{2, 2},
		},
		"a key that keeps changing its partition": {
			[][]storedMessage{{{'a', 1, false}, {'a', 3, false}}, {{'a', 2, false}, {'a', 4, false}}}, []uint64{2, 1},
		},
		"a tombstone in a value's millisecond": {
			[][]storedMessage{{{'a', 1, true}}, {{'a', 1, false}}}, []uint64{0, 1},
		},
		"an earlier message may not be visible yet": {
			[][]storedMessage{{{'a', 10, false}, {'b', 11, false}}, {}}, []uint64{1, 0},
		},
		"the clock was set back": {[][]storedMessage{{{'a', 21, false}}, {}}, []uint64{1, 0}},
	} {
		s := &storedTopic{partitions: c.partitions}
		got := s.ends(t, order{bytes: 1 << 10, settledMs: 10, nowMs: 20}, []uint64{0, 0})
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the page ends at %v, want %v", name, got, c.want)
		}
	}
}
