package cli

import (
	"bufio"
	"fmt"
	"strings"
	"unicode"

	"golang.org/x/text/width"

	"ayder/internal/rowtext"
)

// columnWidthMax is how far a column is padded. A longer cell is printed whole, and pushes its neighbours aside.
const columnWidthMax = 60

// printedChunkBytes of rows are written at a time.
const printedChunkBytes = 64 << 10

// printRowTable prints a result for people. It goes over the rows twice, so that it keeps no cells.
func (s *session) printRowTable(r *sqlResult) error {
	splitter := rowtext.NewSplitter(r.Columns)
	widths := make([]int, len(r.Columns))
	hasText := make([]bool, len(r.Columns)) // a column of numbers is aligned to the right
	texts := make([]string, len(r.Columns))
	for i, name := range r.Columns {
		texts[i] = printable(name)
		widths[i] = min(textWidth(texts[i]), columnWidthMax)
	}
	for row := range r.all() {
		for i, cell := range splitter.Split(row) {
			widths[i] = min(max(widths[i], textWidth(cellText(cell))), columnWidthMax)
			hasText[i] = hasText[i] || (cell != nil && !rowtext.IsNumber(cell))
		}
	}
	w := bufio.NewWriter(s.Out)
	printLine := func() {
		for i, text := range texts {
			padding := strings.Repeat(" ", max(0, widths[i]-textWidth(text)))
			if !hasText[i] {
				text, padding = padding+text, ""
			}
			if i == len(texts)-1 {
				fmt.Fprintln(w, text)
			} else {
				fmt.Fprint(w, text, padding, "  ")
			}
		}
	}
	printLine()
	for row := range r.all() {
		for i, cell := range splitter.Split(row) {
			texts[i] = cellText(cell)
		}
		printLine()
	}
	if r.Truncated {
		fmt.Fprintln(w, "... (truncated)")
	}
	err := w.Flush()
	if len(r.Rows) == 0 && r.spool.file == nil {
		s.explain("(no rows)")
	}
	return err
}

// cellText quotes a text that would look like a null or like nothing.
func cellText(cell []byte) string {
	switch string(cell) {
	case "":
		return "NULL"
	case `""`, `"NULL"`:
		return string(cell)
	}
	return printable(string(rowtext.AppendText(nil, cell)))
}

// textWidth is how many places of a terminal a text takes.
func textWidth(text string) (n int) {
	for _, r := range text {
		switch kind := width.LookupRune(r).Kind(); {
		case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		case kind == width.EastAsianWide, kind == width.EastAsianFullwidth:
			n += 2
		default:
			n++
		}
	}
	return n
}

// printRows prints a result as ndjson, csv or spreadsheet.
func (s *session) printRows(r *sqlResult, format string) error {
	var b []byte
	appendRow := func(b, row []byte) []byte { return append(append(b, row...), '\n') }
	if format != "ndjson" {
		csv := rowtext.NewCSV(r.Columns, format == "spreadsheet")
		b, appendRow = csv.AppendHeader(b), csv.AppendRow
	}
	for row := range r.all() {
		if b = appendRow(b, row); len(b) >= printedChunkBytes {
			if err := s.printData(b); err != nil {
				return err
			}
			b = b[:0]
		}
	}
	return s.printData(b)
}

// printData prints lines as they are, except that a terminal gets no character that would control it.
func (s *session) printData(lines []byte) error {
	if s.OutTerminal {
		lines = []byte(escapeControls(strings.ReplaceAll(string(lines), "\r\n", "\n")))
	}
	_, err := s.Out.Write(lines)
	return err
}

// escapeControls writes control characters as JSON does, except for line feeds and tabs.
func escapeControls(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
