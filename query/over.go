package query

// running computes the functions of an Over for rows that it is given in their order. Queries and pipelines differ in
// how they come by that order: see overRows and overOperator.
//
// Each row is added to the cell of its partition, and then gets the measures as they are. In a pipeline, that cell is a
// session whose gap is the expiry. A query takes one partition after the other, and uses the same cell for all.
type running struct {
	*Over
	*queryOperator // its evaluator and its groups

	before map[int32]uint64 // by cell, how many rows were before the present peers; nil unless a rank needs that
	dense  *Value           // the argument of dense_rank's count; may be nil
	latest *Value           // that of the last measure, which keeps the time of a partition's last row; may be nil
	at     instant          // of the row at hand, in a pipeline
	input  Message
	cell   [1]int32
	out    []byte // the last results
}

// Arguments of measures that running sets itself. No statement can have such a constant.
var (
	denseArgument  = &Expr{Op: OpConstant, Value: BytesValue([]byte("dense"))}
	latestArgument = &Expr{Op: OpConstant, Value: BytesValue([]byte("latest"))}
)

// sortForOver makes the block one that reads all columns of its input, and has the order of its Over.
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
		From: block.From, Grouped: true, Order: over.OrderBy, Limit: -1, ZoneRules: block.From[0].zoneRules(),
	}}
	if continuous {
		p.Window = &Window{Type: "session", GapMs: new(max(over.ExpiryMs, 1))}
		for _, e := range over.PartitionBy {
			p.Groups = append(p.Groups, Column{Expr: e})
		}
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
	if !continuous {
		r.cell[0] = r.groups.plainGroup(nil)
	}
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

// hasPeers reports whether it matters which rows tie.
func (r *running) hasPeers() bool { return r.Peers || r.before != nil }

// beginPeers comes before each set of rows that tie. With Peers, all of them must then be added before any gets its
// results.
func (r *running) beginPeers() {
	if len(r.before) > rankedRowsMin { // clearing takes as long as the map has ever been large
		r.before = map[int32]uint64{}
	}
	clear(r.before)
}

// appendResults appends those of the next row.
func (r *running) appendResults(b, row []byte) []byte {
	if r.Peers {
		r.sql.counts.row++ // or all peers whose results do not fit would count as one
		r.load(row)
		r.cell[0] = r.findCell()
	} else {
		r.add(row)
	}
	for i := range r.Calls {
		v := r.result(i)
		b = appendColumn(b, &v)
	}
	return b
}

// load reads a row's columns.
func (r *running) load(row []byte) {
	r.input.Value = row
	_ = r.read(&r.input) // it always decodes
}

// findCell returns that of the partition of the row at hand, or none.
func (r *running) findCell() int32 {
	a := r.groups
	if !a.continuous {
		return r.cell[0]
	}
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
	if a := r.groups; a.continuous {
		a.add(r.values, r.at.ms)
	} else {
		a.arrivals++
		a.accumulate(c, r.values)
	}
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
