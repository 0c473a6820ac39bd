package query

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// numberForm is what a number plainly is where a time is needed.
type numberForm uint8

const (
	inMilliseconds numberForm = iota // nothing speaks against that
	inSeconds
	inMicroseconds
	inNanoseconds
	inLongDigits // 20240310080000

	// These are also relative times of some seconds or hours, so they are refused only where a date is meant.
	inDigits // 20240310
	inDays
)

// The first instants of years, in Unix seconds.
const (
	year1980 = 315_532_800
	year2000 = 946_684_800
	year2100 = 4_102_444_800
)

const longDigits1900, longDigits2100 = 1900_00_00_000000, 2100_00_00_000000

// formOf finds the unit in which v is a time of this century. Micro- and nanoseconds are known from 1980 on, since
// milliseconds are beyond the year 9999 there. It takes any value.
func formOf(v *Value) numberForm {
	switch f := v.nearestFloat(); {
	case f >= longDigits1900 && f < longDigits2100: // as milliseconds, about the year 2600
		return inLongDigits
	case f >= year2100 && f < year1980*1e6:
	case f >= year2000 && f < year2100:
		return inSeconds
	case f >= year1980*1e6 && f < year2100*1e6:
		return inMicroseconds
	case f >= year1980*1e9 && f < year2100*1e9:
		return inNanoseconds
	case v.kind != Int:
	case f >= year2000/secondsPerDay && f < year2100/secondsPerDay:
		return inDays
	case f >= 1900_00_00 && f < 2100_00_00 && v.bits/100%100-1 < 12 && v.bits%100-1 < 31:
		return inDigits
	}
	return inMilliseconds
}

// numberForms have the name of each form, and the expression that makes a time of it.
var numberForms = [...]struct{ name, conversion string }{
	inSeconds:      {"Unix seconds", "to_timestamp(%s)"},
	inMicroseconds: {"Unix microseconds", "make_timestamp(%s)"},
	inNanoseconds:  {"Unix nanoseconds", "make_timestamp_ns(%s)"},
	inLongDigits:   {"a date and time", "strptime(CAST(%s AS VARCHAR), '%%Y%%m%%d%%H%%M%%S')"},
	inDigits:       {"a date", "strptime(CAST(%s AS VARCHAR), '%%Y%%m%%d')"},
	inDays:         {"days since 1970", "make_date(%s)"},
}

// advice says what to write in place of name, whose value has this form.
func (f numberForm) advice(name string) string {
	return fmt.Sprintf("looks like %s, but a number is read as Unix milliseconds: write %s, "+
		"or epoch_ms(%s) if it is milliseconds",
		numberForms[f].name, fmt.Sprintf(numberForms[f].conversion, name), name)
}

// misreads reports whether v must not be taken for Unix milliseconds. dated says that a date is meant, and so no
// relative time.
func (r *rules) misreads(v *Value, dated bool) bool {
	form := formOf(v)
	return form != inMilliseconds && (dated || form < inDigits) && !r.former()
}

// isPlainlyMs is a shortcut for the usual time.
func (v *Value) isPlainlyMs() bool {
	return v.kind == Int && v.bits >= year2100 && v.bits < longDigits1900
}

// eventTime is instantOf for the time of a window or a join. That of a zone's clocks is none: it goes back in autumn,
// and is not the server's.
func (r *rules) eventTime(v *Value, dated bool) (instant, bool) {
	if v.isPlainlyMs() {
		return instant{ms: v.Int()}, true
	}
	if v.variant == wallTime || r.misreads(v, dated) {
		return instant{}, false
	}
	return instantOf(*v)
}

// isDated reports whether v is a time that is too late to be a relative one, or an interval that is too long for these.
func (v *Value) isDated() bool {
	if v.kind == Duration {
		return v.Int() >= secondsPerDay || v.Int() <= -secondsPerDay
	}
	return v.kind == Months || (v.kind == Time && v.Int() >= year2000)
}

// dated reports whether the windows are too long for relative times.
func (w *window) dated() bool { return w.size >= secondsPerDay*1000 }

// readsTime reports whether a function takes its i-th argument for a time if that is a number.
func readsTime(e *Expr, i int) bool {
	switch e.Op {
	case "cast":
		name := string(e.Args[1].Value.text)
		return i == 0 && (isTimeType(name) || name == "time")
	case "epoch_ms": // which is how a statement says that they are milliseconds
		return false
	case "time_bucket":
		return i > 0
	}
	letter := functions[e.Op].typeOf(i)
	return letter == 't' || letter == 'w'
}

// readsDate reports whether a function of times looks at their dates.
func readsDate(e *Expr) bool {
	isWithinDay := func(unit string) bool {
		length := timeUnits[unit].nanos
		return strings.HasPrefix(unit, "epoch") || (length > 0 && length < int64(24*time.Hour))
	}
	switch functions[e.Op] {
	case functions["cast"]:
		return string(e.Args[1].Value.text) == "date"
	case functions["date_trunc"], functions["date_part"], functions["date_diff"]:
		return !isWithinDay(strings.ToLower(string(e.Args[0].Value.text)))
	case functions["time_bucket"]:
		return e.Args[0].Value.isDated()
	case functions["date_add"]:
		return e.Args[1].Value.isDated()
	case functions["strftime"]:
		return dateInFormat.Match(e.Args[1].Value.text)
	}
	return !isWithinDay(e.Op)
}

var dateInFormat = regexp.MustCompile(`%-?[YymdjaAbBwuFxc]`)

// isBesideDate reports whether v, the i-th operand of date_diff, may be a date, and the other one is a dated time.
func (c *calculator) isBesideDate(v *Value, operands []operand, i int) bool {
	if formOf(v) < inDigits || c.rules.former() { // the other one is evaluated again, which counts as work
		return false
	}
	other, ok := operands[3-i].get().toTime()
	return ok && other.isDated()
}

// checkSeconds reports whether v, a value of e, may be Unix seconds, and else rejects it.
func (c *calculator) checkSeconds(u *use, e *Expr, v *Value) bool {
	if !(v.nearestFloat() >= year2000*1000) || c.rules.former() { // beyond the year 30000
		return true
	}
	conversion := "epoch_ms(%s)"
	if form := formOf(v); form != inMilliseconds {
		conversion = numberForms[form].conversion
	}
	u.refuseFor(e, v, "is too large for Unix seconds: write "+fmt.Sprintf(conversion, e.Text)+" without to_timestamp")
	u.convertible++
	c.unusable(e)
	return false
}

// constantNumber is Missing unless e is a number, with or without quotes.
func constantNumber(e *Expr) Value {
	v := e.Value
	if v.kind == String {
		v = readQuoted(v)
	}
	if !v.isNumber() {
		return Value{}
	}
	return v
}

// comparesTime reports whether e compares its i-th argument with something that is always a time.
func comparesTime(e *Expr, i int) bool {
	switch e.Op {
	case "=", "<>", "<", "<=", ">", ">=", "is distinct from", "nullif", "in", "greatest", "least":
		return len(e.Args) > 1 && alwaysTime(e.Args[1-min(i, 1)])
	}
	return false
}

// CheckTimeConstants refuses a constant that e would misread as a time, so that a pipeline fails where its query does.
// It does not look into the arguments. The error is an *ExprError.
func CheckTimeConstants(e *Expr) error {
	for i, arg := range e.Args {
		if arg.Value.kind == Months && strings.HasPrefix(e.Op, "epoch") {
			return exprError(arg, "%s needs a fixed length, which months and years lack: write days", e.Op)
		}
		if arg.Op != OpConstant || (!comparesTime(e, i) && functions[e.Op].typeOf(i) != 't') {
			continue
		}
		n, isText := constantNumber(arg), arg.Value.kind == String
		switch form := formOf(&n); {
		case form != inMilliseconds && form != inDays:
			return exprError(arg, "%s %s", shownConstant(arg), form.advice(string(appendAsText(nil, &n))))
		case isText && n.kind == Int && n.Int() >= 1900 && n.Int() < 2100, // a year
			isText && e.Op == "in" && n.kind == Missing && classOf(&arg.Value) != timeClass && hasDigit(arg.Value.text):
			return notATimeError(arg)
		}
	}
	return nil
}
