// Package recordbatch translates between Kafka's record batches (format 2) and the log's records. The log's
// compressed sections hold the records of such a batch, so this is part of the disk format too.
//
//	 0 base offset i64 | 8 length i32 | 12 leader epoch i32 | 16 magic i8 | 17 CRC-32C of the rest u32
//	21 attributes i16 | 23 last offset delta i32 | 27 base time i64 | 35 latest time i64
//	43 producer i64 | 51 epoch i16 | 53 base sequence i32 | 57 count i32 | 61 records, perhaps compressed
//
// A record is varints and bytes: length, attributes (one byte), time delta, offset delta, key, value, and a count of
// headers, each a name and a value. Package kmsg has these types too, but allocates for every record.
package recordbatch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"unicode/utf8"

	"ayder/internal/record"
)

const (
	headerBytes = 61
	lengthAt    = 8
	lengthEnd   = 12
	magicAt     = 16
	crcAt       = 17
	checkedAt   = 21
	magic       = 2

	codecMask      = 0x07
	inTransaction  = 0x10
	controlRecords = 0x20
)

// What is wrong with a batch. Errors of this package wrap one of these.
var (
	ErrCorrupt  = errors.New("the record batch is corrupt")
	ErrInvalid  = errors.New("the record batch is invalid")
	ErrTooLarge = errors.New("the record batch is too large")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Batch is a batch that a producer has sent. It refers to the bytes that it was parsed from.
type Batch struct {
	Producer int64 // below 0: it is not idempotent
	Epoch    int16
	Sequence int32
	Count    int

	SentBytes int // its size as it came, perhaps compressed

	// Set by Check.
	StoredBytes int  // what the records take in the log
	Keyless     bool // some record has no key

	OldestMs, NewestMs int64 // of the records that have a time

	codec   Codec
	timeMs  int64
	records []byte

	// For KeepCompressed.
	sentCodec    Codec
	sent         []byte
	payloadBytes int
	irregular    bool
}

// Parse reads the header of the one batch that b must be, and verifies its checksum.
func Parse(b []byte) (Batch, error) {
	be := binary.BigEndian
	switch {
	case len(b) > magicAt && b[magicAt] != magic:
		return Batch{}, fmt.Errorf("%w: format %d, want %d (Kafka 0.11 or later)", ErrInvalid, b[magicAt], magic)
	case len(b) < headerBytes:
		return Batch{}, fmt.Errorf("%w: it has only %d bytes", ErrInvalid, len(b))
	case int64(be.Uint32(b[lengthAt:])) != int64(len(b)-lengthEnd):
		return Batch{}, fmt.Errorf("%w: its length does not match the partition's data", ErrInvalid)
	case be.Uint32(b[crcAt:]) != crc32.Checksum(b[checkedAt:], castagnoli):
		return Batch{}, fmt.Errorf("%w: wrong CRC", ErrCorrupt)
	}
	attributes, lastDelta := be.Uint16(b[21:]), int(int32(be.Uint32(b[23:])))
	batch := Batch{
		Producer: int64(be.Uint64(b[43:])), Epoch: int16(be.Uint16(b[51:])), Sequence: int32(be.Uint32(b[53:])),
		Count: int(int32(be.Uint32(b[57:]))), codec: Codec(attributes & codecMask), timeMs: int64(be.Uint64(b[27:])),
		records: b[headerBytes:], SentBytes: len(b),
	}
	switch {
	case attributes&(inTransaction|controlRecords) != 0:
		return Batch{}, fmt.Errorf("%w: transactions are not supported", ErrInvalid)
	case batch.Count <= 0 || lastDelta != batch.Count-1:
		return Batch{}, fmt.Errorf("%w: %d records, but a last offset delta of %d", ErrInvalid, batch.Count, lastDelta)
	case batch.Producer >= 0 && (batch.Epoch < 0 || batch.Sequence < 0):
		return Batch{}, fmt.Errorf("%w: it has a producer id, but no epoch or sequence number", ErrInvalid)
	}
	return batch, nil
}

// Codec is how the records are compressed.
func (b *Batch) Codec() Codec { return b.codec }

// Check decompresses the records and makes sure that the log can hold each. They may have limit bytes. Those that were
// compressed are appended to buf, which is returned.
func (b *Batch) Check(buf []byte, limit int) ([]byte, error) {
	if b.codec != None {
		grown, err := decompress(buf, b.records, b.codec, limit)
		if err != nil {
			return buf, err
		}
		b.sentCodec, b.sent = b.codec, b.records
		b.records = grown[len(buf):]
		b.codec = None
		buf = grown
	}
	if len(b.records) > limit {
		return buf, tooLarge(limit)
	}
	const noTime = math.MaxUint64
	r := b.Records(noTime)
	b.StoredBytes, b.payloadBytes = 0, 0
	b.OldestMs = math.MaxInt64
	b.NewestMs = 0
	for i := range b.Count {
		m := r.Next()
		switch {
		case r.badHeaders:
			return buf, fmt.Errorf(
				"%w: record %d may have at most %d headers, each with a UTF-8 name of up to %d bytes",
				ErrInvalid, i, record.HeadersMax, record.HeaderNameMax)
		case r.failed:
			return buf, fmt.Errorf("%w: record %d is malformed", ErrInvalid, i)
		case len(m.Key) > record.KeyBytesMax:
			return buf, fmt.Errorf("%w: the key of record %d has more than %d bytes", ErrInvalid, i, record.KeyBytesMax)
		}
		b.StoredBytes += m.Size()
		b.payloadBytes += len(m.Key) + len(m.Value)
		b.Keyless = b.Keyless || !m.HasKey
		if m.TimeMs != noTime {
			b.OldestMs, b.NewestMs = min(b.OldestMs, int64(m.TimeMs)), max(b.NewestMs, int64(m.TimeMs))
		}
	}
	b.irregular = r.irregular || b.timeMs < 0
	if len(r.rest) > 0 {
		return buf, fmt.Errorf("%w: %d bytes follow its last record", ErrInvalid, len(r.rest))
	}
	return buf, nil
}

// MoveRecords appends the records to dst, which it returns. The batch then no longer refers to the buffer of Check.
func (b *Batch) MoveRecords(dst []byte) []byte {
	at := len(dst)
	dst = append(dst, b.records...)
	b.records = dst[at:]
	return dst
}

func tooLarge(limit int) error {
	return fmt.Errorf("%w: more than %d bytes before compression", ErrTooLarge, limit)
}

// Reader walks the records of a batch that has passed Check.
type Reader struct {
	rest       []byte
	failed     bool
	badHeaders bool // they are well formed, but HTTP could not show them
	stored     bool // the records are in the log already, so no header is bad
	irregular  bool // a Writer would encode some record in another way, so a consumer might see another one
	afterValue int  // bytes that follow the value of the last record
	index      int64
	baseMs     int64
	nowMs      uint64
	message    record.Record
}

// Records starts at the first record. Those without a time get nowMs.
func (b *Batch) Records(nowMs uint64) Reader {
	return Reader{rest: b.records, baseMs: b.timeMs, nowMs: nowMs}
}

// Next returns the next record, which is valid until the next call.
func (r *Reader) Next() *record.Record {
	if !r.nextUsual() {
		r.nextAny()
	}
	return &r.message
}

func (r *Reader) nextAny() {
	size := r.varint()
	end := int64(len(r.rest)) - size
	attributes := r.take(1) // of which there are none
	m := &r.message
	if m.TimeMs = uint64(r.baseMs + r.varint()); int64(m.TimeMs) < 0 {
		m.TimeMs, r.irregular = r.nowMs, true
	}
	if delta := r.varint(); delta != r.index || string(attributes) != "\x00" { // records are stored in their order
		r.irregular = true
	}
	r.index++
	m.Key = r.bytes()
	m.Value = r.bytes()
	r.afterValue = len(r.rest)
	m.HasKey = m.Key != nil
	m.Null = m.Value == nil
	m.Headers = m.Headers[:0]
	count := r.varint()
	r.badHeaders = !r.failed && !r.stored && count > record.HeadersMax
	for ; count > 0 && !r.failed && !r.badHeaders; count-- {
		name, value := r.bytes(), r.bytes()
		r.failed = r.failed || name == nil
		r.irregular = r.irregular || value == nil
		r.badHeaders = !r.failed && !r.stored && (len(name) > record.HeaderNameMax || !utf8.Valid(name))
		m.Headers = record.AppendHeader(m.Headers, name, value)
	}
	r.failed = r.failed || count < 0 || int64(len(r.rest)) != end
}

// nextUsual is nextAny for a regular record with a value, without headers, and with varints of one or two bytes. It is
// much faster, because it does not advance r after each field.
func (r *Reader) nextUsual() bool {
	const headBytes = 9 // up to the key, at most
	b := r.rest
	if len(b) < headBytes {
		return false
	}
	size, at := shortVarint(b, 0)
	end := at + size>>1
	attributes := b[at]
	deltaMs, at := shortVarint(b, at+1)
	index, at := shortVarint(b, at)
	keySize, key := shortVarint(b, at)
	keyEnd, timeMs := key+keySize>>1, r.baseMs+int64(deltaMs>>1^-(deltaMs&1))
	if size|deltaMs|index|keySize < 0 || size&1 != 0 || end > len(b) || keyEnd+2 > end || attributes != 0 ||
		timeMs < 0 || int64(index) != 2*r.index || (keySize&1 != 0 && keySize != 1) {
		return false
	}
	valueSize, value := shortVarint(b, keyEnd)
	if valueSize < 0 || valueSize != 2*(end-1-value) || b[end-1] != 0 {
		return false
	}
	m := &r.message
	m.TimeMs, m.Key = uint64(timeMs), nil
	if m.HasKey = keySize != 1; m.HasKey {
		m.Key = b[key:keyEnd:keyEnd]
	}
	m.Value, m.Null = b[value:end-1:end-1], false
	m.Headers, r.badHeaders = m.Headers[:0], false
	r.rest, r.afterValue = b[end:], len(b)-end+1
	r.index++
	return true
}

// shortVarint reads the varint at b[at], but leaves its sign in the lowest bit. It is negative if the varint has more
// than two bytes, or more than it needs.
func shortVarint(b []byte, at int) (zigzag, next int) {
	if b[at] < 0x80 {
		return int(b[at]), at + 1
	}
	if high := b[at+1]; high-1 < 0x7f {
		return int(b[at]&0x7f) | int(high)<<7, at + 2
	}
	return -1, at
}

func (r *Reader) varint() int64 {
	if len(r.rest) > 0 && r.rest[0] < 0x80 {
		v := int64(r.rest[0])
		r.rest = r.rest[1:]
		return v>>1 ^ -(v & 1)
	}
	v, n := binary.Varint(r.rest)
	if n <= 0 {
		r.failed = true
		return 0
	}
	r.irregular = r.irregular || r.rest[n-1] == 0
	r.rest = r.rest[n:]
	return v
}

// bytes returns nil for null.
func (r *Reader) bytes() []byte {
	n := r.varint()
	if n >= 0 {
		return r.take(n)
	}
	r.irregular = r.irregular || n != -1
	return nil
}

func (r *Reader) take(n int64) []byte {
	if n > int64(len(r.rest)) {
		r.failed = true
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}
