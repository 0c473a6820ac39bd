package query

import (
	"fmt"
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

// formOf finds the unit in which v is a time of this century. Micro- and nanoseconds are known from 1980 on, since
// milliseconds are beyond the year 9999 there. It takes any value.
func formOf(v *Value) numberForm {
	switch f := v.nearestFloat(); {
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
	return v.kind == Int && v.bits >= year2100 && v.bits < year1980*1e6
}

// eventTime is instantOf for the time of a window or a join.
func (r *rules) eventTime(v *Value, dated bool) (instant, bool) {
	if v.isPlainlyMs() {
		return instant{ms: v.Int()}, true
	}
	if r.misreads(v, dated) {
		return instant{}, false
	}
	return instantOf(*v)
}

// isDated reports whether a Time is too late to be a relative one.
func (v *Value) isDated() bool { return v.Int() >= year2000 }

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
		return e.Args[0].Value.kind == Duration && e.Args[0].Value.Int() >= secondsPerDay
	case functions["strftime"]:
		return strings.ContainsAny(string(e.Args[1].Value.text), "YyFxc")
	}
	return e.Op != "date_add" && !isWithinDay(e.Op)
}

// CheckComparedNumber refuses a comparison of a time with a constant in another unit. It does not look into the
// arguments. The error is an *ExprError.
func CheckComparedNumber(e *Expr) error {
	if !e.IsCondition() || len(e.Args) < 2 {
		return nil
	}
	for i, arg := range e.Args {
		form := formOf(&arg.Value)
		if form != inMilliseconds && form != inDays && alwaysTime(e.Args[1-min(i, 1)]) {
			return exprError(arg, "%s %s", shownConstant(arg), form.advice(shownConstant(arg)))
		}
	}
	return nil
}
