package query

import (
	"cmp"
	"math"
)

// instant is a point in time that can be assigned to windows.
//
// Windows have millisecond resolution, but times within one millisecond still differ, so an instant has both parts.
type instant struct {
	ms int64 // since 1970, rounded down
	ns int32 // from there, below a million
}

func (t instant) compare(u instant) int {
	if t.ms != u.ms {
		return cmp.Compare(t.ms, u.ms)
	}
	return cmp.Compare(t.ns, u.ns)
}

// instantOf is v as a time; ok is false where it is none, or one out of range.
//
// Numbers are Unix milliseconds; strings are read by parseTime.
func instantOf(v Value) (t instant, ok bool) {
	switch v.kind {
	case Int:
		t.ms = v.Int()
	case Float, Decimal:
		f := math.Trunc(v.Float())
		if math.Abs(f) > timeMsMax {
			return t, false
		}
		t.ms = int64(f)
	case Time:
		if v.Int() < -timeMsMax || v.Int() > timeMsMax {
			return t, false
		}
		t = instant{v.Int()*1000 + int64(v.nanos/1e6), v.nanos % 1e6}
	case String:
		if at, ok := parseTime(v.text); ok {
			return instantOf(at)
		}
		return t, false
	default:
		return t, false
	}
	return t, t.ms >= -timeMsMax && t.ms <= timeMsMax
}

// asTime is the value of a field that is declared a time.
func (r *rules) asTime(v Value) Value {
	if v.kind <= Null || v.kind == Time {
		return v
	}
	t, ok := r.eventTime(&v, formOf(&v) == inDigits)
	switch {
	case ok:
		return TimeAt(t.ms/1000, t.ms%1000*1e6+int64(t.ns))
	case r.former(): // its text must not count towards any limit
		v.text = nil
	}
	return Value{kind: Null, variant: notATime, nanos: int32(v.kind), bits: v.bits, text: v.text}
}

// replaced is what a field had that asTime has refused, for an example.
func (v *Value) replaced() *Value {
	if v.variant != notATime || (Kind(v.nanos) >= String && v.text == nil) {
		return v
	}
	return &Value{kind: Kind(v.nanos), bits: v.bits, text: v.text}
}

// floorDiv is a/b rounded down, for b > 0.
func floorDiv(a, b int64) int64 {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}
