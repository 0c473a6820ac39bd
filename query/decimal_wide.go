package query

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/big"
	"math/bits"
	"strconv"
)

// wideDecimal is a number of up to 38 digits: ±(high·2^64 + low) / 10^places. It is for those that are not small, such
// as a double in JSON, which has 16 or 17 digits, and the product of two. Unlike a big.Int, it is
// not allocated.
type wideDecimal struct {
	high, low uint64
	places    int // at most exactDigitsMax
	negative  bool
}

// readWide takes a well-formed number, unless it has an exponent or is too long. It converts eight digits at once.
func readWide(text []byte) (d wideDecimal, ok bool) {
	i := 0
	if text[0] == '-' {
		i, d.negative = 1, true
	}
	if len(text)-i > exactDigitsMax {
		return d, false
	}
	for i < len(text) {
		w := wordAt(text, i) ^ '0'*everyByte
		n := bits.TrailingZeros64(w&(0xf0*everyByte)) / 8
		d = d.times(uint64(powersOfTen[n]), uint64(eightDigits(w<<(64-8*n))))
		i += n
		if n < 8 && i < len(text) {
			if text[i] != '.' {
				return d, false
			}
			i++
			d.places = len(text) - i
		}
	}
	return d, true
}

// wordAt is the eight bytes from i on, with zeros behind the text.
func wordAt(text []byte, i int) uint64 {
	if len(text) < 8 {
		var word [8]byte
		copy(word[:], text[i:])
		return binary.LittleEndian.Uint64(word[:])
	}
	from := min(i, len(text)-8)
	return binary.LittleEndian.Uint64(text[from:]) >> (8 * (i - from) & 63)
}

// times multiplies the digits by a factor, and adds to them. They must not overflow.
func (d wideDecimal) times(factor, plus uint64) wideDecimal {
	high, low := bits.Mul64(d.low, factor)
	low, carry := bits.Add64(low, plus, 0)
	d.high, d.low = d.high*factor+high+carry, low
	return d
}

// wide is an exact number as a wideDecimal, if it has at most 38 digits. Zeros may be at the end of its fraction.
func (v *Value) wide() (d wideDecimal, ok bool) {
	if v.kind == Decimal && v.places == 0 {
		if d, ok = v.hinted(); ok {
			return d, true
		}
		if d, ok = readWide(v.text); ok {
			return d, true
		}
	} else if s, ok := v.small(); ok {
		return s.wide(), true
	}
	var buf digitBuffer
	return v.digits(buf[:0]).wide()
}

// takesHint reports whether d's text is of a Decimal that may have a hint: it is not whole, and no zero at its end
// hides that it fits into a sum.
func (d wideDecimal) takesHint(text []byte) bool {
	return d.places > 0 && (text[len(text)-1] != '0' ||
		(d.places <= sumPlaces && d.high == 0 && d.low%uint64(powersOfTen[d.places]) != 0))
}

// value is the Decimal of d's text, which has more digits than a float64 holds, and takes a hint.
func (d wideDecimal) value(text []byte) Value {
	return Value{kind: Decimal, nanos: d.hint(), bits: math.Float64bits(d.float()), text: text}
}

// hint spares a Decimal from being parsed again. It has the places in its lowest byte, and above them the lowest bits
// of the digits, which are what the nearest float lacks. A Decimal without a hint has 0.
func (d wideDecimal) hint() int32 { return int32(d.low<<8) | int32(d.places) }

func (v *Value) hintedPlaces() int { return int(uint8(v.nanos)) }

// hinted is a Decimal from its float and its hint, if it has one, and up to 18 digits.
func (v *Value) hinted() (d wideDecimal, ok bool) {
	f, places := math.Float64frombits(v.bits), v.hintedPlaces()
	scaled := math.Abs(f) * math.Pow10(places) // off by a few thousand at most
	if v.kind != Decimal || places == 0 || scaled >= 1<<62 {
		return d, false
	}
	n := int64(scaled)
	n += int64((v.nanos - int32(n<<8)) >> 8)
	return wideDecimal{low: uint64(n), places: places, negative: f < 0}, true
}

func (d digits) wide() (w wideDecimal, ok bool) {
	if !d.exact() {
		return w, false
	}
	w.places, w.negative = d.fractionDigits(), d.sign < 0
	for i := range d.point + w.places {
		w = w.times(10, d.at(i))
	}
	return w, true
}

// digits takes d apart, into buf.
func (d wideDecimal) digits(buf []byte) digits {
	const lowDigits = 19
	if d.high == 0 {
		buf = strconv.AppendUint(buf, d.low, 10)
	} else {
		front, back := bits.Div64(d.high, d.low, 1e19)
		var text [lowDigits]byte
		last := strconv.AppendUint(text[:0], back, 10)
		buf = append(appendZeros(strconv.AppendUint(buf, front, 10), lowDigits-len(last)), last...)
	}
	z := digits{1, bytes.TrimRight(buf, "0"), len(buf) - d.places}
	if len(z.text) == 0 {
		return digits{}
	}
	if d.negative {
		z.sign = -1
	}
	return z
}

// isTiny reports whether d has more zeros after its point than are shown without an exponent.
func (d wideDecimal) isTiny() bool {
	return d.places > plainZerosMax && d.isBelow(d.places-plainZerosMax-1)
}

// isBelow reports whether d has at most so many digits.
func (d wideDecimal) isBelow(digits int) bool {
	limit := &widePowers[digits]
	_, borrow := bits.Sub64(d.low, limit.low, 0)
	_, borrow = bits.Sub64(d.high, limit.high, borrow)
	return borrow != 0
}

// wideTextBytes is the space that appendPlain needs: a sign, a point, and digits in five words.
const wideTextBytes = 2 + 5*8

// appendPlain appends a number that has a fraction, with all its places. It converts eight digits at once.
func (d wideDecimal) appendPlain(b []byte) []byte {
	var buf [wideTextBytes]byte
	var word uint64
	at, point := len(buf), len(buf)-d.places
	for high, low := d.high, d.low; high|low != 0 || at >= point; {
		if high == 0 {
			low, word = low/1e8, low%1e8
		} else {
			low, word = bits.Div64(high%1e8, low, 1e8)
			high /= 1e8
		}
		at, word = at-8, spreadDigits(word)
		binary.LittleEndian.PutUint64(buf[at:], word|'0'*everyByte)
	}
	at = min(at+bits.TrailingZeros64(word)/8, point-1)
	if d.negative {
		at--
		buf[at] = '-'
	}
	return append(append(append(b, buf[at:point]...), '.'), buf[point:]...)
}

// float is the nearest float64.
func (d wideDecimal) float() float64 {
	var z longDecimal
	z.words[0], z.words[1] = d.low, d.high
	z.places, z.negative = d.places, d.negative
	return z.float()
}

// longDecimal holds any sum or product of two wideDecimals.
type longDecimal struct {
	words    [4]uint64 // the lowest first
	places   int
	negative bool
}

// widePowers are those of ten.
var widePowers = func() (powers [exactDigitsMax + 1]wideDecimal) {
	powers[0].low = 1
	for i := 1; i < len(powers); i++ {
		powers[i] = powers[i-1].times(10, 0)
	}
	return powers
}()

func (z *longDecimal) setProduct(x, y wideDecimal) {
	h0, w0 := bits.Mul64(x.low, y.low)
	h1, l1 := bits.Mul64(x.low, y.high)
	h2, l2 := bits.Mul64(x.high, y.low)
	w3, l3 := bits.Mul64(x.high, y.high)
	w1, carry := bits.Add64(h0, l1, 0)
	w2, carry := bits.Add64(h1, l3, carry)
	w3 += carry
	z.words[1], carry = bits.Add64(w1, l2, 0)
	z.words[2], carry = bits.Add64(w2, h2, carry)
	z.words[0], z.words[3] = w0, w3+carry
	z.places, z.negative = x.places+y.places, x.negative != y.negative
}

func (z *longDecimal) setSum(x, y wideDecimal) {
	if x.places > y.places {
		x, y = y, x
	}
	z.setProduct(x, widePowers[y.places-x.places])
	z.places = y.places
	other, carry := [4]uint64{y.low, y.high}, uint64(0)
	if x.negative == y.negative {
		for i := range z.words {
			z.words[i], carry = bits.Add64(z.words[i], other[i], carry)
		}
		return
	}
	for i := range z.words {
		z.words[i], carry = bits.Sub64(z.words[i], other[i], carry)
	}
	if carry != 0 { // y was the larger
		z.negative, carry = y.negative, 0
		for i := range z.words {
			z.words[i], carry = bits.Sub64(0, z.words[i], carry)
		}
	}
}

// dropZeros takes them off the end of the fraction.
func (z *longDecimal) dropZeros() {
	// 2^64 is 1 modulo 5. One test for both factors is easier to predict than two.
	for w := &z.words; z.places > 0 && w[0]&1|(w[0]%5+w[1]%5+w[2]%5+w[3]%5)%5 == 0; z.places-- {
		rest := uint64(0)
		for i := len(w) - 1; i >= 0; i-- {
			w[i], rest = bits.Div64(rest, w[i], 10)
		}
	}
}

// wide is z if that has at most 38 digits.
func (z *longDecimal) wide() (d wideDecimal, ok bool) {
	w := &z.words
	d = wideDecimal{w[1], w[0], z.places, z.negative}
	return d, d.isBelow(exactDigitsMax) && w[2]|w[3] == 0 && z.places <= exactDigitsMax
}

// reciprocal is that of a power of ten, rounded down: its first 64 bits times 2^exponent.
type reciprocal struct {
	bits     uint64
	exponent int
	power    *big.Int // itself
}

var reciprocals = func() (all [2*exactDigitsMax + 1]reciprocal) {
	for places := range all {
		power, n := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(places)), nil), new(big.Int)
		shift := 63 + n.Sub(power, big.NewInt(1)).BitLen()
		all[places] = reciprocal{n.Quo(n.Lsh(big.NewInt(1), uint(shift)), power).Uint64(), -shift, power}
	}
	return all
}()

// float is the nearest float64. It multiplies the first 64 bits by a reciprocal, as in Lemire's "Number parsing at a
// gigabyte per second". That is a little too low, which matters only near the middle between two floats.
func (z *longDecimal) float() (f float64) {
	top, next := len(z.words)-1, uint64(0)
	for top > 0 && z.words[top] == 0 {
		top--
	}
	if top > 0 {
		next = z.words[top-1]
	}
	zeros, r := bits.LeadingZeros64(z.words[top]), &reciprocals[z.places]
	product, _ := bits.Mul64(z.words[top]<<zeros|next>>(64-zeros), r.bits) // too low by less than 3
	least := int64(product >> 2)
	if f = float64(least); f == float64(least+2) {
		const bias, fractionBits = 1023, 52
		f *= math.Float64frombits(uint64(64*top-zeros+r.exponent+64+2+bias) << fractionBits)
	} else if least != 0 {
		f = z.floatByDivision()
	}
	if z.negative {
		return -f
	}
	return f
}

func (z *longDecimal) floatByDivision() float64 {
	var digits [8 * len(z.words)]byte
	for i, word := range z.words {
		binary.BigEndian.PutUint64(digits[len(digits)-8*(i+1):], word)
	}
	return roundedQuotient(new(big.Int).SetBytes(digits[:]), reciprocals[z.places].power)
}
