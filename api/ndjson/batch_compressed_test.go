package ndjson

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"

	"ayder/api/wire"
	"ayder/broker/problem"
	bp "ayder/internal/binarypage"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

const kafkaHeadBytes = 61

func kafkaRecords(all ...record.Record) []byte {
	var w recordbatch.Writer
	for i := range all {
		w.Add(uint64(i), &all[i], 1<<30)
	}
	return w.Out[kafkaHeadBytes:]
}

func compressedRow(count int, records []byte, places ...byte) bp.Message {
	e := bp.StoredExtra{Count: uint32(count), Size: uint32(len(records)), Codec: bp.SnappyCodec, Places: places}
	return bp.Message{Value: s2.EncodeSnappy(nil, records), Extra: e.AppendTo(nil), Flags: bp.IsStored | bp.NoTime}
}

func batchOf(rows ...bp.Message) []byte {
	var b bp.Batch
	for i := range rows {
		b.Add(&rows[i])
	}
	return b.Bytes()
}

func changed(m bp.Message, change func(*bp.Message)) bp.Message {
	m.Extra = slices.Clone(m.Extra)
	change(&m)
	return m
}

var twoRecords = kafkaRecords(
	record.Record{HasKey: true, Key: []byte("k"), Value: []byte("a"), Headers: header("h")}, record.Record{Null: true})

func TestCompressedRowsTakeTheirPlaces(t *testing.T) {
	timed := compressedRow(2, kafkaRecords(record.Record{TimeMs: 9}, record.Record{TimeMs: 7, Value: []byte("c")}))
	timed.Flags, timed.TimeMs = bp.IsStored, 9
	plain := bp.Message{Value: []byte("b"), Flags: bp.NoTime}
	got, err := ReadBatch(batchOf(compressedRow(2, twoRecords, 1, 1), plain, timed), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	var text string
	for i := range got.Count {
		m := got.Envelope(i, &record.Record{TimeMs: 1}, 0, true)
		text += fmt.Sprintf("%d %s=%s %d %v; ", m.TimeMs, m.Key, m.Value, len(m.Headers), m.Null)
	}
	if want := "1 =b 0 false; 1 k=a 8 false; 9 = 0 false; 1 = 0 true; 7 =c 0 false; "; text != want {
		t.Errorf("%s, want %s", text, want)
	}
}

func badCompressedRows() map[string]bp.Message {
	good := compressedRow(2, twoRecords)
	one := func(m record.Record) bp.Message { return compressedRow(1, kafkaRecords(m)) }
	onlyS2 := slices.Concat([]byte{byte(len(twoRecords))}, []byte{0, 0, 1, 1, 1, 0}) // a copy from "the last offset"
	return map[string]bp.Message{
		"the extra needs: short":    changed(good, func(m *bp.Message) { m.Extra = m.Extra[:11] }),
		"the extra needs: none":     compressedRow(0, twoRecords),
		"the extra needs: a bomb":   changed(good, func(m *bp.Message) { m.Extra[6] = 1 }),
		"the codec":                 changed(good, func(m *bp.Message) { m.Extra[8] = 4 }),
		"no other flag":             changed(good, func(m *bp.Message) { m.Flags |= bp.HasDelay }),
		"has no key":                changed(good, func(m *bp.Message) { m.Key = []byte("k") }),
		"ts_ms exceeds":             changed(good, func(m *bp.Message) { m.Flags, m.TimeMs = bp.IsStored, 1<<63 }),
		"block of Snappy: size":     changed(good, func(m *bp.Message) { m.Extra[4]++ }),
		"block of Snappy: cut":      changed(good, func(m *bp.Message) { m.Value = m.Value[:len(m.Value)-1] }),
		"block of Snappy: S2":       changed(good, func(m *bp.Message) { m.Value = onlyS2 }),
		"a place: taken":            compressedRow(2, twoRecords, 0, 0),
		"a place: beyond":           compressedRow(2, twoRecords, 1, 1),
		"a place: too few":          compressedRow(2, twoRecords, 1),
		"a place: too many":         compressedRow(2, twoRecords, 1, 0, 0),
		"record 2 is malformed":     compressedRow(3, twoRecords),
		"bytes follow":              compressedRow(1, twoRecords),
		"record 0 is malformed":     compressedRow(1, []byte{12, 0, 0, 2, 1, 0, 0}), // its index is 1
		"is malformed: before 1970": compressedRow(1, []byte{12, 0, 1, 0, 1, 0, 0}),
		"no record may have":        compressedRow(2, kafkaRecords(record.Record{}, record.Record{TimeMs: 1})),
		"the key of record 0":       one(record.Record{HasKey: true, Key: make([]byte, wire.KeyBytesMax+1)}),
		"UTF-8":                     one(record.Record{Headers: header("\xff")}),
		"1024 headers":              one(record.Record{Headers: slices.Repeat(header("a"), record.HeadersMax+1)}),
	}
}

func TestABadCompressedRowIsRefusedWithItsNumber(t *testing.T) {
	for name, m := range badCompressedRows() {
		got, err := ReadBatch(batchWith(m), 1<<20)
		want, _, _ := strings.Cut(name, ":")
		text := fmt.Sprint(err)
		if got.Count > 0 || !strings.Contains(text, "row 2: ") || !strings.Contains(text, want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCompressedRowsHaveTheLimitOfTheSameBatchWithoutThem(t *testing.T) {
	m := record.Record{Value: make([]byte, 500), Headers: slices.Repeat(header(""), 100)}
	plain := withExtra(bp.NoTime, m.Headers)
	plain.Value = m.Value
	body, size := batchOf(compressedRow(2, kafkaRecords(m, m))), len(batchOf(plain, plain))
	if got, err := ReadBatch(body, size); err != nil || got.Size(body) != size {
		t.Errorf("%d bytes, want %d: %v", got.Size(body), size, err)
	}
	for _, most := range []int{size - 1, 1000, len(body) - 1} {
		if _, err := ReadBatch(body, most); !errors.Is(err, problem.TooLarge) {
			t.Errorf("at most %d bytes: %v", most, err)
		}
	}
}

// withoutCompression is a batch that was accepted, with a row for each message. It reads the rows as the log's readers
// will.
func withoutCompression(t *testing.T, body []byte, lines *Lines) []byte {
	all := make([]*bp.Message, lines.Count)
	put := func(m bp.Message) { all[slices.Index(all, nil)] = &m }
	for rows, _, _ := bp.Split(body); rows.Len() > 0; {
		var row bp.Message
		rows.Take(&row)
		if !row.Has(bp.IsStored) {
			put(row)
			continue
		}
		e, _ := row.StoredExtra()
		line, places := slices.Index(all, nil), e.Places
		if skipped, n := binary.Uvarint(places); n > 0 {
			line = int(skipped)
		}
		sec := record.Section{Type: record.SectionRecords, Flags: record.FlagSectionCompressed, Count: e.Count}
		sec.Body = lines.CompressedRow(line).AppendTo(nil)
		var stored recordbatch.Stored
		if _, err := stored.Open(&sec, nil); err != nil {
			t.Fatal(err)
		}
		line = -1
		for r := stored.Next(); r != nil; r = stored.Next() {
			m := bp.Message{Key: r.Key, Value: r.Value, TimeMs: r.TimeMs, Extra: slices.Clone(r.Headers)}
			m.Flags = bp.BinaryExtra | row.Flags&bp.NoTime
			if r.HasKey {
				m.Flags |= bp.HasKey
			}
			if r.Null {
				m.Flags |= bp.IsNull
			}
			if skipped, n := binary.Uvarint(places); n > 0 {
				line, places = line+1+int(skipped), places[n:]
				all[line] = &m
			} else {
				put(m)
			}
		}
		if err := stored.Err(); err != nil {
			t.Fatal(err)
		}
	}
	var b bp.Batch
	for _, m := range all {
		b.Add(m)
	}
	return b.Bytes()
}
