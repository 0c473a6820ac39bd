package query

import (
	"bytes"
	"cmp"
	"unsafe"
)

// running computes the functions of an Over for rows that it is given in their order. Queries and pipelines differ in
// how they come by that order: see writeOver and overOperator.
//
// A partition is a session of an aggregation, whose gap is the expiry. Each row is added to its partition, and then
// gets the measures as they are.
type running struct {
	*Over
	*queryOperator // its evaluator and its groups

	compare func(a, b []Value) int // by OrderBy
	rows    []rankedRow            // that are next. TimeMs, Key and SinceMs are passed on
	peers   int                    // of those, how many are left of the present peers
	at      instant                // their time, in a pipeline

	before map[int32]uint64 // by cell, how many rows were before the present peers; nil unless a rank needs that
	dense  *Value           // the argument of dense_rank's count; may be nil
	latest *Value           // that of the last measure, which keeps the time of a partition's last row; may be nil
	input  Message
	cell   [1]int32
	out    []byte
}

// Arguments of measures that running sets itself. No statement can have such a constant.
var (
	denseArgument  = &Expr{Op: OpConstant, Value: BytesValue([]byte("dense"))}
	latestArgument = &Expr{Op: OpConstant, Value: BytesValue([]byte("latest"))}
)

// sortForOver makes the block one that sorts all columns of its input, which is what a query does first.
func (p *Program) sortForOver() {
	for _, name := range p.From[0].columnNames() {
		p.Columns = append(p.Columns, Column{Name: name, Expr: &Expr{Op: OpField, Name: name}})
	}
	p.Order, p.lastFirst = p.Over.OrderBy, p.Over.LastFirst
	if p.Order == nil {
		p.Order = []SortKey{{Expr: &Expr{Op: OpConstant, Value: NullValue()}}}
	}
	p.Limit = -1
}

// newRunning takes a block that has an Over.
func newRunning(block *Program, continuous bool) *running {
	over := block.Over
	p := &Program{Select: Select{
		From: block.From, Grouped: true, Window: &Window{Type: "session", GapMs: new(max(over.ExpiryMs, 1))},
		Order: over.OrderBy, Limit: -1, ZoneRules: block.From[0].zoneRules(),
	}}
	for _, e := range over.PartitionBy {
		p.Groups = append(p.Groups, Column{Expr: e})
	}
	r := &running{Over: over, queryOperator: new(queryOperator)}
	for _, call := range over.Calls {
		switch call.Name {
		case "rank":
			call.Name, r.before = "count", map[int32]uint64{}
		case "dense_rank":
			call.Name, r.before = "count", map[int32]uint64{}
			call.Args = []*Expr{denseArgument}
		}
		p.Aggregates = append(p.Aggregates, call.AggregateCall)
	}
	if continuous {
		p.Aggregates = append(p.Aggregates, AggregateCall{Name: "max", Args: []*Expr{latestArgument}})
	}
	if err := p.compile([]Format{block.layouts[0].format}); err != nil {
		panic("bug: the columns of a subquery do not compile: " + err.Error())
	}
	p = p.withRules(&rules{upgraded: true})
	r.groups = newAggregation(p.query)
	r.groups.continuous = continuous
	r.begin(p, newSelectCounts(p, nil))
	return r
}

// begin gives r an evaluator without buffers.
func (r *running) begin(p *Program, counts *selectCounts) {
	r.evaluator = newSelectEvaluator(p, nil, counts, dropRow)
	for i, call := range p.Aggregates {
		switch {
		case len(call.Args) == 0:
		case call.Args[0] == denseArgument:
			r.dense = &r.values[p.arguments[i][0]]
		case call.Args[0] == latestArgument:
			r.latest = &r.values[p.arguments[i][0]]
		}
	}
}

// next takes the first of rows, and returns it with its results. That is valid until the next call.
func (r *running) next() Row {
	if r.peers == 0 {
		r.beginPeers()
	}
	row := r.rows[0].Row
	r.rows[0], r.rows = rankedRow{}, r.rows[1:]
	r.peers--
	if r.Peers {
		r.load(row.JSON)
		r.cell[0] = r.findCell()
	} else {
		r.add(row.JSON)
	}
	r.out = append(r.out[:0], row.JSON...)
	for i := range r.Calls {
		v := r.result(i)
		r.out = appendColumn(r.out, &v)
	}
	row.JSON, row.TooLarge = r.out, len(r.out) > rowBytesMax
	return row
}

func (r *running) beginPeers() {
	r.peers = 1
	if !r.Peers && r.before == nil {
		return
	}
	for r.peers < len(r.rows) && (r.Whole || r.compare(r.rows[0].keys, r.rows[r.peers].keys) == 0) {
		r.peers++
	}
	if len(r.before) > rankedRowsMin { // clearing takes as long as the map has ever been large
		r.before = map[int32]uint64{}
	}
	clear(r.before)
	for i := 0; r.Peers && i < r.peers; i++ {
		r.add(r.rows[i].JSON)
	}
}

// load reads a row's columns.
func (r *running) load(row []byte) {
	r.input.Value = row
	_ = r.read(&r.input) // it always decodes
}

// findCell returns that of the partition of the row at hand, or none.
func (r *running) findCell() int32 {
	a := r.groups
	a.setKey(r.values)
	c := a.sessionAfter(a.find(a.groups.hash(a.key), a.key), r.at.ms)
	if c != none && a.cells.at(c).first-r.at.ms >= a.q.window.size {
		return none
	}
	return c
}

// add adds a row to its partition.
func (r *running) add(row []byte) {
	r.input.Value = row
	_, _ = r.evaluate(&r.input) // its stages do not fail
	c := r.findCell()
	_, hasPeer := r.before[c]
	if r.dense != nil && hasPeer {
		*r.dense = NullValue()
	}
	if r.latest != nil {
		*r.latest = r.at.asMicroseconds()
	}
	r.groups.add(r.values, r.at.ms)
	if c == none {
		c = r.findCell()
	}
	r.cell[0] = c
	if r.before != nil && !hasPeer {
		r.before[c] = r.rowsBefore()
	}
}

// rowsBefore is the number of rows in the cell without the last, if rank needs that.
func (r *running) rowsBefore() uint64 {
	for i := range r.Calls {
		if r.Calls[i].Name == "rank" {
			n, _ := r.groups.result(r.cell[:], i)
			return n.bits - 1
		}
	}
	return 0
}

func (r *running) result(call int) Value {
	if r.Calls[call].Name == "rank" {
		return UintValue(r.before[r.cell[0]] + 1)
	}
	v, fits := r.groups.result(r.cell[:], call)
	if !fits {
		r.sql.counts.noteOverflow(&r.sql.Aggregates[call], &r.q.measures[call])
	}
	return v
}

// work is what the last row has cost.
func (r *running) work() int {
	n := groupWork + len(r.out)
	for _, c := range r.groups.cells.collectors {
		n += c.work(r.cell[0])
	}
	return n
}

func (t instant) asMicroseconds() Value { return IntValue(t.ms*1000 + int64(t.ns/1000)) }

// writeOver takes the sorted rows of a query's block, and writes them with the results of its Over. They get back the
// order in which they were read, by which later blocks break their ties.
func (r *selectRun) writeOver(rows []rankedRow) error {
	over := newRunning(r.sql.Program, false)
	over.rows, over.compare = rows, r.ranked.compare
	r.groups, r.overCounts = over.groups, over.sql.counts
	r.ranked.bytesMax = 0
	results := make([][]byte, r.ranked.group+1)
	r.sortedBytes += len(results) * int(unsafe.Sizeof(results[0]))
	for i := range rows {
		r.sortedBytes += rows[i].size()
	}
	cutBy := ""
	for len(over.rows) > 0 && cutBy == "" {
		size, number := over.rows[0].size(), over.rows[0].keys[len(r.ranked.order)].Int()
		row := over.next()
		if len(row.JSON) > r.sql.output.bytesMax {
			return r.sql.output.errTooLarge()
		}
		results[number] = bytes.Clone(row.JSON)
		r.sortedBytes += len(row.JSON) - size
		r.work += over.work()
		if r.work >= checkedWork {
			cutBy = r.checkLimits()
		}
	}
	if err := r.overCounts.check(); err != nil {
		return err
	}
	for i := 0; i < len(results) && r.out.cutBy == "" && (cutBy == "" || !r.limits.Whole); i++ {
		if results[i] != nil {
			if err := r.write(results[i]); err != nil {
				return err
			}
			r.sortedBytes, results[i] = r.sortedBytes-len(results[i]), nil
		}
	}
	r.out.cutBy = cmp.Or(r.out.cutBy, cutBy)
	return nil
}
