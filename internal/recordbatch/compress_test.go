package recordbatch

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/pierrec/lz4/v4"

	"ayder/internal/record"
)

// sectionOf returns the section that a batch of the log makes of c.
func sectionOf(c record.Compressed) record.Section {
	b := record.NewBatch()
	b.AppendCompressed(record.Stream{Topic: 1}, 7, &c)
	sec, _ := record.ReadSection(b.Bytes()[record.FrameHeaderBytes:])
	return sec
}

func plainBody(records []record.Record) (body []byte) {
	for i := range records {
		body = records[i].AppendTo(body)
	}
	return body
}

func compressAll(codec Codec, records []record.Record) (record.Compressed, bool) {
	return Compress(codec, len(records), func(i int) *record.Record { return &records[i] })
}

func mustExpandTo(t *testing.T, sec record.Section, want []byte) {
	t.Helper()
	plain, err := Expand(sec, nil)
	if err != nil || !sec.IsCompressed() || plain.IsCompressed() || !bytes.Equal(plain.Body, want) {
		t.Fatalf("%d bytes, want %d: %v", len(plain.Body), len(want), err)
	}
	if sec.PlainBytes() != len(want) || len(want) > record.ExpansionMax*len(sec.Body) {
		t.Fatalf("a body of %d bytes stands for %d, and says %d", len(sec.Body), len(want), sec.PlainBytes())
	}
	if it := sec.Records(); it.Read(new(record.Record)) || it.Err() == nil {
		t.Fatal("it passes for plain records")
	}
}

// events have all that a compressed section can hold, but an idempotency key.
func events() []record.Record {
	all := slices.Clone(sample[1:])
	for i := range 40 {
		value := fmt.Appendf(nil, `{"type":"product_viewed","url":"https://shop.example.com/item-%d"}`, i*i)
		all = append(all, record.Record{TimeMs: uint64(9000 - i), HasKey: true, Key: value[60:], Value: value})
	}
	return all
}

func TestAProducersBatchIsKeptAsItCame(t *testing.T) {
	for name, data := range compressed(write(sample...)) {
		want, b, err := stored(data, 1<<20)
		c, kept := b.KeepCompressed()
		if err != nil || kept != (name != "none") {
			t.Fatal(name, kept, err)
		}
		if !kept {
			continue
		}
		mustExpandTo(t, sectionOf(c), want)
		var w Writer
		if w.AddCompressed(0, &c, len(data)-1) || !w.AddCompressed(0, &c, len(data)) {
			t.Error(name, "does not keep to the limit")
		}
		w.Add(uint64(c.Count), &sample[1], math.MaxInt)
		if !bytes.HasPrefix(w.Out, data) {
			t.Error(name, "is fetched with other bytes")
		}
		if _, err := b.Check(nil, 1<<20); err != nil || b.StoredBytes != len(want) {
			t.Error(name, "cannot be checked again:", err)
		}
	}
}

// The server corrects these, so a consumer must not get the producer's bytes.
func TestIrregularBatchesAreNotKept(t *testing.T) {
	for name, first := range map[string]string{
		"":                    "\x0c\x00\x00\x00\x01\x01\x00",
		"attributes":          "\x0c\x01\x00\x00\x01\x01\x00",
		"no time":             "\x0c\x00\x01\x00\x01\x01\x00",
		"a wrong offset":      "\x0c\x00\x00\x0a\x01\x01\x00",
		"a key of size -2":    "\x0c\x00\x00\x00\x03\x01\x00",
		"a long varint":       "\x0e\x00\x00\x80\x00\x01\x01\x00",
		"a null header value": "\x12\x00\x00\x00\x01\x01\x02\x02h\x01",
	} {
		batch := slices.Replace(write(record.Record{}, sample[0]), headerBytes, headerBytes+7, []byte(first)...)
		_, b, err := stored(compressed(batch)["snappy"], 1<<20)
		if _, kept := b.KeepCompressed(); err != nil || kept != (name == "") {
			t.Errorf("with %q it is kept: %v, %v", name, kept, err)
		}
	}
}

func TestBatchesThatOtherDecodersRefuseAreNotKept(t *testing.T) {
	noise := make([]byte, 300)
	rand.Read(noise)
	plain := write(record.Record{Value: noise}, record.Record{Value: make([]byte, 5000)})
	head, records := plain[:headerBytes], plain[headerBytes:]
	gzipped := func(b []byte) []byte { return compressed(slices.Concat(head, b))["gzip"][headerBytes:] }
	var legacy bytes.Buffer
	w := lz4.NewWriter(&legacy)
	_ = w.Apply(lz4.LegacyOption(true))
	_, _ = w.Write(records)
	_ = w.Close()
	//lint:ignore SA1019 This is what such producers call.
	block := s2.Encode(nil, records)
	framed := append(binary.BigEndian.AppendUint32([]byte(xerialHeader), uint32(len(block))), block...)
	for name, c := range map[string]struct {
		codec Codec
		data  []byte
	}{
		"S2":          {Snappy, block},
		"framed S2":   {Snappy, framed},
		"two members": {Gzip, append(gzipped(records[:99]), gzipped(records[99:])...)},
		"legacy LZ4":  {LZ4, legacy.Bytes()},
	} {
		batch := slices.Concat(head, c.data)
		batch[22] = byte(c.codec)
		_, b, err := stored(reseal(batch), 1<<20)
		if _, kept := b.KeepCompressed(); err != nil || kept {
			t.Errorf("%s is kept: %v, %v", name, kept, err)
		}
	}
}

func TestCompressLosesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		at   int
		m    record.Record
		kept bool
	}{
		"a session's call":       {0, record.Record{HasIdem: true, IsCall: true, Idem: []byte("....s.1")}, true},
		"a header of any bytes":  {3, record.Record{Headers: record.AppendHeader(nil, []byte("\xff"), nil)}, true},
		"a later key":            {3, record.Record{HasIdem: true, Idem: []byte("....k")}, false},
		"a delay":                {3, record.Record{DeliverAtMs: 5}, false},
		"a dead letter":          {3, record.Record{Letter: true}, false},
		"a time beyond Kafka's":  {3, record.Record{TimeMs: 1 << 63}, false},
		"more than is decodable": {3, record.Record{Value: make([]byte, record.ExpandedBytesMax)}, false},
	} {
		for _, codec := range []Codec{Snappy, Zstd} {
			all := slices.Insert(events(), c.at, c.m)
			if got, ok := compressAll(codec, all); ok != c.kept {
				t.Errorf("%s is compressed: %v", name, ok)
			} else if ok {
				mustExpandTo(t, sectionOf(got), plainBody(all))
			}
		}
	}
}

func TestIncompressibleRecordsAreOnlyProbed(t *testing.T) {
	m, asked := record.Record{Value: make([]byte, 1000)}, 0
	_, ok := Compress(Snappy, 1000, func(int) *record.Record {
		asked++
		rand.Read(m.Value)
		return &m
	})
	if ok || asked > 20 {
		t.Errorf("compressed: %v, after %d records", ok, asked)
	}
}

// goldenSections are events as 0.7.0 has stored them, in every codec and framing.
func goldenSections(t testing.TB) (all []record.Section) {
	payload, err := os.ReadFile("testdata/sections")
	it := (&record.Frame{Header: record.Header{Kind: record.KindBatch}, Payload: payload}).Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		all = append(all, sec)
	}
	if len(all) != 5 {
		t.Fatal(len(all), err)
	}
	return all
}

func TestGoldenSections(t *testing.T) {
	want := events()
	want[0].HasIdem, want[0].IsCall = true, true
	want[0].Idem = []byte("\x2a\x00\x00\x00s.1")
	for _, sec := range goldenSections(t) {
		mustExpandTo(t, sec, plainBody(want))
	}
}

// FuzzExpand wants any body to be refused, or to become the records that its head promises.
func FuzzExpand(f *testing.F) {
	for _, sec := range goldenSections(f) {
		f.Add(sec.Body, sec.Count)
		f.Add(sec.Body, sec.Count-1)
		f.Add(sec.Body[:len(sec.Body)-1], sec.Count)
	}
	f.Fuzz(func(t *testing.T, body []byte, count uint32) {
		sec := record.Section{Type: record.SectionRecords, Flags: record.FlagSectionCompressed}
		sec.Body, sec.Count = body, count
		plain, err := Expand(sec, nil)
		if errors.Is(err, record.ErrMalformed) {
			return
		}
		mustExpandTo(t, sec, plain.Body)
		if size, ok := record.SkipRecords(plain.Body, uint64(count)); !ok || size != len(plain.Body) {
			t.Fatalf("%d records take %d of %d bytes", count, size, len(plain.Body))
		}
	})
}

// FuzzKeepCompressed wants each batch that is kept to be read back as it would have been stored otherwise.
func FuzzKeepCompressed(f *testing.F) {
	for _, data := range compressed(write(events()...)) {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) < headerBytes {
			return
		}
		want, b, err := stored(reseal(bytes.Clone(data)), 1<<20)
		if c, kept := b.KeepCompressed(); err == nil && kept {
			mustExpandTo(t, sectionOf(c), want)
		}
	})
}
