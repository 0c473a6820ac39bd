package recordbatch

import (
	"bytes"
	"math"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"ayder/internal/record"
)

const (
	// compressedBytesMin is the size of the smallest batch that is stored compressed. A smaller one saves less than a
	// block of the disk, and shrinks far more in a cold segment, together with its neighbours.
	compressedBytesMin = 2 << 10

	probeBytes = 16 << 10 // of a batch, which are tried before all of it is compressed
)

// scratch has the memory for records in Kafka's encoding.
type scratch struct{ encoded, compressed []byte }

var (
	scratches   = sync.Pool{New: func() any { return new(scratch) }}
	zstdWriters = sync.Pool{New: func() any {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest),
			zstd.WithWindowSize(1<<20), zstd.WithSingleSegment(false), zstd.WithLowerEncoderMem(true))
		return e // the options are valid
	}}
)

// shrinks reports whether compression has saved enough to be worth each reader's work.
func shrinks(before, after int) bool { return after <= before-before/4 }

// Compress compresses count records with Snappy or Zstd. It returns false if that does not pay, or if a record has
// something that Kafka's encoding lacks. It calls next for each in turn, but may stop early.
func Compress(codec Codec, count int, next func(i int) *record.Record) (record.Compressed, bool) {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	c, w := record.Compressed{Count: count, Codec: uint8(codec)}, Writer{Out: s.encoded[:0]}
	probed := false
	for i := range count {
		m := next(i)
		if i == 0 && m.HasIdem {
			c.Idem, c.IsCall = bytes.Clone(m.Idem), m.IsCall
		}
		c.RecordBytes += m.Size() - len(m.Idem)
		c.PayloadBytes += len(m.Key) + len(m.Value)
		if !encodable(m) || (i > 0 && m.HasIdem) || c.RecordBytes > record.ExpandedBytesMax {
			return record.Compressed{}, false
		}
		w.Add(uint64(i), m, math.MaxInt)
		s.encoded = w.Out
		if !probed && len(w.Out) >= probeBytes && i > 0 && i < count/4 {
			probed = true
			if !s.compress(codec, c.RecordBytes) {
				return record.Compressed{}, false
			}
		}
	}
	if count == 0 || !s.compress(codec, c.RecordBytes) {
		return record.Compressed{}, false
	}
	c.BaseMs, c.NewestMs = uint64(w.baseMs), uint64(w.maxMs)
	c.EncodedBytes, c.Data = len(s.encoded)-headerBytes, bytes.Clone(s.compressed)
	return c, true
}

// encodable reports whether m comes back from Kafka's encoding as it is, apart from an idempotency key.
func encodable(m *record.Record) bool {
	return m.DeliverAtMs == 0 && !m.Letter && m.TimeMs <= math.MaxInt64 &&
		(m.HasKey || len(m.Key) == 0) && (!m.Null || len(m.Value) == 0) && m.HasIdem == (len(m.Idem) > 0)
}

// compress compresses the records of the batch in s.encoded, and reports whether that pays. Without it they
// would take recordBytes, which for small ones is much more than Kafka's encoding.
func (s *scratch) compress(codec Codec, recordBytes int) bool {
	records := s.encoded[headerBytes:]
	switch {
	case len(records) < compressedBytesMin:
		return false
	case codec == Snappy:
		b := slices.Grow(s.compressed[:0], s2.MaxEncodedLen(len(records)))
		s.compressed = s2.EncodeSnappy(b[:cap(b)], records)
	case codec == Zstd:
		e := zstdWriters.Get().(*zstd.Encoder)
		defer zstdWriters.Put(e)
		s.compressed = e.EncodeAll(records, s.compressed[:0])
	default:
		panic("bug: a codec that is only read")
	}
	return shrinks(recordBytes, len(s.compressed))
}

// KeepCompressed returns a batch that has passed Check as its producer has compressed it, if it is worth storing so.
// The batch then no longer refers to the buffer of Check, and must be checked again before its Records are read.
func (b *Batch) KeepCompressed() (record.Compressed, bool) {
	if b.sentCodec == None || b.irregular || b.Count < 2 || b.StoredBytes > record.ExpandedBytesMax ||
		len(b.records) < compressedBytesMin || !shrinks(len(b.records), len(b.sent)) ||
		!portable(b.sentCodec, b.sent, len(b.records)) {
		return record.Compressed{}, false
	}
	c := record.Compressed{
		Count: b.Count, Codec: uint8(b.sentCodec), BaseMs: uint64(b.timeMs), NewestMs: uint64(b.NewestMs),
		RecordBytes: b.StoredBytes, PayloadBytes: b.payloadBytes, EncodedBytes: len(b.records), Data: b.sent,
	}
	b.codec, b.records = b.sentCodec, b.sent
	return c, true
}
