package fileformat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"ayder/internal/jsonscan"
	"ayder/internal/textfile"
)

// arrayState is where a scanner stands in an array whose elements are messages.
type arrayState uint8

const (
	outsideArray arrayState = iota
	afterBracket
	afterElement
	afterComma
)

func (s *scanner) splitJSON(data []byte, atEOF bool) (n int, message []byte, err error) {
	switch space := jsonscan.SkipSpace(data, len(data)-len(textfile.TrimBOM(data))); {
	case space == len(data) && atEOF && s.array != outsideArray:
		return 0, nil, errors.New("ends inside an array: the input is cut off")
	case !atEOF && (string(data) == "\r" || !utf8.FullRune(data)): // half of a line end or of a mark
		return 0, nil, nil
	case space > 1 && data[space-1] == '\r':
		return space - 1, nil, nil
	case space > 0 || len(data) == 0:
		return space, nil, nil
	}
	switch c := data[0]; {
	case c == '[' && s.array == outsideArray:
		s.array = afterBracket
	case c == ']' && s.array == afterComma:
		err = errors.New("is not valid JSON: there is a comma after the last element")
	case c == ']' && s.array != outsideArray:
		s.array = outsideArray
	case c == ',' && s.array == afterElement:
		s.array = afterComma
	case s.array == afterElement:
		err = fmt.Errorf("is not valid JSON: want a comma or ] before %.20q", data)
	default:
		return s.splitValue(data, atEOF)
	}
	return 1, nil, err
}

func (s *scanner) splitValue(data []byte, atEOF bool) (n int, message []byte, err error) {
	if n = s.json.Skip(data, 0); n < 0 {
		return 0, nil, s.valueError(data, atEOF)
	}
	switch message = data[:n]; {
	case !utf8.Valid(message):
		return 0, nil, textfile.ErrNotUTF8
	case isClosed(message):
	case n == len(data) && (!atEOF || s.array != outsideArray): // more digits may follow, or have been lost
		return 0, nil, s.valueError(data, atEOF)
	case n == len(data) && s.Growing:
		return 0, nil, ErrUnfinished
	case n < len(data) && strings.IndexByte(" \t\r\n,]", data[n]) < 0: // or 2026-12-31 would be three numbers
		return 0, nil, fmt.Errorf("is not valid JSON: %.20q", data)
	}
	if s.array != outsideArray {
		s.array = afterElement
	}
	if lineEnds(message) > 0 {
		compact := bytes.NewBuffer(s.out[:0])
		err = json.Compact(compact, message)
		s.out, message = compact.Bytes(), compact.Bytes()
	}
	return n, message, err
}

// valueError returns nil if more input may yet complete the value.
func (s *scanner) valueError(data []byte, atEOF bool) error {
	if !atEOF && len(data) > guessBytes && len(data) < s.BytesMax { // too slow to repeat for each part of a long value
		return nil
	}
	if bad := syntaxError(data); bad != nil {
		at := max(0, bad.Offset-1)
		s.line += lineEnds(data[:at])
		return fmt.Errorf("is not valid JSON: %w, at %.20q", bad, data[at:])
	}
	if atEOF {
		return errors.New("begins a JSON value that does not end: the input is cut off")
	}
	return nil
}

// syntaxError returns nil if data begins with a JSON value, or is the beginning of one.
func syntaxError(data []byte) *json.SyntaxError {
	bad, _ := errors.AsType[*json.SyntaxError](json.NewDecoder(bytes.NewReader(data)).Decode(new(json.RawMessage)))
	return bad
}

// isClosed reports whether a valid JSON value shows its own end, as a number does not.
func isClosed(value []byte) bool { return strings.IndexByte(`}]"`, value[len(value)-1]) >= 0 }

// Diagnose says what is wrong with a line of NDJSON. from is the input from that line on.
func Diagnose(line, from []byte) string {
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
		return not + "it starts a JSON array"
	case spansLines:
		return not + "it starts a value that spans several lines"
	case end > 0 && end < len(from) && from[end] == '\r':
		return not + "a carriage return alone does not end a line; save the file with LF or CRLF"
	}
	if bad := syntaxError(line); bad != nil { // the scanner does not say
		return fmt.Sprintf("%s%v, at %.20q", not, bad, line[max(0, bad.Offset-1):])
	}
	return fmt.Sprint(not, json.Unmarshal(line, new(json.RawMessage)))
}
