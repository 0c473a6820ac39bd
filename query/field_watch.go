package query

import "slices"

// A pipeline looks at its input in hundreds of messages. docs/reference/pipelines.md gives the rule to users.
const (
	hundred        = 100
	steadyLeast    = 98 // of a hundred have a field with one type: it is steady
	changedLeast   = 20 // of a hundred are not as expected: that is reported, until a hundred has fewer
	steadyHundreds = 10 // in a row make a field expected, unless the very first does
)

// fieldType is what a change of type is judged by.
type fieldType uint8

const (
	absentField fieldType = iota
	booleanField
	numberField
	textField
	nestedField
	fieldTypes
)

var typeOfKind = [...]fieldType{
	Bool: booleanField, Int: numberField, Uint: numberField, Float: numberField, Decimal: numberField,
	Time: textField, Duration: textField, String: textField, Bytes: textField, JSON: nestedField,
	Months: textField,
}

var fieldTypeNames = [fieldTypes]string{"missing or null", "a boolean", "a number", "text", "an array or object"}

// fieldWatch follows the type of one field.
type fieldWatch struct {
	missing uint64
	types   [fieldTypes]uint8 // in the present hundred
	seen    uint8             // their sum

	usual   fieldType // of the last steady hundred
	steady  uint8     // hundreds in a row had it, at most steadyHundreds; then it is expected
	begun   bool      // a hundred has ended
	changed bool      // too many of the last hundred were not as expected,
	became  fieldType // but mostly this

	// A slow topic may lose a field before its first hundred ends. So while a field is not settled, it has had the type
	// usual in each message since the first, and in none of the last few.
	settled bool
	since   uint8 // those few, at most changedLeast
}

// see takes n messages, at most room.
func (f *fieldWatch) see(t fieldType, n uint8) {
	if !f.settled {
		f.seeUnsettled(t)
	}
	f.types[t] += n
	f.seen += n
	if f.seen == hundred {
		f.endHundred()
	}
}

// room is how many messages the field can be told of in any order.
func (f *fieldWatch) room() int {
	if !f.settled {
		return 1
	}
	return int(hundred - f.seen)
}

func (f *fieldWatch) seeUnsettled(t fieldType) {
	switch {
	case f.seen == 0 && !f.begun:
		f.usual, f.settled = t, t == absentField
	case t == f.usual:
		f.settled, f.since = f.since > 0, 0
	case t != absentField, f.since == 0 && f.seen < changedLeast:
		f.settled, f.since = true, 0
	default:
		f.since = min(f.since+1, changedLeast)
	}
}

func (f *fieldWatch) endHundred() {
	most := fieldType(slices.Index(f.types[:], slices.Max(f.types[:])))
	became, changed := f.changeInHundred()
	switch {
	case changed:
	case f.steady == steadyHundreds && !f.changed:
	case !f.settled && (f.begun || f.types[f.usual] < steadyLeast):
	case f.types[most] < steadyLeast || most == absentField:
		f.steady = 0
	case !f.begun:
		f.usual, f.steady = most, steadyHundreds
		f.settled, f.since = true, 0
	case f.changed || most != f.usual: // a field that comes and goes in long runs is reported only once
		f.usual, f.steady = most, 1
	default:
		f.steady++
	}
	f.begun = true
	f.changed, f.became = changed, became
	f.types, f.seen = [fieldTypes]uint8{}, 0
}

// changeInHundred reports whether too many of the present hundred are not as expected, and what most of those are.
func (f *fieldWatch) changeInHundred() (fieldType, bool) {
	if f.steady < steadyHundreds || f.seen-f.types[f.usual] < changedLeast {
		return absentField, false
	}
	others := f.types
	others[f.usual] = 0
	return fieldType(slices.Index(others[:], slices.Max(others[:]))), true
}

// expectNothing is for a field whose usual type is of no use, so that mending its producer is no change.
func (f *fieldWatch) expectNothing() {
	if _, changed := f.change(); !changed {
		f.steady, f.begun = 0, true
		f.settled, f.since = true, 0
	}
}

func (f *fieldWatch) change() (became fieldType, changed bool) {
	if became, changed = f.changeInHundred(); changed {
		return became, true
	}
	return f.became, f.changed || f.since == changedLeast
}
