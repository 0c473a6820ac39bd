package query

import (
	"encoding/binary"
	"math"
)

// appendGroupKey encodes v, of which an array or object is canonical.
func appendGroupKey(b []byte, v Value) []byte {
	switch v.kind {
	case Missing:
		v.kind = Null
	case Float, Decimal:
		if v = v.simplest(); v.kind == Float {
			v = wholeFloat(v)
		}
		if v.isLarge() {
			return appendTagged(b, v)
		}
	}
	return appendValue(b, v)
}

// appendKey is appendGroupKey for any value. It takes the shortest way for the most common ones.
func (c *canonicalizer) appendKey(b []byte, v *Value) []byte {
	switch {
	case v.kind == Int:
		return binary.LittleEndian.AppendUint64(append(b, byte(Int)), v.bits)
	case v.kind == String && len(v.text) < 0x80 && !hasMark(v.text):
		return append(append(b, byte(String), byte(len(v.text))), v.text...)
	case v.kind == JSON:
		return appendBytes(b, JSON, c.of(v.text))
	}
	return appendGroupKey(b, *v)
}

// appendKey encodes v for a join, whose sides may have different formats: a local time matches the same time in UTC,
// and a duration matches its text.
//
// In keys, equal values are equal bytes. A missing value is null. A number takes the first form that represents it
// exactly: a 64-bit integer, a float64 (but not a large one, see appendFormerKey), its digits. So a group of 1 and 1.0
// is shown as 1.
func appendKey(b []byte, v Value) []byte {
	if v.kind == Time || v.kind == Duration {
		return appendFormerKey(b, v)
	}
	return appendGroupKey(b, v)
}

// appendFormerKey encodes v as versions without tags did, which rounded large numbers, widened 32-bit floats, and took
// arrays and objects by their text. A pipeline that was upgraded may still have open windows and waiting messages under
// such keys. Today no key is a large Float, so one that is rounded cannot be taken for one that is exact.
func appendFormerKey(b []byte, v Value) []byte {
	var buf [timeBytesMax]byte
	switch _, fits := v.nanoseconds(); {
	case v.kind == Time && fits:
		v.variant = 0
	case v.kind == Time:
		return appendBytes(b, String, TimeAt(v.Int(), int64(v.nanos)).appendTime(buf[:0]))
	case v.kind == Duration:
		return appendBytes(b, String, v.appendDuration(buf[:0]))
	case v.variant == narrowFloat:
		return appendValue(b, wholeFloat(FloatValue(float64(float32(v.Float())))))
	case v.isLarge() && !math.IsInf(v.Float(), 0):
		return appendValue(b, FloatValue(v.Float()))
	}
	return appendGroupKey(b, v)
}

// hasFormerKey is false where appendFormerKey is sure to give today's key.
func (v *Value) hasFormerKey() bool { return v.kind >= Float && v.kind != String }

// isLarge reports whether v is a number that is beyond 64-bit integers, even when rounded.
func (v Value) isLarge() bool {
	return (v.kind == Float || v.kind == Decimal) && (v.Float() < -1<<63 || v.Float() >= 1<<64)
}

// wholeFloat makes a Float a whole number if it is one of 64 bits.
func wholeFloat(v Value) Value {
	f := v.Float()
	switch {
	case f != math.Trunc(f) || v.isLarge():
		return v
	case f < 1<<63:
		return IntValue(int64(f))
	}
	return UintValue(uint64(f))
}

// appendStoredKey encodes a value that was read from a key again. It gives other bytes if no version wrote that key.
func appendStoredKey(b []byte, v Value) []byte {
	if v.kind == Float {
		return appendFormerKey(b, v)
	}
	return appendGroupKey(b, v)
}
