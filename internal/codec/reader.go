// Package codec decodes the binary formats of commands, checkpoints, query states and messages between nodes.
// They are encoded with the Append functions of encoding/binary, and their fixed-size integers are little-endian.
package codec

import "encoding/binary"

// Reader takes values from the front of a byte slice. After its first failure it is empty and returns only zeros, so
// the caller can read a whole structure and check once. A loop over a count from the input must check on every round.
type Reader struct {
	rest   []byte
	failed bool
}

// NewReader returns a Reader of b. The slices that it returns alias b.
func NewReader(b []byte) Reader { return Reader{rest: b} }

// Failed reports whether the input was too short or was found invalid.
func (r *Reader) Failed() bool { return r.failed }

// Done reports whether all input was read without a failure.
func (r *Reader) Done() bool { return !r.failed && len(r.rest) == 0 }

// Fail marks the input as invalid.
func (r *Reader) Fail() { r.rest, r.failed = nil, true }

// Require fails unless ok is true.
func (r *Reader) Require(ok bool) {
	if !ok {
		r.Fail()
	}
}

// Len returns the number of unread bytes.
func (r *Reader) Len() int { return len(r.rest) }

// Rest reads all that is left.
func (r *Reader) Rest() []byte { return r.Bytes(uint64(len(r.rest))) }

// Bytes reads n bytes. Appending to the result does not overwrite the input.
func (r *Reader) Bytes(n uint64) []byte {
	if n > uint64(len(r.rest)) {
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
	v, n := binary.Uvarint(r.rest)
	r.skip(n)
	return v
}

// Varint reads what binary.AppendVarint wrote.
func (r *Reader) Varint() int64 {
	v, n := binary.Varint(r.rest)
	r.skip(n)
	return v
}

// skip passes over a varint. For an invalid one, encoding/binary returns the value 0 and an n that is not positive.
func (r *Reader) skip(n int) {
	if n <= 0 {
		r.Fail()
		return
	}
	r.rest = r.rest[n:]
}
