// Package wire holds what both lanes of the HTTP front end share: errors as clients see them, and the parsing of bodies
// and header fields.
package wire

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/jsonscan"
)

// Error is an error response. docs/openapi.yaml lists the same codes as Errors.
type Error struct {
	Status     int
	Code       string // the stable word in "error"
	Message    string // a sentence for people
	Number     int    // see Numbered; 0: it has none
	RetryAfter int    // seconds; 0: no Retry-After header
	Header     string // further header lines, each with CRLF
	Fields     string // further JSON members, each with its leading comma
}

// defined are the errors of this package.
var defined []*Error

func define(status int, code, message string) *Error {
	e := newError(status, code, message)
	defined = append(defined, e)
	return e
}

func newError(status int, code, message string) *Error {
	e := &Error{Status: status, Code: code, Message: message}
	switch status {
	case 401:
		e.Header = "WWW-Authenticate: Bearer realm=\"ayder\"\r\n"
	case 429, 503:
		e.RetryAfter = 1
	case 507:
		e.RetryAfter = 5
	}
	return e
}

// Error implements error.
func (e *Error) Error() string { return e.Code + ": " + e.Message }

// With is e with a more precise message.
func (e *Error) With(format string, args ...any) *Error {
	c := *e
	c.Message = fmt.Sprintf(format, args...)
	return &c
}

// Partly is e for a batch that has failed halfway, with advice on what to do.
func (e *Error) Partly(advice string) *Error {
	c := e.With("%s. %s", e.Message, advice)
	c.Fields += `,"uncertain":true`
	return c
}

// WithOffsets is e with the two offsets between which a client may read.
func (e *Error) WithOffsets(earliest, next uint64) *Error {
	c := *e
	c.Fields = fmt.Sprintf(`,"earliest_offset":%d,"next_offset":%d`, earliest, next)
	return &c
}

// RegistryType is the content type of Confluent's Schema Registry.
const RegistryType = "application/vnd.schemaregistry.v1+json"

// Numbered is e with the number that Confluent's clients know it by.
func (e *Error) Numbered(code int) *Error {
	c := *e
	c.Fields, c.Number = fmt.Sprintf(`%s,"error_code":%d`, e.Fields, code), code
	return &c
}

// statusOf is statuses by code.
var statusOf = func() map[string]int {
	byCode := map[string]int{}
	for status, problems := range statuses {
		for _, p := range problems {
			byCode[p.Code] = status
		}
	}
	return byCode
}()

// From turns any error into an answer.
func From(err error) *Error {
	if op, ok := err.(*problem.InOp); ok {
		e := *From(op.Err)
		e.Message = fmt.Sprintf("ops[%d]: %s", op.Index, e.Message)
		e.Fields += fmt.Sprintf(`,"index":%d`, op.Index)
		return &e
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	if e, ok := errors.AsType[*httpparse.Error](err); ok {
		return &Error{Status: e.Status, Code: e.Code, Message: e.Message}
	}
	p := problem.From(err)
	e := newError(cmp.Or(statusOf[p.Code], 500), p.Code, p.Message)
	switch {
	case p.Offsets != nil:
		e = e.WithOffsets(p.Offsets.Earliest, p.Offsets.Next)
	case p.CAS != nil:
		e.Fields = fmt.Sprintf(`,"current":%d`, *p.CAS)
	case p.Position != nil:
		e.Fields = `,"position":` + string(jsonscan.AppendString(nil, []byte(*p.Position)))
	case p.Place != nil:
		e.Fields = fmt.Sprintf(`,"line":%d,"column":%d`, p.Place.Line, p.Place.Column)
	case p.Limit != "":
		e.Fields = fmt.Sprintf(`,"truncated_by":%q`, p.Limit)
	case p.Resets != nil:
		e.Fields = string(AppendResets(nil, p.Resets))
	case p.Acked > 0:
		e.Fields = fmt.Sprintf(`,"committed":true,"acked_nodes":%d`, p.Acked)
	case p.Is(problem.UnknownMember):
		e.Fields = `,"rejoin":true`
	}
	return e
}

// AppendJSON renders the body that every failed call has.
func (e *Error) AppendJSON(b []byte) []byte {
	b = append(append(b, `{"ok":false,"error":"`...), e.Code...)
	b = jsonscan.AppendString(append(b, `","message":`...), []byte(e.Message))
	b = append(append(b, e.Fields...), `,"docs":"/docs/errors#`...)
	return append(append(b, e.Code...), '"', '}')
}

// Errors lists every error that a client can meet, by status and code.
func Errors() []*Error {
	all := slices.Clone(defined)
	for _, problems := range statuses {
		for _, p := range problems {
			all = append(all, From(p))
		}
	}
	for _, p := range httpparse.Errors() {
		if !slices.ContainsFunc(all, func(e *Error) bool { return e.Code == p.Code }) {
			all = append(all, From(p))
		}
	}
	slices.SortFunc(all, func(a, b *Error) int { return cmp.Or(a.Status-b.Status, cmp.Compare(a.Code, b.Code)) })
	return all
}
