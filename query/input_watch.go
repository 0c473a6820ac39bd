package query

import (
	"maps"
	"slices"
)

// InputWatch has the counts of a pipeline's definition that tell when its input has changed. It outlasts the operators
// that run the definition, and its own encoding lets it outlast the process. It depends on what they were given alone,
// so a replay brings it up to date. The zero value is ready. It belongs to the operator's goroutine.
type InputWatch struct {
	Tombstones uint64

	fields   []fieldWatch
	lookups  []lookupWatch
	unusable []unusableWatch
	read     [2]uint8 // messages in the present hundred: all, and those that have passed the filter

	// Of the operator that it follows.
	op        Operator
	row       *selectRow // nil in the JSON form
	tables    [][]watchedField
	filtering map[string]bool // the expressions that are evaluated for every message
	collected [2]map[string]int
	suspended bool
}

// watchedField says where a table's values have a field.
type watchedField struct {
	*fieldWatch
	name      string
	place     int
	filtering bool // else only messages that pass the filter need it, and the others may be of another kind
}

// lookupWatch takes the row that a lookup finds for a field, which is missing after a miss.
type lookupWatch struct {
	fieldWatch
	matched bool
}

// unusableWatch follows the unusable values of one field or expression.
type unusableWatch struct {
	source       uint8
	text         string
	count        uint64
	present, was uint64 // in the present hundred, and in the last
}

// Limits of what a watch remembers, since every save has it.
const (
	unusableWatchesMax   = 64
	unusableTextBytesMax = 200
)

// Follow makes op report to w, in place of the operator before it, which must have had the same definition.
func (w *InputWatch) Follow(op Operator) {
	w.collect()
	w.op, w.collected = op, [2]map[string]int{}
	w.row, w.tables = nil, nil
	w.filtering = map[string]bool{}
	switch o := op.(type) {
	case *selectJoinOperator:
		w.followSelect(o.rest.sql)
	case *joinOperator:
		o.watch = w
		w.followFields(o.counted[leftSide], "left.", nil)
		w.followFields(o.counted[rightSide], "right.", nil)
	case *queryOperator:
		if o.sql != nil {
			w.followSelect(o.sql)
		} else {
			o.watch = w
			w.followFields(o.counted, "", o.q.filter)
		}
	}
	w.fit()
}

func (w *InputWatch) followSelect(row *selectRow) {
	// Not row itself, whose buffers go when its operator shrinks.
	w.row, row.counts.watch = &selectRow{Program: row.Program, counts: row.counts, tables: row.tables}, w
	filters := []*Expr{row.Where, row.WindowTime}
	for i := range row.Lookups {
		filters = append(filters, row.Lookups[i].exprs()...)
	}
	for i := 0; row.Join != nil && i < len(row.Join.Sides); i++ {
		filters = append(filters, row.Join.Sides[i].Filter, row.Join.Sides[i].Time)
	}
	for _, e := range filters {
		e.Walk(func(e *Expr) { w.filtering[e.Text] = true })
	}
	for table, l := range row.layouts {
		var fields []watchedField
		for _, c := range l.columns {
			filtering := slices.ContainsFunc(columnsOf(filters, table), func(e *Expr) bool {
				return e.Op == OpField && l.slot(e) == c.place
			})
			fields = append(fields, watchedField{name: c.name, place: c.place, filtering: filtering})
			w.filtering[c.name] = w.filtering[c.name] || slices.Contains(l.fields.times, c.place)
		}
		w.tables = append(w.tables, fields)
	}
}

func (w *InputWatch) followFields(counts FieldCounts, prefix string, filter []condition) {
	var fields []watchedField
	for _, c := range counts {
		filtering := readsField(filter, c.place)
		fields = append(fields, watchedField{name: prefix + c.name, place: c.place, filtering: filtering})
		w.filtering[c.name] = filtering
	}
	w.tables = append(w.tables, fields)
}

func readsField(filter []condition, place int) bool {
	return slices.ContainsFunc(filter, func(c condition) bool {
		return readsField(c.inner, place) || (c.op > opNot && c.part == partField && c.place == place)
	})
}

// fit gives each field and lookup of the operator its watch, which is the one in its place if there are as many.
func (w *InputWatch) fit() {
	if n := len(slices.Concat(w.tables...)); n != len(w.fields) {
		w.fields = make([]fieldWatch, n)
	}
	rest := w.fields
	for _, fields := range w.tables {
		for i := range fields {
			fields[i].fieldWatch, rest = &rest[0], rest[1:]
		}
	}
	if w.row == nil {
		w.lookups = nil
	} else if len(w.lookups) != len(w.row.Lookups) {
		w.lookups = make([]lookupWatch, len(w.row.Lookups))
	}
}

// Ignore calls work, in which the operator is given messages that were counted before.
func (w *InputWatch) Ignore(work func()) {
	w.collect()
	tombstones := w.Tombstones
	w.suspended = true
	work()
	w.collect()
	w.suspended, w.Tombstones = false, tombstones
}

// seeMessage takes the values of a message that decodes. w may be nil.
func (w *InputWatch) seeMessage(table int, values []Value, passed bool) {
	if w != nil && !w.suspended {
		w.countMessage(table, values, passed)
	}
}

func (w *InputWatch) countMessage(table int, values []Value, passed bool) {
	w.seeFields(table, values, passed)
	w.read[0]++
	if w.read[0] == hundred {
		w.endHundred(0)
	}
	if !passed {
		return
	}
	w.read[1]++
	if w.read[1] == hundred {
		w.endHundred(1)
	}
}

func (w *InputWatch) seeFields(table int, values []Value, passed bool) {
	for i := range w.tables[table] {
		f := &w.tables[table][i]
		kind := values[f.place].kind
		if kind == Missing {
			f.missing++
		}
		if passed || f.filtering {
			f.see(typeOfKind[kind])
		}
	}
}

// seeLookup takes the columns that the i-th lookup has found, or nil. w may be nil.
func (w *InputWatch) seeLookup(i int, found []Value) {
	if w == nil || w.suspended {
		return
	}
	l := &w.lookups[i]
	if found == nil {
		l.missing++
		l.see(absentField)
		return
	}
	l.matched = true
	l.see(nestedField)
	w.seeFields(len(w.row.From)+i, found, true)
}

// endHundred ends that of w.read[which].
func (w *InputWatch) endHundred(which int) {
	w.collect()
	w.read[which] = 0
	for i := range w.unusable {
		if u := &w.unusable[i]; w.filtering[u.text] == (which == 0) {
			u.was, u.present = u.present, 0
		}
	}
}

// collect adds the unusable values that the operator has counted since the last call.
func (w *InputWatch) collect() {
	var now [2]map[string]int
	if w.row != nil {
		streams := *w.row.counts
		streams.tables = streams.tables[:len(w.row.From)]
		now[0] = streams.unusableByText()
	} else if op, ok := w.op.(Counted); ok {
		now = op.Unusable()
	}
	for source, counts := range now {
		if maps.Equal(counts, w.collected[source]) {
			continue
		}
		for _, text := range sortedNames(counts) {
			if more := counts[text] - w.collected[source][text]; more > 0 && !w.suspended {
				w.addUnusable(uint8(source), text, uint64(more))
			}
		}
	}
	w.collected = now
}

func (w *InputWatch) addUnusable(source uint8, text string, n uint64) {
	if len(text) > unusableTextBytesMax {
		short := string(validUTF8([]byte(text[:unusableTextBytesMax]))) + "…"
		w.filtering[short], text = w.filtering[text], short
	}
	i := slices.IndexFunc(w.unusable, func(u unusableWatch) bool { return u.source == source && u.text == text })
	if i < 0 && len(w.unusable) == unusableWatchesMax {
		return
	} else if i < 0 {
		i, w.unusable = len(w.unusable), append(w.unusable, unusableWatch{source: source, text: text})
	}
	w.unusable[i].count += n
	w.unusable[i].present += n
}
