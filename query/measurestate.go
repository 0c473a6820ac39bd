package query

import (
	"encoding/binary"
	"math"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// appendState encodes what op needs.
//
//	count     count uvarint
//	sum, avg  count uvarint | high zigzag | low u64 | fractions u8; 1: sum f64, rest f64
//	min, max  best value
//
// The rounding remainder is saved too, so a restored sum gives the same last digit as one that was never saved.
func (a *accumulator) appendState(b []byte, op measureOp) []byte {
	switch op {
	case measureCount:
		return binary.AppendUvarint(b, a.count)
	case measureMin, measureMax:
		return appendValue(b, a.best)
	}
	b = binary.AppendUvarint(b, a.count)
	a.align()
	b = binary.AppendVarint(b, a.high)
	b = binary.LittleEndian.AppendUint64(b, a.low)
	sum, rest := a.sum, a.rest
	if !a.floats {
		if fits := a.high == 0 || a.high == int64(a.low)>>63; fits && a.fraction == 0 && !a.seconds {
			return appendBool(b, false)
		}
		sum, rest = packFraction(a.fraction, a.seconds)
	}
	b = binary.LittleEndian.AppendUint64(appendBool(b, true), math.Float64bits(sum))
	return binary.LittleEndian.AppendUint64(b, math.Float64bits(rest))
}

// savedBytes is the size of the state of a sum, at most.
func (t *tally) savedBytes() int {
	n := uvarintBytes(t.count) + varintBytes(t.high) + 8 + 1
	if t.floats || t.fraction != 0 || t.seconds || (t.high != 0 && t.high != int64(t.low)>>63) {
		n += 1 + 2*8 // high may change by one when it is aligned
	}
	return n
}

// savedBytes is the size of the state of min or max with its arrival, at most.
func (e *extreme) savedBytes() int { return uvarintBytes(e.arrival) + e.best.savedBytes() }

// savedBytes is what appendValue makes of a value that is as it is stored, at most.
func (v *Value) savedBytes() int {
	if v.kind >= Int && v.kind <= Float {
		return 1 + 8
	}
	if text := len(v.text); text > 0 {
		return 1 + uvarintBytes(uint64(text+2)) + text + 2 // it may be tagged
	}
	var buf [64]byte
	return len(appendValue(buf[:0], *v))
}

// asStored is v as it will be after a restart, so that it takes the same memory then. The digits of a Decimal replace
// those in buf.
func (v Value) asStored(buf *[]byte) Value {
	if v.kind == Decimal {
		*buf = v.appendDigits((*buf)[:0])
		v.text, v.places = *buf, 0
	}
	if v.variant == zoneless {
		v.variant = 0
	}
	return v
}

// copiedInto is v in memory of its own. own is the text of a value that it replaces, which is used again if both are
// short.
func (v Value) copiedInto(own []byte) Value {
	switch {
	case v.text == nil:
	case len(v.text) > ownTextMax || cap(own) > ownTextMax: // other measures may have a long one, too
		v.text = append([]byte(nil), v.text...)
	default:
		v.text = append(own[:0], v.text...)
	}
	return v
}

// secondsBit is above every fraction.
const secondsBit = 1 << 60

// packFraction stores an exact fraction in a form that older, float-only versions can read. sum is the rounded
// fraction, and the bits of rest are its digits, which are negligible as a float: under 10^-150. The sign bit of rest
// is set, so it is never a plain 0. Integer sums beyond 64 bits are also stored with a fraction, because those versions
// would otherwise fail.
func packFraction(fraction int64, seconds bool) (sum, rest float64) {
	bits := uint64(max(fraction, -fraction))
	if seconds {
		bits |= secondsBit
	}
	return float64(fraction) / fractionOne, -math.Float64frombits(bits)
}

// unpackFraction makes the sum exact again if its floats are what packFraction gives.
func (t *total) unpackFraction() {
	bits := math.Float64bits(t.rest)
	fraction, seconds := int64(bits%secondsBit%fractionOne), bits&secondsBit != 0
	if t.sum < 0 {
		fraction = -fraction
	}
	if sum, rest := packFraction(fraction, seconds); sum == t.sum && math.Float64bits(rest) == bits {
		*t = total{high: t.high, low: t.low, fraction: fraction, seconds: seconds}
	}
}

// restore reads what appendState wrote.
func (a *accumulator) restore(r *codec.Reader, scan *jsonscan.Scanner, op measureOp) {
	switch op {
	case measureCount:
		a.count = r.Uvarint()
		return
	case measureMin, measureMax:
		a.best = readCheckedValue(r, scan).clone()
		r.Require(a.best.kind != Null)
		return
	}
	a.count = r.Uvarint()
	a.high = r.Varint()
	a.low = r.Uint64()
	a.floats = r.Bool()
	if a.floats {
		a.sum, a.rest = math.Float64frombits(r.Uint64()), math.Float64frombits(r.Uint64())
		a.unpackFraction()
	}
}

// readCheckedValue is readValue, and also requires an array, an object or a decimal to be valid JSON.
func readCheckedValue(r *codec.Reader, scan *jsonscan.Scanner) Value {
	v := readValue(r)
	if v.kind == JSON && (len(v.text) == 0 || (v.text[0] != '[' && v.text[0] != '{') || !scan.Valid(v.text)) {
		r.Fail()
	}
	r.Require(v.kind != Decimal || (v.places <= floatDigits && isNumberText(v.text)))
	if r.Failed() {
		return Value{}
	}
	return v
}
