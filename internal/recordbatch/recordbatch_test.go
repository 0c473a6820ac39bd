package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"
	"slices"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"ayder/internal/record"
)

var sample = []record.Record{
	{TimeMs: 5000, HasKey: true, Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 100_000)},
	{TimeMs: 0, HasKey: true, Null: true},
	{TimeMs: math.MaxInt64, Headers: slices.Repeat(record.AppendHeader(nil, []byte("h"), []byte("2")), 2)},
}

func write(records ...record.Record) []byte {
	var w Writer
	for i := range records {
		w.Add(uint64(i), &records[i], math.MaxInt)
	}
	w.Finish()
	return w.Out
}

// reseal gives a batch that was changed its length and checksum.
func reseal(b []byte) []byte {
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-lengthEnd))
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[checkedAt:], castagnoli))
	return b
}

// compressed returns a batch in every codec and framing.
func compressed(batch []byte) map[string][]byte {
	records := batch[headerBytes:]
	with := func(codec Codec, data []byte) []byte {
		b := slices.Concat(batch[:headerBytes], data)
		b[22] = byte(codec)
		return reseal(b)
	}
	var buf bytes.Buffer
	through := func(w io.WriteCloser) []byte {
		defer buf.Reset()
		_, _ = w.Write(records)
		_ = w.Close()
		return bytes.Clone(buf.Bytes())
	}
	z, _ := zstd.NewWriter(&buf)
	return map[string][]byte{
		"none": batch, "snappy": with(Snappy, snappy.Encode(nil, records)),
		"xerial": with(Snappy, xerial.Encode(nil, records)), "gzip": with(Gzip, through(gzip.NewWriter(&buf))),
		"lz4": with(LZ4, through(lz4.NewWriter(&buf))), "zstd": with(Zstd, through(z)),
	}
}

// stored returns a batch's records as the log has them.
func stored(data []byte, limit int) (all []byte, b Batch, err error) {
	if b, err = Parse(data); err == nil {
		_, err = b.Check([]byte("of an earlier batch"), limit)
	}
	for i, r := 0, b.Records(77); err == nil && i < b.Count; i++ {
		all = r.Next().AppendTo(all)
	}
	return all, b, err
}

func TestEveryCodec(t *testing.T) {
	var want []byte
	for i := range sample {
		want = sample[i].AppendTo(want)
	}
	plain := write(sample...)
	for name, data := range compressed(plain) {
		got, b, err := stored(data, len(plain)-headerBytes)
		if err != nil || !bytes.Equal(got, want) || b.StoredBytes != len(want) || b.Producer != -1 {
			t.Errorf("%s: %d bytes, %d announced, want %d: %v", name, len(got), b.StoredBytes, len(want), err)
		}
		if _, _, err := stored(data, len(plain)-headerBytes-1); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s, one byte over the limit: %v", name, err)
		}
		if _, _, err := stored(reseal(bytes.Clone(data[:len(data)-9])), 1<<20); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s, cut short: %v", name, err)
		}
	}
}

func TestBadBatches(t *testing.T) {
	good := write(record.Record{Value: []byte("a")}, record.Record{Value: []byte("b")})
	set := func(at int, to ...byte) []byte {
		b := bytes.Clone(good)
		copy(b[at:], to)
		return b
	}
	counted := func(n byte) []byte {
		b := set(60, n)
		b[26] = n - 1
		return reseal(b)
	}
	header := record.AppendHeader(nil, []byte("é"), []byte("\xff"))
	if _, _, err := stored(write(record.Record{Headers: slices.Repeat(header, record.HeadersMax)}), 1<<20); err != nil {
		t.Errorf("as many headers as allowed: %v", err)
	}
	longName := record.AppendHeader(nil, make([]byte, record.HeaderNameMax+1), nil)
	for name, data := range map[string][]byte{
		"empty": nil, "old format": set(magicAt, 1), "two batches": slices.Concat(good, good),
		"transaction": reseal(set(22, inTransaction)), "unknown codec": reseal(set(22, 7)),
		"more records": counted(3), "fewer records": counted(1), "no records": counted(0),
		"length of a record": reseal(set(headerBytes, 4)), "producer without sequence": reseal(set(43, 0)),
		"long key":  write(record.Record{HasKey: true, Key: make([]byte, record.KeyBytesMax+1)}),
		"long name": write(record.Record{Headers: longName}),

		"a name that is not UTF-8": write(record.Record{Headers: record.AppendHeader(nil, []byte("\xff"), nil)}),
		"too many headers":         write(record.Record{Headers: slices.Repeat(header, record.HeadersMax+1)}),
	} {
		if _, _, err := stored(data, 1<<20); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := Parse(set(len(good)-2, 'x')); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a changed byte: %v", err)
	}
}

func TestWriterBeginsABatchAfterAGap(t *testing.T) {
	var w Writer
	m := record.Record{Value: []byte("v")}
	one := len(write(m))
	if !w.Add(3, &m, one) || w.Add(4, &m, one) || w.Add(9, &m, 2*one-1) || !w.Add(9, &m, 2*one) {
		t.Fatal("the limit is not kept exactly")
	}
	w.Finish()
	for i, base := range []uint64{3, 9} {
		data := w.Out[i*one : (i+1)*one]
		if b, err := Parse(data); err != nil || b.Count != 1 || binary.BigEndian.Uint64(data) != base {
			t.Errorf("batch %d: %+v, %v", i, b, err)
		}
	}
}

// Whatever is accepted has the size that was announced, and is the same after a way through the Writer.
func FuzzBatch(f *testing.F) {
	for _, data := range compressed(write(sample[1:]...)) {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if data = bytes.Clone(data); len(data) >= headerBytes {
			reseal(data)
		}
		first, b, err := stored(data, 1<<16)
		if err != nil {
			return
		}
		var w Writer
		for i, r := 0, b.Records(77); i < b.Count; i++ {
			w.Add(uint64(i), r.Next(), math.MaxInt)
		}
		w.Finish()
		again, _, err := stored(w.Out, 1<<20)
		if err != nil || !bytes.Equal(again, first) || len(first) != b.StoredBytes {
			t.Fatalf("%d bytes announced, %d stored, %d read again: %v", b.StoredBytes, len(first), len(again), err)
		}
	})
}
