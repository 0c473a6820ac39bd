package parquetfile

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

const (
	testName  = "orders/k3f9x2/day=2027-01-04/0000000012-abc.parquet"
	testTopic = 7
	someMs    = 1_799_000_000_000
)

type message struct {
	partition       uint32
	offset, frameMs uint64
	record.Record
}

func headers(pairs ...string) (b []byte) {
	for pair := range slices.Chunk(pairs, 2) {
		b = record.AppendHeader(b, []byte(pair[0]), []byte(pair[1]))
	}
	return b
}

// oddMessages are those of the golden file, so they must not change.
func oddMessages() (all []message) {
	for i, r := range []record.Record{
		{TimeMs: someMs, HasKey: true, Key: []byte("k"), Value: []byte(`{"amount":5}`), Headers: headers("a", "1")},
		{},
		{TimeMs: someMs, Null: true, HasKey: true},
		{TimeMs: someMs, Headers: headers("b", "2", "a", "", "b", "\xff\x00", "", "")},
		{TimeMs: someMs, HasIdem: true, Idem: []byte("once"), Value: []byte("\x00\xff")},
		{TimeMs: someMs, HasIdem: true, IsCall: true, Idem: []byte("\x01\xfe")},
		{TimeMs: someMs, HasIdem: true},
		{TimeMs: someMs, DeliverAtMs: someMs + 5000, IsDelay: true, Value: []byte("later")},
		{TimeMs: someMs + 9000, DeliverAtMs: 1, Letter: true},
		{TimeMs: timeMaxMs, DeliverAtMs: timeMaxMs},
		{TimeMs: timeMaxMs + 1, Value: []byte("the year 10000")},
		{TimeMs: math.MaxUint64, Null: true},
		{TimeMs: someMs, DeliverAtMs: 1 << 63, IsDelay: true, Value: []byte("never")},
		{TimeMs: someMs, Headers: headers("ok", "1", "\xff\xfe", "2")},
		{TimeMs: someMs, Headers: append(headers("ok", "1"), 9, 9, 9)},
		{TimeMs: someMs, Headers: []byte{1}},
		{TimeMs: someMs, Key: []byte("no key"), Idem: []byte("none"), Null: true, Value: []byte("no value")},
	} {
		all = append(all, message{0, uint64(100 + i), someMs + uint64(i/3), r})
	}
	return append(all,
		message{3, 0, math.MaxUint64, record.Record{TimeMs: 5}},
		message{3, 9, 0, record.Record{Value: []byte("after a gap")}},
		message{math.MaxInt32, math.MaxInt64 - 1, someMs, record.Record{TimeMs: someMs}},
	)
}

func randomMessages(r *rand.Rand, n int) (all []message) {
	odd := oddMessages()
	m := message{frameMs: someMs}
	for range n {
		if r.IntN(n/3+1) == 0 {
			m.partition++
		}
		m.offset++
		m.frameMs += uint64(r.IntN(5) / 4)
		if r.IntN(3) == 0 { // otherwise there are runs of equal levels
			m.Record = odd[r.IntN(len(odd))].Record
		}
		if !m.Null {
			m.Value = fmt.Appendf(nil, "%0*d", r.IntN(200), r.Int())
		}
		all = append(all, m)
	}
	return all
}

func encode(t testing.TB, l Limits, messages []message) []byte {
	w := NewWriter(testName, l)
	for i := range messages {
		m := &messages[i]
		if err := w.Add(m.partition, m.offset, m.frameMs, &m.Record); err != nil {
			t.Fatal(err)
		}
	}
	file, err := w.Close()
	testkit.Must(t, err)
	return file
}

// holds reads a file, and fails the test if that works and gives anything but what the log would for these messages.
func holds(t testing.TB, file []byte, want []message) (*Footer, error) {
	t.Helper()
	f, err := Read(testName, file, testTopic, func(s record.Section) error {
		if s.Count == 0 || int(s.Count) > len(want) {
			t.Fatalf("a section of %d messages, with %d left", s.Count, len(want))
		}
		b := record.NewBatch()
		b.TimeMs = s.FrameMs
		for _, m := range want[:s.Count] {
			b.AppendRecord(record.Stream{Topic: testTopic, Partition: m.partition}, m.offset, &m.Record)
			if m.frameMs != s.FrameMs {
				t.Fatalf("offset %d was stored at %d, not %d", m.offset, m.frameMs, s.FrameMs)
			}
		}
		logged := b.Bytes()[record.FrameHeaderBytes:]
		if got := s.AppendTo(nil)[:record.SectionHeaderBytes+len(s.Body)]; !bytes.Equal(got, logged) {
			t.Fatalf("at offset %d:\ngot  %.300q\nwant %.300q", s.Base, got, logged)
		}
		want = want[s.Count:]
		return nil
	})
	if err == nil && len(want) > 0 {
		t.Fatalf("%d messages are missing", len(want))
	}
	return f, err
}

func TestMessagesComeBackExactly(t *testing.T) {
	large := record.Record{Value: bytes.Repeat([]byte("large"), pageBytes)}
	cases := map[string][]message{
		"none": nil, "odd": oddMessages(), "random": randomMessages(testkit.Random(t), 3000),
		"large": {{offset: 1}, {offset: 2, Record: large}, {offset: 3}},
	}
	for _, m := range oddMessages() {
		cases[fmt.Sprint("only ", m.offset)] = []message{m}
	}
	for name, messages := range cases {
		t.Run(name, func(t *testing.T) {
			for _, l := range []Limits{{}, {GroupBytes: 10_000, FileBytes: 50_000}} {
				_, err := holds(t, encode(t, l, messages), messages)
				testkit.Must(t, err)
			}
		})
	}
}
