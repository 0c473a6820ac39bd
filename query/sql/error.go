package sql

import (
	"fmt"
	"strings"

	"ayder/internal/typo"
)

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

// reporter keeps the first mistake in a statement. After one, each stage goes on with placeholders and ends soon, so
// that only Parse has to look for it.
type reporter struct {
	text string
	err  *Error

	isNew bool // see Statement.New
}

func (r *reporter) fail(at int, format string, args ...any) {
	if r.err == nil {
		r.err = ErrorAt(r.text, at, format, args...)
	}
}

// brief is a part of a statement as an error shows it: on one line, and short.
func brief(text string) string {
	short := cut(text, shownBytesMax)
	if len(short) < len(text) {
		short += "..."
	}
	return strings.Join(strings.Fields(short), " ")
}

// cut shortens a text without splitting a character.
func cut(text string, bytesMax int) string {
	return strings.ToValidUTF8(text[:min(len(text), bytesMax)], "")
}

// suggest is the end of a message about an unknown name: the likely one, or else otherwise, which may be empty.
func suggest(name string, known []string, otherwise string) string {
	if hint := typo.Hint(brief(name), known, otherwise); hint != "" {
		return ": " + hint
	}
	return ""
}
