package strictjson

import (
	"errors"
	"fmt"
	"strings"
)

// Kind classifies an Error, so that callers can choose their error code.
type Kind int

const (
	Malformed    Kind = iota // the body is not one JSON object in UTF-8
	UnknownField             // the struct has no field of this name
	Repeated                 // a name occurs twice
	BadValue                 // a value has the wrong type, or exceeds a limit
)

// Error says what is wrong with a body, in words meant for the client that sent it.
type Error struct {
	Kind    Kind
	path    string // like .filter[1].op; built while the error is returned, so valid bodies do not pay for it
	problem string
}

func (e *Error) Error() string {
	path := strings.TrimPrefix(e.path, ".")
	switch e.Kind {
	case Malformed:
		return "the request body " + e.problem
	case UnknownField:
		return fmt.Sprintf("unknown field %q", path)
	case Repeated:
		return fmt.Sprintf("the field %q occurs twice", path)
	}
	return path + " " + e.problem
}

// AtIndex attributes err to element i of the array that an UnmarshalJSON method is reading.
func AtIndex(i int, err error) error { return within(fmt.Sprintf("[%d]", i), err) }

// within puts a step in front of err's path. A plain error becomes a BadValue.
func within(step string, err error) error {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		e = &Error{Kind: BadValue, problem: err.Error()}
	}
	e.path = step + e.path
	return e
}

// WrongType is the error for a JSON value that should have been what want describes, such as "a string".
func WrongType(want string, value []byte) error {
	got := "a number"
	switch value[0] {
	case '{':
		got = "an object"
	case '[':
		got = "an array"
	case '"':
		got = "a string"
	case 't', 'f':
		got = "true or false"
	case 'n':
		got = "null"
	}
	return fmt.Errorf("must be %s, not %s", want, got)
}
