// Package codec decodes the binary formats of commands, checkpoints, query states and messages between nodes.
// They are encoded with the Append functions of encoding/binary, and their fixed-size integers are little-endian.
package codec

import (
	"encoding/binary"
	"io"
)

// pieceBytes is how much of a stream is read at once.
const pieceBytes = 256 << 10

// Reader takes values from the front of a byte slice or a stream. After its first failure it is empty and returns only
// zeros, so the caller can read a whole structure and check once. A loop over a count from the input must check on
// every round.
type Reader struct {
	rest   []byte
	failed bool

	stream    *stream
	next, end int64 // the part of the stream that follows rest
}

// stream is shared by a Reader and its sections.
type stream struct {
	from io.Reader
	at   int64
}

// NewReader returns a Reader of b. The slices that it returns alias b.
func NewReader(b []byte) Reader { return Reader{rest: b} }

// NewStreamReader returns a Reader of the size bytes of from, which it reads in pieces. The slices that it returns stay
// valid. An error of from is a failure like any other, so the caller must ask from for it.
func NewStreamReader(from io.Reader, size int64) Reader {
	return Reader{stream: &stream{from: from}, end: size}
}

// refill reads on until rest has n bytes, and reports whether there were that many.
func (r *Reader) refill(n uint64) bool {
	if n > uint64(r.Len()) {
		return false
	}
	s, kept := r.stream, len(r.rest)
	piece := make([]byte, min(max(int(n), pieceBytes), r.Len()))
	_, err := io.CopyN(io.Discard, s.from, r.next-s.at) // what a section has left unread
	if err == nil {
		_, err = io.ReadFull(s.from, piece[copy(piece, r.rest):])
	}
	if err != nil {
		r.Fail()
		return false
	}
	r.rest = piece
	r.next += int64(len(piece) - kept)
	s.at = r.next
	return true
}

// Section reads n bytes as a Reader of their own, which must not be used once r goes on.
func (r *Reader) Section(n uint64) Reader {
	if n <= uint64(len(r.rest)) || n > uint64(r.Len()) {
		return NewReader(r.Bytes(n))
	}
	section := *r
	section.end = r.next + int64(n) - int64(len(r.rest))
	r.rest, r.next = nil, section.end
	return section
}

// HasPrefix reports whether the unread bytes begin with prefix.
func (r *Reader) HasPrefix(prefix string) bool {
	n := len(prefix)
	return (n <= len(r.rest) || r.refill(uint64(n))) && string(r.rest[:n]) == prefix
}

// Failed reports whether the input was too short or was found invalid.
func (r *Reader) Failed() bool { return r.failed }

// Done reports whether all input was read without a failure.
func (r *Reader) Done() bool { return !r.failed && r.Len() == 0 }

// Fail marks the input as invalid.
func (r *Reader) Fail() { *r = Reader{failed: true} }

// Require fails unless ok is true.
func (r *Reader) Require(ok bool) {
	if !ok {
		r.Fail()
	}
}

// Len returns the number of unread bytes.
func (r *Reader) Len() int { return len(r.rest) + int(r.end-r.next) }

// Rest reads all that is left.
func (r *Reader) Rest() []byte { return r.Bytes(uint64(r.Len())) }

// Bytes reads n bytes. Appending to the result does not overwrite the input.
func (r *Reader) Bytes(n uint64) []byte {
	if n > uint64(len(r.rest)) && !r.refill(n) {
		r.Fail()
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// Prefixed reads a uvarint length and that many bytes.
func (r *Reader) Prefixed() []byte { return r.Bytes(r.Uvarint()) }

// Bool reads a byte, which must be 0 or 1.
func (r *Reader) Bool() bool {
	b := r.Uint8()
	r.Require(b <= 1)
	return b == 1
}

// Uint8 reads one byte.
func (r *Reader) Uint8() uint8 {
	if b := r.Bytes(1); b != nil {
		return b[0]
	}
	return 0
}

// Uint16 reads two bytes.
func (r *Reader) Uint16() uint16 {
	if b := r.Bytes(2); b != nil {
		return binary.LittleEndian.Uint16(b)
	}
	return 0
}

// Uint32 reads four bytes.
func (r *Reader) Uint32() uint32 {
	if b := r.Bytes(4); b != nil {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

// Uint64 reads eight bytes.
func (r *Reader) Uint64() uint64 {
	if b := r.Bytes(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// Uvarint reads what binary.AppendUvarint wrote.
func (r *Reader) Uvarint() uint64 {
	r.reachVarint()
	v, n := binary.Uvarint(r.rest)
	r.skip(n)
	return v
}

// Varint reads what binary.AppendVarint wrote.
func (r *Reader) Varint() int64 {
	r.reachVarint()
	v, n := binary.Varint(r.rest)
	r.skip(n)
	return v
}

// reachVarint keeps a varint from being cut by the end of a piece.
func (r *Reader) reachVarint() {
	if r.next < r.end && len(r.rest) < binary.MaxVarintLen64 {
		r.refill(uint64(len(r.rest)) + 1)
	}
}

// skip passes over a varint. For an invalid one, encoding/binary returns the value 0 and an n that is not positive.
func (r *Reader) skip(n int) {
	if n <= 0 {
		r.Fail()
		return
	}
	r.rest = r.rest[n:]
}
