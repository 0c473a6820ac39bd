package fileformat

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"ayder/internal/textfile"
)

// columnsMax is also the width of a spreadsheet.
const columnsMax = 1 << 14

// separators are those that are recognized, the least likely to be part of a cell first.
const separators = "\t;,|"

// table cuts CSV into rows and cells. encoding/csv would not end a row at a carriage return alone, and would read the
// rest of a file into memory after a stray quote.
type table struct {
	separator   byte
	cells       [][]byte // of the last row
	tabbed      []bool   // for each of those: a tab beside it was dropped
	columns     []column // up to the last that has a name; nil until the header is read
	header      int      // its line, or 0 if Options.Columns names them
	headerRow   string   // without its line end
	warnedOfRow bool
}

// hasDecimalCommas goes by the separator, because those commas are why spreadsheets use semicolons.
func (t *table) hasDecimalCommas() bool { return t.separator == ';' }

var errOpenQuote = errors.New("has a quote that is not closed")

func (s *scanner) splitRow(data []byte, atEOF bool) (n int, message []byte, err error) {
	t := &s.table
	if bytes.HasPrefix(data, []byte(textfile.BOM)) {
		return len(textfile.BOM), nil, nil
	}
	separator := t.separator
	if separator == 0 {
		separator = guessSeparator(data)
	}
	n, err = t.split(data, separator)
	switch row := data[:n]; {
	case err == errOpenQuote && !atEOF && n < s.BytesMax, err == nil && n == len(data) && !atEOF && row[n-1] != '\n':
		return 0, nil, nil
	case err != nil:
	case s.Growing && !isLineEnd(row[n-1]):
		err = ErrUnfinished
	case !utf8.Valid(row):
		err = textfile.ErrNotUTF8
	case !slices.ContainsFunc(t.cells, func(cell []byte) bool { return len(cell) > 0 }):
	case t.columns != nil:
		s.warnOfOddRow(bytes.TrimRight(row, "\r\n"))
		message, err = s.object()
	case bytes.HasPrefix(row, []byte("sep=")) && len(bytes.TrimRight(row, "\r\n")) == len("sep=;"): // as for Excel
		t.separator = row[len("sep=")]
	case s.Columns != "":
		t.separator = separator
		if err = s.takeColumns(); err == nil {
			message, err = s.object()
		}
	default:
		t.separator = separator
		t.header = s.line
		t.headerRow = string(bytes.TrimRight(row, "\r\n"))
		err = s.readHeader()
	}
	return n, message, err
}

// warnOfOddRow warns of the first row that is valid, but probably not meant as one. Many programs write tabs without
// any rule for quotes.
func (s *scanner) warnOfOddRow(row []byte) {
	holdsRows := func(cell []byte) bool { return lineEnds(cell) > 0 && bytes.IndexByte(cell, '\t') >= 0 }
	switch t := &s.table; {
	case t.warnedOfRow:
	case string(row) == t.headerRow:
		t.warnedOfRow = true
		s.warn(fmt.Sprintf("line %d repeats the header, and is stored as a row; do not join CSV files", s.line))
	case bytes.EqualFold(t.cells[0], []byte("total")), bytes.EqualFold(t.cells[0], []byte("grand total")):
		t.warnedOfRow = true
		s.warn(fmt.Sprintf("line %d looks like a row of totals, and is stored like any other", s.line))
	case t.separator == '\t' && lineEnds(row) > 0 && slices.ContainsFunc(t.cells, holdsRows):
		t.warnedOfRow = true
		s.warn(fmt.Sprintf("line %d has a quote that joins it with the next; if those are separate rows, "+
			"double the quote and put its cell in quotes", s.line))
	}
}

func isLineEnd(c byte) bool { return c == '\n' || c == '\r' }

func isSpaceOrTab(c byte) bool { return c == ' ' || c == '\t' }

// guessSeparator takes the one that cuts the first row into the most cells. In a tie the comma loses, because names
// have commas more often than tabs or semicolons.
func guessSeparator(data []byte) byte {
	var t table
	best, most := byte(','), 1
	for _, c := range []byte(separators) {
		n, err := t.split(data, c) // an error comes again if c is chosen
		if len(t.cells) > most || (best == '\t' && err == nil && t.tabsArePadding(data[:n], c)) {
			best, most = c, len(t.cells)
		}
	}
	return best
}

// tabsArePadding reports whether all tabs of the row that was just split stand beside its cells. One at the start alone
// rather follows an empty name.
func (t *table) tabsArePadding(row []byte, separator byte) bool {
	hasTab := func(cell []byte) bool { return bytes.IndexByte(cell, '\t') >= 0 }
	return len(t.cells) > 1 && !slices.ContainsFunc(t.cells, hasTab) &&
		(row[0] != '\t' || bytes.Contains(row, []byte{separator, '\t'}))
}

// split reads the first row of data into t.cells, and returns its length with the line end. Spaces and tabs around a
// cell are dropped, unless they are inside its quotes.
func (t *table) split(data []byte, separator byte) (n int, err error) {
	for t.cells, t.tabbed = t.cells[:0], t.tabbed[:0]; len(t.cells) < columnsMax; n++ {
		tabbed := false
		for ; n < len(data) && (data[n] == ' ' || (data[n] == '\t' && separator != '\t')); n++ {
			tabbed = tabbed || data[n] == '\t'
		}
		var quoted []byte
		if n < len(data) && data[n] == '"' {
			if quoted, n = unquote(data, n); quoted == nil {
				t.cells = append(t.cells, nil)
				return n, errOpenQuote
			}
		}
		from := n
		for n < len(data) && data[n] != separator && !isLineEnd(data[n]) {
			n++
		}
		cell := data[from:n]
		for ; len(cell) > 0 && isSpaceOrTab(cell[len(cell)-1]); cell = cell[:len(cell)-1] {
			tabbed = tabbed || cell[len(cell)-1] == '\t'
		}
		if quoted != nil && len(cell) > 0 {
			return n, fmt.Errorf("has text after the closing quote in column %d: "+
				"a quote inside quotes must be doubled", len(t.cells)+1)
		} else if quoted != nil {
			cell = quoted
		}
		t.cells, t.tabbed = append(t.cells, cell), append(t.tabbed, tabbed)
		switch {
		case n == len(data):
			return n, nil
		case data[n] == separator:
		case bytes.HasPrefix(data[n:], []byte("\r\n")):
			return n + 2, nil
		default:
			return n + 1, nil
		}
	}
	return n, fmt.Errorf("has more than %d columns", columnsMax)
}

// unquote returns the text whose opening quote is at from, or nil if it is not closed, and the index after it.
func unquote(data []byte, from int) (text []byte, end int) {
	for end = from + 1; ; end++ {
		i := bytes.IndexByte(data[end:], '"')
		if i < 0 {
			return nil, len(data)
		}
		end += i + 1
		if end < len(data) && data[end] == '"' {
			continue
		}
		if text = data[from+1 : end-1]; len(text) > i {
			text = bytes.ReplaceAll(text, []byte(`""`), []byte(`"`))
		}
		return text, end
	}
}
