package fileformat

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"ayder/internal/jsonscan"
)

// column turns cells into members of JSON objects. A cell's value never depends on other rows, so a table may be sent
// in any pieces.
type column struct {
	name   string
	member []byte // "name":
	isText bool   // by the user's choice
	warningState
}

// columnNames reads o.Columns.
func (o *Options) columnNames() ([][]byte, error) {
	var t table
	n, err := t.split([]byte(o.Columns), ',')
	valid := err == nil && n == len(o.Columns) && utf8.ValidString(o.Columns)
	seen := map[string]bool{"": true}
	for _, name := range t.cells {
		valid = valid && !seen[string(name)]
		seen[string(name)] = true
	}
	if !valid {
		return nil, fmt.Errorf("%.80s must give each column a name of its own, with commas between them",
			o.setting("columns", o.Columns))
	}
	return t.cells, nil
}

func (s *scanner) takeColumns() error {
	names, err := s.columnNames()
	if err != nil {
		return err
	}
	return s.nameColumns(names)
}

// namedBy says where the names of the columns are from.
func (s *scanner) namedBy() string {
	if s.Columns != "" {
		return s.setting("columns", "…")
	}
	return fmt.Sprint("line ", s.table.header)
}

func (s *scanner) readHeader() error {
	t := &s.table
	for len(t.cells[len(t.cells)-1]) == 0 {
		t.cells = t.cells[:len(t.cells)-1]
	}
	isValue := func(cell []byte) bool { return s.isNumber(cell) || figure.Match(cell) }
	if i := slices.IndexFunc(t.cells, isValue); i >= 0 {
		s.warn(fmt.Sprintf("line %d is taken for the header, although it has the number %.40s; "+
			"if there is no header, name the columns with %s", s.line, t.cells[i], s.setting("columns", "a,b")))
	}
	if len(t.cells[0]) == 0 { // pandas and R write their row labels so
		t.cells[0] = []byte("_row")
	}
	return s.nameColumns(t.cells)
}

func (s *scanner) nameColumns(names [][]byte) error {
	t, index := &s.table, map[string]int{}
	for i, cell := range names {
		name := string(cell)
		if _, twice := index[name]; twice && name != "" {
			return fmt.Errorf("names two columns %.40q", name)
		}
		index[name] = i
		member := append(jsonscan.AppendString(nil, cell), ':')
		c := column{name: name, member: member, isText: s.TextColumns == "*"}
		c.namedDate = dateColumn.MatchString(name)
		t.columns = append(t.columns, c)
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
func (s *scanner) object() (b []byte, err error) {
	t := &s.table
	if len(t.cells) < len(t.columns) {
		return nil, fmt.Errorf("has only %d of the %d columns that %s names, with %q between them",
			len(t.cells), len(t.columns), s.namedBy(), t.separator)
	}
	b = append(s.out[:0], '{')
	for i, cell := range t.cells {
		if i < len(t.columns) && t.columns[i].name != "" {
			b = append(b, t.columns[i].member...)
			if b, err = s.appendCell(b, &t.columns[i], cell, t.tabbed[i]); err != nil {
				return nil, err
			}
			b = append(b, ',')
		} else if len(cell) > 0 {
			return nil, fmt.Errorf("has %.40q in column %d, which has no name in %s; a cell that holds %q needs quotes",
				cell, i+1, s.namedBy(), t.separator)
		}
	}
	b[len(b)-1], s.out = '}', b
	return b, nil
}

func (s *scanner) appendCell(b []byte, c *column, cell []byte, tabbed bool) ([]byte, error) {
	switch {
	case c.isText:
		return jsonscan.AppendString(b, cell), nil
	case len(cell) == 0:
		return append(b, "null"...), nil
	case tabbed && isLongID(cell): // The tab is there so that a spreadsheet does not take it for a number.
		return s.appendText(b, c, cell)
	}
	switch string(cell) {
	case "true", "True", "TRUE":
		return append(b, "true"...), nil
	case "false", "False", "FALSE":
		return append(b, "false"...), nil
	}
	from := len(b)
	b = append(b, cell...)
	if i := bytes.IndexByte(cell, ','); i >= 0 && s.table.hasDecimalCommas() {
		b[from+i] = '.'
	}
	if !s.isNumber(b[from:]) {
		return s.appendText(b[:from], c, cell)
	}
	s.checkNumber(c, cell, b[from:])
	return b, nil
}

func (s *scanner) appendText(b []byte, c *column, cell []byte) ([]byte, error) {
	if s.Dates != 0 {
		date, err := s.Dates.convert(cell)
		if err != nil {
			return nil, fmt.Errorf("has %w; if column %.40q holds no dates, keep it as text with %.80s",
				err, c.name, s.setting("text_columns", c.name))
		}
		s.checkConversion(c, cell, date)
		if date != nil {
			cell = date
		}
	}
	s.checkText(c, cell)
	return jsonscan.AppendString(b, cell), nil
}

// isNumber goes by JSON's rules, so the digits are stored as they are, and 007 or +49301234 is text.
func (s *scanner) isNumber(cell []byte) bool {
	return len(cell) > 0 && (cell[0] == '-' || ('0' <= cell[0] && cell[0] <= '9')) && s.json.Skip(cell, 0) == len(cell)
}

// isLongID reports whether a cell has only digits, and so many that a spreadsheet would round them.
func isLongID(cell []byte) bool {
	const digitsMin = 12
	return len(cell) >= digitsMin && len(bytes.TrimLeft(cell, "0123456789")) == 0
}
