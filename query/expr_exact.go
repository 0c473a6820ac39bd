package query

import (
	"math"
	"math/big"
	"math/bits"
	"slices"
	"strconv"
)

const (
	exactDigitsMax = 38  // of an exact result; one with more is a double
	wideWork       = 500 // what a calculation with big integers costs, in bytes that could have been read instead
)

// smallDecimal is the number n / 10^places. Arithmetic on it does not allocate.
type smallDecimal struct {
	n      int64
	places int
}

// small is an exact number as a smallDecimal, if it has few enough digits.
func (v *Value) small() (d smallDecimal, ok bool) {
	switch {
	case v.kind == Int:
		return smallDecimal{int64(v.bits), 0}, true
	case v.kind == Decimal && v.places > 0: // so few digits that the float gives them back
		scaled := math.Float64frombits(v.bits) * float64(powersOfTen[v.places])
		return smallDecimal{int64(math.RoundToEven(scaled)), int(v.places)}, true
	}
	return d, false
}

// apply calculates x op y, unless that overflows. A divisor is not 0.
func (x smallDecimal) apply(op byte, y smallDecimal) (z smallDecimal, ok bool) {
	if op == '*' {
		z.n, ok = multiplyInts(x.n, y.n)
		z.places = x.places + y.places
		return z, ok && z.places < len(powersOfTen)
	}
	z.places, ok = max(x.places, y.places), true
	if x.places < y.places {
		x.n, ok = multiplyInts(x.n, powersOfTen[y.places-x.places])
	} else if x.places > y.places {
		y.n, ok = multiplyInts(y.n, powersOfTen[x.places-y.places])
	}
	switch {
	case !ok:
		return z, false
	case op == '+':
		z.n = x.n + y.n
		return z, (z.n > x.n) == (y.n > 0)
	case op == '-':
		z.n = x.n - y.n
		return z, (z.n < x.n) == (y.n > 0)
	case op == '%':
		z.n = x.n % y.n
		return z, true
	}
	return smallDecimal{n: x.n / y.n}, x.n != math.MinInt64
}

func multiplyInts(x, y int64) (product int64, ok bool) {
	high, low := bits.Mul64(uint64(x), uint64(y))
	return int64(low), int64(high)-(x>>63&y)-(y>>63&x) == int64(low)>>63
}

// smallValue keeps zeros at the end of the fraction, which CAST to text shows.
func (c *calculator) smallValue(d smallDecimal) Value {
	if d.places == 0 {
		return IntValue(d.n)
	}
	text := c.keep(withPoint(strconv.AppendInt(c.texts, d.n, 10), len(c.texts), d.places))
	if len(text) > floatDigits+1 {
		return NumberValue(text)
	}
	f := float64(d.n) / float64(powersOfTen[d.places]) // as NumberValue would find it
	return Value{kind: Decimal, places: uint8(d.places), bits: math.Float64bits(f), text: text}
}

// withPoint puts a point before the last digits of the integer b[from:].
func withPoint(b []byte, from, places int) []byte {
	if places == 0 {
		return b
	}
	if b[from] == '-' {
		from++
	}
	for len(b)-from <= places {
		b = slices.Insert(b, from, '0')
	}
	b = append(b, 0)
	point := len(b) - 1 - places
	copy(b[point+1:], b[point:])
	b[point] = '.'
	return b
}

// exact reports whether d has at most 38 digits, with the zeros between them and the point.
func (d digits) exact() bool { return max(d.point, 0)+d.fractionDigits() <= exactDigitsMax }

func (d digits) fractionDigits() int { return max(len(d.text)-d.point, 0) }

// scaled sets n to d·10^places, without what is left after the point.
func (d digits) scaled(n *big.Int, places int) *big.Int {
	var factor, part big.Int
	n.SetInt64(0)
	for i, end := 0, d.point+places; i < end; {
		count, chunk := min(end-i, len(powersOfTen)-1), uint64(0)
		for range count {
			chunk = chunk*10 + d.at(i)
			i++
		}
		n.Add(n.Mul(n, factor.SetInt64(powersOfTen[count])), part.SetUint64(chunk))
	}
	if d.sign < 0 {
		n.Neg(n)
	}
	return n
}

// calculateWide is for exact numbers that are not small. It fails if an operand has more than 38 digits.
func (c *calculator) calculateWide(op byte, v, w *Value) (Value, bool) {
	c.looked += wideWork
	var buf [2]digitBuffer
	a, b := v.digits(buf[0][:0]), w.digits(buf[1][:0])
	if !a.exact() || !b.exact() {
		return unfit, false
	}
	places := max(a.fractionDigits(), b.fractionDigits())
	x, y := a.scaled(&c.wide[0], places), b.scaled(&c.wide[1], places)
	switch op {
	case '+':
		x.Add(x, y)
	case '-':
		x.Sub(x, y)
	case '*':
		x.Mul(x, y)
		places *= 2
	case '%':
		x.Rem(x, y)
	default:
		x.Quo(x, y)
		places = 0
	}
	var text [4 * exactDigitsMax]byte
	z := readDigits(buf[0][:0], x.Append(text[:0], 10))
	if z.sign != 0 {
		z.point -= places
	}
	return c.digitsValue(z), true
}

// digitsValue is d exactly if it has at most 38 digits, else the nearest double.
func (c *calculator) digitsValue(d digits) Value {
	v := NumberValue(c.keep(d.appendTo(c.texts, exactDigitsMax)))
	if !d.exact() {
		return finite(v.nearestFloat())
	}
	return v
}
