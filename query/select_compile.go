package query

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Program is a compiled Select. It is immutable.
//
// It runs on the parts that the JSON form runs on: a Query has its window, groups and measures, and a Join its pairs.
// What it adds are expressions before them (select_row.go) and after them (select_output.go). A row is one slice:
//
//	the slots of each table | the computed group keys and arguments of aggregates
type Program struct {
	Select
	layouts   []*tableLayout
	bases     []int // the first slot of each table, and then that of computed
	computed  []*Expr
	arguments [][]int // the slots of each aggregate's
	query     *Query
	join      *Join // nil: there is one table in From
	rules     *rules
	lastFirst bool // of the rows that Order cannot tell apart

	timeLayout *tableLayout // for WindowTime alone, if that reads only the first table
	clockFor   *tableLayout // if the program is only a clock: that of the block which reads its messages

	// Its place among the blocks of the statement.
	isSubquery bool
	subqueries [][]*Program // of each table in From
	streams    []int        // likewise, its index in Streams if it is one
	firstTable int          // the index of its first lookup in NewTables

	unnested *unnested // of the pipeline whose block it is; else nil
}

// Compile binds s to a format for each of its Tables. The error is a *RequestError.
func (s *Select) Compile(formats []Format) (*Program, error) {
	c := compilation{streams: formats[:len(s.Streams())], lookups: formats[len(s.Streams()):]}
	return c.block(s, false)
}

// compilation hands the formats to the blocks of a statement.
type compilation struct {
	streams, lookups       []Format
	nextStream, nextLookup int
}

func (c *compilation) block(s *Select, isSubquery bool) (*Program, error) {
	p := &Program{Select: *s, isSubquery: isSubquery, subqueries: make([][]*Program, len(s.From))}
	var formats []Format
	for i := range s.From {
		p.streams = append(p.streams, c.nextStream)
		if s.From[i].Subqueries == nil {
			formats = append(formats, c.streams[c.nextStream])
			c.nextStream++
			continue
		}
		formats = append(formats, rowFormat(s.From[i].columnNames()))
		for _, branch := range s.From[i].Subqueries {
			compiled, err := c.block(branch, true)
			if err != nil {
				return nil, err
			}
			p.subqueries[i] = append(p.subqueries[i], compiled)
		}
	}
	p.firstTable = c.nextLookup
	c.nextLookup += len(s.Lookups)
	if s.Over != nil {
		p.sortForOver()
	}
	return p, p.compile(append(formats, c.lookups[p.firstTable:c.nextLookup]...))
}

// compile takes a format for each table in From and Lookups.
func (p *Program) compile(formats []Format) (err error) {
	if p.Join != nil && p.Window != nil && p.WindowTime == nil {
		p.WindowTime = logTime(0)
	}
	p.orderByLog()
	p.markTextKeys()
	p.bases = []int{0}
	ofRow := p.rowExprs()
	for i := range p.firstUnnest() + len(p.Unnests) {
		l, err := p.newLayout(i, formats, ofRow)
		if err != nil {
			return err
		}
		p.layouts, p.bases = append(p.layouts, l), append(p.bases, p.bases[i]+l.size())
	}
	if err := p.compileQuery(); err != nil {
		return err
	}
	if p.PerWindow {
		if err := p.checkPerWindow(); err != nil {
			return err
		}
	}
	if p.Join != nil {
		p.compileJoin()
		return nil
	}
	p.timeLayout, err = newTableLayout(&p.From[0], 0, formats[0], []*Expr{p.WindowTime}, nil)
	return err
}

func (p *Program) newLayout(table int, formats []Format, ofRow []*Expr) (*tableLayout, error) {
	switch {
	case table >= p.firstUnnest():
		return newElementLayout(&p.Unnests[table-p.firstUnnest()], table, ofRow)
	case table >= len(p.From):
		return newTableLayout(&p.Lookups[table-len(p.From)].Table, table, formats[table], nil, ofRow)
	}
	return newTableLayout(&p.From[table], table, formats[table], p.sideExprs(table), ofRow)
}

// blocks lists p and all its subqueries, in the order of Blocks.
func (p *Program) blocks() (all []*Program) {
	for _, branch := range slices.Concat(p.subqueries...) {
		all = append(all, branch.blocks()...)
	}
	return append(all, p)
}

// ownTables are those of the block's lookups, among all of NewTables.
func (p *Program) ownTables(all []*LookupTable) []*LookupTable {
	return all[p.firstTable : p.firstTable+len(p.Lookups)]
}

// orderByLog puts the later message first where ORDER BY _time DESC leaves a tie, as it does for each batch.
func (p *Program) orderByLog() {
	if p.Grouped || p.WithTies {
		return
	}
	for _, k := range p.Order {
		if k.Descending && k.Expr.Origins != nil && p.Over == nil && p.isMeta(k.Expr, MetaTime) {
			p.lastFirst = true
		}
		if e := k.Expr; k.Descending && e.Op == OpMeta && e.Name == MetaTime {
			offset := &Expr{Op: OpMeta, Table: e.Table, Name: MetaOffset, Text: MetaOffset}
			p.Order = append(slices.Clip(p.Order), SortKey{Expr: offset, Descending: true})
			return
		}
	}
}

func logTime(table int) *Expr { return &Expr{Op: OpMeta, Table: table, Name: MetaTime, Text: MetaTime} }

// sideExprs lists the expressions that are evaluated before the join, if there is one. Some are nil.
func (s *Select) sideExprs(side int) []*Expr {
	if s.Join == nil {
		return nil
	}
	return append([]*Expr{s.Join.Sides[side].Time, s.Join.Sides[side].Filter}, s.Join.Sides[side].Keys...)
}

// rowExprs lists the expressions that are evaluated after the join. Some are nil.
func (s *Select) rowExprs() []*Expr {
	all := []*Expr{s.Where, s.WindowTime}
	if s.Join != nil {
		all = append(all, s.Join.On)
	}
	for _, l := range s.Lookups {
		all = append(all, l.exprs()...)
	}
	for _, u := range s.Unnests {
		all = append(all, u.List, u.On)
	}
	for _, c := range slices.Concat(s.Groups, s.Columns) {
		all = append(all, c.Expr)
	}
	for _, a := range s.Aggregates {
		all = append(all, a.Args...)
	}
	for _, k := range s.Order {
		all = append(all, k.Expr)
	}
	return all
}

func (p *Program) compileQuery() (err error) {
	q := &Query{program: p, fields: new(fieldSet), limit: scanMax}
	p.query = q
	if q.window, err = p.Window.compile(nil); err != nil {
		return err
	}
	if p.Join == nil { // else the join waits for late messages
		q.window.lateness = p.AllowedLatenessMs
	}
	if !p.Grouped {
		return nil
	}
	places := map[string]int{}
	for _, g := range p.Groups {
		q.groups = append(q.groups, named{place: p.place(g.Expr, places), name: g.Name})
	}
	calls := p.Aggregates
	if len(calls) == 0 { // a group exists through its measures
		calls = []AggregateCall{{Name: "count"}}
	}
	for i := range calls {
		var args []int
		for _, arg := range calls[i].Args {
			args = append(args, p.place(arg, places))
		}
		p.arguments = append(p.arguments, args)
		q.measures = append(q.measures, newCallMeasure(&calls[i], args))
		q.measures[i].first = i
	}
	return nil
}

// place returns the slot in which a row has the value of e. known has those that are computed.
func (p *Program) place(e *Expr, known map[string]int) int {
	if e.isColumn() {
		return p.slot(e)
	}
	text := e.Canonical()
	if _, ok := known[text]; !ok {
		known[text] = p.size()
		p.computed = append(p.computed, e)
	}
	return known[text]
}

// slot is where a row has a column.
func (p *Program) slot(leaf *Expr) int { return p.bases[leaf.Table] + p.layouts[leaf.Table].slot(leaf) }

// size is the number of slots in a row.
func (p *Program) size() int { return p.bases[len(p.layouts)] + len(p.computed) }

func (p *Program) compileJoin() {
	p.join = &Join{program: p, sizeMs: p.Join.SizeMs, latenessMs: p.AllowedLatenessMs}
	for i := range p.Join.Sides {
		side := &p.Join.Sides[i]
		p.join.outer[i], p.join.boundMs[i] = side.Outer, side.BoundMs
		p.join.sides[i] = joinSide{
			program: p, number: i, fields: new(fieldSet), keys: make([]int, len(side.Keys)), limit: scanMax,
		}
		if side.Time == nil {
			p.join.sides[i].ts = -1
		}
	}
}

// ranksRows reports whether a row's place in the result depends on other rows.
func (p *Program) ranksRows() bool {
	return p.Distinct || p.Order != nil || p.Limit >= 0 || p.Offset > 0
}

// checkPerWindow refuses to rank the rows of each window where there are no common windows.
func (p *Program) checkPerWindow() error {
	if w := &p.query.window; p.ranksRows() && (w.none() || w.sessions()) {
		return badQuery("DISTINCT, ORDER BY, LIMIT and OFFSET", "apply to each window here, which needs TUMBLE or HOP")
	}
	return nil
}

// NewTables returns an empty table for each lookup among Tables.
func (p *Program) NewTables() (tables []*LookupTable) {
	for _, branch := range slices.Concat(p.subqueries...) {
		tables = append(tables, branch.NewTables()...)
	}
	for i, l := range p.layouts[len(p.From):p.firstUnnest()] {
		r := newTableReader(l, make([]Value, l.size()), newColumnCounts(l))
		r.speller.keepsNames = p.Lookups[i].Key == nil
		tables = append(tables, newLookupTable(r))
	}
	return tables
}

// clock returns that of a table in From: its time in the join, or else that of the window.
func (p *Program) clock(source int) Clock {
	layout, time := p.timeLayout, p.WindowTime
	if p.Join != nil {
		layout, time = p.layouts[source], p.Join.Sides[source].Time
	}
	if time == nil {
		return nil
	}
	r := newTableReader(layout, make([]Value, layout.size()), nil)
	calc := p.newCalculator(r.values, layout.slot, nil)
	value := calc.value(time)
	d := newPeekingDecoder(r, cmp.Or(p.clockFor, p.layouts[source]))
	return func(m *Message) (int64, bool) {
		d.message = m
		if r.read(d, m) != nil {
			return 0, false
		}
		calc.reset()
		at, ok := p.rules.eventTime(value(), p.Join == nil && p.query.window.dated())
		return at.ms, ok
	}
}

// windowsMeaning leaves out what is evaluated before a row is in a window, and after the window has closed.
func (p *Program) windowsMeaning() meaning {
	var groups, calls []string
	for _, g := range p.Groups {
		groups = append(groups, g.Expr.Canonical())
	}
	for _, a := range p.Aggregates {
		calls = append(calls, a.meaning())
	}
	m := meaning{
		{"whether it aggregates, or is written in SQL", "SQL windows"},
		{"the window's type or length", p.query.window.meaning() + strings.Join(p.ZoneRules, " ")},
		{"the window's time", p.WindowTime.Canonical()},
		{"GROUP BY", fmt.Sprintf("%q", groups)},
		{"the aggregates or their order", fmt.Sprintf("%q", calls)},
		{"ORDER BY or LIMIT, by which it has dropped rows already", newLeaders(p).meaning()},
	}
	if p.Live {
		m[0].value, m[1].name = "live table", "the window or group_expiry"
		m = append(m, setting{"the keys of the rows", p.keysMeaning()})
	}
	return m
}

// joinMeaning leaves out the type of the join, and its other conditions.
func (p *Program) joinMeaning() meaning {
	m := meaning{
		{"whether it joins, or is written in SQL", "SQL join"},
		{"the join's interval", fmt.Sprint(p.Join.SizeMs) + strings.Join(p.ZoneRules, " ")},
	}
	for i, side := range p.Join.Sides {
		l := p.layouts[i]
		m = append(m,
			setting{"the join's keys", (&Expr{Op: "keys", Args: side.Keys}).Canonical()},
			setting{"the join's time", side.Time.Canonical()},
			setting{"the columns that it uses of " + l.name, l.keptMeaning()})
	}
	return m
}
