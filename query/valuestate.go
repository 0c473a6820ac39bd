package query

import (
	"encoding/binary"
	"math"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

const (
	tagString = 0xF8 + iota // one that would be read as tagged otherwise
	tagDecimal
	tagDuration
	tagTime
	tagLocalTime
	tagMark = 0xFF
)

// These stand in place of the kind, before the bits and the nanos of a value. Only statements that wait for the
// cluster's version have such values, so they need no tag.
const (
	storedWallTime = 0x40 + iota
	storedMonths
	storedZoneless
	storedDecimal // places u8 | bits u64 | uvarint length, text
)

// appendValue encodes v without normalizing it, except that a zoneless Time becomes an instant.
//
//	kind u8 | Bool u8 / Int, Uint, Float, Time u64 little endian / String, Bytes, JSON uvarint length, bytes
//
// A Time is in nanoseconds. Every node of a cluster has to be able to read this, whatever its version, so values with
// no encoding above are *tagged* Strings: their text, then 0xFF and a tag, neither of which occurs in UTF-8.
func appendValue(b []byte, v Value) []byte {
	switch v.kind {
	case Missing, Null:
		return append(b, byte(v.kind))
	case Bool:
		return append(b, byte(Bool), byte(v.bits))
	case Int, Uint, Float:
		return binary.LittleEndian.AppendUint64(append(b, byte(v.kind)), v.bits)
	case Months:
		return appendParts(b, storedMonths, v)
	case Time:
		if v.variant == wallTime {
			return appendParts(b, storedWallTime, v)
		}
		if ns, fits := v.nanoseconds(); fits && v.variant != localTime {
			return binary.LittleEndian.AppendUint64(append(b, byte(Time)), uint64(ns))
		}
	case String, Bytes, JSON:
		if v.kind != String || !hasMark(v.text) || !isTagged(v.text) {
			return appendBytes(b, v.kind, v.text)
		}
	}
	return appendTagged(b, v)
}

// appendColumn is appendValue for a state that 0.8.0 did not have, which can keep a Time zoneless.
func appendColumn(b []byte, v *Value) []byte {
	switch {
	case v.kind == String && !hasMark(v.text): // the most common, without a copy of v
		return appendBytes(b, String, v.text)
	case v.variant == zoneless:
		return appendParts(b, storedZoneless, *v)
	}
	return appendValue(b, *v)
}

// appendSubqueryColumn is appendColumn for a row that is read again at once, so a Decimal is not parsed twice.
func appendSubqueryColumn(b []byte, v *Value) []byte {
	if v.kind != Decimal {
		return appendColumn(b, v)
	}
	b = binary.LittleEndian.AppendUint64(append(b, storedDecimal, v.places), v.bits)
	return append(binary.AppendUvarint(b, uint64(len(v.text))), v.text...)
}

func appendParts(b []byte, code byte, v Value) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(append(b, code), v.bits), uint32(v.nanos))
}

func appendBytes(b []byte, kind Kind, text []byte) []byte {
	return append(binary.AppendUvarint(append(b, byte(kind)), uint64(len(text))), text...)
}

func appendTagged(b []byte, v Value) []byte {
	from := len(b)
	switch {
	case v.kind == String:
		b = append(append(b, v.text...), tagMark, tagString)
	case v.isNumber():
		b = append(v.appendDigits(b), tagMark, tagDecimal)
	case v.kind == Duration:
		b = append(v.appendDuration(b), tagMark, tagDuration)
	case v.variant == localTime:
		b = append(v.appendTime(b), tagMark, tagLocalTime)
	default:
		b = append(v.appendTime(b), tagMark, tagTime)
	}
	head := [1 + binary.MaxVarintLen64]byte{byte(String)}
	return slices.Insert(b, from, binary.AppendUvarint(head[:1], uint64(len(b)-from))...)
}

func hasMark(text []byte) bool { return len(text) > 2 && text[len(text)-2] == tagMark }

func isTagged(text []byte) bool {
	_, tagged := untag(text)
	return tagged
}

// untag reads the text of a String that appendTagged wrote.
func untag(text []byte) (v Value, tagged bool) {
	if !hasMark(text) {
		return v, false
	}
	text, tag := text[:len(text)-2], text[len(text)-1]
	switch tag {
	case tagString:
		return StringValue(text), hasMark(text)
	case tagDecimal:
		if isNumberText(text) {
			return decimalValue(text), true
		}
	case tagDuration:
		return parseDuration(text)
	case tagTime:
		return parseShownTime(text)
	case tagLocalTime:
		v, tagged = parseShownTime(text)
		v.variant = localTime
	}
	return v, tagged
}

func isNumberText(text []byte) bool {
	return len(text) > 0 && (text[0] == '-' || text[0]-'0' <= 9) && new(jsonscan.Scanner).Skip(text, 0) == len(text)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// readValue reads what appendValue wrote, without copying text.
func readValue(r *codec.Reader) Value {
	v := Value{kind: Kind(r.Uint8())}
	switch v.kind {
	case Missing, Null:
	case Bool:
		v.bits = uint64(r.Uint8())
		r.Require(v.bits <= 1)
	case Time:
		v = timeValue(int64(r.Uint64()))
	case storedWallTime, storedZoneless:
		variant := uint8(wallTime)
		if v.kind == storedZoneless {
			variant = zoneless
		}
		v = Value{kind: Time, variant: variant, bits: r.Uint64(), nanos: int32(r.Uint32())}
		r.Require(v.nanos >= 0 && v.nanos < 1e9)
	case storedMonths:
		v = Value{kind: Months, bits: r.Uint64(), nanos: int32(r.Uint32())}
		r.Require(intervalValue(v.IntervalParts()).kind == Months)
	case storedDecimal:
		v = Value{kind: Decimal, places: r.Uint8(), bits: r.Uint64(), text: r.Prefixed()}
	case Int:
		v.bits = r.Uint64()
	case Uint:
		v.bits = r.Uint64()
		r.Require(v.bits > math.MaxInt64)
	case Float:
		v.bits = r.Uint64()
		r.Require(FloatValue(v.Float()).kind == Float)
	case String, Bytes, JSON:
		v.text = r.Prefixed()
		if inner, tagged := untag(v.text); tagged && v.kind == String {
			v = inner
		}
	default:
		r.Fail()
	}
	if r.Failed() {
		return Value{}
	}
	return v
}
