package query

import (
	"errors"
	"slices"
)

// Operator makes the statement run continuously, with the tables of NewTables. The error is a *RequestError or an
// *ExprError: rows would have to be taken back.
func (p *Program) Operator(tables []*LookupTable) (Operator, error) {
	if len(p.blocks()) > 1 || p.Unnests != nil || p.Live {
		o, err := newTreeOperator(p, tables)
		if err != nil {
			return nil, err
		}
		return o, nil
	}
	if err := p.checkContinuous(); err != nil {
		return nil, err
	}
	return p.blockOperator(tables), nil
}

// blockOperator runs the block alone, with the tables of its own lookups.
func (p *Program) blockOperator(tables []*LookupTable) Operator {
	if p.Grouped || p.join != nil {
		p = p.withRules(new(rules))
	}
	for _, t := range tables {
		t.reader.rules = p.rules
	}
	counts := newSelectCounts(p, tables)
	o := new(queryOperator)
	o.evaluator = newSelectEvaluator(p, tables, counts, o.takeRow)
	if p.Grouped {
		o.groups = newPipelineAggregation(p)
		o.closed = newClosedRows(p, counts)
		counts.countMisranksByGroup(p)
	}
	if p.join != nil {
		o.started, o.newest = true, -timeMsMax // a state with cells must have a time
		return newSelectJoinOperator(p, o)
	}
	return o
}

func (p *Program) checkContinuous() error {
	if p.Over != nil {
		return nil
	}
	if p.Grouped && p.Window == nil && !p.Live {
		return badQuery("GROUP BY", "needs a window, unless it is in a pipeline's outermost SELECT")
	}
	if err := p.checkPerWindow(); err != nil || p.Window == nil {
		return err
	}
	if p.Join != nil {
		if _, ok := p.sideOfTime(p.WindowTime); ok {
			return nil
		}
		return badQuery("the window's time", "must be one of the two times in the join's interval")
	}
	for table := range p.Lookups {
		if columnsOf([]*Expr{p.WindowTime}, 1+table) != nil {
			return badQuery("the window's time", "must come from the stream, not from a JOIN TABLE")
		}
	}
	return nil
}

// closedRows has the rows of a statement's closed windows until they are emitted.
//
// An operator pauses only when it has a row ready. So a replay that pauses after as many rows has closed the same
// windows, including those that HAVING or LIMIT left without a row.
type closedRows struct {
	row        *groupRow
	leaders    *leaders // may be nil
	window     ranking
	ready      []rankedRow
	readyBytes int
	single     [1]rankedRow // for ready, if rows are not ranked
	groupKey   []byte
}

func newClosedRows(p *Program, counts *selectCounts) *closedRows {
	return &closedRows{row: newGroupRow(p, counts), leaders: newLeaders(p), window: ranking{rankRules: p.rankRules()}}
}

// flushSelect is Flush for a Program's query.
func (o *queryOperator) flushSelect(emit func(Row)) error {
	for c := o.closed; ; c.ready = c.ready[1:] {
		for len(c.ready) == 0 {
			c.ready, c.readyBytes = nil, 0
			if !o.due() {
				return nil
			}
			if err := o.closeSelect(); err != nil {
				return err
			}
		}
		if o.full != nil && o.full() {
			return nil
		}
		emit(c.ready[0].Row)
	}
}

// closeSelect closes the next group's window, or that of all groups if their rows are ranked.
func (o *queryOperator) closeSelect() error {
	a, c := o.groups, o.closed
	o.worked = true
	defer c.row.counts.restartRanks()
	if a.live != nil {
		o.closeLive()
		return nil
	}
	if !c.row.ranksRows() {
		if c.row.read(a) {
			c.single[0].Row = o.render(c.row.projection, o.rowOfNext())
			c.ready = c.single[:]
		}
		a.closeNext()
		return nil
	}
	c.window.bytesMax = 2*rowBytesMax + rankedPerStateByte*a.countedBytes()
	var tooLarge []rankedRow
	for start := a.next().start; a.next() != nil && a.next().start == start; a.closeNext() {
		if c.row.read(a) && c.window.admits(c.row.projection) {
			row := o.rowOfNext()
			row.Key = c.row.messageKey(row.Key, &o.key)
			if c.window.add(c.row.projection, row) != nil {
				row.Key, row.TooLarge = nil, true
				tooLarge = append(tooLarge, rankedRow{Row: row})
			}
		}
		if c.window.seenBytes > c.window.bytesMax {
			return errRankedBytes
		}
	}
	c.readyBytes = c.window.memoryBytes()
	rows, cutBy := c.window.finish()
	if cutBy != "" {
		return errRankedBytes
	}
	c.ready = append(rows, tooLarge...)
	return nil
}

// The rows of a window are in memory together while they are ranked. Expressions can make them far larger than the
// state, which is all that a pipeline has reserved memory for.
const rankedPerStateByte = 8

var errRankedBytes = errors.New("the rows of a window are too large for DISTINCT, ORDER BY, LIMIT or OFFSET; " +
	"select shorter columns, or add a LIMIT with fewer rows")

// rowOfNext has the key and the time of the row of the window that closes next.
func (o *queryOperator) rowOfNext() Row {
	g := o.groups.next()
	row := o.rowOf(g)
	c := o.closed
	if len(o.q.groups) > 0 {
		c.groupKey = o.q.appendKeyText(c.groupKey[:0], o.groups.keys.get(g.key), true)
		row.Key = c.groupKey
	}
	return row
}

// render completes a row, which is valid until the next one.
func (o *queryOperator) render(p *projection, row Row) Row {
	var err error
	o.row, err = p.appendRow(o.row[:0])
	row.Key, row.JSON = p.messageKey(row.Key, &o.key), o.row
	row.TooLarge = err != nil
	return row
}

// passSelect is pass for a Program's query.
func (o *queryOperator) passSelect(m *Message, emit func(Row)) {
	var err error
	o.row, err = o.sql.output.appendRow(o.row[:0])
	emit(Row{Key: o.sql.rowKey(m, &o.key), TimeMs: m.TimeMs, JSON: o.row, TooLarge: err != nil})
}

// rowKey is the key of the row of one message. The message's own keeps its bytes, however it is decoded. It uses buf.
func (r *selectRow) rowKey(m *Message, buf *[]byte) []byte {
	var key []byte
	if m.HasKey {
		key = m.Key
	}
	if r.copiesKey {
		return key
	}
	return r.output.messageKey(key, buf)
}

// shrinkSelect replaces what holds buffers and messages.
func (o *queryOperator) shrinkSelect() {
	s := o.sql
	o.evaluator = newSelectEvaluator(s.Program, s.tables, s.counts, o.takeRow)
	if c := o.closed; c != nil {
		o.closed = newClosedRows(s.Program, s.counts)
		o.closed.ready, o.closed.readyBytes = slices.Clone(c.ready), c.readyBytes
	}
}

// TakeWork implements Metered.
func (o *queryOperator) TakeWork(int) int {
	if o.sql == nil {
		return 0
	}
	return o.sql.calc.work() + o.sql.takePairsWork()
}

// Warnings implements Warner.
func (o *queryOperator) Warnings() []string {
	if o.sql == nil {
		return nil
	}
	return append(o.sql.counts.warnings(), o.sql.counts.unusableWarnings()...)
}
