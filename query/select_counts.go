package query

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ayder/internal/jsonscan"
	"ayder/internal/typo"
)

// Limits of the search for the field that a misspelt column means.
const (
	sampleBytesMax = 64 << 10 // of a message
	sampleNamesMax = 256      // of its fields
	sampleColumns  = 8        // that are looked for in it
)

// Warner is an Operator that can tell of likely mistakes in its definition. Like FirstSkipped, that is not part of its
// state.
type Warner interface{ Warnings() []string }

// selectCounts explain the nulls in a statement's rows.
type selectCounts struct {
	inputCounts
	tables   []*columnCounts
	row      uint64 // counts up, so that an expression which is used twice is counted once
	unusable map[string]*unusableCount
	join     *IntervalJoin
	keys     [2][]mix // the types that each key of the join has had

	selectUses
	ofMeasures []*rankCounts // nil for those that do not rank
}

type unusableCount struct {
	rows    int
	lastRow uint64
}

// newSelectCounts takes those of lookups from their tables.
func newSelectCounts(p *Program, tables []*LookupTable) *selectCounts {
	c := &selectCounts{unusable: map[string]*unusableCount{}, join: p.Join}
	c.inputCounts = newInputCounts(p)
	for side := 0; p.Join != nil && side < len(c.keys); side++ {
		c.keys[side] = make([]mix, len(p.Join.Sides[side].Keys))
	}
	c.ofMeasures = make([]*rankCounts, len(p.Aggregates))
	bySlot := map[int]*rankCounts{}
	for i, call := range p.Aggregates {
		if m := &p.query.measures[i]; m.op.sign() != 0 {
			if bySlot[m.rank] == nil {
				bySlot[m.rank] = c.ranksOf(p, call.Args[len(call.Args)-1])
			}
			c.ofMeasures[i] = bySlot[m.rank]
			c.ofMeasures[i].asText = m.asText
		}
	}
	for _, l := range p.layouts[:len(p.From)] {
		c.tables = append(c.tables, newColumnCounts(l))
	}
	for _, t := range tables {
		c.tables = append(c.tables, t.reader.counts)
	}
	for _, l := range p.layouts[p.firstUnnest():] {
		c.tables = append(c.tables, newColumnCounts(l))
	}
	return c
}

// noteUnusable counts that e had a value which did not fit its use.
func (c *selectCounts) noteUnusable(e *Expr) {
	n := c.unusable[e.Text]
	if n == nil {
		n = new(unusableCount)
		c.unusable[e.Text] = n
	} else if n.lastRow == c.row {
		return
	}
	n.rows++
	n.lastRow = c.row
}

// unusableByText is nil if there were no such values.
func (c *selectCounts) unusableByText() map[string]int {
	all := map[string]int{}
	for text, n := range c.unusable {
		all[text] = n.rows
	}
	for _, ranks := range c.rankList {
		if n := ranks.unusable(); n > 0 { // a sum may have counted the same ones
			all[ranks.expr.Text] = max(all[ranks.expr.Text], n)
		}
	}
	for _, t := range c.tables {
		for _, column := range t.columns {
			if n := column.asTime.refused + column.notFinite; n > 0 {
				all[column.name] += n
			}
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all
}

// missingByText has the columns that some messages lack.
func (c *selectCounts) missingByText() map[string]int {
	all := map[string]int{}
	for _, t := range c.tables {
		for _, column := range t.columns {
			if column.missing > 0 {
				all[column.name] = column.missing
			}
		}
	}
	return all
}

// warnings name the columns that no message has had, and keys that cannot match.
func (c *selectCounts) warnings() (list []string) {
	for _, t := range c.tables {
		for _, column := range t.columns {
			if t.messages == 0 || column.missing < t.messages {
				continue
			}
			text := fmt.Sprintf("no %s has the column %s", t.rows, column.name)
			switch {
			case column.meant != "":
				text += "; did you mean " + column.meant + "?"
			case strings.HasPrefix(column.name, `"`):
				text += "; text takes single quotes"
			}
			list = append(list, text)
		}
	}
	return append(list, c.keyWarnings()...)
}

// columnCounts count the messages of a table that lack each column.
type columnCounts struct {
	rows     string // what they are called
	messages int
	columns  []columnCount

	// For an InputWatch.
	shape uint64 // of the last message
	run   fieldRun
}

type columnCount struct {
	named
	path             string
	missing          int
	nulls, notFinite int
	asTime           use // of a field that is declared a time
	leaf             *Expr
	meant            string // a similar field, while no message has had this one
}

func newColumnCounts(l *tableLayout) *columnCounts {
	c := &columnCounts{rows: l.rows}
	for i, column := range l.columns {
		path := strings.Join(l.fields.paths[column.place], ".")
		asTime := use{doubtsDays: slices.Contains(l.fields.times, column.place)}
		c.columns = append(c.columns, columnCount{named: column, path: path, leaf: l.leaves[i], asTime: asTime})
	}
	return c
}

// note counts the message that d has decoded into values.
func (c *columnCounts) note(values []Value, d Decoder) {
	c.messages++
	columns, shape := c.columns, uint64(0)
	for i := range columns {
		column := &columns[i]
		v := &values[column.place]
		shape = addKind(shape, v.kind)
		switch {
		case v.kind > Null:
			if column.asTime.doubtsDays {
				column.asTime.doubt(column.leaf, v)
			}
		case v.kind == Missing:
			column.missing++
		case v.variant == notATime:
			column.asTime.refuse(column.leaf, v.replaced(), 't')
		case v.variant == notFinite:
			column.notFinite++
		default:
			column.nulls++
		}
	}
	c.shape = shape
	if isSampled(c.messages) {
		c.suggest(d)
	}
}

// isSampled reports whether the nth message is one of a few, each twice as far on.
func isSampled(n int) bool { return n&(n-1) == 0 }

// suggest looks in the message at hand for what the columns may mean that no message has had.
func (c *columnCounts) suggest(d Decoder) {
	var names []string
	left := sampleColumns
	for i := range c.columns {
		column := &c.columns[i]
		if column.missing < c.messages || column.meant != "" {
			continue
		}
		if left == sampleColumns {
			if text := d.AppendJSON(nil, sampleBytesMax); len(text) <= sampleBytesMax {
				names = appendFieldNames(nil, "", text[jsonscan.SkipSpace(text, 0):])
			}
		}
		column.meant = typo.Nearest(column.path, names)
		nested := slices.IndexFunc(names, func(n string) bool { return strings.HasSuffix(n, "."+column.path) })
		if nested >= 0 {
			column.meant = names[nested]
		}
		left--
		if left == 0 {
			return
		}
	}
}

// appendFieldNames appends the paths of the members of a JSON value, and of the objects in it.
func appendFieldNames(names []string, prefix string, value []byte) []string {
	if value[0] != '{' {
		return names
	}
	for name, member := range members(value) {
		path := prefix + string(unquoted(name))
		if len(names) == sampleNamesMax || len(path) > nameBytesMax {
			break
		}
		names = appendFieldNames(append(names, path), path+".", member)
	}
	return names
}

// appendCounts appends `,"name":{…}`.
func appendCounts(b []byte, name string, counts map[string]int) []byte {
	b = append(append(append(b, ','), memberLabel(name)...), '{')
	for i, key := range sortedNames(counts) {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendInt(append(b, memberLabel(key)...), int64(counts[key]), 10)
	}
	return append(b, '}')
}
