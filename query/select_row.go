package query

import (
	"fmt"
	"slices"
)

// selectRow makes the rows that a statement groups or shows: it adds the lookups to a message or a pair, applies WHERE,
// and computes what the groups need. It belongs to one goroutine.
type selectRow struct {
	*Program
	counts *selectCounts
	tables []*LookupTable
	values []Value
	calc   *calculator

	reader   *tableReader // of the one table in From; nil in a join
	stored   [][]int      // by table: the slots of what is kept of its messages
	on       func() bool
	lookups  []lookupStep
	where    func() bool // may be nil
	screen   *screen
	time     func() *Value // nil: the log's time
	timeUse  *use
	computed []func() *Value
	output   *projection // nil if it is grouped
	key      []byte      // that is looked up
	text     []byte      // that key as JSON

	keysByValue   bool
	copiesKey     bool          // the column _key is that of the message
	ownConditions []func() bool // see deletedKey

	inputs      []groupInput
	copiedBytes int // of the last row, at most
	pairsWork   int // see takePairsWork
}

// groupInput is a key of a row's group, or an argument of an aggregate.
type groupInput struct {
	value   *Value
	expr    *Expr
	measure *measure    // that may have no use for it; nil if the group may keep a copy instead
	use     *use        // of that measure
	ranks   *rankCounts // may be nil
}

type lookupStep struct {
	key   func() *Value
	on    func() bool // may be nil
	table int
	rows  *LookupTable
	count *lookupCount
	run   *fieldRun

	values, fields []Value // of the table: all, and those that are not the message's own
	stored         []int
	ownKey         *Value // the table's column _key; may be nil
}

func (r *selectRow) newLookupStep(i int) lookupStep {
	table := len(r.From) + i
	layout, values := r.layouts[table], r.values[r.bases[table]:]
	l := lookupStep{
		key: r.compileKey(&r.Lookups[i]), table: table, rows: r.tables[i], count: &r.counts.lookups[i],
		run: &r.counts.tables[table].run, values: values, fields: values[:len(layout.fields.paths)],
		stored: r.stored[table],
	}
	if on := r.Lookups[i].On; on != nil {
		l.on = r.calc.test(on)
	}
	if layout.keySlot >= 0 {
		l.ownKey = &values[layout.keySlot]
	}
	return l
}

func newSelectRow(p *Program, tables []*LookupTable, counts *selectCounts) *selectRow {
	r := &selectRow{Program: p, counts: counts, tables: tables, values: make([]Value, p.size())}
	r.calc = p.newCalculator(r.values, p.slot, counts)
	if p.Join == nil {
		r.reader = newTableReader(p.layouts[0], r.values[:p.bases[1]], counts.tables[0])
	} else {
		r.on = r.calc.testIfAny(p.Join.On)
	}
	for _, l := range p.layouts {
		r.stored = append(r.stored, l.keptSlots())
	}
	for i := range p.Lookups {
		r.lookups = append(r.lookups, r.newLookupStep(i))
	}
	if p.Where != nil {
		r.where = r.calc.test(p.Where)
	}
	r.screen = p.newScreen(p.Where, len(p.From), r.values, p.slot)
	if p.WindowTime != nil {
		r.time, r.timeUse = r.calc.value(p.WindowTime), counts.useOf(p.WindowTime, 't')
	}
	for _, e := range p.computed {
		r.computed = append(r.computed, r.calc.value(e))
	}
	for i, g := range p.Groups {
		r.inputs = append(r.inputs, groupInput{value: &r.values[p.query.groups[i].place], expr: g.Expr})
	}
	for i, call := range p.Aggregates {
		for j, arg := range call.Args {
			in := groupInput{value: &r.values[p.arguments[i][j]], expr: arg}
			if m := &p.query.measures[i]; !m.op.keepsValues() {
				in.measure, in.use = m, counts.useOf(arg, 'n')
			} else if j == len(call.Args)-1 && slices.Index(counts.ofMeasures, counts.ofMeasures[i]) == i {
				in.ranks = counts.ofMeasures[i] // once for all that rank by it
			}
			r.inputs = append(r.inputs, in)
		}
	}
	if !p.Grouped {
		r.output = newProjection(p, r.calc)
		key := p.keyColumn()
		r.copiesKey = key != nil && key.Op == OpMeta && key.Name == MetaKey && key.Table == 0
		r.keysByValue = p.KeysByValue()
		r.compileOwnConditions()
	}
	return r
}

// testIfAny is test for an expression that may be nil.
func (c *calculator) testIfAny(e *Expr) func() bool {
	if e == nil {
		return func() bool { return true }
	}
	return c.test(e)
}

func (r *selectRow) begin() {
	r.calc.reset()
	r.counts.row++
}

// read begins the row of a message.
func (r *selectRow) read(d Decoder, m *Message) error {
	r.begin()
	return r.reader.read(d, m)
}

// readPair begins the row of a pair.
func (r *selectRow) readPair(p *pair) {
	r.pairsWork += pairWork + r.calc.work()
	r.begin()
	for side := range p.sides {
		r.load(side, p.sides[side].shown)
	}
}

// takePairsWork returns the work on pairs since its last call. The expressions of a pair are counted with the next.
func (r *selectRow) takePairsWork() int {
	work := r.pairsWork
	r.pairsWork = 0
	return work
}

// accepts reports whether a pair with equal keys meets the rest of the join's condition.
func (r *selectRow) accepts(p *pair) bool {
	if r.Join.On == nil {
		return true
	}
	r.readPair(p)
	return r.on()
}

func (r *selectRow) load(table int, kept []byte) {
	loadKept(r.values[r.bases[table]:], r.stored[table], kept)
	if at := r.layouts[table].keySlot; at >= 0 {
		key := &r.values[r.bases[table]+at]
		*key = asKey(*key)
	}
}

// complete finishes the row that was begun, and reports whether it is wanted.
func (r *selectRow) complete() bool {
	for i := range r.lookups {
		if !r.lookUp(&r.lookups[i]) && !r.Lookups[i].Left {
			return false
		}
	}
	if r.where != nil && !r.where() {
		return false
	}
	slots := r.values[len(r.values)-len(r.computed):]
	for i, value := range r.computed {
		slots[i] = *value()
	}
	r.checkInputs()
	return true
}

// copiedBytesMax bounds the text that one row adds to its group. Memory is checked only between rows, and 64 aggregates
// could each copy the same long text.
const copiedBytesMax = 2 * rowBytesMax

// checkInputs makes the values beyond that null, and counts them with those that their aggregate cannot use.
func (r *selectRow) checkInputs() {
	bytes, inputs := 0, r.inputs
	for i := range inputs {
		in := &inputs[i]
		switch v := in.value; {
		case v.kind <= Null:
		case in.measure != nil:
			in.use.values++
			if !in.measure.accepts(v) {
				in.use.refuse(in.expr, v, 'n')
				r.counts.noteUnusable(in.expr)
			}
		case bytes+len(v.text) > copiedBytesMax:
			*v = NullValue()
			r.counts.noteUnusable(in.expr)
		default:
			bytes += len(v.text)
			if in.ranks != nil {
				in.ranks.note(v)
			}
		}
	}
	r.copiedBytes = bytes
}

// lookUp adds the columns of a lookup, or nulls if it finds nothing.
func (r *selectRow) lookUp(l *lookupStep) bool {
	var row []byte
	key, found := l.key(), false
	spelt := key.text
	if isOwnSpelling(key) {
		row, found = l.rows.find(spelt)
	} else if key.kind > Null {
		row, found = r.findRow(l.rows, key)
		spelt = r.key
	}
	if found {
		l.count.matched = true
		loadKept(l.values, l.stored, row)
		if l.ownKey != nil {
			*l.ownKey = asKey(*l.ownKey)
		}
		if w := r.counts.watch; w != nil && !l.run.takes(shapeOfValues(l.fields), true) && w.active() {
			w.seeRow(l.table, l.fields)
		}
		if l.on == nil || l.on() {
			return true
		}
	} else if !r.screen.rulesOut() {
		l.count.noteMiss(key, spelt)
		if w := r.counts.watch; w.active() {
			w.seeMiss(l.table)
		}
	}
	loadKept(l.values, l.stored, nil)
	return false
}

// whyNoTimeIn is the reason to skip a row whose time, e, has the value v.
func whyNoTimeIn(e *Expr, v *Value) error {
	if v.kind <= Null && v.variant != notATime {
		return fmt.Errorf("its time, %s, is missing or null", e.Text)
	}
	return fmt.Errorf("its time, %s, is unusable: %s", e.Text, explain(e, v.replaced(), 't'))
}

// newSelectEvaluator is newEvaluator for a Program's query.
func newSelectEvaluator(p *Program, tables []*LookupTable, counts *selectCounts) *evaluator {
	row := newSelectRow(p, tables, counts)
	e := &evaluator{q: p.query, values: row.values, sql: row}
	if row.reader != nil {
		e.decoder = row.reader.decoder
	}
	return e
}

// evaluateSelect is evaluate for a Program's query.
func (e *evaluator) evaluateSelect(m *Message) verdict {
	if e.q.rules.deletes(m) {
		e.sql.counts.tombstones++
		return unmatched
	}
	if e.why = e.sql.read(e.decoder, m); e.why != nil {
		return skipped
	}
	what := e.judgeRow(m)
	passed := what != unmatched
	if c := e.sql.reader.counts; !c.run.takes(c.shape, passed) && e.sql.counts.watch.active() {
		e.sql.counts.watch.seeMessage(0, e.values, c.shape, passed, e.sql.screen)
	}
	return what
}

// judgeRow judges the row that was begun. m is nil for a pair.
func (e *evaluator) judgeRow(m *Message) verdict {
	if !e.sql.complete() {
		return unmatched
	}
	if e.q.window.none() {
		return matched
	}
	e.timeOf(m)
	if e.sql.time != nil {
		e.sql.timeUse.noteTime(e.sql.WindowTime, e.timeValue, e.timed)
	}
	if e.timed {
		return matched
	}
	e.why = errNotATime
	if e.sql.time != nil {
		e.why = whyNoTimeIn(e.sql.WindowTime, e.timeValue)
	}
	return skipped
}
