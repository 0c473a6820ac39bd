// Package fileformat cuts files and request bodies into messages. The server and the command line client both use it,
// so the same bytes become the same messages either way.
package fileformat

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"ayder/internal/jsonscan"
	"ayder/internal/textfile"
)

// Format says where one message ends and the next begins. All formats but Raw are text.
type Format uint8

// The formats.
const (
	NDJSON Format = iota // a JSON value on each line. Blank lines are scanned too, so that the caller can count them
	JSON                 // JSON values in any layout. An array stands for its elements
	Lines                // lines of text
	CSV                  // a table with a header. Each row becomes a JSON object
	Raw                  // any bytes up to a newline
)

// Names lists what Parse accepts.
const Names = "ndjson, json, lines, csv or raw"

var names = []string{NDJSON: "ndjson", JSON: "json", Lines: "lines", CSV: "csv", Raw: "raw"}

// Parse returns the format of that name.
func Parse(name string) (Format, bool) {
	i := slices.Index(names, name)
	return Format(max(i, 0)), i >= 0
}

// Options say how to read an input.
type Options struct {
	Format      Format
	TextColumns string    // of CSV: the columns whose cells are always strings, between commas, or * for all
	Dates       DateOrder // of CSV: dates are rewritten as queries read them
	Columns     string    // of CSV without a header: their names, as a row with commas
	SkipLines   *int      // of CSV: so many lines come before the table. If nil, a preamble is looked for
	Encoding    string    // see IsEncoding. Without one, text is UTF-8 or UTF-16
	BytesMax    int       // of one line, row or value
	Growing     bool      // a last message that more bytes could change is ErrUnfinished
	Keyed       bool      // lines have a key in front, so they may look like a table
	Flags       bool      // advice names flags instead of query parameters

	// Wait limits how long the first rows are held back for a look at those that follow. It is for an input that may
	// pause, such as a pipe. 0 is no limit.
	Wait time.Duration
}

// Check refuses settings that contradict each other. envelope says that the messages are to be read as envelopes.
func (o *Options) Check(envelope bool) error {
	switch {
	case envelope && o.Format != NDJSON && o.Format != JSON:
		return fmt.Errorf("envelopes are JSON, so they cannot have %s", o.setting("format", names[o.Format]))
	case o.TextColumns != "" && o.Format != CSV:
		return fmt.Errorf("%s needs %s", o.setting("text_columns", o.TextColumns), o.setting("format", "csv"))
	case o.Dates != 0 && o.TextColumns == "*":
		return fmt.Errorf("%s leaves no column for %s",
			o.setting("text_columns", "*"), o.setting("dates", dateOrders[o.Dates]))
	case o.Dates != 0 && o.Format != CSV:
		return fmt.Errorf("%s needs %s", o.setting("dates", dateOrders[o.Dates]), o.setting("format", "csv"))
	case o.SkipLines != nil && *o.SkipLines < 0:
		return fmt.Errorf("%s is below 0", o.setting("skip_lines", fmt.Sprint(*o.SkipLines)))
	case o.SkipLines != nil && o.Format != CSV:
		return fmt.Errorf("%s needs %s", o.setting("skip_lines", fmt.Sprint(*o.SkipLines)), o.setting("format", "csv"))
	case o.Columns != "" && o.Format != CSV:
		return fmt.Errorf("%s needs %s", o.setting("columns", o.Columns), o.setting("format", "csv"))
	case o.Encoding != "" && !IsEncoding(o.Encoding):
		return fmt.Errorf("%s is not %s", o.setting("charset", o.Encoding), Encodings)
	case o.Encoding != "" && (envelope || o.Format == NDJSON || o.Format == Raw):
		return fmt.Errorf("%s needs %s, json or lines, without envelopes",
			o.setting("charset", o.Encoding), o.setting("format", "csv"))
	case o.Columns != "":
		_, err := o.columnNames()
		return err
	}
	return nil
}

// setting spells a setting as the user would type it.
func (o *Options) setting(name, value string) string {
	if o.Flags && name == "charset" { // in a query, encoding is how a read returns its values
		name = "encoding"
	}
	isPlain := plainValue.MatchString(value)
	switch {
	case o.Flags && !isPlain:
		value = "'" + strings.ReplaceAll(value, "'", `'\''`) + "'"
	case !isPlain:
		value = url.QueryEscape(value)
	}
	if o.Flags {
		return "--" + strings.ReplaceAll(name, "_", "-") + " " + value
	}
	return name + "=" + value
}

// plainValue needs neither quotes in a shell nor escapes in a URL that is typed.
var plainValue = regexp.MustCompile(`^[\pL\pM\pN_.,:/…-]*$`)

// ErrUnfinished is explained at Options.Growing.
var ErrUnfinished = errors.New("has no line end, so it may not be written completely yet")

var errLoneReturn = errors.New(`has a carriage return alone; if lines end with those, tr '\r' '\n' converts them`)

// scanner holds only the message that it is reading.
type scanner struct {
	Options
	warn   func(string)
	line   int    // where the unread input begins, from 1
	skip   int    // lines that are yet to be skipped
	advice string // names the format that the input looks like, if that is another
	json   jsonscan.Scanner
	array  arrayState
	table  table
	out    []byte // a message that is no slice of the input
}

// Scan calls use with each message of r as soon as it is complete, and with the line on which it begins. The message
// has no newline, and is valid during the call. warn is told of what can be read, but is probably not what was meant.
func Scan(r io.Reader, o Options, warn func(string), use func(line int, message []byte) error) (err error) {
	s := &scanner{Options: o, warn: warn, line: 1}
	if o.SkipLines != nil {
		s.skip = *o.SkipLines
	}
	var start []byte
	var isAll bool
	if o.Format == CSV || o.Encoding != "" {
		start, isAll, r = readAhead(r, o.Wait)
	}
	if err = s.checkEncoding(start); err == nil && o.Format == CSV {
		err = s.checkStart(start, isAll)
	}
	if err == nil && o.Format != Raw {
		r, err = o.decode(r, start)
	}
	if err != nil {
		return err
	}
	return s.run(r, use)
}

// run is Scan once the input is decoded.
func (s *scanner) run(r io.Reader, use func(line int, message []byte) error) error {
	o, warn := &s.Options, s.warn
	in := bufio.NewScanner(r)
	first := true
	var message []byte
	in.Buffer(make([]byte, min(guessBytes, o.BytesMax)), o.BytesMax)
	in.Split(func(data []byte, atEOF bool) (n int, _ []byte, err error) {
		if s.skip > 0 {
			if n = lineLength(data, atEOF); n == 0 {
				return 0, nil, nil
			}
			s.skip--
			return n, data[:n], nil
		}
		if first && !o.Keyed {
			s.advice = o.Advice(data)
		}
		if n, message, err = s.split(data, atEOF && in.Err() == nil); err != nil {
			return 0, nil, s.refuse(err)
		} else if n == 0 {
			return 0, nil, nil
		}
		first = false
		return n, data[:n], nil
	})
	for ; in.Scan(); s.line += lineEnds(in.Bytes()) {
		if message == nil {
			continue
		}
		if s.advice != "" {
			warn(s.advice)
			s.advice = ""
		}
		if err := use(s.line, message); err != nil {
			return err
		}
	}
	if errors.Is(in.Err(), bufio.ErrTooLong) {
		return s.refuse(fmt.Errorf("is longer than %d bytes", o.BytesMax))
	}
	if in.Err() == nil && s.skip > 0 {
		return fmt.Errorf("the input has fewer lines than %s", o.setting("skip_lines", fmt.Sprint(*o.SkipLines)))
	}
	if in.Err() == nil && s.advice != "" { // there was no message
		warn(s.advice)
	}
	return in.Err()
}

// split takes n bytes from the front of data, which may or may not make a message. It takes none if it has to see more.
// Its error continues a sentence that begins with the line's number.
func (s *scanner) split(data []byte, atEOF bool) (n int, message []byte, err error) {
	switch {
	case s.Format == JSON:
		return s.splitJSON(data, atEOF)
	case len(data) == 0:
		return 0, nil, nil
	case s.Format == CSV:
		return s.splitRow(data, atEOF)
	}
	return s.splitLine(data, atEOF)
}

func (s *scanner) refuse(why error) error {
	anyBytes := s.Format == Lines && (why == textfile.ErrNotUTF8 || why == errLoneReturn)
	if why == textfile.ErrNotUTF8 {
		why = s.encodingError()
	}
	if anyBytes {
		why = fmt.Errorf("%w; %s stores lines of any bytes", why, s.setting("format", names[Raw]))
	}
	if s.advice != "" {
		why = fmt.Errorf("%w; %s", why, s.advice)
	}
	return fmt.Errorf("line %d %w", s.line, why)
}

func lineEnds(b []byte) int {
	if n := bytes.Count(b, []byte("\n")); n > 0 {
		return n
	}
	return bytes.Count(b, []byte("\r"))
}

func (s *scanner) splitLine(data []byte, atEOF bool) (n int, message []byte, err error) {
	line, rest, ended := bytes.Cut(data, []byte("\n"))
	text := textfile.TrimBOM(bytes.TrimSuffix(line, []byte("\r"))) // in joined files, any line may have a mark
	if s.Format == NDJSON {
		text = textfile.TrimBOM(text) // or two, after an empty file
	}
	switch {
	case !ended && !atEOF:
		return 0, nil, nil
	case !ended && s.Growing && !(s.Format == NDJSON && s.json.Valid(text) && isClosed(text)):
		err = ErrUnfinished
	case s.Format == Raw:
		if s.line == 1 && (len(text) < len(line) || textfile.LooksWide(line)) {
			s.warn("the input looks like UTF-16, or has a byte order mark or carriage returns; " +
				"it is sent unchanged (--text converts it)")
		}
		text = line
	case !utf8.Valid(text):
		err = textfile.ErrNotUTF8
	case s.Format == NDJSON && !s.json.Valid(text) && len(bytes.TrimSpace(text)) > 0:
		err = errors.New(Diagnose(text, data))
	case s.Format == Lines && bytes.ContainsRune(bytes.TrimSpace(text), '\r') && !s.json.Valid(text):
		err = errLoneReturn
	}
	return len(data) - len(rest), text, err
}
