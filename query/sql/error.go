package sql

import "fmt"

// Error is a mistake at a place in a statement.
type Error struct {
	Message      string
	Offset       int // in bytes, from 0
	Line, Column int // from 1; columns count characters
}

// Error returns the message, after its place.
func (e *Error) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Message)
}

// ErrorAt is the error at a byte of a statement. It also serves for what is found after Parse, such as an unknown
// topic.
func ErrorAt(text string, offset int, format string, args ...any) *Error {
	e := &Error{Message: fmt.Sprintf(format, args...), Offset: min(max(offset, 0), len(text)), Line: 1, Column: 1}
	for i, c := range text[:e.Offset] {
		switch {
		case c == '\n', c == '\r' && (i+1 == len(text) || text[i+1] != '\n'):
			e.Line++
			e.Column = 1
		case i > 0 || c != byteOrderMark: // which editors do not show
			e.Column++
		}
	}
	return e
}

const byteOrderMark = '\uFEFF'
