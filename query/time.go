package query

import (
	"bytes"
	"strconv"
	"time"
)

// TimeAt returns the instant at the given seconds and nanoseconds since 1970. Either may be negative, and nanos may
// exceed a second.
func TimeAt(seconds, nanos int64) Value { return secondsValue(Time, seconds, nanos) }

// timeValue is an instant, in nanoseconds since 1970.
func timeValue(ns int64) Value { return TimeAt(0, ns) }

// LocalTimeAt is TimeAt for a time without a zone. It compares as if it were UTC, and is shown without a Z.
func LocalTimeAt(seconds, nanos int64) Value { return TimeAt(seconds, nanos).as(localTime) }

func (v Value) as(variant uint8) Value {
	v.variant = variant
	return v
}

// DurationValue is a length of time, the sum of its arguments. It is shown as in Protobuf's JSON: "1.5s".
func DurationValue(seconds, nanos int64) Value { return secondsValue(Duration, seconds, nanos) }

// secondsValue makes a time or duration: whole seconds, rounded down, plus nanoseconds. An int64 of nanoseconds would
// end in 2262, and 9999-12-31 is a common way to say "never".
func secondsValue(kind Kind, seconds, nanos int64) Value {
	carry := floorDiv(nanos, 1e9)
	return Value{kind: kind, bits: uint64(seconds + carry), nanos: int32(nanos - carry*1e9)}
}

// nanoseconds is a Time in nanoseconds since 1970, if that fits 64 bits.
func (v Value) nanoseconds() (ns int64, ok bool) {
	ns = v.Int()*1e9 + int64(v.nanos)
	return ns, floorDiv(ns, 1e9) == v.Int()
}

func (v Value) appendTime(b []byte) []byte {
	b = time.Unix(v.Int(), int64(v.nanos)).UTC().AppendFormat(b, time.RFC3339Nano)
	if v.variant == localTime || v.variant == wallTime {
		return b[:len(b)-1]
	}
	return b
}

func (v Value) appendDuration(b []byte) []byte {
	if v.Int() < 0 {
		b, v = append(b, '-'), DurationValue(-v.Int(), -int64(v.nanos))
	}
	return append(appendFraction(strconv.AppendUint(b, v.bits, 10), int64(v.nanos), 1e9), 's')
}

// appendFraction appends n/one from its point on, nothing if n is 0. one is a power of ten, and more than n.
func appendFraction(b []byte, n, one int64) []byte {
	if n == 0 {
		return b
	}
	point := len(b)
	b = strconv.AppendInt(b, one+n, 10)
	b[point] = '.'
	return bytes.TrimRight(b, "0")
}
