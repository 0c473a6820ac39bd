// Package problem lists the reasons for which the broker refuses or fails a request. Each has a stable code; a front
// end translates the code into its own protocol.
package problem

import (
	"errors"
	"fmt"
)

// Error is one problem. The values in this package are shared: the With methods return copies.
type Error struct {
	Code    string
	Message string // a sentence for people

	// FromState marks a refusal that depends on what is stored. A write gets it only once that is committed (see
	// broker.Loop.ConfirmRefusal).
	FromState bool

	Offsets  *Offsets // where the client may read or write instead
	CAS      *uint64  // the key's current version, 0 if there is no such key
	Position *string  // where the writer is
	Resets   []Reset  // where the reader must go on
	Place    *Place   // in a SQL statement
	Limit    string   // that has cut a query's result
	Acked    int      // voters that have a write which is committed but not everywhere
}

// Offsets is the range of a partition.
type Offsets struct{ Earliest, Next uint64 }

// Place is a character of a text. Both numbers count from 1.
type Place struct{ Line, Column int }

// Error implements error.
func (e *Error) Error() string { return e.Code + ": " + e.Message }

// Is compares by code, so that errors.Is matches copies too.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}

// With returns e with a more precise message.
func (e *Error) With(format string, args ...any) *Error {
	c := *e
	c.Message = fmt.Sprintf(format, args...)
	return &c
}

// WithOffsets returns e with the range of the partition.
func (e *Error) WithOffsets(earliest, next uint64) *Error {
	c := *e
	c.Offsets = &Offsets{earliest, next}
	return &c
}

// WithLimit returns e with the name of the limit that has cut a result.
func (e *Error) WithLimit(name string) *Error {
	c := *e
	c.Limit = name
	return &c
}

// WithCAS returns e with the key's current version.
func (e *Error) WithCAS(cas uint64) *Error {
	c := *e
	c.CAS = &cas
	return &c
}

// WithPosition returns e with the writer's stored position.
func (e *Error) WithPosition(position string) *Error {
	c := *e
	c.Position = &position
	return &c
}

// WithPlace returns e with the place of the mistake.
func (e *Error) WithPlace(line, column int) *Error {
	c := *e
	c.Place = &Place{line, column}
	return &c
}

// From returns the problem in err. Any other error is a bug, and becomes Internal.
func From(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	return Internal.With("%v", err)
}

// Absent wraps a refusal that reports something as missing. A write in flight on Shard may still create it.
type Absent struct {
	Err   error
	Shard int
}

// Error implements error.
func (a *Absent) Error() string { return a.Err.Error() }

// Unwrap returns the refusal.
func (a *Absent) Unwrap() error { return a.Err }

// InOp wraps the refusal of one operation of an atomic request.
type InOp struct {
	Err   error
	Index int
}

// Error implements error.
func (e *InOp) Error() string { return fmt.Sprintf("ops[%d]: %v", e.Index, e.Err) }

// Unwrap returns the refusal.
func (e *InOp) Unwrap() error { return e.Err }
