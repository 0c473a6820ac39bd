// Package rowtext turns the rows of a SQL result, which are JSON objects, into cells and CSV. The server and the
// command line share it.
package rowtext

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"ayder/internal/jsonscan"
)

// Splitter finds the cells of rows. It belongs to one goroutine.
type Splitter struct {
	places  map[string]int
	cells   [][]byte
	name    []byte
	scanner jsonscan.Scanner
}

// NewSplitter returns one for rows with these columns.
func NewSplitter(columns []string) *Splitter {
	s := &Splitter{places: make(map[string]int, len(columns)), cells: make([][]byte, len(columns))}
	for i, name := range columns {
		s.places[name] = i
	}
	return s
}

// Split returns the JSON value of each column of a valid object, or nil where that is null or missing. The slice is
// valid until the next call.
func (s *Splitter) Split(row []byte) [][]byte {
	clear(s.cells)
	for name, at := s.scanner.Element(row, 0); name != nil; name, at = s.scanner.Element(row, at) {
		var value []byte
		value, at = s.scanner.Element(row, at)
		s.name = AppendText(s.name[:0], name)
		if i, known := s.places[string(s.name)]; known && string(value) != "null" {
			s.cells[i] = value
		}
	}
	return s.cells
}

// IsText reports whether a cell is a JSON string.
func IsText(cell []byte) bool { return len(cell) > 0 && cell[0] == '"' }

// IsNumber reports whether a cell is a JSON number.
func IsNumber(cell []byte) bool {
	return len(cell) > 0 && (cell[0] == '-' || ('0' <= cell[0] && cell[0] <= '9'))
}

// AppendText appends the text of a string, or the JSON of any other value.
func AppendText(b, cell []byte) []byte {
	if IsText(cell) {
		return jsonscan.AppendText(b, cell[1:len(cell)-1])
	}
	return append(b, cell...)
}

// CSV writes rows as RFC 4180 has it. A null is an empty field and an empty text is "", as in DuckDB.
type CSV struct {
	columns     []string
	spreadsheet bool
	splitter    *Splitter
	text        []byte
}

// NewCSV returns a writer for these columns. For a spreadsheet, text that would be taken for a formula gets an
// apostrophe before it, and the file gets a byte order mark, without which Excel does not read it as UTF-8.
func NewCSV(columns []string, spreadsheet bool) *CSV {
	return &CSV{columns: columns, spreadsheet: spreadsheet, splitter: NewSplitter(columns)}
}

// AppendHeader appends the line of the columns' names, if there are any.
func (c *CSV) AppendHeader(b []byte) []byte {
	if len(c.columns) == 0 {
		return b
	}
	if c.spreadsheet {
		b = append(b, "\uFEFF"...)
	}
	for i, name := range c.columns {
		if i > 0 {
			b = append(b, ',')
		}
		b = c.appendField(b, []byte(name))
	}
	return append(b, '\r', '\n')
}

// AppendRow appends the line of a row, which is a valid JSON object.
func (c *CSV) AppendRow(b, row []byte) []byte {
	for i, cell := range c.splitter.Split(row) {
		if i > 0 {
			b = append(b, ',')
		}
		if IsNumber(cell) {
			b = append(b, cell...)
		} else if cell != nil {
			c.text = AppendText(c.text[:0], cell)
			b = c.appendField(b, c.text)
		}
	}
	return append(b, '\r', '\n')
}

func (c *CSV) appendField(b, text []byte) []byte {
	formula := c.spreadsheet && mayBeFormula(text)
	quoted := len(text) == 0 || formula || bytes.ContainsAny(text, ",\"\r\n") ||
		(c.spreadsheet && bytes.ContainsAny(text, ";\t"))
	if !quoted {
		return append(b, text...)
	}
	b = append(b, '"')
	if formula {
		b = append(b, '\'')
	}
	// Some spreadsheets split at semicolons or tabs. The quotes are then within a cell, where they mean nothing.
	for beginsCell := false; len(text) > 0; {
		r, n := utf8.DecodeRune(text)
		switch {
		case r == '"':
			b = append(b, '"')
		case r == ';', r == '\t', r == '\r', r == '\n':
			beginsCell = c.spreadsheet
		case beginsCell && !isBlank(r):
			beginsCell = false
			if strings.ContainsRune(formulaSigns, r) {
				b = append(b, '\'')
			}
		}
		b, text = append(b, text[:n]...), text[n:]
	}
	return append(b, '"')
}

// mayBeFormula follows OWASP's list. It also looks behind blanks and invisible characters, which an import may drop.
func mayBeFormula(text []byte) bool {
	begins := func(text []byte, chars string) bool { return bytes.IndexAny(text[:min(len(text), 3)], chars) == 0 }
	return begins(text, "\t\r\n") || begins(bytes.TrimLeftFunc(text, isBlank), formulaSigns)
}

const formulaSigns = "=+-@＝＋－＠"

func isBlank(r rune) bool { return unicode.IsSpace(r) || !unicode.IsGraphic(r) }
