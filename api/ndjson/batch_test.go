package ndjson

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/api/wire"
	bp "ayder/internal/binarypage"
	"ayder/internal/record"
)

// batchWith has a good row, and then m.
func batchWith(m bp.Message) []byte {
	var b bp.Batch
	b.Add(&bp.Message{Value: []byte("v"), Flags: bp.NoTime})
	b.Add(&m)
	return b.Bytes()
}

func withExtra(flags uint32, parts ...[]byte) bp.Message {
	return bp.Message{Flags: bp.BinaryExtra | flags, Extra: slices.Concat(parts...)}
}

func header(name string) []byte { return record.AppendHeader(nil, []byte(name), []byte{0xff}) }

func number(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }

func TestABadRowIsRefusedWithItsNumber(t *testing.T) {
	for want, m := range map[string]bp.Message{
		"unknown flags 128":     {Flags: bp.IsStored << 1},
		"a key needs":           {Key: []byte("k")},
		"key is too long":       {Key: make([]byte, wire.KeyBytesMax+1), Flags: bp.HasKey},
		"cannot have a value":   {Value: []byte("v"), Flags: bp.IsNull},
		"must be binary":        {Extra: []byte("{}")},
		"ts_ms exceeds":         {TimeMs: 1<<64 - 1},
		"lacks the time":        withExtra(bp.HasDelay, number(1)[:7]),
		"not both":              withExtra(bp.HasDelay|bp.HasDeliverAt, number(1)),
		"delay_ms exceeds":      withExtra(bp.HasDelay, number(1<<63)),
		"deliver_at_ms exceeds": withExtra(bp.HasDeliverAt, number(1<<63)),
		"header 2 exceeds":      withExtra(0, header("a"), header("b")[:7]),
		"UTF-8":                 withExtra(0, header("\xff")),
		"at most 256":           withExtra(0, header(strings.Repeat("n", 257))),
		"more than 1031":        withExtra(0, slices.Repeat(header("a"), pairsMax+1)),
	} {
		got, err := ReadBatch(batchWith(m), 1<<20)
		text := fmt.Sprint(err)
		if got.Count > 0 || !strings.Contains(text, "line 2: ") || !strings.Contains(text, want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func envelopeOf(m *bp.Message) map[string]any {
	e := map[string]any{"value_b64": m.Value, "null": m.Has(bp.IsNull), "key_b64": m.Key}
	ms, headers, _ := m.SplitExtra()
	if !m.Has(bp.NoTime) {
		e["ts_ms"] = m.TimeMs
	}
	if m.Has(bp.HasDelay) {
		e["delay_ms"] = ms
	}
	if m.Has(bp.HasDeliverAt) {
		e["deliver_at_ms"] = ms
	}
	var pairs [][]string
	for name, value, rest, ok := record.NextHeader(headers); ok; name, value, rest, ok = record.NextHeader(rest) {
		pairs = append(pairs, []string{string(name), base64.StdEncoding.EncodeToString(value)})
	}
	e["header_pairs"] = pairs
	return e
}

// Whatever passes as a batch must pass as JSON too, with the same result.
func FuzzBatch(f *testing.F) {
	whole := batchWith(withExtra(bp.HasDelay, number(5), header("a"), header("a"), header("")))
	for n := range len(whole) + 1 {
		f.Add(whole[:n])
	}
	f.Add(batchWith(withExtra(bp.HasDeliverAt|bp.HasKey, number(2e9))))
	f.Add(batchWith(bp.Message{Key: []byte("k"), TimeMs: 7, Flags: bp.HasKey | bp.IsNull}))
	compressed := batchOf(compressedRow(2, twoRecords, 1, 1), withExtra(0), compressedRow(2, twoRecords))
	for n := range compressed {
		f.Add(slices.Concat(compressed[:n], []byte{compressed[n] ^ 1}, compressed[n+1:]))
	}
	for _, m := range badCompressedRows() {
		f.Add(batchWith(m))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		got, err := ReadBatch(body, max(len(body), 1<<20))
		if err != nil {
			return
		}
		if _, err := Read(body, true, len(body)); err == nil {
			t.Error("an older server could take it for lines")
		}
		if got.HasCompressedRows() {
			body = withoutCompression(t, body, &got)
			got.ExpandAll()
			if got.expandedBytes != len(body) {
				t.Errorf("%d bytes without compression, want %d", got.expandedBytes, len(body))
			}
			got.rows, got.rowOf = nil, nil
			got.expandedBytes = 0
		}
		var lines []byte
		for rows, _, _ := bp.Split(body); rows.Len() > 0; {
			var m bp.Message
			rows.Take(&m)
			line, _ := json.Marshal(envelopeOf(&m))
			lines = append(append(lines, line...), '\n')
		}
		if want, err := Read(lines, true, len(lines)); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%v, want %v: %v", got, want, err)
		}
	})
}
