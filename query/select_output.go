package query

import (
	"bytes"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"ayder/internal/jsonscan"
)

// errRowBytes means that the statement cannot be answered. what is too large, and advice says what helps.
func errRowBytes(what string, most int, advice string) error {
	if most < rowBytesMax {
		advice += ", or give the server more memory (--memory-limit)"
	}
	return &RequestError{"output_too_large", fmt.Sprintf("%s the limit of %d bytes; %s", what, most, advice)}
}

// projection evaluates the SELECT list and ORDER BY for the row that its calculator has. It belongs to one goroutine.
type projection struct {
	columns []outputColumn
	order   []func() *Value
	key     func() *Value   // the column _key; may be nil
	taken   map[string]bool // the labels of the named columns
	label   []byte
	encodes bool // the rows are for another block: see rowFormat

	// If the members of several stars may have the same names, the last row in which each label was used.
	used map[string]uint64
	row  uint64

	bytesMax  int // of a row
	canonical canonicalizer
}

type outputColumn struct {
	label  []byte // `"name":`, or nil for all members of a message
	prefix []byte // before their names, escaped
	nested bool   // see Column
	value  func() *Value
}

func newProjection(p *Program, calc *calculator) *projection {
	o := &projection{taken: map[string]bool{}, bytesMax: rowBytesMax, encodes: p.isSubquery}
	prefixes := map[string]bool{}
	for _, c := range p.Columns {
		column := outputColumn{value: calc.value(c.Expr), nested: c.Nested}
		if c.isStar() {
			quoted := jsonscan.AppendString(nil, []byte(c.Prefix))
			column.prefix = quoted[1 : len(quoted)-1]
			if prefixes[c.Prefix] {
				o.used = map[string]uint64{}
			}
			prefixes[c.Prefix] = true
		} else {
			column.label = memberLabel(c.Name)
			o.taken[string(column.label)] = true
		}
		if c.Name == MetaKey {
			o.key = column.value
		}
		o.columns = append(o.columns, column)
	}
	for i := range p.Order {
		o.order = append(o.order, calc.sortKey(p, i))
	}
	return o
}

func (c *Column) isStar() bool { return c.Name == "" }

// appendRow appends the row as a JSON object on one line, or encodes it for another block.
func (o *projection) appendRow(b []byte) ([]byte, error) {
	if o.encodes {
		return o.appendEncoded(b)
	}
	o.row++
	if len(o.used) > usedLabelsMax {
		clear(o.used)
	}
	from := len(b)
	for i := range o.columns {
		if c := &o.columns[i]; c.label == nil {
			b = o.appendMembers(b, c)
		} else {
			v := c.value()
			if len(v.text) > longTextBytes && v.kind == String {
				n := quotedBytes(validUTF8(v.text))
				if len(b)-from+n > o.bytesMax {
					return b, o.errTooLarge()
				}
				b = slices.Grow(b, len(c.label)+n+len(",}"))
			}
			b = appendOnOneLine(append(append(b, ','), c.label...), v)
		}
		if len(b)-from > o.bytesMax {
			return b, o.errTooLarge()
		}
	}
	if len(b) == from {
		return append(b, '{', '}'), nil
	}
	b[from] = '{' // in place of the first comma
	return append(b, '}'), nil
}

func (o *projection) errTooLarge() error {
	return errRowBytes("a row exceeds", o.bytesMax, "select fewer columns")
}

// usedLabelsMax bounds what a projection remembers of earlier rows.
const usedLabelsMax = 4096

// longTextBytes is the size from which a text is measured before it is written. Escapes can make it six times as long.
const longTextBytes = 1 << 20

// quotedBytes is the length of text as a JSON string.
func quotedBytes(text []byte) int {
	n := len(`""`)
	var quoted []byte
	for part := range slices.Chunk(text, 4<<10) {
		quoted = jsonscan.AppendString(quoted[:0], part)
		n += len(quoted) - len(`""`)
	}
	return n
}

func appendOnOneLine(b []byte, v *Value) []byte {
	if v.kind == JSON {
		return jsonscan.AppendOnOneLine(b, validUTF8(v.text))
	}
	return v.AppendJSON(b)
}

// appendMembers appends those of a star, each after a comma.
func (o *projection) appendMembers(b []byte, c *outputColumn) []byte {
	v := c.value()
	switch isObject := v.kind == JSON && v.text[0] == '{'; {
	case v.kind == Missing, c.nested && !isObject:
		return b
	case !isObject:
		o.setLabel(c, []byte(`"`+bareColumn+`"`))
		return appendOnOneLine(o.appendLabel(b, 1), v)
	case len(o.columns) > 1:
		from, suffix := len(b), uint64(0)
		for name, member := range members(v.text) {
			o.setLabel(c, name)
			if suffix == 0 && o.isTaken() {
				suffix = o.firstFreeSuffix(c, v.text)
				o.setLabel(c, name)
			}
			b = appendOnOneLine(o.appendLabel(b, suffix), &Value{kind: JSON, text: member})
			if len(b)-from > o.bytesMax {
				break
			}
		}
	default:
		if inside := bytes.TrimSpace(v.text[1 : len(v.text)-1]); len(inside) > 0 {
			b = jsonscan.AppendOnOneLine(append(b, ','), validUTF8(inside))
		}
	}
	return b
}

// setLabel makes the label of a message's member.
func (o *projection) setLabel(c *outputColumn, quoted []byte) {
	if bytes.IndexByte(quoted, '\\') >= 0 { // as memberLabel would write it
		quoted = jsonscan.AppendString(nil, unquoted(quoted))
	}
	o.label = append(append(append(o.label[:0], '"'), c.prefix...), validUTF8(quoted[1:len(quoted)-1])...)
	o.label = append(o.label, '"', ':')
}

// isTaken reports whether another column of the row has that label.
func (o *projection) isTaken() bool {
	return o.taken[string(o.label)] || (o.used != nil && o.used[string(o.label)] == o.row)
}

// appendLabel appends a comma and that label. If it is taken, it gets a number, from suffix on.
func (o *projection) appendLabel(b []byte, suffix uint64) []byte {
	for end := len(o.label) - len(`":`); o.isTaken(); suffix++ {
		o.label = append(strconv.AppendUint(append(o.label[:end], '_'), suffix, 10), '"', ':')
	}
	if o.used != nil {
		o.used[string(o.label)] = o.row
	}
	return append(append(b, ','), o.label...)
}

// firstFreeSuffix is above the numbers of the members that look as if they had given way to a column, such as id_1.
func (o *projection) firstFreeSuffix(c *outputColumn, object []byte) uint64 {
	var highest uint64
	for name := range members(object) {
		o.setLabel(c, name)
		at, end := bytes.LastIndexByte(o.label, '_'), len(o.label)-len(`":`)
		if at < 0 || o.label[end-1] < '0' || o.label[end-1] > '9' {
			continue
		}
		n, err := strconv.ParseUint(string(o.label[at+1:end]), 10, 63)
		if err == nil && o.taken[string(append(o.label[:at], '"', ':'))] {
			highest = max(highest, n)
		}
	}
	return highest + 1
}

// members yields the quoted names and the values of a valid JSON object.
func members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		var scan jsonscan.Scanner
		for name, next := scan.Element(object, 0); name != nil; name, next = scan.Element(object, next) {
			var value []byte
			if value, next = scan.Element(object, next); !yield(name, value) {
				return
			}
		}
	}
}

// appendIdentity appends the same bytes for rows that DISTINCT takes for one.
func (o *projection) appendIdentity(b []byte) []byte {
	for i := range o.columns {
		if v := o.columns[i].value(); v.kind == JSON {
			b = appendBytes(b, JSON, o.canonical.of(v.text))
		} else {
			b = appendGroupKey(b, *v)
		}
	}
	return b
}

// messageKey returns the key that a pipeline gives the row: the column _key, or else usual. It uses buf.
func (o *projection) messageKey(usual []byte, buf *[]byte) []byte {
	if o.key == nil {
		return usual
	}
	v := o.key()
	if v.kind <= Null {
		return nil
	}
	if *buf = appendAsText((*buf)[:0], v); *buf == nil {
		return []byte{}
	}
	return *buf
}

// groupRow makes the rows of closed windows. It belongs to one goroutine. Its values are:
//
//	the group's | those of the aggregates | window_start, window_end
type groupRow struct {
	*Program
	*projection
	counts *selectCounts
	values []Value
	calc   *calculator
	having func() bool
	digits []byte // of the group's decimals
}

func newGroupRow(p *Program, counts *selectCounts) *groupRow {
	r := &groupRow{Program: p, counts: counts, values: make([]Value, len(p.Groups)+len(p.Aggregates)+2)}
	r.calc = p.newCalculator(r.values, r.slot, counts)
	r.having = r.calc.testIfAny(p.Having)
	r.projection = newProjection(p, r.calc)
	return r
}

func (r *groupRow) slot(leaf *Expr) int {
	switch leaf.Op {
	case OpGroup:
		return leaf.Index
	case OpAggregate:
		return len(r.Groups) + leaf.Index
	case OpWindowStart:
		return len(r.values) - 2
	}
	return len(r.values) - 1
}

// read takes the next row of a, and reports whether it meets HAVING. It is valid until a.closeNext, which must follow.
func (r *groupRow) read(a *aggregation) bool { return r.readGroup(a, a.next(), a.cellsOfNext()) }

// readGroup is read for the row of these cells.
func (r *groupRow) readGroup(a *aggregation, g *group, cells []int32) bool {
	r.calc.reset()
	r.counts.row++
	key := a.keys.get(g.key)
	r.digits = r.digits[:0]
	for i := range r.Groups {
		key = r.values[i].load(key)
		if r.values[i].kind == Float {
			r.values[i] = r.exactly(r.values[i])
		}
	}
	for i := range r.Aggregates {
		v, fits := a.result(cells, i)
		if r.outranks(a, cells, i, &v) {
			v = NullValue()
		}
		r.values[len(r.Groups)+i] = v
		if !fits {
			r.counts.noteOverflow(&r.Aggregates[i], &r.query.measures[i])
		}
	}
	r.values[len(r.values)-2], r.values[len(r.values)-1] = timeOfMs(g.start), timeOfMs(g.end)
	return r.having()
}

// work is what the row that was read has cost, with its output.
func (r *groupRow) work(a *aggregation) int {
	n := r.calc.work() + textBytes(r.values) + groupWork*len(a.near)
	for i := 0; i < len(a.cells.collectors) && len(a.near) > 1; i++ {
		for _, c := range a.near {
			n += a.cells.collectors[i].work(c)
		}
	}
	return n
}

// exactly makes a decimal of a short fraction. A key holds 1.1 as a float, with which arithmetic would be rounded.
func (r *groupRow) exactly(v Value) Value {
	from := len(r.digits)
	r.digits = appendFloat(r.digits, v.Float())
	if short := NumberValue(r.digits[from:]); short.places > 0 {
		return short
	}
	return v
}
