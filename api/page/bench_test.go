package page

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"ayder/internal/record"
)

// oneSection is a reader of a partition that consists of one section.
type oneSection struct{ section record.Section }

func (r oneSection) Read(_ record.Stream, _, end uint64, _ bool, visit func(record.Section) bool) (uint64, error) {
	visit(r.section)
	return end, nil
}

func (r oneSection) ReadSince(s record.Stream, offset, end, _ uint64, visit func(record.Section) bool) (uint64, error) {
	return r.Read(s, offset, end, true, visit)
}

// section returns n records of size bytes as they lie in the log.
func section(n, size int) record.Section {
	m := record.Record{TimeMs: 1_700_000_000_000, Value: []byte(strings.Repeat("v", size))}
	return sectionOf(slices.Repeat([]record.Record{m}, n)...)
}

func sectionOf(messages ...record.Record) record.Section {
	b := record.NewBatch()
	for i := range messages {
		b.AppendRecord(record.Stream{Topic: 1}, uint64(i), &messages[i])
	}
	b.Seal(record.Header{Index: 1, Term: 1}, 1)
	f := b.Frame()
	it := f.Iter()
	s, _ := it.Next()
	return s
}

// BenchmarkPage renders a page from memory; "encoding-json" is the same page by the standard library.
func BenchmarkPage(b *testing.B) {
	r := oneSection{section(100, 64)}
	for name, b64 := range map[string]bool{"b64": true, "text": false} {
		b.Run(name, func(b *testing.B) {
			var out []byte
			b.ReportAllocs()
			for b.Loop() {
				pg := Page{End: 100, Limit: 100, Bytes: 1 << 20}
				pg.Base64 = b64
				pg.Reset(out)
				if err := pg.Read(r, false); err != nil || pg.Count != 100 {
					b.Fatal(pg.Count, err)
				}
				out = pg.Finish()
			}
			b.SetBytes(int64(len(out)))
		})
	}
	type message struct {
		Offset    uint64  `json:"offset"`
		Partition uint32  `json:"partition"`
		Value     []byte  `json:"value_b64"`
		Key       *[]byte `json:"key_b64"`
		TimeMs    uint64  `json:"ts_ms"`
	}
	type answer struct {
		Messages  []message `json:"messages"`
		Count     int       `json:"count"`
		Next      uint64    `json:"next_offset"`
		Committed uint64    `json:"committed_offset"`
		Truncated bool      `json:"truncated"`
	}
	b.Run("encoding-json", func(b *testing.B) {
		size := 0
		b.ReportAllocs()
		for b.Loop() {
			a := answer{Count: 100, Next: 100}
			it := r.section.Records()
			for m, ok := it.Next(); ok; m, ok = it.Next() {
				a.Messages = append(a.Messages, message{
					Offset: uint64(len(a.Messages)), Value: m.Value, TimeMs: m.TimeMs,
				})
			}
			text, err := json.Marshal(a)
			if err != nil {
				b.Fatal(err)
			}
			size = len(text)
		}
		b.SetBytes(int64(size))
	})
}
