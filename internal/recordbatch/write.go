package recordbatch

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"

	"ayder/internal/record"
)

// OverheadBytes is about what a batch with one record takes besides that record's size in the log.
const OverheadBytes = headerBytes + 16

// Writer appends records to Out, as batches without a producer.
type Writer struct {
	Out []byte

	start         int // of the open batch in Out
	count         int // 0: none is open
	codec         Codec
	epoch         int32
	base          uint64
	baseMs, maxMs int64
}

// SetEpoch gives a leader epoch to what is added from now on. Below 1, as at first, there is none.
func (w *Writer) SetEpoch(epoch int32) {
	if epoch = max(epoch, 0); epoch != w.epoch {
		w.Finish()
		w.epoch = epoch
	}
}

// Add appends m as the record at offset, unless Out would become longer than limit.
func (w *Writer) Add(offset uint64, m *record.Record, limit int) bool {
	if w.count > 0 && (offset != w.base+uint64(w.count) || w.codec != None) {
		w.Finish()
	}
	timeMs, at := int64(min(m.TimeMs, math.MaxInt64)), len(w.Out)
	if w.count == 0 {
		w.start = at
		w.codec = None
		w.base = offset
		w.baseMs = timeMs
		w.maxMs = timeMs
		at += headerBytes
	}
	deltaMs, delta := zigzag(timeMs-w.baseMs), zigzag(int64(w.count))
	keySize, valueSize := zigzag(sizeOrNull(m.Key, !m.HasKey)), zigzag(sizeOrNull(m.Value, m.Null))
	headers, headersSize := int64(0), 1
	if len(m.Headers) > 0 {
		headers, headersSize = measureHeaders(m.Headers)
	}
	size := 1 + uvarintSize(deltaMs) + uvarintSize(delta) + uvarintSize(keySize) + len(m.Key) +
		uvarintSize(valueSize) + len(m.Value) + headersSize
	end := at + uvarintSize(zigzag(int64(size))) + size
	if end > limit {
		return false
	}
	if end > cap(w.Out) {
		w.Out = slices.Grow(w.Out, end-len(w.Out))
	}
	w.Out = w.Out[:end]
	w.count++
	w.maxMs = max(w.maxMs, timeMs)

	b := w.Out
	at = putUvarint(b, at, zigzag(int64(size)))
	b[at] = 0 // attributes
	at = putUvarint(b, at+1, deltaMs)
	at = putUvarint(b, at, delta)
	at = putUvarint(b, at, keySize)
	if len(m.Key) > 0 {
		at += copy(b[at:], m.Key)
	}
	at = putUvarint(b, at, valueSize)
	b[end-1] = 0 // the number of headers, if there are none
	if headers > 0 {
		appendHeaders(b[:end-headersSize], headers, m.Headers)
	}
	copy(b[at:], m.Value) // last, so that nothing has to be kept across the call
	return true
}

// AddCompressed appends the records from offset on as a batch of their own, unless Out would become longer than limit.
func (w *Writer) AddCompressed(offset uint64, c *record.Compressed, limit int) bool {
	if len(w.Out)+headerBytes+len(c.Data) > limit {
		return false
	}
	w.Finish()
	w.start, w.codec = len(w.Out), Codec(c.Codec)
	w.base, w.count = offset, c.Count
	w.baseMs, w.maxMs = int64(c.BaseMs), int64(c.NewestMs)
	w.Out = append(w.Out, make([]byte, headerBytes)...)
	w.Out = append(w.Out, c.Data...)
	return true
}

// SkipTo appends a batch without records, after which a consumer continues at offset. Kafka leaves such batches
// where it has compacted a log.
func (w *Writer) SkipTo(offset uint64) {
	w.Finish()
	w.start = len(w.Out)
	w.base = offset - 1
	w.baseMs = -1
	w.maxMs = -1
	w.Out = append(w.Out, make([]byte, headerBytes)...)
	w.seal(0, None)
}

// StretchTo completes the open batch, if there is one, so that a consumer continues at offset. It then looks like a
// batch of Kafka's whose last records were compacted away.
func (w *Writer) StretchTo(offset uint64) {
	if w.count > 0 {
		w.seal(min(offset-1-w.base, math.MaxInt32), w.codec)
	}
}

// Finish completes the open batch, if there is one.
func (w *Writer) Finish() { w.StretchTo(w.base + uint64(w.count)) }

func (w *Writer) seal(lastDelta uint64, codec Codec) {
	be, b := binary.BigEndian, w.Out[w.start:]
	be.PutUint64(b, w.base)
	be.PutUint32(b[lengthAt:], uint32(len(b)-lengthEnd))
	be.PutUint32(b[12:], uint32(cmp.Or(w.epoch, -1)))
	b[magicAt] = magic
	be.PutUint16(b[checkedAt:], uint16(codec)) // attributes
	be.PutUint32(b[23:], uint32(lastDelta))
	be.PutUint64(b[27:], uint64(w.baseMs))
	be.PutUint64(b[35:], uint64(w.maxMs))
	for i := 43; i < 57; i++ { // producer, epoch and sequence are -1
		b[i] = 0xff
	}
	be.PutUint32(b[57:], uint32(w.count))
	be.PutUint32(b[crcAt:], crc32.Checksum(b[checkedAt:], castagnoli))
	w.count = 0
}

func sizeOrNull(b []byte, null bool) int64 {
	if null {
		return -1
	}
	return int64(len(b))
}

// measureHeaders returns their number, and their size in a batch with that number.
func measureHeaders(headers []byte) (count int64, size int) {
	for len(headers) > 0 {
		name, value, rest, ok := record.NextHeader(headers)
		if !ok {
			break
		}
		size += varintSize(int64(len(name))) + len(name) + varintSize(int64(len(value))) + len(value)
		count, headers = count+1, rest
	}
	return count, varintSize(count) + size
}

func appendHeaders(b []byte, count int64, headers []byte) []byte {
	for b = binary.AppendVarint(b, count); count > 0; count-- {
		var name, value []byte
		name, value, headers, _ = record.NextHeader(headers)
		b = append(binary.AppendVarint(b, int64(len(name))), name...)
		b = append(binary.AppendVarint(b, int64(len(value))), value...)
	}
	return b
}

// zigzag makes a number that is written as a varint one that is written as an unsigned varint.
func zigzag(v int64) uint64 { return uint64(v<<1 ^ v>>63) }

func varintSize(v int64) int { return uvarintSize(zigzag(v)) }

// uvarintSize divides the bits by 7 and rounds up.
func uvarintSize(v uint64) int { return (9*bits.Len64(v) + 64) >> 6 }

// putUvarint returns the position after v.
func putUvarint(b []byte, at int, v uint64) int {
	for ; v >= 0x80; v >>= 7 {
		b[at] = byte(v) | 0x80
		at++
	}
	b[at] = byte(v)
	return at + 1
}
