package query

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"math"
	"strconv"
	"unicode/utf8"

	"ayder/internal/jsonscan"
)

// Kind is the type of a Value.
type Kind uint8

// The kinds of values. The numbers of those up to JSON are stored in the state of pipelines.
const (
	Missing Kind = iota // the message has no such field
	Null
	Bool
	Int   // from -2^63 to 2^63-1
	Uint  // from 2^63 to 2^64-1
	Float // finite
	Time  // an instant, of formats that have such a type
	String
	Bytes    // of formats that tell them from text
	JSON     // an array or object, as JSON text
	Decimal  // any number, exactly
	Duration // a length of time
	Months   // an interval of months, which have no fixed length, and perhaps of more
)

// natures is where Order puts each kind.
var natures = [...]uint8{
	Null: 1, Bool: 2, Int: 3, Uint: 3, Float: 3, Decimal: 3, Time: 4, Duration: 5, Months: 5, String: 6, Bytes: 7,
	JSON: 8,
}

// Variants of kinds, which do not matter to comparisons.
const (
	localTime   = 1 + iota // a Time of a format that says it has no zone
	narrowFloat            // a Float that had 32 bits
	notATime               // a Null in place of something else in a field that is declared a time
	notFinite              // a Null in place of an infinity or NaN
	keyAsText              // JSON that is a message's key, and so serves as text too
	wallTime               // a Time on a zone's clocks, from AT TIME ZONE; what is computed from it is one too
	zoneless               // a Time that was given without a zone; only to AT TIME ZONE is it not one in UTC
)

// Value is one field of a message. The zero value is Missing.
//
// Integers are kept as 64 bits and a sign, and are compared with fractions exactly: 2⁵³+1 is not 2⁵³. Arrays and
// objects stay as JSON text, because most of them are only rendered.
type Value struct {
	kind    Kind
	variant uint8
	places  uint8  // after the point of a Decimal, if it is known to have at most floatDigits digits
	nanos   int32  // of a Time or Duration; of Months, their number; of a Decimal, see wideDecimal.hint
	bits    uint64 // of the first two, the seconds; of Months, further microseconds; of a Decimal, the nearest float64
	text    []byte
}

// NullValue is JSON's null.
func NullValue() Value { return Value{kind: Null} }

// BoolValue is a truth value.
func BoolValue(b bool) Value {
	if b {
		return Value{kind: Bool, bits: 1}
	}
	return Value{kind: Bool}
}

// IntValue is a whole number.
func IntValue(i int64) Value { return Value{kind: Int, bits: uint64(i)} }

// UintValue is a whole number that is not negative.
func UintValue(u uint64) Value {
	if u <= math.MaxInt64 {
		return Value{kind: Int, bits: u}
	}
	return Value{kind: Uint, bits: u}
}

// FloatValue is a number; those that JSON cannot say (NaN and the infinities) are null.
func FloatValue(f float64) Value {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return Value{kind: Null, variant: notFinite}
	}
	return Value{kind: Float, bits: math.Float64bits(f)}
}

// Float32Value is the number with the fewest digits that rounds to f: 19.99, not 19.989999771118164.
// Finding them takes a while, so call it only for values that are wanted.
func Float32Value(f float32) Value {
	var text [24]byte
	wide, _ := strconv.ParseFloat(string(strconv.AppendFloat(text[:0], float64(f), 'e', -1, 32)), 64)
	v := FloatValue(wide)
	if v.kind == Float {
		v.variant = narrowFloat
	}
	return v
}

// StringValue is text. It keeps s.
func StringValue(s []byte) Value { return Value{kind: String, text: s} }

// BytesValue are bytes, which JSON shows in base64. It keeps b.
func BytesValue(b []byte) Value { return Value{kind: Bytes, text: b} }

// JSONValue is an array or object, as valid JSON text. It keeps b.
func JSONValue(b []byte) Value { return Value{kind: JSON, text: b} }

// Kind returns what v is.
func (v Value) Kind() Kind { return v.kind }

// Text is what a String, Bytes or JSON value holds.
func (v Value) Text() []byte { return v.text }

// Bool is what a Bool holds.
func (v Value) Bool() bool { return v.bits != 0 }

// Int is what an Int holds.
func (v Value) Int() int64 { return int64(v.bits) }

// isNumber reports whether v is a number.
func (v Value) isNumber() bool { return (v.kind >= Int && v.kind <= Float) || v.kind == Decimal }

// Float is a number as float64, rounded if need be.
func (v Value) Float() float64 {
	switch v.kind {
	case Int:
		return float64(int64(v.bits))
	case Uint:
		return float64(v.bits)
	}
	return math.Float64frombits(v.bits)
}

// clone is v in memory of its own.
func (v Value) clone() Value {
	v.text = bytes.Clone(v.text)
	return v
}

// compare orders two values of one nature: numbers as numbers and exactly, text and bytes by bytes, false before true,
// instants in time. ok is false where they cannot be compared.
func (v Value) compare(w Value) (order int, ok bool) {
	switch {
	case v.isNumber() && w.isNumber():
		return compareNumbers(v, w), true
	case (v.kind == Months || w.kind == Months) && v.isInterval() && w.isInterval():
		return v.NominalLength().compare(w.NominalLength())
	case v.kind != w.kind:
		return 0, false
	}
	switch v.kind {
	case Bool:
		return cmp.Compare(v.bits, w.bits), true
	case Time, Duration:
		return cmp.Or(cmp.Compare(v.Int(), w.Int()), cmp.Compare(v.nanos, w.nanos)), true
	case String, Bytes:
		return bytes.Compare(v.text, w.text), true
	}
	return 0, false
}

// Order is a total order, for groups and lists; see rules.prefers for that of SQL. It goes by nature first (null,
// truth values, numbers, times, durations, text, bytes, JSON text), then as Compare does, but strings that are times by
// time. Numbers of the same value are the same.
func (v Value) Order(w Value) int {
	if v.kind == String && w.kind == String {
		return orderTexts(v.text, w.text)
	}
	if order, ok := v.compare(w); ok {
		return order
	}
	if v.kind != w.kind {
		return cmp.Compare(natures[v.kind], natures[w.kind])
	}
	return bytes.Compare(v.text, w.text)
}

func compareNumbers(v, w Value) int {
	switch {
	case v.kind == Decimal || w.kind == Decimal:
		return compareDecimals(v, w)
	case v.kind == Float && w.kind == Float:
		return cmp.Compare(v.Float(), w.Float())
	case v.kind == Float:
		return -compareFloat(w, v.Float())
	case w.kind == Float:
		return compareFloat(v, w.Float())
	case v.kind != w.kind: // one of them is a Uint, and so the larger
		return cmp.Compare(v.kind, w.kind)
	case v.kind == Uint:
		return cmp.Compare(v.bits, w.bits)
	}
	return cmp.Compare(int64(v.bits), int64(w.bits))
}

// compareFloat compares a whole number with a float, without rounding either.
func compareFloat(v Value, f float64) int {
	const two63, two64 = 1 << 63, 1 << 64
	whole := math.Trunc(f)
	order := 0
	switch {
	case v.kind == Uint && f < two63, v.kind == Int && f < -two63:
		return 1
	case v.kind == Uint && f >= two64, v.kind == Int && f >= two63:
		return -1
	case v.kind == Uint:
		order = cmp.Compare(v.bits, uint64(whole))
	default:
		order = cmp.Compare(int64(v.bits), int64(whole))
	}
	if order == 0 {
		order = cmp.Compare(whole, f)
	}
	return order
}

// AppendJSON appends v as JSON; Missing is null.
func (v Value) AppendJSON(b []byte) []byte {
	switch v.kind {
	case Bool:
		return strconv.AppendBool(b, v.Bool())
	case Int:
		return strconv.AppendInt(b, v.Int(), 10)
	case Uint:
		return strconv.AppendUint(b, v.bits, 10)
	case Float:
		return appendFloat(b, v.Float())
	case Time:
		return append(v.appendTime(append(b, '"')), '"')
	case Duration:
		return append(v.appendDuration(append(b, '"')), '"')
	case Months:
		return append(v.appendMonths(append(b, '"')), '"')
	case Decimal:
		return v.appendDigits(b)
	case String:
		return jsonscan.AppendString(b, validUTF8(v.text))
	case Bytes:
		b = base64.StdEncoding.AppendEncode(append(b, '"'), v.text)
		return append(b, '"')
	case JSON:
		return appendText(b, v.text)
	}
	return append(b, "null"...)
}

// appendText appends JSON text that may have strings that are not UTF-8, with U+FFFD in place of what is not.
func appendText(b, text []byte) []byte {
	if !utf8.Valid(text) {
		text = bytes.ToValidUTF8(text, []byte("\uFFFD"))
	}
	return append(b, text...)
}

// appendFloat appends f so that it reads back as the same float64, with an exponent only where it is very large or
// small (ECMAScript's rule).
func appendFloat(b []byte, f float64) []byte {
	format := byte('f')
	if a := math.Abs(f); a != 0 && (a < 1e-6 || a >= 1e21) {
		format = 'e'
	}
	return strconv.AppendFloat(b, f, format, -1, 64)
}
