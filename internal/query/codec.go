package query

import (
	"encoding/binary"
	"math"
	"slices"

	"ayder/internal/jsonscan"
)

const (
	tagString = 0xF8 + iota // one that would be read as tagged otherwise
	tagDecimal
	tagDuration
	tagTime
	tagLocalTime
	tagMark = 0xFF
)

// appendValue encodes v without normalizing it.
//
//	kind u8 | Bool u8 / Int, Uint, Float, Time u64 little endian / String, Bytes, JSON uvarint length, bytes
//
// A Time is in nanoseconds. Every node of a cluster has to be able to read this, whatever its version, so values with
// no encoding above are *tagged* Strings: their text, then 0xFF and a tag, neither of which occurs in UTF-8.
func appendValue(b []byte, v Value) []byte {
	switch v.kind {
	case Missing, Null:
		return append(b, byte(v.kind))
	case Bool:
		return append(b, byte(Bool), byte(v.bits))
	case Int, Uint, Float:
		return binary.LittleEndian.AppendUint64(append(b, byte(v.kind)), v.bits)
	case Time:
		if ns, fits := v.nanoseconds(); fits && v.variant != localTime {
			return binary.LittleEndian.AppendUint64(append(b, byte(Time)), uint64(ns))
		}
	case String, Bytes, JSON:
		if v.kind != String || !hasMark(v.text) || !isTagged(v.text) {
			return appendBytes(b, v.kind, v.text)
		}
	}
	return appendTagged(b, v)
}

func appendBytes(b []byte, kind Kind, text []byte) []byte {
	return append(binary.AppendUvarint(append(b, byte(kind)), uint64(len(text))), text...)
}

func appendTagged(b []byte, v Value) []byte {
	from := len(b)
	switch {
	case v.kind == String:
		b = append(append(b, v.text...), tagMark, tagString)
	case v.isNumber():
		b = append(v.appendDigits(b), tagMark, tagDecimal)
	case v.kind == Duration:
		b = append(v.appendDuration(b), tagMark, tagDuration)
	case v.variant == localTime:
		b = append(v.appendTime(b), tagMark, tagLocalTime)
	default:
		b = append(v.appendTime(b), tagMark, tagTime)
	}
	head := [1 + binary.MaxVarintLen64]byte{byte(String)}
	return slices.Insert(b, from, binary.AppendUvarint(head[:1], uint64(len(b)-from))...)
}

func hasMark(text []byte) bool { return len(text) > 2 && text[len(text)-2] == tagMark }

func isTagged(text []byte) bool {
	_, tagged := untag(text)
	return tagged
}

// untag reads the text of a String that appendTagged wrote.
func untag(text []byte) (v Value, tagged bool) {
	if !hasMark(text) {
		return v, false
	}
	text, tag := text[:len(text)-2], text[len(text)-1]
	switch tag {
	case tagString:
		return StringValue(text), hasMark(text)
	case tagDecimal:
		if (text[0] == '-' || text[0]-'0' <= 9) && new(jsonscan.Scanner).Skip(text, 0) == len(text) {
			return decimalValue(text), true
		}
	case tagDuration:
		return parseDuration(text)
	case tagTime:
		return parseShownTime(text)
	case tagLocalTime:
		v, tagged = parseShownTime(text)
		v.variant = localTime
	}
	return v, tagged
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// stateReader decodes saved state. It fails on truncated or invalid input, and then returns zeros.
type stateReader struct {
	left   []byte
	failed bool
}

func (r *stateReader) bytes(n uint64) []byte {
	if n > uint64(len(r.left)) {
		r.failed, r.left = true, nil
		return nil
	}
	b := r.left[:n:n]
	r.left = r.left[n:]
	return b
}

func (r *stateReader) u8() byte {
	if b := r.bytes(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *stateReader) u64() uint64 {
	if b := r.bytes(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (r *stateReader) uvarint() uint64 {
	v, n := binary.Uvarint(r.left)
	r.skip(n)
	return v
}

func (r *stateReader) varint() int64 {
	v, n := binary.Varint(r.left)
	r.skip(n)
	return v
}

// skip passes over what encoding/binary has read; its n is 0 or negative where there is no number.
func (r *stateReader) skip(n int) {
	if n <= 0 {
		r.failed, r.left = true, nil
		return
	}
	r.left = r.left[n:]
}

func (r *stateReader) bool() bool {
	b := r.u8()
	r.failed = r.failed || b > 1
	return b == 1
}

// text is a length and so many bytes, which are not copied.
func (r *stateReader) text() []byte { return r.bytes(r.uvarint()) }

// value reads what appendValue wrote, without copying text.
func (r *stateReader) value() Value {
	v := Value{kind: Kind(r.u8())}
	switch v.kind {
	case Missing, Null:
	case Bool:
		v.bits = uint64(r.u8())
		r.failed = r.failed || v.bits > 1
	case Time:
		v = timeValue(int64(r.u64()))
	case Int:
		v.bits = r.u64()
	case Uint:
		v.bits = r.u64()
		r.failed = r.failed || v.bits <= math.MaxInt64
	case Float:
		v.bits = r.u64()
		r.failed = r.failed || FloatValue(v.Float()).kind != Float
	case String, Bytes, JSON:
		v.text = r.text()
		if inner, tagged := untag(v.text); tagged && v.kind == String {
			v = inner
		}
	default:
		r.failed = true
	}
	if r.failed {
		return Value{}
	}
	return v
}
