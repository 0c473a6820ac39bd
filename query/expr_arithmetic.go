package query

import "math"

// integerDivision stands for // among the operators, which are otherwise their own characters.
const integerDivision = 'q'

// arithmetic is a binary operator on numbers, and for some of them on times and intervals.
func arithmetic(op byte) *function {
	takes := "nn"
	switch op {
	case '+', '-':
		takes = "ww"
	case '*':
		takes = "qq"
	case '/':
		takes = "qn"
	}
	compile := func(c *calculator, e *Expr) func() *Value {
		a, b := c.argument(e.Args[0], takes[0]), c.argument(e.Args[1], takes[1])
		numberIsLength := e.Args[0].Value.isText() || e.Args[1].Op == OpConstant
		u := c.uses.useOf(e, 0)
		var result Value
		return func() *Value {
			v, w := a.get(), b.get()
			u.values++
			if c.calculateSmall(&result, op, v, w) {
				return &result
			}
			switch {
			case v.isNumber() && w.isNumber():
				result = c.calculateLarge(op, v, w)
			case v.kind <= Null || w.kind <= Null:
				u.values--
				return &nullResult
			default:
				x, y := *v, *w
				switch {
				case !convertArgument(&x, takes[0]):
					return c.reject(u, e.Args[0], v, wantedBeside(w))
				case !convertArgument(&y, takes[1]):
					return c.reject(u, e.Args[1], w, wantedBeside(v))
				case x.kind == Time && y.isNumber() && (v.isText() || numberIsLength):
					u.refuseFor(culprit(e), w, "has no unit: a time is moved by an interval, such as INTERVAL '1 day'")
					return c.refuse(culprit(e))
				case takes == "ww" && x.isNumber() && !c.takesTime(u, e.Args[0], v, y.isDated()),
					takes == "ww" && y.isNumber() && !c.takesTime(u, e.Args[1], w, x.isDated()):
					return &nullResult
				}
				result = calculateTimes(op, x, y)
			}
			if result.kind == Missing {
				return c.refuse(e)
			}
			return &result
		}
	}
	return &function{takes: takes, compile: compile, prepare: checkTimeShift}
}

// wantedBeside is the type that an operand of arithmetic most likely should have, given the other.
func wantedBeside(other *Value) byte {
	if class := classOf(other); class == timeClass || class == intervalClass {
		return 't'
	}
	return 'n'
}

// checkTimeShift refuses a time plus or minus a number, which has no unit.
func checkTimeShift(e *Expr) (evalFunc, error) {
	if (e.Op == "+" || e.Op == "-") && e.Args[1].Value.isNumber() && alwaysTime(e.Args[0]) {
		return nil, exprError(e.Args[1], "a time is moved by an interval, such as INTERVAL '1 day', not by a number")
	}
	return nil, nil
}

func alwaysTime(e *Expr) bool {
	switch e.Op {
	case "cast":
		return isTimeType(string(e.Args[1].Value.text))
	case "date", "date_add", "date_trunc", "datetrunc", "time_bucket", "to_timestamp", "strptime", "try_strptime",
		"make_date", "make_timestamp", "make_timestamp_ns", "timezone":
		return true
	}
	return e.Op == OpWindowStart || e.Op == OpWindowEnd || (e.Op == OpMeta && e.Name == MetaTime) ||
		e.originsAre(alwaysTime) ||
		e.Value.kind == Time || readQuoted(e.Value).kind == Time
}

// calculate applies an operator to two numbers: exactly if they are exact and the result has at most 38 digits.
func (c *calculator) calculate(op byte, v, w *Value) (result Value) {
	if c.calculateSmall(&result, op, v, w) {
		return result
	}
	return c.calculateLarge(op, v, w)
}

// calculateLarge is for the numbers that calculateSmall does not take.
func (c *calculator) calculateLarge(op byte, v, w *Value) Value {
	divides := op == '/' || op == '%' || op == integerDivision
	if divides && w.nearestFloat() == 0 {
		return nullResult
	}
	if op != '/' && v.kind != Float && w.kind != Float {
		if z, ok := c.calculateWide(op, v, w); ok {
			return z
		}
	}
	// Each result is stored before it is used again, so no compiler can fuse two of these.
	x, y := v.Float(), w.Float()
	switch op {
	case '+':
		return finite(x + y)
	case '-':
		return finite(x - y)
	case '*':
		return finite(x * y)
	case '/':
		return finite(x / y)
	case '%':
		return finite(math.Mod(x, y))
	}
	return finite(math.Trunc(x / y))
}

// finite is f as a result.
func finite(f float64) Value {
	if math.Abs(f) <= math.MaxFloat64 {
		return Value{kind: Float, bits: math.Float64bits(f)}
	}
	return unfit
}

// nearestFloat is a number as a float64, and NaN for any other value.
func (v *Value) nearestFloat() float64 {
	switch v.kind {
	case Int:
		return float64(int64(v.bits))
	case Float, Decimal:
		return math.Float64frombits(v.bits)
	case Uint:
		return float64(v.bits)
	}
	return math.NaN()
}

func evalNeg(c *calculator, args []Value) Value {
	v := &args[0]
	if v.isInterval() {
		return v.negatedInterval()
	}
	minusOne := IntValue(-1)
	return c.calculate('*', v, &minusOne)
}

// calculateTimes applies an operator to two values of which one or both are a Time or an interval. The other may be a
// number.
func calculateTimes(op byte, v, w Value) Value {
	switch {
	case v.kind == Months || w.kind == Months:
		return calculateMonths(op, v, w)
	case w.kind == Duration && v.kind != Duration && op != '-':
		return calculateTimes(op, w, v)
	case (op == '*' || op == '/') && w.isNumber():
		return scaleDuration(op, v, w)
	case op == '*' || (op == '+' && v.kind != Duration) || (op == '-' && v.kind == Duration && w.kind != Duration):
		return unfit
	}
	for _, x := range []*Value{&v, &w} {
		if (x.kind != Duration && !convertArgument(x, 't')) || bounded(*x).kind == Missing {
			return unfit
		}
	}
	sign := int64(1)
	if op == '-' {
		sign = -1
	}
	result := DurationValue(v.Int()+sign*w.Int(), int64(v.nanos)+sign*int64(w.nanos))
	if v.kind != w.kind {
		result.kind, result.variant = Time, max(v.variant, w.variant) // a Duration has none
	}
	return bounded(result)
}

// scaleDuration multiplies or divides, to the nearest microsecond.
func scaleDuration(op byte, d, by Value) Value {
	micros := float64(float64(d.Int())*1e6) + float64(d.nanos)/1e3
	switch {
	case op == '*':
		micros *= by.Float()
	case by.Float() == 0:
		return nullResult
	default:
		micros /= by.Float()
	}
	return fromMicros(Duration, micros)
}

func fromMicros(kind Kind, micros float64) Value {
	if !(math.Abs(micros) <= timeMsMax*1000) {
		return unfit
	}
	n := int64(math.Round(micros))
	return secondsValue(kind, n/1e6, n%1e6*1000)
}

// bounded is a Time or a Duration, if it is in the range in which calculations cannot overflow.
func bounded(v Value) Value {
	if v.kind == Months || v.Int() < -timeMsMax/1000 || v.Int() > timeMsMax/1000 {
		return unfit
	}
	return v
}

// toTime is v where a time is needed.
func (v Value) toTime() (Value, bool) {
	if v.kind == String {
		return parseTime(v.text)
	}
	if v.kind == Time && v.variant != localTime && v.Int() > -timeMsMax/1000 && v.Int() < timeMsMax/1000 {
		return v, true
	}
	t, ok := instantOf(v)
	at := TimeAt(t.ms/1000, t.ms%1000*1e6+int64(t.ns))
	switch v.variant {
	case wallTime:
		at.variant = wallTime
	case zoneless, localTime: // what is computed from the latter has always been shown in UTC
		at.variant = zoneless
	}
	return at, ok
}

// TimeMs is v as a time, in Unix milliseconds, rounded down. Text and numbers can be times too.
func (v Value) TimeMs() (ms int64, ok bool) {
	t, ok := instantOf(v)
	return t.ms, ok
}

// DurationMs is a Duration in milliseconds, rounded down, and whether that is all of it. For any other value it is 0
// and false.
func (v Value) DurationMs() (ms int64, whole bool) {
	if v.kind != Duration || bounded(v).kind == Missing {
		return 0, false
	}
	return v.Int()*1000 + int64(v.nanos/1e6), v.nanos%1e6 == 0
}
