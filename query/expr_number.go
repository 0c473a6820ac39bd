package query

import (
	"bytes"
	"cmp"
	"math"

	"ayder/internal/portablemath"
)

// seriesWork is what a logarithm or a sine costs, in bytes that could have been read instead.
const seriesWork = 200

func ofDouble(f func(float64) float64) *function {
	return &function{takes: "n", eval: func(c *calculator, args []Value) Value {
		c.looked += seriesWork
		return finite(f(args[0].Float()))
	}}
}

func ofDoubles(f func(x, y float64) float64) *function {
	return &function{takes: "nn", eval: func(c *calculator, args []Value) Value {
		c.looked += seriesWork
		return finite(f(args[0].Float(), args[1].Float()))
	}}
}

// evalLog is log(x) to the base 10, or log(base, x).
func evalLog(c *calculator, args []Value) Value {
	c.looked += seriesWork
	first := finite(portablemath.Log10(args[0].Float()))
	if len(args) == 1 || first.kind == Missing {
		return first
	}
	return finite(portablemath.Log10(args[1].Float()) / first.Float())
}

func evalAbs(c *calculator, args []Value) Value {
	if math.Signbit(args[0].Float()) {
		return evalNeg(c, args)
	}
	return args[0]
}

func evalSign(_ *calculator, args []Value) Value {
	return IntValue(int64(cmp.Compare(args[0].Float(), 0)))
}

// rounding is a way to drop digits.
type rounding uint8

const (
	halfAway rounding = iota // from zero
	towardZero
	downward
	upward
)

// grows reports whether a number moves away from zero when digits are dropped that are not all 0.
func (r rounding) grows(negative, halfOrMore bool) bool {
	return (r == halfAway && halfOrMore) || (r == downward && negative) || (r == upward && !negative)
}

// rounder is a function of a number and, optionally, the digits to keep after the point.
func rounder(r rounding) evalFunc {
	return func(c *calculator, args []Value) Value {
		places := 0
		if len(args) > 1 {
			places = int(max(-exponentMax, min(args[1].Int(), exponentMax)))
		}
		if args[0].kind == Float {
			return roundDouble(args[0].Float(), places, r)
		}
		return c.round(&args[0], places, r)
	}
}

// roundDouble scales first, which mostly rounds a double as it is shown: 6.55 goes up, although its bits are a little
// less. DuckDB 2 goes by the bits.
func roundDouble(f float64, places int, r rounding) Value {
	whole := [...]func(float64) float64{math.Round, math.Trunc, math.Floor, math.Ceil}[r]
	if places < 0 {
		scale := math.Pow10(min(-places, 308))
		return finite(whole(f/scale) * scale)
	}
	scale := math.Pow10(places)
	if v := finite(whole(f*scale) / scale); v.kind == Float {
		return v
	}
	return FloatValue(f)
}

// round is for exact numbers.
func (c *calculator) round(v *Value, places int, r rounding) Value {
	if d, ok := v.small(); ok && places >= d.places {
		return *v
	} else if ok && places >= 0 {
		w := d.wide()
		w.low, w.places = r.divide(w, places), places
		return c.smallValue(w.small())
	}
	if d, ok := v.hinted(); ok && places >= 0 && d.places > places && d.places-places < len(powersOfTen) {
		z := longDecimal{places: places, negative: d.negative}
		z.words[0] = r.divide(d, places)
		z.dropZeros()
		d, _ = z.wide()
		return c.wideValue(d)
	}
	var buf digitBuffer
	return c.digitsValue(v.digits(buf[:0]).round(places, r))
}

// divide returns the digits of d, which has at most 19, with fewer places.
func (r rounding) divide(d wideDecimal, places int) uint64 {
	unit := uint64(powersOfTen[d.places-places])
	n, rest := d.low/unit, d.low%unit
	if rest != 0 && r.grows(d.negative, 2*rest >= unit) {
		n++
	}
	return n
}

// round overwrites d's text.
func (d digits) round(places int, r rounding) digits {
	kept := d.point + places
	if d.sign == 0 || kept >= len(d.text) {
		return d
	}
	if !r.grows(d.sign < 0, d.at(kept) >= 5) {
		if d.text = bytes.TrimRight(d.text[:max(kept, 0)], "0"); len(d.text) == 0 {
			return digits{}
		}
		return d
	}
	last := kept - 1
	for d.at(last) == 9 {
		last--
	}
	if last < 0 {
		return digits{d.sign, append(d.text[:0], '1'), d.point - last}
	}
	d.text = d.text[:last+1]
	d.text[last]++
	return d
}
