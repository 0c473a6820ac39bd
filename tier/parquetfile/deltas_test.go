package parquetfile

import (
	"bytes"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// jumpingTimes has a row group for each width of deltas. The last has steady pages around one with a jump.
func jumpingTimes() (all []message) {
	r := rand.New(rand.NewPCG(1, 2))
	add := func(partition int, m record.Record) {
		all = append(all, message{uint32(partition), uint64(1e12 + len(all)), someMs, m})
	}
	const widths = 46
	for width := range widths {
		for range []int{1, 2, 33, 129, 130}[width%5] + blockValues*min(width, 1) {
			add(width, record.Record{TimeMs: someMs + r.Uint64N(1<<width), DeliverAtMs: r.Uint64N(1 << width)})
		}
	}
	for i := range 1000 {
		add(widths, record.Record{TimeMs: someMs + uint64(i+i/500<<32), Value: make([]byte, pageBytes/300)})
	}
	return all
}

func TestDeltasOfEveryWidthAndCount(t *testing.T) {
	r := testkit.Random(t)
	for width := range 64 {
		for _, count := range []int{0, 1, 2, 33, 34, 129, 130, 300} {
			numbers := make([]int64, count)
			for i := range numbers {
				numbers[i] = math.MaxInt64 - r.Int64()>>(63-width)
			}
			encoded, wide := appendDeltas(nil, numbers)
			got, err := numberEncoding.DecodeInt64(nil, encoded)
			if err != nil || !slices.Equal(got, numbers) || (wide && width < widthMax) {
				t.Fatalf("%d numbers of %d bits, wide %v: %v\ngot  %v\nwant %v", count, width, wide, err, got, numbers)
			}
		}
	}
}

// The test with the real fastparquet is slow, and needs it installed.
func TestOtherEnginesAreShownNoWideDeltas(t *testing.T) {
	messages := jumpingTimes()
	file := encode(t, Limits{}, messages)
	_, err := holds(t, file, messages)
	testkit.Must(t, err)
	decode := func(b []byte, to any) (rest []byte) {
		r := new(thrift.CompactProtocol).NewReaderFromBytes(b)
		testkit.Must(t, thrift.NewDecoder(r).Decode(to))
		return b[r.BytesRead():]
	}
	var footer format.FileMetaData
	decode(file[len(file)-8-int(le.Uint32(file[len(file)-8:])):], &footer)
	d := takeDecoder()
	var got []int64
	for _, g := range footer.RowGroups {
		meta := g.Columns[colTimestamp].MetaData
		for rest := file[meta.DataPageOffset:][:meta.TotalCompressedSize]; len(rest) > 0; {
			var h format.PageHeader
			rest = decode(rest, &h)
			page, err := d.zstd.DecodeAll(rest[:h.CompressedPageSize], make([]byte, 0, h.UncompressedPageSize))
			testkit.Must(t, err)
			rest = rest[h.CompressedPageSize:]
			var numbers []int64
			isPlain := h.DataPageHeader.V.Encoding == format.Plain
			if isPlain {
				for b := range slices.Chunk(page, 8) {
					numbers = append(numbers, int64(le.Uint64(b)))
				}
			} else {
				numbers, _ = numberEncoding.DecodeInt64(nil, page)
			}
			if deltas, wide := appendDeltas(nil, numbers); wide != isPlain || (!isPlain && !bytes.Equal(deltas, page)) {
				t.Fatalf("row group %d has a page in %v", g.Ordinal, h.DataPageHeader.V.Encoding)
			}
			got = append(got, numbers...)
		}
	}
	if !slices.EqualFunc(got, messages, func(ms int64, m message) bool { return uint64(ms) == m.TimeMs }) {
		t.Error("the times are wrong")
	}
}

// fastparquet crashes without it, but only if the memory behind the page is not zero.
func TestAPageOfNullsHasABlock(t *testing.T) {
	const header, block = "\x80\x01\x04\x00\x00", "\x00\x00\x00\x00\x00"
	if got, _ := appendDeltas(nil, nil); string(got) != header+block {
		t.Errorf("%q", got)
	}
}
