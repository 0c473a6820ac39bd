package query

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

const (
	secondsPerDay    = 86400
	intervalBytesMax = 200
)

// appendAsText appends CAST(v AS VARCHAR), and nothing for NULL.
func appendAsText(b []byte, v *Value) []byte {
	switch v.kind {
	case Missing, Null:
		return b
	case String, Bytes, JSON:
		return append(b, v.text...)
	case Float:
		return appendDoubleText(b, v.Float())
	case Time:
		b = v.utc().AppendFormat(b, time.RFC3339Nano)
		b[bytes.LastIndexByte(b, 'T')] = ' '
		return b[:len(b)-len("Z")]
	case Duration:
		return appendIntervalText(b, *v)
	case Months:
		return v.appendMonths(b)
	case Decimal:
		if !bytes.ContainsAny(v.text, "eE") && (v.Float() != 0 || v.text[0] != '-') {
			return append(b, v.text...) // with the zeros at its end
		}
	}
	return v.AppendJSON(b)
}

func (v *Value) utc() time.Time { return time.Unix(v.Int(), int64(v.nanos)).UTC() }

// appendDate appends that of a Time. Package time is several times as fast for RFC 3339 as for any other layout.
func (v *Value) appendDate(b []byte) []byte {
	b = v.utc().AppendFormat(b, time.RFC3339)
	return b[:len(b)-len("T00:00:00Z")]
}

func appendDoubleText(b []byte, f float64) []byte {
	if a := math.Abs(f); a != 0 && (a < 1e-4 || a >= 1e16) {
		return strconv.AppendFloat(b, f, 'e', -1, 64)
	}
	b = strconv.AppendFloat(b, f, 'f', -1, 64)
	if f == math.Trunc(f) {
		b = append(b, ".0"...)
	}
	return b
}

// appendIntervalText appends a Duration as "2 days 03:00:00.5".
func appendIntervalText(b []byte, v Value) []byte {
	sign := ""
	if v.Int() < 0 {
		sign, v = "-", DurationValue(-v.Int(), -int64(v.nanos))
	}
	days, seconds := v.bits/secondsPerDay, v.bits%secondsPerDay
	if days > 0 {
		b = fmt.Appendf(b, "%s%d day", sign, days)
		if days > 1 {
			b = append(b, 's')
		}
		if seconds == 0 && v.nanos == 0 {
			return b
		}
		b = append(b, ' ')
	}
	b = fmt.Appendf(b, "%s%02d:%02d:%02d", sign, seconds/3600, seconds/60%60, seconds%60)
	return appendFraction(b, int64(v.nanos), 1e9)
}

func parseBool(text []byte) (Value, bool) {
	for i, word := range [...]string{"false", "true", "f", "t", "no", "yes", "n", "y", "0", "1"} {
		if len(text) == len(word) && bytes.EqualFold(text, []byte(word)) {
			return BoolValue(i%2 == 1), true
		}
	}
	return unfit, false
}

// parseNumber reads a number exactly. Beyond JSON's forms it takes spaces around it, "+1", "007", ".5" and "5.". The
// result may keep text.
func parseNumber(text []byte) (Value, bool) {
	if len(text) > 0 && text[0] != '0' && countDigits(text) == len(text) {
		v := NumberValue(text)
		return v, v.isNumber()
	}
	text = bytes.TrimSpace(text)
	r := timeReader{left: text}
	take := func() []byte {
		run := r.left[:r.digits()]
		r.left = r.left[len(run):]
		return run
	}
	plus := r.take("+")
	negative := !plus && r.take("-")
	whole := take()
	point := r.take(".")
	fraction := take()
	exponent := r.left
	if r.take("e") || r.take("E") {
		_ = r.take("+") || r.take("-")
		r.failed = len(take()) == 0
	}
	if !r.done() || len(whole)+len(fraction) == 0 {
		return unfit, false
	}
	if plus || len(whole) == 0 || (whole[0] == '0' && len(whole) > 1) || (point && len(fraction) == 0) {
		text = nil
		if negative {
			text = []byte{'-'}
		}
		if whole = bytes.TrimLeft(whole, "0"); len(whole) == 0 {
			text = append(text, '0')
		}
		text = append(text, whole...)
		if len(fraction) > 0 {
			text = append(append(text, '.'), fraction...)
		}
		text = append(text, exponent...)
	}
	v := NumberValue(text)
	return v, v.isNumber()
}

// timeUnit is a unit of the calendar or the clock: a fixed length, or a number of months.
type timeUnit struct {
	nanos  int64
	months int64
}

// timeUnits has the units by all their names.
var timeUnits = func() map[string]timeUnit {
	byName := map[string]timeUnit{}
	for names, unit := range map[string]timeUnit{
		"microsecond microseconds us usec usecs": {nanos: 1e3},
		"millisecond milliseconds ms msec msecs": {nanos: 1e6},
		"second seconds s sec secs":              {nanos: 1e9},
		"minute minutes m min mins":              {nanos: 60e9},
		"hour hours h hr hrs":                    {nanos: 3600e9},
		"day days d":                             {nanos: secondsPerDay * 1e9},
		"week weeks w":                           {nanos: 7 * secondsPerDay * 1e9},
		"month months mon mons":                  {months: 1},
		"quarter quarters":                       {months: 3},
		"year years y yr yrs":                    {months: 12},
	} {
		for name := range strings.FieldsSeq(names) {
			byName[name] = unit
		}
	}
	return byName
}()

var (
	errIntervalForm   = errors.New("an interval is written like '5 seconds', '1 hour 30 minutes' or '01:30:00'")
	errIntervalLength = errors.New("the interval is too long")
)

// ParseInterval reads one such as "1 month", "1 hour 30 minutes", "1.5s" or "2 days 03:00:00". A number alone
// is seconds.
func ParseInterval(text string) (Value, error) {
	if len(text) > intervalBytesMax {
		return unfit, errIntervalForm
	}
	r := timeReader{left: bytes.ToLower(bytes.TrimSpace([]byte(text)))}
	sum := DurationValue(0, 0)
	for first := true; first || len(r.left) > 0; first = false {
		term, err := r.intervalTerm(first)
		if err != nil {
			return unfit, err
		}
		if sum = calculateTimes('+', sum, term); sum.kind == Missing {
			return unfit, errIntervalLength
		}
		r.left = bytes.TrimSpace(r.left)
	}
	return sum, nil
}

func parseIntervalText(text []byte) (Value, bool) {
	if len(text) > intervalBytesMax {
		return unfit, false
	}
	v, err := ParseInterval(string(text))
	return v, err == nil
}

// intervalTerm reads a number and its unit, or hours, minutes and seconds.
func (r *timeReader) intervalTerm(first bool) (Value, error) {
	sign := r.sign()
	count := r.number("", min(r.digits(), 18), 1e18)
	unit, rest := timeUnit{nanos: 3600e9}, int64(0)
	var fraction int64
	if bytes.HasPrefix(r.left, []byte(":")) {
		rest = r.number(":", 2, 59) * 60e9
		if r.take(":") {
			rest += r.number("", 2, 59)*1e9 + r.fraction()
		}
	} else {
		fraction = r.fraction()
		r.left = bytes.TrimSpace(r.left)
		after := bytes.TrimLeft(r.left, "abcdefghijklmnopqrstuvwxyz")
		unit = timeUnits[string(r.left[:len(r.left)-len(after)])]
		if first && len(r.left) == 0 {
			unit.nanos = 1e9
		}
		r.left = after
		rest = fraction*(unit.nanos/1e9) + fraction*(unit.nanos%1e9)/1e9
	}
	switch {
	case r.failed || unit == timeUnit{}:
		return unfit, errIntervalForm
	case unit.months > 0:
		return monthsTerm(sign*count, sign*fraction, unit.months)
	case float64(count)*float64(unit.nanos) > timeMsMax*1e6:
		return unfit, errIntervalLength
	}
	seconds := count/1e9*unit.nanos + count%1e9*(unit.nanos/1e9)
	return DurationValue(sign*seconds, sign*(count%1e9*(unit.nanos%1e9)+rest)), nil
}
