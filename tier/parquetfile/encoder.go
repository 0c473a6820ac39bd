package parquetfile

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// encoders saves a thousand small files from building a thousand compressors, and holds nothing for an idle server.
var encoders sync.Pool

// encoder makes the row groups of one file.
type encoder struct {
	rows      rowWriter
	openBytes int // of the messages in the open pages
	chunks    [columnCount]chunk

	prefixes   map[int]prefixes // of the finished row groups
	counts     prefixCounts
	json       jsonscan.Scanner
	columnEnds [columnCount]int // in the last row group

	// groups is the footer's list of the finished row groups, encoded. As structs they would be ten times the size.
	groups bytes.Buffer

	zstd                   *zstd.Encoder
	plain, packed, scratch []byte
	thrift                 *thrift.Encoder // writes to encoded
	encoded                bytes.Buffer
	header                 format.PageHeader
	group                  format.RowGroup
}

// chunk is the finished pages of one column in the open row group.
type chunk struct {
	pages []byte
	// twin is empty unless the deltas of a page exceed widthMax. Then it is the chunk for other engines, with such
	// pages PLAIN. Our own readers, those of 0.8.0 too, know only deltas, so the file has both.
	twin []byte
	chunkTotals
	bounds [2][8]byte // memory for the statistics
}

type chunkTotals struct {
	values, nulls, plainBytes int64 // as other engines see the chunk
	lowest, highest           int64 // of the numbers, if values > nulls
}

func takeEncoder() *encoder {
	if e, ok := encoders.Get().(*encoder); ok {
		e.groups.Reset()
		clear(e.prefixes)
		return e
	}
	e := &encoder{prefixes: map[int]prefixes{}}
	// Text without repeats, such as hexadecimal or base64, shrinks only by the coding of its letters.
	e.zstd, _ = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(pageBytes),
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithAllLitEntropyCompression(true),
		zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false)) // the options are valid
	e.thrift = thrift.NewEncoder(new(thrift.CompactProtocol).NewWriter(&e.encoded))
	e.group.Columns = make([]format.ColumnChunk, columnCount)
	for i := range columns {
		c := &columns[i]
		e.group.Columns[i].MetaData = format.ColumnMetaData{
			Type: c.physicalType(), PathInSchema: c.appendPath(nil), Codec: format.Zstd,
		}
	}
	return e
}

// marshal returns bytes that are valid until the next call.
func (e *encoder) marshal(v any) []byte {
	e.encoded.Reset()
	if err := e.thrift.Encode(v); err != nil {
		panic("bug: Parquet metadata does not encode: " + err.Error())
	}
	return e.encoded.Bytes()
}

func (e *encoder) add(partition uint32, offset, frameMs uint64, m *record.Record) {
	e.rows.add(partition, offset, frameMs, m)
	e.count(m)
	e.openBytes += m.Size()
	if e.openBytes >= pageBytes {
		e.endPages()
	}
}

func (e *encoder) chunkBytes() (n int) {
	for i := range e.chunks {
		n += len(e.chunks[i].pages) + len(e.chunks[i].twin)
	}
	return n
}

func (e *encoder) size() int { return e.openBytes + e.chunkBytes() + e.groups.Len() }

// endPages ends a page in every column at the same row, so that a reader holds only one page of each.
func (e *encoder) endPages() {
	if e.openBytes == 0 {
		return
	}
	for i := range columns {
		e.endPage(&columns[i], &e.rows.pages[i], &e.chunks[i])
	}
	e.openBytes = 0
}

func (e *encoder) endPage(c *column, p *page, to *chunk) {
	count, nulls := p.count(c), int64(bytes.Count(p.defined, []byte{0}))
	start := len(to.pages)
	var plainBytes int
	var wide bool
	to.pages, plainBytes, wide = e.appendPage(to.pages, c, p, c.encoding(), nulls)
	switch {
	case wide:
		if len(to.twin) == 0 {
			to.twin = append(to.twin, to.pages[:start]...)
		}
		to.twin, plainBytes, _ = e.appendPage(to.twin, c, p, format.Plain, nulls)
	case len(to.twin) > 0:
		to.twin = append(to.twin, to.pages[start:]...)
	}
	if len(p.numbers) > 0 {
		if to.values == to.nulls {
			to.lowest, to.highest = math.MaxInt64, math.MinInt64
		}
		to.lowest, to.highest = min(to.lowest, slices.Min(p.numbers)), max(to.highest, slices.Max(p.numbers))
	}
	to.values += int64(count)
	to.nulls += nulls
	to.plainBytes += int64(plainBytes)
	p.reset()
}

func (e *encoder) appendPage(
	b []byte, c *column, p *page, encoding format.Encoding, nulls int64,
) (_ []byte, plainBytes int, wide bool) {
	e.plain, wide = p.appendTo(e.plain[:0], c, encoding, &e.scratch)
	e.packed = e.zstd.EncodeAll(e.plain, e.packed[:0])
	e.header = format.PageHeader{
		Type: format.DataPage, UncompressedPageSize: int32(len(e.plain)), CompressedPageSize: int32(len(e.packed)),
		DataPageHeader: thrift.New(format.DataPageHeader{
			NumValues: int32(p.count(c)), Encoding: encoding, Statistics: format.Statistics{NullCount: nulls},
			DefinitionLevelEncoding: format.RLE, RepetitionLevelEncoding: format.RLE,
		}),
	}
	header := e.marshal(&e.header)
	return append(append(b, header...), e.packed...), len(header) + len(e.plain), wide
}

// twinField begins a binary field with the number 0, in Thrift's compact protocol. In front of a page, it becomes an
// unknown field of that page's header. So our readers, which go from page to page, skip the twin in it. Other engines
// go where the footer says.
const twinField = "\x08\x00"

// appendGroup moves the finished pages to the end of the file, as a row group.
func (e *encoder) appendGroup(file []byte, rows int64, ordinal int) []byte {
	g := &e.group
	g.NumRows, g.FileOffset = rows, int64(len(file))
	g.Ordinal = int16(min(ordinal, math.MaxInt16))
	g.TotalByteSize, g.TotalCompressedSize = 0, 0
	for i := range e.chunks {
		c, meta := &e.chunks[i], &g.Columns[i].MetaData
		shown := c.pages
		meta.Encoding = append(meta.Encoding[:0], columns[i].encoding(), format.RLE)
		if len(c.twin) > 0 {
			file = binary.AppendUvarint(append(file, twinField...), uint64(len(c.twin)))
			shown, meta.Encoding = c.twin, append(meta.Encoding, format.Plain)
		}
		meta.NumValues, meta.DataPageOffset = c.values, int64(len(file))
		meta.TotalUncompressedSize, meta.TotalCompressedSize = c.plainBytes, int64(len(shown))
		meta.Statistics = c.statistics(&columns[i])
		g.TotalByteSize += c.plainBytes
		g.TotalCompressedSize += meta.TotalCompressedSize
		file = append(append(file, c.twin...), c.pages...)
		e.columnEnds[i] = len(file) - int(g.FileOffset)
		c.pages, c.twin = c.pages[:0], c.twin[:0]
		c.chunkTotals = chunkTotals{}
	}
	e.groups.Write(e.marshal(g))
	return file
}

// statistics has bounds only for numbers. Those of strings would copy messages into the footer.
func (c *chunk) statistics(of *column) format.Statistics {
	s := format.Statistics{NullCount: c.nulls}
	if !of.isNumber() || c.values == c.nulls {
		return s
	}
	width := 8
	if of.kind == kindInt32 {
		width = 4
	}
	s.MinValue = le.AppendUint64(c.bounds[0][:0], uint64(c.lowest))[:width]
	s.MaxValue = le.AppendUint64(c.bounds[1][:0], uint64(c.highest))[:width]
	return s
}
