package query

import (
	"math"
	"math/big"
	"math/bits"
	"strconv"
)

const (
	sumDigits   = 38
	sumPlaces   = 18
	fractionOne = 1e18
	highMax     = 9e18 // leaves space for more 64-bit numbers than a stream can have
)

// total is a sum. The zero value is 0.
//
// Integers, decimals and durations are added exactly, with 38 digits before the point and 18 after it. A binary float,
// or a number that needs more digits, makes the result a float64. Those are added with Neumaier's compensation
// ("Rundungsfehleranalyse einiger Verfahren zur Summation endlicher Summen", 1974), so that the error does not grow
// with the number of messages.
type total struct {
	high      int64 // the whole part is high·2^64 + low
	low       uint64
	fraction  int64   // in parts of fractionOne, and less than that; of either sign; 0 once there are floats
	sum, rest float64 // of floats, and what rounding took from it
	floats    bool    // the sum is not exact
	seconds   bool    // it is a duration
}

// summable reports whether v counts in a sum or an average.
func (v *Value) summable() bool { return natures[v.kind] == natures[Int] || v.kind == Duration }

// addValue adds a value that is summable.
func (t *total) addValue(v *Value) {
	switch {
	case v.kind == Int:
		t.addInt(int64(v.bits))
	case v.kind == Uint:
		t.addWhole(0, v.bits)
	case v.kind == Duration:
		t.seconds = true
		t.addInt(v.Int())
		t.addFraction(int64(v.nanos) * 1e9)
	case v.kind == Float:
		t.addRounded(math.Float64frombits(v.bits))
	case v.places > 0: // so few digits that the float gives them back
		f := math.Float64frombits(v.bits)
		whole, scale := int64(f), powersOfTen[v.places]
		t.addInt(whole)
		t.addFraction((int64(math.RoundToEven(f*float64(scale))) - whole*scale) * powersOfTen[sumPlaces-v.places])
	default:
		t.addDecimal(v)
	}
}

// addDecimal takes a shorter way than addDigits for the usual numbers, and for those with too many places.
func (t *total) addDecimal(v *Value) {
	if v.hintedPlaces() > sumPlaces {
		t.addRounded(v.nearestFloat())
		return
	}
	d, ok := v.wide()
	if !ok || d.places > sumPlaces || d.high >= uint64(powersOfTen[d.places]) {
		t.addDigits(v)
		return
	}
	whole, fraction := bits.Div64(d.high, d.low, uint64(powersOfTen[d.places]))
	u := total{low: whole, fraction: int64(fraction) * powersOfTen[sumPlaces-d.places]}
	if d.negative {
		u.negate()
	}
	t.addTotal(&u)
}

func (t *total) addDigits(v *Value) {
	var buf digitBuffer
	d := v.digits(buf[:0])
	if d.point > sumDigits || len(d.text)-d.point > sumPlaces {
		t.addRounded(v.Float())
		return
	}
	var u total
	for i := range d.point {
		carry, low := bits.Mul64(u.low, 10)
		u.high, u.low = u.high*10+int64(carry), low
		u.addWhole(0, d.at(i))
	}
	for i := max(d.point, 0); i < len(d.text); i++ {
		u.fraction += int64(d.at(i)) * powersOfTen[sumPlaces-1-(i-d.point)]
	}
	if d.sign < 0 {
		u.negate()
	}
	t.addTotal(&u)
}

func (t *total) addTotal(u *total) {
	u.align() // as it is after a restart, or rounding would depend on restarts
	if math.Abs(float64(t.high)+float64(u.high)) > highMax {
		t.addRounded(u.float())
		return
	}
	t.addWhole(u.high, u.low)
	t.addFraction(u.fraction)
	if u.floats {
		t.addRounded(u.sum)
		t.rest += u.rest
	}
	t.seconds = t.seconds || u.seconds
}

func (t *total) addInt(i int64) { t.addWhole(i>>63, uint64(i)) }

func (t *total) addWhole(high int64, low uint64) {
	var carry uint64
	t.low, carry = bits.Add64(t.low, low, 0)
	t.high += high + int64(carry)
}

func (t *total) addFraction(parts int64) {
	if t.floats {
		t.addFloat(float64(parts) / fractionOne)
		return
	}
	parts += t.fraction
	t.addInt(parts / fractionOne)
	t.fraction = parts % fractionOne
}

// addRounded adds f, after which the sum is not exact.
func (t *total) addRounded(f float64) {
	if !t.floats {
		t.align()
		t.floats = true
		t.sum = float64(t.fraction) / fractionOne
		t.fraction = 0
	}
	t.addFloat(f)
}

func (t *total) addFloat(f float64) {
	sum := t.sum + f
	if math.Abs(t.sum) >= math.Abs(f) {
		t.rest += (t.sum - sum) + f
	} else {
		t.rest += (f - sum) + t.sum
	}
	t.sum = sum
}

// align gives the fraction the sign of the whole part, so that equal sums have equal parts.
func (t *total) align() {
	switch {
	case t.fraction > 0 && t.high < 0:
		t.addInt(1)
		t.fraction -= fractionOne
	case t.fraction < 0 && (t.high > 0 || (t.high == 0 && t.low > 0)):
		t.addInt(-1)
		t.fraction += fractionOne
	}
}

// negate is for exact sums.
func (t *total) negate() {
	t.high = ^t.high
	t.low = ^t.low
	t.fraction = -t.fraction
	t.addInt(1)
}

// float is the sum as float64. A long whole part is added in pieces, so that little is lost to rounding.
func (t total) float() float64 {
	t.addRounded(0)
	if t.high == int64(t.low)>>63 && math.Abs(float64(int64(t.low))) < 1<<53 {
		t.addFloat(float64(int64(t.low))) // in pieces, -1 is -2^64 + …, which would swamp a small rest
		return t.sum + t.rest
	}
	t.addFloat(math.Ldexp(float64(t.high), 64))
	t.addFloat(float64(t.low &^ 0x7FF))
	t.addFloat(float64(t.low & 0x7FF))
	return t.sum + t.rest
}

func (t *total) whole() *big.Int {
	n := new(big.Int).Lsh(big.NewInt(t.high), 64)
	return n.Add(n, new(big.Int).SetUint64(t.low))
}

// isExactNumber reports whether the sum is neither rounded nor a duration.
func (t *total) isExactNumber() bool { return !t.floats && !t.seconds }

// exact returns a sum that is an exact number. The digits of a Decimal replace those in buf.
func (t *total) exact(buf *[]byte) Value {
	if t.fraction == 0 && t.high == int64(t.low)>>63 {
		return IntValue(int64(t.low))
	}
	*buf = t.appendExact((*buf)[:0])
	return NumberValue(*buf)
}

// quotient is the sum divided by n, as a Float or a Duration. If those cannot hold it, it is null and fits is false.
func (t *total) quotient(n uint64) (v Value, fits bool) {
	if t.floats {
		v = FloatValue(t.float() / float64(n))
		return v, v.kind == Float
	}
	if f, ok := t.smallQuotient(n); ok {
		return FloatValue(f), true
	}
	one := big.NewInt(fractionOne)
	parts, divisor := t.whole(), new(big.Int).SetUint64(n)
	parts.Mul(parts, one).Add(parts, big.NewInt(t.fraction))
	if t.seconds {
		seconds, rest := parts.Quo(parts, divisor).QuoRem(parts, one, new(big.Int))
		if !seconds.IsInt64() {
			return NullValue(), false
		}
		return DurationValue(seconds.Int64(), rest.Int64()/1e9), true
	}
	return FloatValue(roundedQuotient(parts, divisor.Mul(divisor, one))), true
}

// roundedQuotient rounds once.
func roundedQuotient(dividend, divisor *big.Int) float64 {
	var x, y, quotient big.Float
	f, _ := quotient.SetPrec(53).Quo(x.SetInt(dividend), y.SetInt(divisor)).Float64()
	return f
}

// smallQuotient divides an exact number by n, if a power of ten makes both of them integers that a float64 holds. The
// quotient is then rounded once.
func (t *total) smallQuotient(n uint64) (f float64, ok bool) {
	whole := int64(t.low)
	if t.seconds || t.high != whole>>63 {
		return 0, false
	}
	places := 0
	for t.fraction%powersOfTen[sumPlaces-places] != 0 {
		places++
	}
	scale := powersOfTen[places]
	if most := 1<<53/scale - 1; whole > most || whole < -most || n > uint64(max(most, 0)) {
		return 0, false
	}
	return float64(whole*scale+t.fraction/powersOfTen[sumPlaces-places]) / float64(int64(n)*scale), true
}

func (t total) appendExact(b []byte) []byte {
	t.align()
	if t.high < 0 || t.fraction < 0 {
		b = append(b, '-')
		t.negate()
	}
	if t.high == 0 {
		b = strconv.AppendUint(b, t.low, 10)
	} else {
		b = t.whole().Append(b, 10)
	}
	return appendFraction(b, t.fraction, fractionOne)
}
