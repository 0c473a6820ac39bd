// Package ndjson reads a request body with one message per line. Every line is checked before any is appended, because
// a batch cannot be undone.
package ndjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"unicode/utf8"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
	"ayder/internal/textfile"
)

// linesMax limits the messages of one request.
const linesMax = 1_000_000

// Lines is the result of checking a body. Lines are stored byte for byte, unless they are envelopes.
type Lines struct {
	Count     int
	Envelopes []record.Record // they own their bytes
	Key       []byte          // of the first that has one
	OneKey    bool            // some have Key, and none has another
	Delayed   bool            // one of them has a time of delivery
	InSeconds bool            // and seems to give it in seconds
	HasNull   bool            // one of them has a null value
	TextNull  bool            // one says "value":null without "null":true, which is stored as that text
}

// Read checks the lines of a body and decodes them if they are envelopes.
func Read(body []byte, envelope bool) (found Lines, err error) {
	if found.Count, err = checkLines(body); err != nil {
		return Lines{}, err
	}
	if envelope {
		err = found.readEnvelopes(body)
		found.Delayed = slices.ContainsFunc(found.Envelopes, func(r record.Record) bool { return r.DeliverAtMs != 0 })
	}
	return found, err
}

// Next splits the next message off a body that was checked.
func Next(body []byte) (value, rest []byte) {
	for len(value) == 0 && len(body) > 0 {
		value, body = nextLine(body)
	}
	return value, body
}

// Envelope returns the i-th message. Fields that its line omits come from defaults. A delay counts from nowMs.
// stamped says that the default time is the server's.
func (l *Lines) Envelope(i int, defaults *record.Record, nowMs uint64, stamped bool) *record.Record {
	e := &l.Envelopes[i]
	switch {
	case e.DeliverAtMs == 0:
		e.DeliverAtMs, e.IsDelay = defaults.DeliverAtMs, defaults.IsDelay && e.TimeMs == timeUnset
	case e.DeliverAtMs&isDelay != 0:
		e.DeliverAtMs, e.IsDelay = nowMs+e.DeliverAtMs&^isDelay, stamped && e.TimeMs == timeUnset
	}
	if e.TimeMs == timeUnset {
		e.TimeMs = defaults.TimeMs
	}
	if !e.HasKey {
		e.HasKey, e.Key = defaults.HasKey, defaults.Key
	}
	if e.Headers == nil {
		e.Headers = defaults.Headers
	}
	return e
}

// nextLine splits the first line off b, without its newline and what Windows adds: a carriage return before that, and a
// byte order mark, which any line may have where files were joined. A line of white space is returned empty.
func nextLine(b []byte) (line, rest []byte) {
	line = b
	if i := bytes.IndexByte(b, '\n'); i >= 0 {
		line, rest = b[:i], b[i+1:]
	}
	if n := len(line); n > 0 && line[n-1] == '\r' {
		line = line[:n-1]
	}
	if line = textfile.TrimBOM(line); jsonscan.SkipSpace(line, 0) == len(line) {
		return nil, rest
	}
	return line, rest
}

// numbered yields the non-empty lines, with their line numbers from 1.
func numbered(body []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for number, rest := 1, body; len(rest) > 0; number++ {
			var line []byte
			if line, rest = nextLine(rest); len(line) > 0 && !yield(number, line) {
				return
			}
		}
	}
}

// checkLines counts the lines of an NDJSON body and verifies that each is one JSON value in UTF-8.
func checkLines(body []byte) (n int, err error) {
	var scanner jsonscan.Scanner
	for number, line := range numbered(body) {
		if !utf8.Valid(line) || !scanner.Valid(line) {
			from := body[cap(body)-cap(line):] // line is a slice of body
			return 0, wire.ErrBadNDJSON.With("line %d %s; nothing was appended", number, diagnose(line, from))
		}
		if n++; n > linesMax {
			return 0, problem.TooLarge.With("more than %d lines", linesMax)
		}
	}
	if n == 0 {
		return 0, wire.ErrEmptyNDJSON
	}
	return n, nil
}

// diagnose says what is wrong with a line. from is the body from that line on.
func diagnose(line, from []byte) string {
	var scanner jsonscan.Scanner
	from = bytes.TrimLeft(textfile.TrimBOM(from), " \t")
	end := scanner.Skip(from, 0)
	spansLines := end > 0 && bytes.IndexByte(from[:end], '\n') >= 0
	const not = "is not a single JSON value: "
	switch {
	case textfile.LooksWide(from):
		return textfile.WideAdvice
	case !utf8.Valid(line):
		return "is not UTF-8: convert the text, or send bytes as value_b64 with envelope=1"
	case spansLines && from[0] == '[':
		return not + "it starts a JSON array; put each element on its own line, as jq -c '.[]' does"
	case spansLines:
		return not + "it starts a value that spans several lines; put each value on one line, as jq -c does"
	case end > 0 && end < len(from) && from[end] == '\r':
		return not + "a carriage return alone does not end a line; save the file with LF or CRLF"
	}
	return fmt.Sprint(not, json.Unmarshal(line, new(json.RawMessage))) // the scanner does not say
}

func (l *Lines) readEnvelopes(body []byte) error {
	keyed := false
	for number, line := range numbered(body) {
		var e envelope
		r, err := e.read(line)
		if err != nil {
			return wire.ErrBadNDJSON.With("line %d: %v; nothing was appended", number, err)
		}
		if r.HasKey && !keyed {
			l.Key, l.OneKey, keyed = r.Key, true, true
		} else if r.HasKey && !bytes.Equal(r.Key, l.Key) {
			l.OneKey = false
		}
		l.Envelopes, l.InSeconds = append(l.Envelopes, r), l.InSeconds || wire.LooksLikeSeconds(r.DeliverAtMs)
		l.HasNull, l.TextNull = l.HasNull || r.Null, l.TextNull || !r.Null && string(e.Value) == "null"
	}
	return nil
}
