package query

import (
	"maps"
	"time"

	"ayder/internal/zones"
)

// bucketOrigin is a Monday, so that buckets of weeks begin on one.
var bucketOrigin = TimeAt(time.Date(2000, 1, 3, 0, 0, 0, 0, time.UTC).Unix(), 0)

// dateParts are functions, and the parts of date_part.
var dateParts = map[string]func(time.Time) int{
	"year":      time.Time.Year,
	"quarter":   func(t time.Time) int { return (int(t.Month()) + 2) / 3 },
	"month":     func(t time.Time) int { return int(t.Month()) },
	"day":       time.Time.Day,
	"hour":      time.Time.Hour,
	"minute":    time.Time.Minute,
	"second":    time.Time.Second,
	"dayofweek": func(t time.Time) int { return int(t.Weekday()) },
	"isodow":    isoWeekday,
	"dayofyear": time.Time.YearDay,
	"week":      isoWeek,

	"millisecond": func(t time.Time) int { return t.Second()*1e3 + t.Nanosecond()/1e6 },
	"microsecond": func(t time.Time) int { return t.Second()*1e6 + t.Nanosecond()/1e3 },
}

func isoWeekday(t time.Time) int { return (int(t.Weekday())+6)%7 + 1 }

func isoWeek(t time.Time) int {
	_, week := t.ISOWeek()
	return week
}

func prepareDatePart(e *Expr) (evalFunc, error) {
	parts := maps.Clone(dateParts)
	for name, part := range dateParts {
		if _, isUnit := timeUnits[name]; isUnit {
			parts[name+"s"] = part
		}
	}
	parts["dow"] = parts["dayofweek"]
	parts["doy"] = parts["dayofyear"]
	parts["epoch"] = nil
	part, err := namedBy(e, 0, "part", parts)
	return func(c *calculator, args []Value) Value {
		if part == nil {
			return evalEpoch(c, args[1:])
		}
		if t, ok := args[1].toTime(); ok {
			return IntValue(int64(part(t.utc())))
		}
		return unfit
	}, err
}

// micros is a bounded Time or Duration in microseconds, rounded down.
func (v *Value) micros() int64 { return v.Int()*1e6 + int64(v.nanos/1e3) }

func floorMod(a, b int64) int64 { return a - floorDiv(a, b)*b }

// timeBucket is the last time up to t that is a whole number of widths from the origin. Months begin on the first.
func timeBucket(width, t, origin *Value) (start Value) {
	if width.kind == Months {
		start = TimeAt(startOfMonth(monthBucket(int64(width.nanos), t, origin)).Unix(), 0)
	} else {
		micros := width.micros()
		past := floorMod(floorMod(t.micros(), micros)-floorMod(origin.micros(), micros), micros)
		start = TimeAt(t.Int()-past/1e6, (int64(t.nanos/1e3)-past%1e6)*1e3)
	}
	start.variant = t.variant
	return bounded(start)
}

// isWidth reports whether an interval is positive, and has either months or a fixed length.
func (v *Value) isWidth() bool {
	if v.kind == Months {
		return v.nanos > 0 && v.bits == 0
	}
	return bounded(*v).kind == Duration && v.micros() > 0
}

// prepareTimeBucket takes a width, a time, and optionally an origin, an offset from the usual one, or a constant zone.
func prepareTimeBucket(e *Expr) (evalFunc, error) {
	if width, _ := convertConstant(e.Args[0].Value, 'd'); width.kind == Months && !width.isWidth() {
		return nil, exprError(e.Args[0], "a bucket of months must be positive, and can have no days or hours")
	}
	if len(e.Args) == 3 && zoneArgument(e) < 0 {
		return prepareShiftedBucket(e)
	}
	return withZone(e, func(_ *calculator, args []Value, zone *zones.Zone) Value {
		if !args[0].isWidth() {
			return unfit
		}
		return bucketInZone(&args[0], &args[1], zone)
	})
}

func prepareShiftedBucket(e *Expr) (evalFunc, error) {
	constant, fits := convertConstant(e.Args[2].Value, 'w')
	if !fits {
		return nil, exprError(e.Args[2], "time_bucket needs a time, an interval or a time zone, not %s",
			shownConstant(e.Args[2]))
	}
	return func(c *calculator, args []Value) Value {
		width, t := &args[0], &args[1]
		by := args[2]
		if constant.kind != Missing {
			by = constant
		}
		switch {
		case !width.isWidth():
			return unfit
		case by.isInterval():
			shifted := calculateTimes('-', *t, by)
			if shifted.kind == Missing {
				return unfit
			}
			return calculateTimes('+', timeBucket(width, &shifted, &bucketOrigin), by)
		case !convertArgument(&by, 't'):
			c.uses.useOf(e, 0).refuseFor(e, &args[2], "is no time or interval, and a time zone must be a constant here")
			return unfit
		}
		return timeBucket(width, t, &by)
	}, nil
}

func prepareDateTrunc(e *Expr) (evalFunc, error) {
	unit, err := namedBy(e, 0, "unit", timeUnits)
	if err != nil {
		return nil, err
	}
	width := unit.interval()
	return withZone(e, func(_ *calculator, args []Value, zone *zones.Zone) Value {
		return bucketInZone(&width, &args[1], zone)
	})
}

// prepareDateDiff counts the boundaries of a unit between two times, but whole weeks between their dates.
func prepareDateDiff(e *Expr) (evalFunc, error) {
	unit, err := namedBy(e, 0, "unit", timeUnits)
	return func(c *calculator, args []Value) Value {
		from, to := &args[1], &args[2]
		switch {
		case unit.months > 0:
			return IntValue(floorDiv(to.months(), unit.months) - floorDiv(from.months(), unit.months))
		case unit.nanos > secondsPerDay*1e9:
			return IntValue((floorDiv(to.Int(), secondsPerDay) - floorDiv(from.Int(), secondsPerDay)) / 7)
		}
		x, y := IntValue(floorDiv(to.micros(), unit.nanos/1e3)), IntValue(floorDiv(from.micros(), unit.nanos/1e3))
		return c.calculate('-', &x, &y)
	}, err
}

// timeOrInterval takes a number for a time. It may return unfit.
func timeOrInterval(v *Value) Value {
	if v.isNumber() {
		return castToTime(nil, v)
	}
	return bounded(*v)
}

// evalEpoch is a time or an interval in seconds.
func evalEpoch(_ *calculator, args []Value) Value {
	v := timeOrInterval(&args[0])
	if v.kind == Missing {
		return unfit
	}
	return FloatValue(float64(v.micros()) / 1e6)
}

// evalEpochMs makes a time of a number, and a number of a time or an interval.
func evalEpochMs(_ *calculator, args []Value) Value {
	switch v := &args[0]; {
	case v.isNumber():
		return castToTime(nil, v)
	case bounded(*v).kind != Missing:
		return IntValue(floorDiv(v.micros(), 1e3))
	}
	return unfit
}

// epochIn gives a time or an interval in a unit of which a second has so many, rounded down.
func epochIn(perSecond int64) evalFunc {
	return func(c *calculator, args []Value) Value {
		v := timeOrInterval(&args[0])
		if v.kind == Missing {
			return unfit
		}
		seconds := IntValue(v.Int())
		scale := IntValue(perSecond)
		rest := IntValue(int64(v.nanos) / (1e9 / perSecond))
		whole := c.calculate('*', &seconds, &scale)
		return c.calculate('+', &whole, &rest)
	}
}

// timeOfEpochIn is the reverse of epochIn.
func timeOfEpochIn(perSecond int64) evalFunc {
	return func(_ *calculator, args []Value) Value {
		n := args[0].Int()
		return bounded(TimeAt(n/perSecond, n%perSecond*(1e9/perSecond)))
	}
}

// prepareMakeDate takes the days since 1970, or a year, a month and a day.
func prepareMakeDate(e *Expr) (evalFunc, error) {
	if len(e.Args) == 2 {
		return nil, exprError(e, "make_date takes the days since 1970, or a year, a month and a day")
	}
	return func(c *calculator, args []Value) Value {
		const daysMax = timeMsMax / 1000 / secondsPerDay
		n := args[0].Int()
		if n < -daysMax || n > daysMax {
			return unfit
		}
		date := time.Unix(n*secondsPerDay, 0).UTC()
		if len(args) == 3 {
			month, day := time.Month(args[1].Int()), int(args[2].Int())
			if date = time.Date(int(n), month, day, 0, 0, 0, 0, time.UTC); date.Month() != month || date.Day() != day {
				return unfit
			}
		}
		if date.Year() < 0 || date.Year() > 9999 { // its text would not be a time
			return unfit
		}
		return c.text(date.AppendFormat(c.texts, time.DateOnly))
	}, nil
}

func compileToTimestamp(c *calculator, e *Expr) func() *Value {
	seconds, u := c.argument(e.Args[0], 'n'), c.uses.useOf(e, 0)
	var result Value
	return func() *Value {
		v := seconds.get()
		if v.kind <= Null {
			return &nullResult
		}
		u.values++
		switch {
		case !c.spend(len(v.text)):
			return c.refuse(e)
		case !v.isNumber():
			return c.reject(u, e.Args[0], v, 'n')
		case !c.checkSeconds(u, e.Args[0], v):
			return &nullResult
		}
		if result = fromMicros(Time, v.Float()*1e6); result.kind == Missing {
			return c.refuse(e)
		}
		return &result
	}
}

func evalDateAdd(_ *calculator, args []Value) Value { return calculateTimes('+', args[0], args[1]) }

// namer gives the part of a time that a layout of package time names.
func namer(layout string) evalFunc {
	return func(c *calculator, args []Value) Value { return c.text(args[0].utc().AppendFormat(c.texts, layout)) }
}
