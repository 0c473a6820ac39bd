package query

import (
	"math"
	"math/big"
	"math/bits"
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
	case v.kind == Decimal && len(v.text) < len(powersOfTen): // such as one that was stored
		w, ok := readWide(v.text)
		return w.small(), ok
	}
	return d, false
}

// apply calculates x op y, unless that overflows or divides by 0.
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
	case y.n == 0:
		return z, false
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

// calculateSmall sets result to v op w, if they and it are small. It writes in place, since copying a Value takes as
// long as the calculation.
func (c *calculator) calculateSmall(result *Value, op byte, v, w *Value) bool {
	x, y := smallDecimal{n: int64(v.bits)}, smallDecimal{n: int64(w.bits)}
	ok := op != '/'
	if ok && v.kind != Int {
		x, ok = v.small()
	}
	if ok && w.kind != Int {
		y, ok = w.small()
	}
	if ok {
		x, ok = x.apply(op, y)
	}
	if ok {
		c.setSmall(result, x)
	}
	return ok
}

func (c *calculator) smallValue(d smallDecimal) (v Value) {
	c.setSmall(&v, d)
	return v
}

// setSmall keeps zeros at the end of the fraction, which CAST to text shows.
func (c *calculator) setSmall(v *Value, d smallDecimal) {
	*v = Value{}
	if d.places == 0 {
		v.kind, v.bits = Int, uint64(d.n)
		return
	}
	w := d.wide()
	text := c.plainText(w)
	switch {
	case len(text) > len("-.")+floatDigits && w.takesHint(text):
		*v = w.value(text)
	case len(text) > floatDigits+1:
		*v = NumberValue(text)
	default:
		v.kind, v.places = Decimal, uint8(d.places)
		v.bits, v.text = math.Float64bits(float64(d.n)/float64(powersOfTen[d.places])), text // as NumberValue would
	}
}

func (d smallDecimal) wide() wideDecimal {
	return wideDecimal{low: uint64(max(d.n, -d.n)), places: d.places, negative: d.n < 0}
}

// small is for up to 18 digits.
func (d wideDecimal) small() smallDecimal {
	if d.negative {
		return smallDecimal{-int64(d.low), d.places}
	}
	return smallDecimal{int64(d.low), d.places}
}

// plainText writes a number that has a fraction, without an exponent.
func (c *calculator) plainText(d wideDecimal) []byte {
	return c.keep(d.appendPlain(c.grow(c.texts, wideTextBytes)))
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
	if op == '%' || op == integerDivision {
		return c.divideWide(op, v, w)
	}
	x, xFits := v.wide()
	y, yFits := w.wide()
	if !xFits || !yFits {
		return unfit, false
	}
	var z longDecimal
	if op == '*' {
		z.setProduct(x, y)
	} else {
		y.negative = y.negative != (op == '-')
		z.setSum(x, y)
	}
	z.dropZeros()
	d, isExact := z.wide()
	if !isExact {
		return finite(z.float()), true
	}
	return c.wideValue(d), true
}

// wideValue is d, whose fraction does not end in 0.
func (c *calculator) wideValue(d wideDecimal) Value {
	var text []byte
	if d.places > 0 && !d.isTiny() {
		text = c.plainText(d)
	} else {
		var buf digitBuffer
		text = c.keep(d.digits(buf[:0]).appendTo(c.texts, exactDigitsMax))
	}
	if d.places > 0 && len(text) > len("-.")+floatDigits {
		return d.value(text)
	}
	return NumberValue(text)
}

// divideWide is calculateWide for % and //.
func (c *calculator) divideWide(op byte, v, w *Value) (Value, bool) {
	var buf [2]digitBuffer
	a, b := v.digits(buf[0][:0]), w.digits(buf[1][:0])
	if !a.exact() || !b.exact() {
		return unfit, false
	}
	places := max(a.fractionDigits(), b.fractionDigits())
	x, y := a.scaled(&c.wide[0], places), b.scaled(&c.wide[1], places)
	if op == '%' {
		x.Rem(x, y)
	} else {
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
