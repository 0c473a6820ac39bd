package fileformat

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ayder/internal/jsonscan"
)

// column turns cells into members of JSON objects. A cell's value never depends on other rows, so a table may be sent
// in any pieces. What the column remembers is only for its one warning.
type column struct {
	name   string
	member []byte // "name":
	isText bool   // by the user's choice

	hasNumber, warned bool
	firstText         string // with its line
}

const headerAdvice = "the first row must name the columns, so remove any title above it"

func (s *scanner) readHeader() error {
	t, index := &s.table, map[string]int{}
	for len(t.cells[len(t.cells)-1]) == 0 {
		t.cells = t.cells[:len(t.cells)-1]
	}
	if i := slices.IndexFunc(t.cells, s.isNumber); i >= 0 {
		s.warn(fmt.Sprintf("line %d is taken for the header, although it has the number %.40s", s.line, t.cells[i]))
	}
	if len(t.cells[0]) == 0 { // pandas and R write their row labels so
		t.cells[0] = []byte("_row")
	}
	for i, cell := range t.cells {
		name := string(cell)
		if _, twice := index[name]; twice && name != "" {
			return fmt.Errorf("names two columns %.40q; %s", name, headerAdvice)
		}
		index[name] = i
		member := append(jsonscan.AppendString(nil, cell), ':')
		t.columns = append(t.columns, column{name: name, member: member, isText: s.TextColumns == "*"})
	}
	for name := range strings.FieldsFuncSeq(s.TextColumns, func(r rune) bool { return r == ',' }) {
		if i, ok := index[strings.TrimSpace(name)]; ok {
			t.columns[i].isText = true
		} else if s.TextColumns != "*" {
			return fmt.Errorf("has no column for %s", s.setting("text_columns", name))
		}
	}
	return nil
}

// object renders the last row.
func (s *scanner) object() ([]byte, error) {
	t := &s.table
	if len(t.cells) < len(t.columns) {
		return nil, fmt.Errorf("has only %d of the %d columns that line %d names, with %q between them",
			len(t.cells), len(t.columns), t.header, t.separator)
	}
	b := append(s.out[:0], '{')
	for i, cell := range t.cells {
		if i < len(t.columns) && t.columns[i].name != "" {
			b = append(s.appendCell(append(b, t.columns[i].member...), &t.columns[i], cell), ',')
		} else if len(cell) > 0 {
			return nil, fmt.Errorf("has %.40q in column %d, which has no name in line %d; %s, and quote cells with %q",
				cell, i+1, t.header, headerAdvice, t.separator)
		}
	}
	b[len(b)-1], s.out = '}', b
	return b, nil
}

// formattedNumber is one as a spreadsheet shows it: with a currency, a percent sign or a comma.
var formattedNumber = regexp.MustCompile(`^-?(\p{Sc}\pZ?-?\d[\d.,]*|\d[\d.,]*\pZ?[%\p{Sc}]|\d[\d.]*,[\d.,]*\d)$`)

func (s *scanner) appendCell(b []byte, c *column, cell []byte) []byte {
	switch {
	case c.isText:
		return jsonscan.AppendString(b, cell)
	case len(cell) == 0:
		return append(b, "null"...)
	}
	switch string(cell) {
	case "true", "True", "TRUE":
		return append(b, "true"...)
	case "false", "False", "FALSE":
		return append(b, "false"...)
	}
	from, decimalComma := len(b), s.table.separator == ';' // which is why spreadsheets use semicolons
	b = append(b, cell...)
	if decimalComma {
		if i := bytes.IndexByte(cell, ','); i >= 0 {
			b[from+i] = '.'
		}
	}
	if !s.isNumber(b[from:]) {
		b = jsonscan.AppendString(b[:from], cell)
		if c.firstText == "" {
			c.firstText = fmt.Sprintf("%.40q in line %d", cell, s.line)
			c.hasNumber = c.hasNumber || formattedNumber.Match(cell)
		}
	} else {
		c.hasNumber = true
		if decimalComma && !c.warned && mayBeThousands(b[from:]) {
			s.warnOf(c, fmt.Sprintf("%s in line %d, which is read as a fraction and not as thousands", cell, s.line))
		}
	}
	if c.hasNumber && c.firstText != "" && !c.warned {
		s.warnOf(c, "numbers, but "+c.firstText+" is stored as text")
	}
	return b
}

func (s *scanner) warnOf(c *column, what string) {
	c.warned = true
	s.warn(fmt.Sprintf("column %.40q has %s; correct the input, or keep the whole column as text with %.80s",
		c.name, what, s.setting("text_columns", c.name)))
}

// isNumber goes by JSON's rules, so the digits are stored as they are, and 007 or +49301234 is text.
func (s *scanner) isNumber(cell []byte) bool {
	return len(cell) > 0 && (cell[0] == '-' || ('0' <= cell[0] && cell[0] <= '9')) && s.json.Skip(cell, 0) == len(cell)
}

func mayBeThousands(number []byte) bool {
	whole, fraction, _ := bytes.Cut(bytes.TrimPrefix(number, []byte("-")), []byte("."))
	return len(fraction) == 3 && len(whole) <= 3 && whole[0] != '0'
}
