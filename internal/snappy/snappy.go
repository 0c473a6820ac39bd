// Package snappy is Snappy's block format for the Go library, which may import only the standard library. That has
// gzip, which would take several times as long as all else that a producer does.
//
// A block is its expanded size as a varint, and then elements. Each is literal bytes, or a copy of earlier output.
package snappy

import (
	"encoding/binary"
	"errors"
	"math/bits"
	"slices"
	"sync"
)

// The kinds of elements, in the low two bits of their first byte. A copy is named by the size of its distance.
const (
	literal = iota
	copy1
	copy2
	copy4
)

const (
	tableBits = 14
	ratioMax  = 22 // three bytes stand for at most 64
)

// ErrCorrupt is the error for anything but one whole block.
var ErrCorrupt = errors.New("corrupt Snappy data")

// table has the low 16 bits of the position at which each hash was last seen.
type table [1 << tableBits]uint16

var tables = sync.Pool{New: func() any { return new(table) }}

func load(b []byte, at int) uint64 { return binary.LittleEndian.Uint64(b[at : at+8 : len(b)]) }

func load32(b []byte, at int) uint32 { return binary.LittleEndian.Uint32(b[at : at+4 : len(b)]) }

// hash takes six bytes. Shorter matches save little, and displace better ones.
func hash(word uint64) uint64 { return word << 16 * 0x9e3779b185ebca87 >> (64 - tableBits) }

// Encode appends the block for src, which must be smaller than 4 GiB.
func Encode(dst, src []byte) []byte {
	seen := tables.Get().(*table)
	defer tables.Put(seen)
	clear(seen[:])
	dst = binary.AppendUvarint(dst, uint64(len(src)))
	for done := 0; ; {
		at, distance := seen.nextMatch(src, done)
		if distance == 0 {
			return appendLiteral(dst, src[done:])
		}
		end := matchEnd(src, at+4, distance)
		for at > max(done, distance) && src[at-1] == src[at-1-distance] {
			at--
		}
		dst = appendCopy(appendLiteral(dst, src[done:at]), distance, end-at)
		done = end
	}
}

// nextMatch finds four bytes that repeat earlier ones, or returns no distance. Its steps grow, to pass quickly over
// what does not compress. They grow slowly, because later messages repeat parts of a block's first, which is all new.
func (seen *table) nextMatch(src []byte, from int) (at, distance int) {
	for at = from; at+8 <= len(src); at += 3 + (at-from)>>6 {
		word := load(src, at)
		toA := seen.replace(word, at) // Three at a time, so that their loads overlap.
		toB := seen.replace(word>>8, at+1)
		toC := seen.replace(word>>16, at+2)
		switch {
		case load32(src, at-toA) == uint32(word) && toA != 0:
			return at, toA
		case load32(src, at+1-toB) == uint32(word>>8) && toB != 0:
			return at + 1, toB
		case load32(src, at+2-toC) == uint32(word>>16) && toC != 0:
			return at + 2, toC
		}
	}
	return 0, 0
}

// replace notes where a word is, and returns the distance to the last one with its hash.
func (seen *table) replace(word uint64, at int) int {
	slot := &seen[hash(word)]
	distance := uint16(at) - *slot
	*slot = uint16(at)
	return int(distance)
}

// matchEnd returns where src stops repeating what is so far before it. It leaves the last few bytes alone.
func matchEnd(src []byte, at, distance int) int {
	for ; at+8 <= len(src); at += 8 {
		if differs := load(src, at) ^ load(src, at-distance); differs != 0 {
			return at + bits.TrailingZeros64(differs)/8
		}
	}
	return at
}

func appendLiteral(dst, text []byte) []byte {
	switch n := len(text) - 1; {
	case n < 0:
		return dst
	case n < 60:
		dst = append(dst, byte(n<<2))
	case n < 256:
		dst = append(dst, 60<<2, byte(n))
	default:
		dst = binary.LittleEndian.AppendUint32(append(dst, 63<<2), uint32(n))
	}
	return append(dst, text...)
}

func appendCopy(dst []byte, distance, size int) []byte {
	for ; size > 64; size -= 64 {
		dst = append(dst, 63<<2|copy2, byte(distance), byte(distance>>8))
	}
	if size >= 4 && size < 12 && distance < 1<<11 {
		return append(dst, byte(distance>>8<<5|(size-4)<<2|copy1), byte(distance))
	}
	return append(dst, byte((size-1)<<2|copy2), byte(distance), byte(distance>>8))
}

// Decode expands a block of at most limit bytes. It overwrites buf if that has the capacity.
func Decode(buf, block []byte, limit int) ([]byte, error) {
	return DecodeWith(decodeShort, buf, block, limit)
}

// moveBytes are moved for each short element, whatever its size, which is faster than a call of copy.
const moveBytes = 64

// decodeShort is a Shortcut. It stops near either end, and before an element that is invalid or rare: a long literal, a
// copy of its own output, or one with four bytes of distance.
func decodeShort(out []byte, at int, src []byte) (_ int, rest []byte) {
	for len(src) > 1+moveBytes && at+moveBytes <= len(out) {
		tag := int(src[0])
		head, size := 3, tag>>2+1
		distance := int(src[1]) | int(src[2])<<8
		if tag&3 == copy1 {
			head, size = 2, tag>>2&7+4
			distance = tag>>5<<8 | int(src[1])
		}
		var from *[moveBytes]byte
		if tag&3 == literal && size <= 60 {
			head, from = 1+size, (*[moveBytes]byte)(src[1:])
		} else if (tag+1)&3 > 1 && size <= distance && distance <= at {
			from = (*[moveBytes]byte)(out[at-distance:])
		} else {
			break
		}
		moved := *from
		*(*[moveBytes]byte)(out[at:]) = moved
		at, src = at+size, src[head:]
	}
	return at, src
}

// Shortcut decodes any number of valid elements of src to out[at:], but not the last one, and returns where it has
// stopped in both. It may overwrite the rest of out.
type Shortcut func(out []byte, at int, src []byte) (_ int, rest []byte)

// DecodeWith is Decode, but decodes only the elements at which a shortcut stops.
func DecodeWith(shortcut Shortcut, buf, block []byte, limit int) ([]byte, error) {
	whole, n := binary.Uvarint(block)
	if n <= 0 || n > binary.MaxVarintLen32 || whole > uint64(limit) || whole > ratioMax*uint64(len(block)) {
		return nil, ErrCorrupt
	}
	out, at := slices.Grow(buf[:0], int(whole))[:whole], 0
	for src := block[n:]; len(src) > 0; {
		at, src = shortcut(out, at, src)
		head, size, distance := element(src)
		if head == 0 || size > len(out)-at || distance > at {
			return nil, ErrCorrupt
		}
		src = src[head:]
		if distance == 0 {
			at += copy(out[at:], src[:size])
			src = src[size:]
			continue
		}
		for from, end := at-distance, at+size; at < end; { // A copy may overlap its own output.
			at += copy(out[at:end], out[from:at])
		}
	}
	if at != len(out) {
		return nil, ErrCorrupt
	}
	return out, nil
}

// element reads the head of the first element. A literal has no distance. head is 0 if the element is invalid.
func element(src []byte) (head, size, distance int) {
	var word uint64
	if len(src) >= 8 {
		word = load(src, 0)
	} else {
		var padded [8]byte
		copy(padded[:], src)
		word = load(padded[:], 0)
	}
	size = int(byte(word)>>2) + 1
	switch word & 3 {
	case literal:
		if head = 1 + max(0, size-60); head > 1 {
			size = int(word>>8&(1<<(8*head-8)-1)) + 1
		}
		if size <= 0 || size > len(src)-head {
			return 0, 0, 0
		}
		return head, size, 0
	case copy1:
		head, size = 2, int(word>>2&7)+4
		distance = int(word&0xe0<<3 | word>>8&0xff)
	case copy2:
		head, distance = 3, int(uint16(word>>8))
	case copy4:
		head, distance = 5, int(uint32(word>>8))
	}
	if distance <= 0 || head > len(src) {
		return 0, 0, 0
	}
	return head, size, distance
}
