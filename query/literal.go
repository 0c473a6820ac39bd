package query

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"

	"ayder/internal/jsonscan"
	"ayder/internal/strictjson"
)

// literal is a value in a request: a scalar or, for "in", an array of them. The op determines its meaning.
type literal struct {
	given bool
	list  bool
	value constant
	items []constant
}

// constant is a scalar that values of messages are compared with.
//
// Numbers are parsed exactly, like those in messages. A literal's other readings (a time, a duration, bytes) are
// computed once, not per message.
type constant struct {
	value       Value
	instant     instant // what it is as a time
	isTime      bool
	inOtherUnit bool   // it is a number, but no time in milliseconds
	isPlain     bool   // see isPlainText
	duration    Value  // what it is as a duration, Missing if it is none
	float       Value  // what a Float is compared with
	bytes       []byte // what it is as base64, nil if it is not
}

// UnmarshalJSON takes scalars and arrays of scalars.
func (l *literal) UnmarshalJSON(text []byte) error {
	l.given = true
	if text[0] != '[' {
		var err error
		l.value, err = readConstant(text)
		return err
	}
	l.list = true
	var scan jsonscan.Scanner
	for i := 0; ; {
		var item []byte
		if item, i = scan.Element(text, i); item == nil {
			return nil
		}
		if len(l.items) == listValuesMax {
			return fmt.Errorf("has more than %d values", listValuesMax)
		}
		c, err := readConstant(item)
		if err != nil {
			return strictjson.AtIndex(len(l.items), err)
		}
		l.items = append(l.items, c)
	}
}

func readConstant(text []byte) (constant, error) {
	if text[0] == '{' || text[0] == '[' {
		return constant{}, strictjson.WrongType("a string, a number, true, false or null", text)
	}
	c := constant{value: scalarValue(text).clone()} // a body's memory is the connection's, which reads on
	if c.value.kind == Null && text[0] != 'n' {
		return c, errors.New("is a number that is too large")
	}
	// 0.1 and 0.10000000000000001 name the same double. Only a plain integer of 64 bits is not rounded.
	c.float = c.value
	if c.value.kind == Decimal || (c.value.isNumber() && bytes.ContainsAny(text, ".eE")) {
		if f := FloatValue(c.value.Float()); f.kind == Float {
			c.float = f
		}
	}
	c.instant, c.isTime = instantOf(c.value)
	form := formOf(&c.value)
	c.inOtherUnit, c.isPlain = form != inMilliseconds && form != inDays, isPlainText(c.value.text)
	if c.value.kind == String {
		if d, ok := parseDuration(c.value.text); ok {
			c.duration = d
		}
		if b, err := base64.StdEncoding.DecodeString(string(c.value.text)); err == nil {
			c.bytes = b
		}
	}
	return c, nil
}

// scalarValue reads one JSON value that is valid. Arrays and objects are taken as they are; strings are copied if they
// have escapes.
func scalarValue(text []byte) Value {
	if text[0] == '"' {
		return StringValue(unquoted(text))
	}
	return jsonValue(text)
}

// unquoted is what a JSON string says.
func unquoted(text []byte) []byte {
	inner := text[1 : len(text)-1]
	if bytes.IndexByte(inner, '\\') < 0 {
		return inner
	}
	return jsonscan.AppendText(nil, inner)
}
