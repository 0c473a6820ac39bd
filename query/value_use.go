package query

import (
	"bytes"
	"fmt"
	"strings"
)

const (
	// Values that lack only a conversion are real data, and a result without them is wrong. They pass as odd ones while
	// they are at most so many and not most of all, or one in so many.
	oddValuesMax = 10

	exampleBytesMax = 60
)

// use counts the values that one operation was given, to tell a few odd ones from a column that does not fit it.
type use struct {
	values      int // that are not null
	refused     int
	convertible int // of those, the ones that lack only a conversion
	doubtful    int // numbers that were taken for relative times, but look like dates

	doubtsDays bool // it makes times of a field, which relative ones have little need of
	exceeded   bool // a result was beyond a limit, which fails a query however rare it is

	blamed *Expr
	reason string // with an example and what to write
}

// refuse counts v, a value of blamed that is not of the wanted type, which is a letter of argumentTypes.
func (u *use) refuse(blamed *Expr, v *Value, want byte) {
	convertible := lacksConversion(v, want)
	if u.refused == 0 || (convertible && u.convertible == 0) {
		u.blamed, u.reason = blamed, explain(blamed, v, want)
	}
	u.refused++
	if convertible {
		u.convertible++
	}
}

// refuseFor counts a value that no conversion would help.
func (u *use) refuseFor(blamed *Expr, v *Value, why string) {
	if u.refused == 0 {
		u.blamed, u.reason = blamed, example(v)+" "+why
	}
	u.refused++
}

// exceed counts a result that is beyond a limit.
func (u *use) exceed(blamed *Expr, why string) {
	u.blamed, u.reason = blamed, why
	u.exceeded = true
	u.refused++
}

// doubt is given the values that were taken for times.
func (u *use) doubt(blamed *Expr, v *Value) {
	ms := v.Int()
	if v.kind == Time && v.bits <= year2100/secondsPerDay/1000 { // of one of time_fields
		ms = ms*1000 + int64(v.nanos/1e6)
	} else if v.kind != Int || v.isPlainlyMs() {
		return
	}
	if form := formOf(new(IntValue(ms))); form != inDigits && (form != inDays || !u.doubtsDays) {
		return
	}
	if u.blamed == nil {
		u.blamed, u.reason = blamed, explain(blamed, new(IntValue(ms)), 't')
	}
	u.doubtful++
}

// noteTime counts the time of a window or a join.
func (u *use) noteTime(e *Expr, v *Value, usable bool) {
	switch {
	case v.kind <= Null:
		return
	case v.isPlainlyMs():
	case usable:
		u.doubt(e, v)
	default:
		u.refuse(e, v, 't')
	}
	u.values++
}

// check returns an *ExprError unless the unusable values are odd ones among good ones.
func (u *use) check() error {
	switch {
	case u.blamed == nil:
	case u.exceeded:
		return exprError(u.blamed, "%s is too large: %s", u.blamed.Text, u.reason)
	case u.refused+u.doubtful >= u.values:
		return exprError(u.blamed, "no value of %s is usable: %s", u.blamed.Text, u.reason)
	case areMany(u.convertible, u.values):
		return exprError(u.blamed, "%d of %d values of %s are unusable: %s",
			u.refused, u.values, u.blamed.Text, u.reason)
	}
	return nil
}

func areMany(n, all int) bool { return n > all/2 || (n > oddValuesMax && n > all/oddValuesMax) }

func lacksConversion(v *Value, want byte) bool {
	switch want {
	case 't':
		if v.isNumber() {
			_, inRange := instantOf(*v)
			return inRange || formOf(v) != inMilliseconds
		}
		return v.kind == String && hasDigit(v.text)
	case 'n', 'i', 'q', 'w':
		return v.kind == String && numeral(v.text)
	}
	return false
}

// hasDigit tells text that may be a number or a time in some spelling from a marker such as "n/a".
func hasDigit(text []byte) bool {
	return bytes.ContainsAny(text[:min(len(text), timeBytesMax)], "0123456789")
}

// explain says why v, a value of e, is not of the wanted type, and what to write.
func explain(e *Expr, v *Value, want byte) string {
	shown, name := example(v), e.Text
	isNumeral := v.kind == String && numeral(v.text)
	if want == 't' && isNumeral {
		n, _ := parseNumber(v.text)
		v, name = &n, "CAST("+name+" AS DECIMAL(38, 6))"
		if n.kind == Int {
			name = "CAST(" + e.Text + " AS BIGINT)"
		}
	}
	switch form := formOf(v); {
	case want == 't' && v.variant == wallTime:
		return shown + " is a local time, not an instant: leave out AT TIME ZONE, and write TUMBLE(time, size, zone)"
	case want == 't' && form != inMilliseconds:
		return shown + " " + form.advice(name)
	case want == 't' && v.isNumber():
		if _, inRange := instantOf(*v); !inRange {
			return shown + " is out of the range of times"
		}
		return fmt.Sprintf("%s is not a time here: write epoch_ms(%s) for Unix milliseconds", shown, name)
	case want == 't' && v.kind == String && e.Op == OpConstant:
		return fmt.Sprintf("%s is not a time: write one like '2024-03-10 08:00:00+01:00'", shownConstant(e))
	case want == 't' && v.kind == String:
		return fmt.Sprintf("%s is not a time like '2024-03-10 08:00:00': "+
			"for another spelling, write strptime(%s, format)", shown, name)
	case e.Op == OpConstant:
		return fmt.Sprintf("%s is not %s", shownConstant(e), argumentTypes[want])
	case isNumeral && lacksConversion(v, want):
		return fmt.Sprintf("%s is text, not a number: write CAST(%s AS DECIMAL(38, 9)), or AS DOUBLE", shown, name)
	case want == 's':
		return fmt.Sprintf("%s is not text: write CAST(%s AS VARCHAR)", shown, name)
	case want == 'b':
		return fmt.Sprintf("%s is neither TRUE nor FALSE: compare it, or write CAST(%s AS BOOLEAN)", shown, name)
	case strings.IndexByte("niqw", want) >= 0 && !v.isNumber():
		return fmt.Sprintf("%s is not a number: TRY_CAST(%s AS DOUBLE) takes it for NULL", shown, name)
	}
	return fmt.Sprintf("%s is not %s", shown, argumentTypes[want])
}

// example is the beginning of v as JSON.
func example(v *Value) string {
	short := *v
	if v.kind != Decimal {
		short.text = v.text[:min(len(v.text), exampleBytesMax)]
	}
	text := short.AppendJSON(nil)
	if len(text) > exampleBytesMax {
		return strings.ToValidUTF8(string(text[:exampleBytesMax]), "") + "..."
	}
	return string(text)
}

// misfit says which of two values that cannot be compared is at fault, and what it would have to be.
func misfit(v, w *Value) (second bool, want byte) {
	switch s, t := classOf(v), classOf(w); {
	case s == timeClass && (t != timeClass || w.kind == Time):
		return true, 't'
	case t == timeClass:
		return false, 't'
	case t == textClass && s == textClass: // dates in another spelling
		return false, 't'
	case s == numberClass && w.kind == String && numeral(w.text):
		return true, 'n'
	default:
		return false, classLetters[t]
	}
}
