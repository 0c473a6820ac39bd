package query

import (
	"fmt"
	"math"
)

const (
	// secondsPerMonth is for where a month must have a length, as in DuckDB: in comparisons, and in fractions of one.
	secondsPerMonth = 30 * secondsPerDay

	monthsMax = timeMsMax / 1000 / secondsPerMonth
)

// intervalValue is so many months and then rest, a Duration. It may return unfit, also if rest is that.
func intervalValue(months int64, rest Value) Value {
	switch rest = bounded(rest); {
	case months == 0 || rest.kind != Duration:
		return rest
	case months < -monthsMax || months > monthsMax:
		return unfit
	}
	return Value{kind: Months, nanos: int32(months), bits: uint64(rest.micros())}
}

// IntervalParts returns the months of an interval, and the rest as a Duration. Any other value is all rest.
func (v Value) IntervalParts() (months int64, rest Value) {
	if v.kind != Months {
		return 0, v
	}
	return int64(v.nanos), DurationValue(v.Int()/1e6, v.Int()%1e6*1e3)
}

func (v *Value) isInterval() bool { return v.kind == Duration || v.kind == Months }

// NominalLength is an interval as a Duration, with 30 days for each month.
func (v Value) NominalLength() Value {
	months, rest := v.IntervalParts()
	return DurationValue(months*secondsPerMonth+rest.Int(), int64(rest.nanos))
}

func (v Value) negatedInterval() Value {
	months, rest := v.IntervalParts()
	return intervalValue(-months, DurationValue(-rest.Int(), -int64(rest.nanos)))
}

// monthsTerm is a number, with its billionths, of a unit that has so many months.
func monthsTerm(count, billionths, unitMonths int64) (Value, error) {
	billionths *= unitMonths
	rest := DurationValue(0, billionths%1e9*secondsPerMonth)
	if unitMonths == 12 { // as in DuckDB
		rest = DurationValue(0, 0)
	}
	if max(count, -count) > monthsMax/unitMonths {
		return unfit, errIntervalLength
	}
	return intervalValue(count*unitMonths+billionths/1e9, rest), nil
}

// calculateMonths is calculateTimes for two values of which one or both are Months.
func calculateMonths(op byte, v, w Value) Value {
	if op == '-' && w.isInterval() {
		op, w = '+', w.negatedInterval()
	}
	if v.kind != Months {
		v, w = w, v
	}
	months, rest := v.IntervalParts()
	switch {
	case op == '+' && w.isInterval():
		moreMonths, more := w.IntervalParts()
		return intervalValue(months+moreMonths, calculateTimes('+', rest, more))
	case op == '+' && convertArgument(&w, 't'):
		return calculateTimes('+', w.plusMonths(months), rest)
	case (op == '*' || op == '/') && w.isNumber():
		return scaleMonths(op, months, rest, w)
	}
	return unfit
}

// plusMonths keeps the day of a Time, or takes the last one of a month that is too short.
func (v Value) plusMonths(months int64) Value {
	from := v.months()
	first, next := startOfMonth(from+months).Unix(), startOfMonth(from+months+1).Unix()
	day := min(first+int64(v.utc().Day()-1)*secondsPerDay, next-secondsPerDay)
	v.bits = uint64(day + floorMod(v.Int(), secondsPerDay))
	return v
}

func scaleMonths(op byte, months int64, rest, by Value) Value {
	scaled := float64(float64(months) * by.Float())
	if op == '/' {
		scaled = float64(months) / by.Float()
	}
	switch rest = scaleDuration(op, rest, by); {
	case rest.kind != Duration:
		return rest
	case math.Abs(scaled) > monthsMax:
		return unfit
	}
	whole, fraction := math.Modf(scaled)
	return intervalValue(int64(whole), calculateTimes('+', rest, fromMicros(Duration, fraction*secondsPerMonth*1e6)))
}

// appendMonths appends Months as "1 year 2 months 3 days".
func (v Value) appendMonths(b []byte) []byte {
	months, rest := v.IntervalParts()
	b = appendCount(appendCount(b, months/12, "year"), months%12, "month")
	if v.bits == 0 {
		return b[:len(b)-1]
	}
	return appendIntervalText(b, rest)
}

// appendCount ends with a space, and appends nothing for 0.
func appendCount(b []byte, n int64, unit string) []byte {
	switch n {
	case 0:
		return b
	case 1, -1:
		return fmt.Appendf(b, "%d %s ", n, unit)
	}
	return fmt.Appendf(b, "%d %ss ", n, unit)
}

// interval is one of the unit.
func (u timeUnit) interval() Value { return intervalValue(u.months, DurationValue(0, u.nanos)) }
