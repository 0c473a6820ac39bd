package query

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
)

const (
	decimalBytesMax = 1000 // a longer number is rounded to a float64
	exponentMax     = 9999 // and so is one with a larger exponent
	plainDigitsMax  = 80   // digits before the point that are shown without an exponent: 256 bits have 78
	floatDigits     = 15   // so many digits always survive a float64
	plainZerosMax   = 5    // after the point that are shown without an exponent

	everyByte = 0x0101010101010101
)

// NumberValue is exactly what a well-formed JSON number says, such as 7, 19.99 or 1999e-2. It keeps text.
func NumberValue(text []byte) Value {
	unsigned, sign := text, int64(1)
	if text[0] == '-' {
		unsigned, sign = text[1:], -1
	}
	if len(unsigned) > floatDigits+1 {
		return longNumber(text)
	}
	var n int64
	places := 0
	for i, c := range unsigned {
		switch {
		case c-'0' <= 9:
			n = n*10 + int64(c-'0')
		case c == '.':
			places = len(unsigned) - i - 1
		default:
			return longNumber(text)
		}
	}
	if places == 0 {
		return IntValue(sign * n)
	}
	// Both are exact as floats, so the quotient is rounded once.
	f := float64(sign*n) / float64(powersOfTen[places])
	return Value{kind: Decimal, places: uint8(places), bits: math.Float64bits(f), text: text}
}

// setShortNumber makes the zero Value v what NumberValue makes of b[from:], if that has no exponent and at most eight
// bytes besides its sign. It converts them as one word, because the end of a loop over digits is hard to predict.
func (v *Value) setShortNumber(b []byte, from int) bool {
	size, sign := len(b)-from, int64(1)
	if b[from] == '-' {
		size, sign = size-1, -1
	}
	if size > 8 || len(b) < 8 {
		return false
	}
	// The digits become 0 to 9, with the last in the highest byte. Then only a point has bit 4, and an e bit 6.
	w := (binary.LittleEndian.Uint64(b[len(b)-8:]) ^ '0'*everyByte) & (math.MaxUint64 << ((64 - 8*size) & 63))
	if w&(0x40*everyByte) != 0 {
		return false
	}
	point := w >> 4 & everyByte
	if point == 0 {
		v.kind, v.bits = Int, uint64(sign*eightDigits(w))
		return true
	}
	whole, fraction := w&(point-1), w&-(point<<8)
	places := point * 0x0706050403020100 >> 56 // the product's highest byte is 7 less the point's index
	f := float64(sign*eightDigits(whole<<8|fraction)) / float64(powersOfTen[places])
	v.kind, v.places = Decimal, uint8(places)
	v.bits, v.text = math.Float64bits(f), b[from:]
	return true
}

// eightDigits converts a digit in each byte, the last in the highest. It joins pairs, then fours, then all.
func eightDigits(w uint64) int64 {
	w = w * (10<<8 + 1) >> 8 & 0x00ff00ff00ff00ff
	w = w * (100<<16 + 1) >> 16 & 0x0000ffff0000ffff
	return int64(w * (10000<<32 + 1) >> 32)
}

// spreadDigits is the reverse of eightDigits.
func spreadDigits(n uint64) uint64 {
	fours := n/10000 | n%10000<<32
	high := fours * 10486 >> 20 & 0x0000007f0000007f // each divided by 100
	pairs := high | (fours-high*100)<<16
	high = pairs * 103 >> 10 & 0x000f000f000f000f // and by 10
	return high | (pairs-high*10)<<8
}

// longNumber is NumberValue for many digits or an exponent.
func longNumber(text []byte) Value {
	switch d, ok := readWide(text); {
	case ok && d.takesHint(text):
		return d.value(text)
	case ok && d.places == 0 && d.high == 0 && !d.negative:
		return UintValue(d.low)
	}
	if len(text) <= decimalBytesMax {
		var buf digitBuffer
		d := readDigits(buf[:0], text)
		if v, ok := d.integer(); ok {
			return v
		}
		if max(d.point, -d.point) <= exponentMax {
			return decimalValue(text)
		}
	}
	return FloatValue(decimalValue(text).Float())
}

func decimalValue(text []byte) Value {
	if d, ok := readWide(text); ok {
		return Value{kind: Decimal, bits: math.Float64bits(d.float()), text: text}
	}
	number := text
	// ParseFloat misplaces a point that follows 800 digits, and cuts long exponents short
	if len(text) > plainDigitsMax {
		d := readDigits(nil, text)
		number = fmt.Appendf(nil, "-0.%se%d", d.text, d.point)
		if d.sign >= 0 {
			number = number[1:]
		}
	}
	f, _ := strconv.ParseFloat(string(number), 64) // out of range it is infinite, which still orders correctly
	return Value{kind: Decimal, bits: math.Float64bits(f), text: text}
}

var powersOfTen = [...]int64{
	1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18,
}

// digits is the number sign · 0.text · 10^point. Equal numbers have equal digits.
type digits struct {
	sign  int    // -1, 0 or 1
	text  []byte // no zero at either end
	point int
}

// digitBuffer keeps the digits of all usual numbers on the stack.
type digitBuffer [plainDigitsMax]byte

// readDigits takes a well-formed number apart, into buf.
func readDigits(buf, number []byte) digits {
	sign := 1
	if number[0] == '-' {
		sign, number = -1, number[1:]
	}
	point := countDigits(number)
	whole, rest := number[:point], number[point:]
	var fraction []byte
	if len(rest) > 0 && rest[0] == '.' {
		n := 1 + countDigits(rest[1:])
		fraction, rest = rest[1:n], rest[n:]
	}
	if len(rest) > 0 {
		point += readExponent(rest[1:])
	}
	significant := bytes.TrimLeft(whole, "0")
	point -= len(whole) - len(significant)
	if len(significant) == 0 {
		all := len(fraction)
		fraction = bytes.TrimLeft(fraction, "0")
		point -= all - len(fraction)
	}
	buf = append(append(buf, significant...), fraction...)
	if len(buf) == 0 {
		return digits{}
	}
	return digits{sign, bytes.TrimRight(buf, "0"), point}
}

// countDigits counts those that text begins with.
func countDigits(text []byte) (n int) {
	for n < len(text) && text[n]-'0' <= 9 {
		n++
	}
	return n
}

func readExponent(text []byte) int {
	n := 0
	for _, c := range text {
		if c >= '0' {
			n = min(n*10+int(c-'0'), math.MaxInt32) // more than the digits of any message make up for
		}
	}
	if text[0] == '-' {
		return -n
	}
	return n
}

// digits takes any number apart, into buf.
func (v Value) digits(buf []byte) digits {
	var text [32]byte
	if v.kind == Float {
		v = wholeFloat(v)
	}
	switch v.kind {
	case Int:
		return readDigits(buf, strconv.AppendInt(text[:0], v.Int(), 10))
	case Uint:
		return readDigits(buf, strconv.AppendUint(text[:0], v.bits, 10))
	case Float:
		return readDigits(buf, strconv.AppendFloat(text[:0], v.Float(), 'e', -1, 64))
	}
	return readDigits(buf, v.text)
}

// at is the i-th digit; there are zeros on both sides of the text.
func (d digits) at(i int) uint64 {
	if i < 0 || i >= len(d.text) {
		return 0
	}
	return uint64(d.text[i] - '0')
}

// integer is d as an Int or Uint, if it is one.
func (d digits) integer() (Value, bool) {
	if d.point < len(d.text) {
		return Value{}, false
	}
	var n uint64
	for i := range d.point {
		if n > (math.MaxUint64-d.at(i))/10 {
			return Value{}, false
		}
		n = n*10 + d.at(i)
	}
	if d.sign < 0 {
		return IntValue(-int64(n)), n <= 1<<63
	}
	return UintValue(n), true
}

// simplest is a Float in place of a Decimal, where that is the same number and is shown the same.
func (v Value) simplest() Value {
	if v.kind != Decimal || math.Abs(v.Float()) >= 1<<53 {
		return v
	}
	if f := FloatValue(v.Float()); v.places > 0 || compareDecimals(v, f) == 0 {
		return f
	}
	return v
}

// compareDecimals orders two numbers of which one or both are Decimals.
//
// A Decimal keeps its text and the nearest float64. Rounding keeps order, so the floats decide nearly every comparison,
// and the digits are compared only when the floats are equal. A Float compared with a Decimal counts as its shortest
// round-trip digits: the double 0.1 equals the decimal 0.1.
func compareDecimals(v, w Value) int {
	if order := cmp.Compare(v.Float(), w.Float()); order != 0 || bytes.Equal(v.text, w.text) {
		return order
	}
	var buf [2]digitBuffer
	a, b := v.digits(buf[0][:0]), w.digits(buf[1][:0])
	if a.sign != b.sign {
		return cmp.Compare(a.sign, b.sign)
	}
	return a.sign * cmp.Or(cmp.Compare(a.point, b.point), bytes.Compare(a.text, b.text))
}

// appendDigits appends a number with all its digits, and an exponent only where it is very large or small.
func (v Value) appendDigits(b []byte) []byte {
	var buf digitBuffer
	return v.digits(buf[:0]).appendTo(b, plainDigitsMax)
}

// appendTo uses an exponent where zeros would have to fill up more than plainMax digits before the point.
func (d digits) appendTo(b []byte, plainMax int) []byte {
	if d.sign < 0 {
		b = append(b, '-')
	}
	exponent := 0
	if d.point < -plainZerosMax || d.point > max(plainMax, len(d.text)) {
		exponent, d.point = d.point-1, 1
	}
	whole := min(max(d.point, 0), len(d.text))
	b = appendZeros(append(b, d.text[:whole]...), d.point-whole)
	if d.point <= 0 {
		b = append(b, '0')
	}
	if whole < len(d.text) {
		b = append(appendZeros(append(b, '.'), -d.point), d.text[whole:]...)
	}
	switch { // as appendFloat writes it
	case exponent > 0:
		return strconv.AppendInt(append(b, "e+"...), int64(exponent), 10)
	case exponent < -9:
		return strconv.AppendInt(append(b, 'e'), int64(exponent), 10)
	case exponent < 0:
		return strconv.AppendInt(append(b, "e-0"...), int64(-exponent), 10)
	}
	return b
}

func appendZeros(b []byte, n int) []byte {
	for range n {
		b = append(b, '0')
	}
	return b
}
