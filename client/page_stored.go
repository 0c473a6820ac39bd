package client

import (
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"ayder/internal/binarypage"
	"ayder/internal/snappy"
)

const snappyCodec = binarypage.SnappyCodec

// acceptStored asks for all that take can decode.
const acceptStored = binarypage.Type + ";extra=binary;codecs=snappy, application/json;q=0.9"

var errStoredBatch = errors.New("a compressed batch in the page is malformed")

// storedBatch reads a row that is several messages, compressed as in the server's log. It is expanded only when its
// first message is taken, so a consumer holds one expanded batch at a time.
type storedBatch struct {
	buffer *[]byte // of expandBuffers
	rest   []byte  // records in Kafka's encoding
	left   int
	offset uint64 // of the next
	baseMs int64
	failed bool
}

var expandBuffers = sync.Pool{New: func() any { return new([]byte) }}

// storedHead returns how many messages a stored batch has, and their expanded size. count is 0 if it is malformed.
func storedHead(row *binarypage.Message) (count, size int) {
	e, ok := row.StoredExtra()
	if !ok || len(e.Places) > 0 || e.Codec != snappyCodec || e.Size > trustedLengthMax || e.Count > e.Size {
		return 0, 0
	}
	return int(e.Count), int(e.Size)
}

func (s *storedBatch) open(row *binarypage.Message) {
	count, size := storedHead(row)
	*s = storedBatch{buffer: expandBuffers.Get().(*[]byte), left: count, offset: row.Offset, baseMs: int64(row.TimeMs)}
	expanded, err := snappy.Decode(*s.buffer, row.Value, size)
	*s.buffer, s.rest = expanded, expanded
	s.failed = err != nil
}

// take is that of a page.
func (s *storedBatch) take(r *Record) error {
	s.varint() // the record's size
	s.varint() // its attributes, which are 0
	r.Offset, r.Time = s.offset, time.UnixMilli(s.baseMs+s.varint())
	s.varint() // its index
	r.Key, r.Value = cloneBoth(s.bytes(), s.bytes())
	r.Null, r.Headers = r.Value == nil, nil
	for count := s.varint(); count > 0 && !s.failed; count-- {
		if r.Headers == nil {
			r.Headers = map[string]string{}
		}
		name, value := s.bytes(), s.bytes()
		both := string(name) + string(value)
		r.Headers[both[:len(name)]] = both[len(name):]
	}
	s.offset++
	s.left--
	if s.left == 0 {
		s.failed = s.failed || len(s.rest) > 0
		expandBuffers.Put(s.buffer)
		s.buffer, s.rest = nil, nil
	}
	if s.failed {
		return errStoredBatch
	}
	return nil
}

func (s *storedBatch) varint() int64 {
	v, n := binary.Varint(s.rest)
	s.failed = s.failed || n <= 0
	s.rest = s.rest[max(n, 0):]
	return v
}

// bytes returns nil for null.
func (s *storedBatch) bytes() (b []byte) {
	if n := s.varint(); n > int64(len(s.rest)) {
		s.failed = true
	} else if n >= 0 {
		b, s.rest = s.rest[:n], s.rest[n:]
	}
	return b
}
