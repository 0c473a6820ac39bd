// Package ndjson reads a request body with one message per line. Every line is checked before any is appended, because
// a batch cannot be taken back.
package ndjson

import (
	"bytes"
	"encoding/json"
	"iter"
	"unicode/utf8"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// linesMax limits the messages of one request.
const linesMax = 1_000_000

// Lines is what checking a body has found. Lines stay the bytes that they came as, unless they are envelopes.
type Lines struct {
	Count     int
	Envelopes []record.Record // they own their bytes
}

// Read checks the lines of a body and decodes them if they are envelopes.
func Read(body []byte, envelope bool) (found Lines, err error) {
	if found.Count, err = checkLines(body); err != nil {
		return Lines{}, err
	}
	if envelope {
		found.Envelopes, err = readEnvelopes(body)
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

// Envelope returns the i-th message. What its line did not say is taken from defaults.
func (l *Lines) Envelope(i int, defaults *record.Record) *record.Record {
	e := &l.Envelopes[i]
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
// byte order mark, which any line may have where files were joined.
func nextLine(b []byte) (line, rest []byte) {
	line = b
	if i := bytes.IndexByte(b, '\n'); i >= 0 {
		line, rest = b[:i], b[i+1:]
	}
	if n := len(line); n > 0 && line[n-1] == '\r' {
		line = line[:n-1]
	}
	return bytes.TrimPrefix(line, []byte("\uFEFF")), rest
}

// numbered yields the lines that are not empty, each with its number from 1.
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
		if !utf8.Valid(line) {
			return 0, wire.ErrBadNDJSON.With(
				"line %d is not UTF-8: convert the text, or send bytes as value_b64 with envelope=1; nothing was "+
					"appended", number)
		}
		if !scanner.Valid(line) {
			why := json.Unmarshal(line, new(json.RawMessage)) // the scanner does not say
			return 0, wire.ErrBadNDJSON.With("line %d is not one JSON value: %v; nothing was appended", number, why)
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

func readEnvelopes(body []byte) ([]record.Record, error) {
	var out []record.Record
	for number, line := range numbered(body) {
		r, err := readEnvelope(line)
		if err != nil {
			return nil, wire.ErrBadNDJSON.With("line %d: %v; nothing was appended", number, err)
		}
		out = append(out, r)
	}
	return out, nil
}
