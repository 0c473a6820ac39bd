// Package ndjson reads a request body with one message per line. Every line is checked before any is appended, because
// a batch cannot be undone.
package ndjson

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"unicode/utf8"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/internal/fileformat"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
	"ayder/internal/textfile"
)

// linesMax limits the messages of one request.
const linesMax = 1_000_000

// Lines is the result of checking a body. Lines are stored byte for byte, unless they are envelopes.
type Lines struct {
	Count     int
	Converted []byte // the messages of a body in another format, each with a newline
	Warning   string
	Envelopes []record.Record // they own their bytes, or share those of a detached request's body
	Key       []byte          // of the first that has one
	OneKey    bool            // some have Key, and none has another
	Delayed   bool            // one of them has a time of delivery
	InSeconds bool            // and seems to give it in seconds
	TextNull  bool            // one says "value":null without "null":true, which is stored as that text
	keyed     bool            // one has a key
	raw       bool            // see Raw

	// Only if the body is a batch with compressed rows.
	rows          []CompressedRow
	rowOf         []int32 // of each message: its index in rows plus one, or plainRow
	expandedBytes int     // the size of the same batch without compression
}

var newline = []byte("\n")

// Text returns what Cut takes the messages of the body from, unless they are envelopes.
func (l *Lines) Text(body []byte) []byte {
	if l.Converted != nil {
		return l.Converted
	}
	return body
}

// Size is that of Text, or of the same batch without compression.
func (l *Lines) Size(body []byte) int { return max(len(l.Text(body)), l.expandedBytes) }

// Cut splits the next message off what is left of Text.
func (l *Lines) Cut(text []byte) (value, rest []byte) {
	if l.raw || l.Converted != nil {
		value, rest, _ = bytes.Cut(text, newline)
		return value, rest
	}
	return Next(text)
}

// Wrap puts each message into an envelope, unless it has one, so that it can be given keys of its own.
func (l *Lines) Wrap(body []byte) {
	if l.Envelopes != nil {
		return
	}
	text := l.Converted
	if text == nil {
		text = bytes.Clone(body)
	}
	l.Envelopes = make([]record.Record, l.Count)
	for i := range l.Envelopes {
		m := &l.Envelopes[i]
		m.TimeMs = timeUnset
		m.Value, text = l.Cut(text)
	}
}

// Read checks the lines of a body and decodes them if they are envelopes. Only a single one may exceed bytesMax.
func Read(body []byte, envelope bool, bytesMax int) (found Lines, err error) {
	if envelope && len(body) <= bytesMax {
		if found, ok := readBase64(body); ok {
			return found, nil
		}
	}
	if found.Count, err = checkLines(body); err != nil {
		return Lines{}, cmp.Or(refuseContainer(body), err)
	}
	if envelope {
		err = found.readEnvelopes(body, bytesMax)
		return found, err
	}
	if first, _ := Next(body); found.Count == 1 && first[jsonscan.SkipSpace(first, 0)] == '[' {
		found.Warning = "the body is a JSON array, and was stored as one message: for one per element, use format=json"
	}
	return found, nil
}

// Next splits the next message off a body that was checked.
func Next(body []byte) (value, rest []byte) {
	for len(value) == 0 && len(body) > 0 {
		value, body = nextLine(body)
	}
	return value, body
}

// Envelope completes the i-th message, and returns it.
func (l *Lines) Envelope(i int, defaults *record.Record, nowMs uint64, stamped bool) *record.Record {
	return Complete(l.Whole(i), defaults, nowMs, stamped)
}

// Complete gives the message of an envelope the fields that it omits. A delay counts from nowMs. stamped says that the
// default time is the server's.
func Complete(e, defaults *record.Record, nowMs uint64, stamped bool) *record.Record {
	switch {
	case e.DeliverAtMs == 0:
		e.DeliverAtMs, e.IsDelay = defaults.DeliverAtMs, defaults.IsDelay && e.TimeMs == timeUnset
	case e.DeliverAtMs&isDelay != 0:
		e.DeliverAtMs, e.IsDelay = nowMs+e.DeliverAtMs&^isDelay, stamped && e.TimeMs == timeUnset
	}
	e.Stamps, e.Everywhere = record.OwnStamps, defaults.Everywhere
	if e.TimeMs == timeUnset {
		e.TimeMs, e.Stamps = defaults.TimeMs, defaults.Stamps
	}
	if !e.HasKey {
		e.HasKey, e.Key = defaults.HasKey, defaults.Key
	}
	if e.Headers == nil {
		e.Headers = defaults.Headers
	}
	return e
}

// HasTime reports whether an envelope that is not completed yet has a time of its own.
func HasTime(e *record.Record) bool { return e.TimeMs != timeUnset }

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
			return 0, wire.ErrBadNDJSON.With("line %d %s%s; nothing was appended",
				number, fileformat.Diagnose(line, from), advice(body, fileformat.Options{}))
		}
		n++
		if n > linesMax {
			return 0, problem.TooLarge.With("more than %d lines", linesMax)
		}
	}
	if n == 0 {
		return 0, wire.ErrEmptyNDJSON
	}
	return n, nil
}

// allocateEnvelopes allocates those that were counted. Small ones take ten times their text, so a small server
// can afford neither to grow the slice nor to decode a body that it will refuse.
func (l *Lines) allocateEnvelopes(body []byte, bytesMax int) error {
	if l.Count > 1 && len(body) > bytesMax {
		return problem.TooLarge.With("only a single envelope may exceed %d bytes; split the lines", bytesMax)
	}
	l.Envelopes = make([]record.Record, 0, min(l.Count, len(body)/len(`{"value":1}`)))
	return nil
}

func (l *Lines) readEnvelopes(body []byte, bytesMax int) error {
	if err := l.allocateEnvelopes(body, bytesMax); err != nil {
		return err
	}
	for number, line := range numbered(body) {
		if err := l.addEnvelope(number, line); err != nil {
			return wire.ErrBadNDJSON.With("%v%s; nothing was appended", err, advice(body, fileformat.Options{}))
		}
	}
	return nil
}

func (l *Lines) addEnvelope(number int, line []byte) error {
	var e Envelope
	r, err := e.read(line)
	if err != nil {
		return fmt.Errorf("line %d: %w", number, err)
	}
	l.note(&r)
	l.Envelopes = append(l.Envelopes, r)
	l.TextNull = l.TextNull || (!r.Null && string(e.Value) == "null")
	return nil
}

func (l *Lines) note(r *record.Record) {
	l.Delayed, l.InSeconds = l.Delayed || r.DeliverAtMs != 0, l.InSeconds || wire.LooksLikeSeconds(r.DeliverAtMs)
	if r.HasKey && !l.keyed {
		l.Key = r.Key
		l.OneKey = true
		l.keyed = true
	} else if r.HasKey && !bytes.Equal(r.Key, l.Key) {
		l.OneKey = false
	}
}
