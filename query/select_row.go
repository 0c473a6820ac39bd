package query

import (
	"fmt"
	"slices"
)

// selectRow is the row at hand of a statement, and what its stages share. It belongs to one goroutine.
type selectRow struct {
	*Program
	counts *selectCounts
	tables []*LookupTable
	values []Value
	calc   *calculator

	reader  *tableReader // of the one table in From; nil in a join
	stored  [][]int      // by table: the slots of what is kept of its messages
	on      func() bool
	lookups []*lookupStage
	unnests []*unnestStage
	where   func() bool // may be nil
	screen  *screen
	time    func() *Value // nil: the log's time
	timeUse *use
	inputs  *inputStage // nil unless it is grouped
	output  *projection // nil if it is grouped
	key     []byte      // that is looked up
	text    []byte      // that key as JSON

	keysByValue   bool
	copiesKey     bool          // the column _key is that of the message
	ownConditions []func() bool // see deletedKey

	pairsWork int          // see takePairsWork
	proceed   func() error // a query's limits, for UNNEST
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
		r.lookups = append(r.lookups, newLookupStage(r, i))
	}
	for i := range p.Unnests {
		r.unnests = append(r.unnests, newUnnestStage(r, i))
	}
	if p.Where != nil {
		r.where = r.calc.test(p.Where)
	}
	r.screen = p.newScreen(p.Where, len(p.From), r.values, p.slot)
	if p.WindowTime != nil {
		r.time, r.timeUse = r.calc.value(p.WindowTime), counts.useOf(p.WindowTime, 't')
	}
	if p.Grouped {
		r.inputs = newInputStage(r)
	} else {
		r.output = newProjection(p, r.calc)
		r.copiesKey = p.isMeta(p.column(MetaKey), MetaKey)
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
	if !p.read {
		r.load(0, p.sides[0].shown)
		r.load(1, p.sides[1].shown)
		p.read = true
	}
}

// takePairsWork returns the work on pairs and elements since its last call. The expressions of each are counted with
// the next.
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
	values := r.values[r.bases[table]:]
	loadKept(values, r.stored[table], kept)
	r.layouts[table].restoreKeys(values)
}

// stagesBefore puts the statement's own stages in front of next.
func (r *selectRow) stagesBefore(next stage) stage {
	if r.inputs != nil {
		r.inputs.next, next = next, r.inputs
	}
	if r.where != nil {
		next = &filterStage{r.where, next}
	}
	for lookups := len(r.lookups); ; lookups-- {
		for _, u := range slices.Backward(r.unnests) {
			if u.After == lookups {
				u.next, next = next, u
			}
		}
		if lookups == 0 {
			return next
		}
		l := r.lookups[lookups-1]
		l.next, next = next, l
	}
}

// watchMessage shows the message at hand to a pipeline's InputWatch.
func (r *selectRow) watchMessage(passed bool) {
	if c := r.reader.counts; !c.run.takes(c.shape, passed) && r.counts.watch.active() {
		r.counts.watch.seeMessage(0, r.values, c.shape, passed, r.screen)
	}
}

// whyNoTimeIn is the reason to skip a row whose time, e, has the value v.
func whyNoTimeIn(e *Expr, v *Value) error {
	if v.kind <= Null && v.variant != notATime {
		return fmt.Errorf("its time, %s, is missing or null", e.Text)
	}
	return fmt.Errorf("its time, %s, is unusable: %s", e.Text, explain(e, v.replaced(), 't'))
}
