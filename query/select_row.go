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
	where    func() bool   // may be nil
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
	key func() *Value
	on  func() bool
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
	for _, l := range p.Lookups {
		r.lookups = append(r.lookups, lookupStep{r.compileKey(&l), r.calc.testIfAny(l.On)})
	}
	if p.Where != nil {
		r.where = r.calc.test(p.Where)
	}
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
		if !r.lookUp(i) && !r.Lookups[i].Left {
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
func (r *selectRow) lookUp(i int) bool {
	table, count := len(r.From)+i, &r.counts.lookups[i]
	var row []byte
	key, found := r.lookups[i].key(), false
	if key.kind > Null {
		row, found = r.findRow(r.tables[i], key)
	}
	if found {
		count.matched = true
		r.load(table, row)
		r.counts.watch.seeLookup(i, r.values[r.bases[table]:])
		if r.lookups[i].on() {
			return true
		}
	} else {
		count.noteMiss(key, r.key)
		r.counts.watch.seeLookup(i, nil)
	}
	r.load(table, nil)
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
	e.sql.counts.watch.seeMessage(0, e.values, what != unmatched)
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
