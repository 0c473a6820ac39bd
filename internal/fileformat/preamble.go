package fileformat

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"unicode/utf8"

	"ayder/internal/textfile"
)

// A preamble is the lines above a table's header, such as a title or the details of an account. One is skipped unasked
// only if the input would otherwise be refused, so a table that can be read from its first line always is.
const (
	preambleLinesMax = 40
	trialLines       = 100 // so many are read on trial
)

// figure matches numbers, amounts and dates in digits, which are rarely the names of columns.
var figure = regexp.MustCompile(`^[-+−(\p{Sc}]*\d[\d\pZ.,:/'-]*[)%\p{Sc}]?$`)

// tableStart is the first lines of a table, with their ends.
type tableStart struct {
	lines [][]byte
	isAll bool
}

// trial is what came of reading a tableStart.
type trial struct {
	scanner
	rows int
	err  error
}

// checkStart decides where the table begins, and refuses it if its first rows may not be rows at all.
func (s *scanner) checkStart(raw []byte, isAll bool) error {
	start, err := s.cutLines(raw, isAll && !s.Growing)
	if err != nil || len(start.lines) <= s.skip {
		return err
	}
	start.lines = start.lines[s.skip:]
	if len(start.lines) > trialLines {
		start = tableStart{lines: start.lines[:trialLines]}
	}
	if s.Columns != "" {
		return s.checkWithoutHeader(start)
	}
	first := s.try(start, 0, 0)
	if first.err == nil {
		s.warnOfPreamble(start, first)
		return nil
	}
	if first.line-s.skip > preambleLinesMax {
		return nil
	}
	header := start.likelyHeader()
	switch {
	case header > 0 && s.SkipLines == nil && s.isCertainHeader(start, header):
		s.warn(fmt.Sprintf("line %d is taken for the header, and what is above it is skipped; %s says so without "+
			"this warning", header+1, s.skipping(header)))
		s.skip = header
	case header > 0 && (first.rows == 0 || s.startsOtherTable(start, header, first)):
		return fmt.Errorf("%w; %s", first.err, s.headerAdvice(start, header))
	case first.rows == 0 || s.isMostlyWider(start, first):
		return fmt.Errorf("%w; skip any lines above the header with %s, or name the columns with %s",
			first.err, s.setting("skip_lines", "N"), s.setting("columns", "a,b"))
	}
	return nil
}

// cutLines decodes the complete lines of raw, and refuses them if that fails.
func (s *scanner) cutLines(raw []byte, isAll bool) (start tableStart, err error) {
	r, err := s.decode(bytes.NewReader(raw), raw)
	if err != nil {
		return start, err
	}
	text, err := io.ReadAll(r)
	start.isAll = isAll && err == nil // the scanner comes to that error itself, unless the cut has caused it
	text = textfile.TrimBOM(text)
	for len(text) > 0 {
		n := lineLength(text, start.isAll)
		if n == 0 {
			break
		}
		if len(start.lines) >= s.skip && !utf8.Valid(text[:n]) {
			return start, fmt.Errorf("line %d %w", len(start.lines)+1, s.encodingError())
		}
		start.lines, text = append(start.lines, text[:n]), text[n:]
	}
	return start, nil
}

// lineLength includes the line's end, and is 0 if that has yet to come.
func lineLength(data []byte, atEOF bool) int {
	switch i := bytes.IndexAny(data, "\r\n"); {
	case i >= 0 && bytes.HasPrefix(data[i:], []byte("\r\n")):
		return i + 2
	case i >= 0 && (data[i] == '\n' || i+1 < len(data)):
		return i + 1
	case atEOF:
		return len(data)
	}
	return 0
}

// try reads start from one of its lines on. With a separator of 0, the first row decides.
func (s *scanner) try(start tableStart, from int, separator byte) *trial {
	o := Options{Format: CSV, Columns: s.Columns, TextColumns: "*", BytesMax: s.BytesMax, Flags: s.Flags}
	t := &trial{scanner: scanner{Options: o, warn: func(string) {}, line: s.skip + from + 1}}
	t.table.separator = separator
	t.err = t.run(bytes.NewReader(bytes.Join(start.lines[from:], nil)), func(int, []byte) error {
		t.rows++
		return nil
	})
	if !start.isAll && errors.Is(t.err, errOpenQuote) {
		t.err = nil
	}
	return t
}

// checkWithoutHeader chooses the separator that gives the most rows, since the first row's cells may hold others.
func (s *scanner) checkWithoutHeader(start tableStart) error {
	best := s.try(start, 0, 0)
	for _, separator := range []byte(separators) {
		if t := s.try(start, 0, separator); len(t.table.columns) > 1 && t.rows >= max(best.rows, 1) {
			best = t
			if t.err == nil {
				break
			}
		}
	}
	separator := best.table.separator
	s.table.separator = separator
	if best.err != nil && (best.rows == 0 || s.isMostlyWider(start, best)) {
		return fmt.Errorf("%w; skip any lines above the rows with %s", best.err, s.setting("skip_lines", "N"))
	}
	lines := start.linesAboveRows(cellsOf([]byte(s.Columns), ','), separator)
	if lines == 0 || best.rows == 0 {
		return nil
	}
	doubt := fmt.Sprintf("the input begins with what looks like a header or a title, but %s makes it a row; "+
		"skip it with %s", s.setting("columns", "…"), s.skipping(lines))
	if s.SkipLines == nil {
		return fmt.Errorf("%s, or keep it with %s", doubt, s.skipping(0))
	}
	s.warn(doubt)
	return nil
}

// linesAboveRows counts the first lines of a table with these columns if they look like a header, or like a title that
// a spreadsheet has filled up with separators.
func (t tableStart) linesAboveRows(names [][]byte, separator byte) (n int) {
	for i, line := range t.lines[:min(len(t.lines), preambleLinesMax)] {
		switch cells := cellsOf(line, separator); {
		case len(cells) == 0:
		case slices.EqualFunc(cells, names, bytes.EqualFold),
			len(cells) == len(names) && areNames(cells) && t.hasFigureBelow(i, separator):
			return i + 1
		case isLabel(string(cells[0])), 2*len(cells) <= len(names) && !figure.Match(cells[0]):
			n = i + 1
		default:
			return n
		}
	}
	return 0 // all rows are like that
}

// warnOfPreamble is for a start that can be read, although its first line is probably no header.
func (s *scanner) warnOfPreamble(start tableStart, first *trial) {
	columns := first.table.columns
	if len(columns) == 1 {
		header := start.likelyHeader()
		if header == 0 || !start.hasFigureBelow(header, guessSeparator(start.lines[header])) {
			header = start.evenRowsFrom()
		}
		if header > 0 {
			s.warn(fmt.Sprintf("line %d is taken for the header of a single column; %s",
				first.table.header, s.headerAdvice(start, header)))
		}
	} else if len(columns) == 2 && isLabel(columns[0].name) && !isLabel(columns[1].name) {
		s.warn(fmt.Sprintf("line %d is taken for the header, although it looks like a label and a value; "+
			"skip any lines above the header with %s", first.table.header, s.setting("skip_lines", "N")))
	}
}

// evenRowsFrom returns the index of the line from which on all have the same several cells, if they are more than one
// and no fewer than the lines above. Otherwise it returns 0.
func (t tableStart) evenRowsFrom() (index int) {
	var separator byte
	rows, width := 0, 0
	for i, line := range slices.Backward(t.lines) {
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		var row table
		separator = cmp.Or(separator, guessSeparator(line))
		_, _ = row.split(line, separator) // a line with an error counts with the cells before it
		if width = cmp.Or(width, len(row.cells)); width < 2 || len(row.cells) != width {
			break
		}
		index, rows = i, rows+1
	}
	if rows < max(index, 2) {
		return 0
	}
	return index
}

func isLabel(name string) bool { return name != "" && name[len(name)-1] == ':' }

// likelyHeader returns the index of the first of the widest rows of names, or 0.
func (t tableStart) likelyHeader() (index int) {
	widest := 1
	for i, line := range t.lines[:min(len(t.lines), preambleLinesMax)] {
		if cells := cellsOf(line, guessSeparator(line)); len(cells) > widest && areNames(cells) {
			index, widest = i, len(cells)
		}
	}
	return index
}

// isCertainHeader wants a line that is wider than all above it, none of which could belong to a table or end inside
// quotes. Below it must be figures, only rows that fit, and no other row of names.
func (s *scanner) isCertainHeader(start tableStart, header int) bool {
	separator := guessSeparator(start.lines[header])
	width := len(cellsOf(start.lines[header], separator))
	for i, line := range start.lines {
		cells := cellsOf(line, separator)
		if i < header && (len(cells) >= width || mayBeInTable(cells) || bytes.Count(line, []byte(`"`))%2 > 0) {
			return false
		}
		if i > header && len(cells) == width && areNames(cells) {
			return false
		}
	}
	return start.hasFigureBelow(header, separator) && s.try(start, header, 0).err == nil
}

// mayBeInTable reports whether cells look like a header, or like a row of several figures without a label.
func mayBeInTable(cells [][]byte) bool {
	i := slices.IndexFunc(cells, figure.Match)
	return len(cells) > 1 &&
		(areNames(cells) || (i >= 0 && !isLabel(string(cells[0])) && slices.ContainsFunc(cells[i+1:], figure.Match)))
}

// startsOtherTable tells a header below a preamble from a bad row, after which the first table goes on.
func (s *scanner) startsOtherTable(start tableStart, header int, first *trial) bool {
	other := s.try(start, header, 0)
	differs := len(other.table.columns) != len(first.table.columns) || s.skip+header >= first.line
	return (other.rows > 0 && differs) || s.isMostlyWider(start, first)
}

// isMostlyWider reports whether, from the line at which a trial failed, more lines have too many cells than fit.
func (s *scanner) isMostlyWider(start tableStart, failed *trial) bool {
	balance := 0
	for _, line := range start.lines[min(failed.line-s.skip-1, len(start.lines)):] {
		separator := failed.table.separator
		if len(failed.table.columns) == 1 { // which has not shown a separator
			separator = guessSeparator(line)
		}
		if n := len(cellsOf(line, separator)); n > len(failed.table.columns) {
			balance++
		} else if n == len(failed.table.columns) {
			balance--
		}
	}
	return balance > 0
}

func (t tableStart) hasFigureBelow(index int, separator byte) bool {
	for _, line := range t.lines[index+1:] {
		if cells := cellsOf(line, separator); len(cells) > 0 {
			return slices.ContainsFunc(cells, figure.Match)
		}
	}
	return false
}

func (s *scanner) headerAdvice(start tableStart, header int) string {
	return fmt.Sprintf("if line %d (%.40q) names the columns, use %s",
		s.skip+header+1, bytes.TrimSpace(start.lines[header]), s.skipping(header))
}

// skipping spells the setting that skips so many lines more.
func (s *scanner) skipping(lines int) string {
	return s.setting("skip_lines", fmt.Sprint(s.skip+lines))
}

// cellsOf returns those of a line up to the last that is not empty, or up to an error.
func cellsOf(line []byte, separator byte) [][]byte {
	var t table
	_, _ = t.split(line, separator)
	for len(t.cells) > 0 && len(t.cells[len(t.cells)-1]) == 0 {
		t.cells = t.cells[:len(t.cells)-1]
	}
	return t.cells
}

func areNames(cells [][]byte) bool {
	return !slices.ContainsFunc(cells, func(cell []byte) bool { return !columnName.Match(cell) })
}
