package fileformat

import (
	"bytes"
	"encoding/json"
	"regexp"

	"ayder/internal/textfile"
)

// guessBytes is how much of an input is looked at to guess its format.
const guessBytes = 16 << 10

var looks = []string{
	NDJSON: "one JSON value per line", JSON: "a JSON array or document", Lines: "plain text", CSV: "CSV",
}

// Advice names the format that the start of an input looks like. It is empty if o.Format suits the input.
func (o *Options) Advice(start []byte) string {
	start = bytes.TrimSpace(textfile.TrimBOM(start[:min(len(start), guessBytes)]))
	if bytes.HasPrefix(start, []byte("```")) && o.Format != Lines && o.Format != Raw {
		return "the input begins with a Markdown code fence: remove it"
	}
	switch f := guess(start); {
	case f == o.Format, f == Raw:
	case f == Lines && (o.Format == Raw || o.Format == CSV): // a table may have one column
	case f == NDJSON && (o.Format == Raw || (o.Format == JSON && start[0] != '[')): // the messages are the same
	default:
		return "the input looks like " + looks[f] + ": if it is, use " + o.setting("format", names[f])
	}
	return ""
}

var (
	startsLikeText = regexp.MustCompile(`^\[?[\pL\d]`)
	columnName     = regexp.MustCompile(`^([\pL_#][^:=]{0,40})?$`)
)

// guess returns Raw if it cannot tell.
func guess(start []byte) Format {
	first, rest, _ := bytes.Cut(start, []byte("\n"))
	switch valid := json.Valid(first); {
	case len(start) < 2 || textfile.LooksWide(start):
	case start[0] == '{' && valid, start[0] == '[' && valid && len(rest) > 0:
		return NDJSON
	case start[0] == '[' && valid, opensDocument(start):
		return JSON
	case looksLikeTable(start):
		return CSV
	case !valid && startsLikeText.Match(start) && !json.Valid(bytes.Fields(first)[0]):
		return Lines
	}
	return Raw
}

// opensDocument reports whether an input whose first line is no JSON value would be read as the format JSON.
func opensDocument(start []byte) bool {
	if start[0] != '[' && start[0] != '{' {
		return false
	}
	s := scanner{}
	for rest := start; ; {
		n, _, err := s.splitJSON(rest, false)
		rest = rest[n:]
		if err != nil || n == 0 { // a single object that goes on may be a long line of NDJSON
			return err == nil && (len(rest) < len(start) || lineEnds(start) > 0)
		}
	}
}

// looksLikeTable wants a row of names, and one of as many cells below it.
func looksLikeTable(start []byte) bool {
	var header, row table
	separator := guessSeparator(start)
	n, err := header.split(start, separator)
	if err == nil {
		_, err = row.split(start[n:], separator)
	}
	return err == nil && len(header.cells) > 1 && len(row.cells) == len(header.cells) && areNames(header.cells)
}
