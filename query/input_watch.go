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
	read     [2]uint8      // messages in the present hundred: all, and those that have passed the filter
	parts    []*InputWatch // in place of all that, one for each block of a treeOperator

	// Of the operator that it follows.
	op        Operator
	row       *selectRow // nil in the JSON form
	tables    []watchedTable
	filtering map[string]bool // the expressions that are evaluated for every message
	collected [2]map[string]int
	suspended bool
}

// lookupWatch takes the row that a lookup finds for a field, which is missing after a miss.
type lookupWatch struct {
	fieldWatch
	luck lookupLuck
}

// lookupLuck is what is known of whether a lookup matches. It is saved, since its table and its keys are not.
type lookupLuck uint8

const (
	untried lookupLuck = iota
	hasMatched
	hasNotMatched // although its table had rows
	cannotMatch   // since their keys had another shape
)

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
	w.flush()
	w.op, w.collected = op, [2]map[string]int{}
	w.row, w.tables = nil, nil
	w.filtering = map[string]bool{}
	switch o := op.(type) {
	case *selectJoinOperator:
		w.followSelect(o.rest.sql)
	case *overOperator:
		w.followSelect(o.sql)
	case *treeOperator:
		w.followBlocks(o.blocks)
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

func (w *InputWatch) followBlocks(blocks []*block) {
	if len(w.parts) != len(blocks) {
		w.parts = nil
		for range blocks {
			w.parts = append(w.parts, &InputWatch{suspended: w.suspended})
		}
	}
	for i, b := range blocks {
		w.parts[i].Follow(b.op)
	}
}

func (w *InputWatch) followSelect(row *selectRow) {
	// Not row itself, whose buffers go when its operator shrinks.
	w.row, row.counts.watch = &selectRow{Program: row.Program, counts: row.counts, tables: row.tables}, w
	filters := []*Expr{row.Where, row.WindowTime}
	for i := range row.Lookups {
		filters = append(filters, row.Lookups[i].exprs()...)
	}
	for _, u := range row.Unnests {
		filters = append(filters, u.List)
	}
	for i := 0; row.Join != nil && i < len(row.Join.Sides); i++ {
		filters = append(filters, row.Join.Sides[i].Filter, row.Join.Sides[i].Time)
	}
	for _, e := range filters {
		e.Walk(func(e *Expr) { w.filtering[e.Text] = true })
	}
	for table, l := range row.layouts[:row.firstUnnest()] {
		var fields []watchedField
		for _, c := range l.columns {
			filtering := slices.ContainsFunc(columnsOf(filters, table), func(e *Expr) bool {
				return e.Op == OpField && l.slot(e) == c.place
			})
			fields = append(fields, watchedField{name: c.name, place: c.place, filtering: filtering})
			w.filtering[c.name] = w.filtering[c.name] || slices.Contains(l.fields.times, c.place)
		}
		t := watchedTable{fields: fields}
		if row.Join == nil || table >= len(row.From) { // the sides of a join share their hundreds
			t.run = &row.counts.tables[table].run
		}
		w.tables = append(w.tables, t)
	}
}

func (w *InputWatch) followFields(counts FieldCounts, prefix string, filter []condition) {
	var fields []watchedField
	for _, c := range counts {
		reads := func(test *condition) bool { return test.part == partField && test.place == c.place }
		filtering := (&condition{op: opAll, inner: filter}).has(reads)
		fields = append(fields, watchedField{name: prefix + c.name, place: c.place, filtering: filtering})
		w.filtering[c.name] = filtering
	}
	w.tables = append(w.tables, watchedTable{fields: fields})
}

// fit gives each field and lookup of the operator its watch, which is the one in its place if there are as many.
func (w *InputWatch) fit() {
	n := 0
	for _, t := range w.tables {
		n += len(t.fields)
	}
	if n != len(w.fields) {
		w.fields = make([]fieldWatch, n)
	}
	rest := w.fields
	for i := range w.tables {
		t := &w.tables[i]
		for j := range t.fields {
			t.fields[j].fieldWatch, rest = &rest[0], rest[1:]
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
	tombstones := w.Tombstones
	w.suspend(true)
	work()
	w.suspend(false)
	w.Tombstones = tombstones
}

func (w *InputWatch) suspend(suspended bool) {
	w.flush()
	w.suspended = suspended
	for _, part := range w.parts {
		part.suspend(suspended)
	}
}

// active reports whether w, which may be nil, wants to see messages.
func (w *InputWatch) active() bool { return w != nil && !w.suspended }

// seeMessage takes the values of a message that decodes. s is asked only if it has not passed.
func (w *InputWatch) seeMessage(table int, values []Value, shape uint64, passed bool, s screener) {
	w.endRun(table)
	t := &w.tables[table]
	alike := t.see(values, shape, passed, s)
	w.read[0]++
	if w.read[0] == hundred {
		w.endHundred(0)
	}
	if passed {
		w.read[1]++
	}
	if w.read[1] == hundred {
		w.endHundred(1)
	}
	if alike {
		t.beginRun(int(hundred - max(w.read[0], w.read[1])))
	}
}

// seeRow takes the columns that a lookup has found in a table.
func (w *InputWatch) seeRow(table int, found []Value) {
	w.endRun(table)
	l, t := w.lookupOf(table), &w.tables[table]
	l.luck = hasMatched
	l.see(nestedField, 1)
	if t.see(found, shapeOfValues(found), true, nil) {
		t.beginRun(l.room())
	}
}

func (w *InputWatch) seeMiss(table int) {
	w.endRun(table)
	l := w.lookupOf(table)
	l.missing++
	l.see(absentField, 1)
}

// lookupOf is nil for a table that is none.
func (w *InputWatch) lookupOf(table int) *lookupWatch {
	if w.row == nil || table < len(w.row.From) {
		return nil
	}
	return &w.lookups[table-len(w.row.From)]
}

func (w *InputWatch) endRun(table int) {
	if run := w.tables[table].run; run != nil && run.granted > 0 {
		w.countRun(table)
	}
}

func (w *InputWatch) countRun(table int) {
	all, passed := w.tables[table].endRun()
	if l := w.lookupOf(table); l != nil {
		l.see(nestedField, all)
	} else {
		w.read[0] += all
		w.read[1] += passed
	}
}

// flush adds all that the operator and the tables have counted.
func (w *InputWatch) flush() {
	w.collect()
	for i := range w.tables {
		w.endRun(i)
		w.tables[i].flush()
	}
}

// catchUp is flush, and a look at the tables of the lookups that have only missed.
func (w *InputWatch) catchUp() {
	w.flush()
	for i := 0; w.row != nil && i < len(w.lookups); i++ {
		l, table := &w.lookups[i], w.row.tables[i]
		if l.luck == hasMatched || l.missing == 0 || table.example == nil {
			continue
		}
		if c := &w.row.counts.lookups[i]; c.example != nil && c.shape != shapeOf(table.example) {
			l.luck = cannotMatch
		} else if c.example != nil || l.luck == untried {
			l.luck = hasNotMatched
		}
	}
}

// endHundred ends that of w.read[which].
func (w *InputWatch) endHundred(which int) {
	w.collect()
	w.read[which] = 0
	for i := range w.unusable {
		if u := &w.unusable[i]; w.filtering[u.text] == (which == 0) {
			u.was, u.present = u.present, 0
			if u.was >= changedLeast {
				w.expectNothingOf(u.text)
			}
		}
	}
}

func (w *InputWatch) expectNothingOf(name string) {
	w.flush()
	for _, t := range w.tables {
		for _, f := range t.fields {
			if f.name == name {
				f.expectNothing()
			}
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
