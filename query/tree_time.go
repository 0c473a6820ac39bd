package query

import (
	"fmt"
	"math"
	"slices"
)

// A statement has one watermark, which follows the event times of its topics. Each block that goes by time gets its own
// from that: a time that no row to come is before. So the time of such a block must lead back to a topic's:
//
//   - through blocks that only compute columns, whatever they compute,
//   - through a window as window_start, window_end or _time,
//   - through a join as one of its two times, and through OVER as the time of its ORDER BY.

// delay turns the statement's watermark into that of a block, as far as one topic goes.
type delay []delayStep

// delayStep adds ms to a time. If it has windows, it goes to the start of the first that is open at that time instead.
type delayStep struct {
	windows *window
	ms      int64
}

// delays have one for each topic below a block.
type delays []delay

func (all delays) then(step delayStep) (longer delays) {
	for _, l := range all {
		longer = append(longer, append(slices.Clip(l), step))
	}
	return longer
}

// at is the block's watermark at that of the statement.
func (all delays) at(watermarkMs int64) int64 {
	lowest := int64(math.MaxInt64)
	for _, l := range all {
		ms := watermarkMs
		for _, step := range l {
			ms += step.ms
			if step.windows != nil {
				ms = step.windows.firstStart(ms)
			}
		}
		lowest = min(lowest, ms)
	}
	return lowest
}

// reaches is the first watermark of the statement at which that of the block is at least ms.
func (all delays) reaches(blockMs int64) int64 {
	highest := int64(math.MinInt64)
	for _, l := range all {
		ms := blockMs
		for _, step := range slices.Backward(l) {
			ms -= step.ms
			if step.windows != nil {
				ms = step.windows.endOf(step.windows.lastStart(ms - 1))
			}
		}
		highest = max(highest, ms)
	}
	return highest
}

// timing is what follows from the times of a statement's blocks.
type timing struct {
	clocks    []*Program // by stream; their WindowTime is its event time. Nil: none matters
	delays    map[*Program][]delays
	byArrival map[*Program]bool // see overOperator

	inQuery bool    // it looks only for the clocks of joins, and nothing is wrong if there is none
	window  *Window // of the block whose time it follows
	err     error
}

func newTiming(root *Program) *timing {
	return &timing{
		clocks: make([]*Program, len(root.Streams())), delays: map[*Program][]delays{}, byArrival: map[*Program]bool{},
	}
}

// timingOf is for a pipeline. The error is an *ExprError.
func timingOf(root *Program) (*timing, error) {
	t := newTiming(root)
	t.ofRows(root, nil)
	if untimed := slices.Index(t.clocks, nil); untimed >= 0 && len(t.delays) > 0 {
		t.fail(&Expr{At: root.Streams()[untimed].At}, "in a pipeline, all branches of UNION ALL must go by event time "+
			"if one does, since a statement has one watermark: write two pipelines into the same topic")
	}
	t.ofExpiry(root)
	return t, t.err
}

func (t *timing) fail(at *Expr, format string, args ...any) delays {
	if t.err == nil {
		t.err = exprError(at, format, args...)
	}
	return nil
}

// ofRows follows a time that a later block goes by, which may be nil. It is an expression of the columns of p.
func (t *timing) ofRows(p *Program, time *Expr) delays {
	own := time.MapColumns(p.origin)
	switch {
	case t.inQuery && (p.isTimed() || p.Grouped || p.Order != nil):
		return nil
	case p.Over != nil:
		return t.ofOver(p, own, time)
	case !p.isTimed():
		return t.ofTable(p, 0, own)
	}
	var input delays
	t.window = p.Window
	if p.Join != nil {
		input = t.ofJoin(p)
	} else {
		input = t.ofTable(p, 0, timeOrLog(p.WindowTime, 0))
		t.delays[p] = []delays{input}
	}
	if p.Window == nil {
		return t.ofPairs(p, input, own, time)
	}
	if p.Join != nil {
		input = t.ofPairs(p, input, p.WindowTime, p.WindowTime)
	}
	return t.ofWindows(p, input, own, time)
}

func timeOrLog(time *Expr, table int) *Expr {
	if time == nil {
		return logTime(table)
	}
	return time
}

func (t *timing) ofJoin(p *Program) (both delays) {
	for side := range p.Join.Sides {
		t.window = nil
		t.delays[p] = append(t.delays[p], t.ofTable(p, side, timeOrLog(p.Join.Sides[side].Time, side)))
	}
	return slices.Concat(t.delays[p]...)
}

// ofPairs, ofWindows and ofOver take a time both as their block's own expression, and as the statement has it.
func (t *timing) ofPairs(p *Program, input delays, own, time *Expr) delays {
	if own == nil {
		return nil
	}
	side, ok := p.sideOfTime(own)
	if !ok {
		return t.fail(time, "in a pipeline, a time that comes out of a join must be one of the two in its interval, "+
			"and %s is not", time.Text)
	}
	return input.then(delayStep{ms: -p.Join.Sides[side].BoundMs})
}

func (t *timing) ofWindows(p *Program, input delays, own, time *Expr) delays {
	switch w := &p.query.window; {
	case own == nil:
		return nil
	case own.Op == OpWindowEnd:
		return input.then(delayStep{ms: 1})
	case own.Canonical() == LastOfWindow().Canonical():
		return input
	case own.Op == OpWindowStart && !w.sessions():
		return input.then(delayStep{windows: w})
	case w.sessions():
		return t.fail(time, "in a pipeline, a time that comes out of SESSION must be its window_end or _time, "+
			"and %s is not", time.Text)
	}
	return t.fail(time, "in a pipeline, a time that comes out of a window must be its window_start, window_end or "+
		"_time, and %s is not", time.Text)
}

// LastOfWindow is the time that a pipeline gives the row of a window.
func LastOfWindow() *Expr {
	ms, _ := ParseInterval("1 millisecond")
	return &Expr{Op: "-", Args: []*Expr{{Op: OpWindowEnd}, {Op: OpConstant, Value: ms}}, Text: MetaTime}
}

func (t *timing) ofOver(p *Program, own, time *Expr) delays {
	order := p.Over.OrderBy[0].Expr
	if own != nil && own.Canonical() != order.Canonical() {
		if !p.keepsFirstInLog() || own.has(OpAggregate) {
			return t.fail(order, "a statement has one watermark, so in a pipeline this OVER must be ordered by %s, "+
				"which is the time of what reads its rows", time.Text)
		}
		t.byArrival[p], order = true, own
	} else {
		t.window = nil
	}
	t.delays[p] = []delays{t.ofTable(p, 0, order)}
	return t.delays[p][0]
}

// keepsFirstInLog reports whether the block keeps the first message of each key, which needs no event time.
func (p *Program) keepsFirstInLog() bool {
	order := p.Over.OrderBy
	return p.Over.FirstOnly && p.isMeta(order[0].Expr, MetaTime) &&
		(len(order) == 1 || (len(order) == 2 && !order[1].Descending && p.isMeta(order[1].Expr, MetaOffset)))
}

func (e *Expr) has(op string) (found bool) {
	e.Walk(func(e *Expr) { found = found || e.Op == op })
	return found
}

// opElement stands for a column of an Unnest while a time is followed. Its argument is the list, its origin the column.
const opElement = "element"

// ofTable follows a time, which may be nil, that is an expression of p's tables, into that one of its From.
func (t *timing) ofTable(p *Program, table int, time *Expr) (all delays) {
	var lower func(leaf *Expr) *Expr
	lower = func(leaf *Expr) *Expr {
		own := *leaf
		own.Table = 0
		switch {
		case leaf.Table >= p.firstUnnest():
			list := p.Unnests[leaf.Table-p.firstUnnest()].List.MapColumns(lower)
			return &Expr{Op: opElement, Args: []*Expr{list}, Origins: []*Expr{leaf}, Text: leaf.Text, At: leaf.At}
		case leaf.Table != table:
			t.fail(leaf, "in a pipeline, an event time cannot come from JOIN TABLE")
			return &Expr{Op: OpConstant, Value: NullValue()}
		}
		return &own
	}
	time = time.MapColumns(lower)
	if p.From[table].Subqueries == nil && time != nil {
		t.clocks[p.streams[table]] = t.newClock(p, table, time)
		return delays{nil}
	}
	window := t.window
	for _, branch := range p.subqueries[table] {
		t.window = window
		all = append(all, t.ofRows(branch, time)...)
	}
	return all
}

// newClock makes a block that only computes the time of a topic's message, or of each of its elements.
func (t *timing) newClock(p *Program, table int, time *Expr) *Program {
	c := &Program{Select: Select{From: p.From[table : table+1], Window: t.window, Limit: -1}}
	if c.Window == nil {
		c.Window = &Window{SizeMs: new(int64(1))}
	}
	var raise func(e *Expr) *Expr
	raise = func(e *Expr) *Expr {
		own := *e
		own.Args = nil
		for _, arg := range e.Args {
			own.Args = append(own.Args, raise(arg))
		}
		if e.Op != opElement {
			return &own
		}
		list := own.Args[0]
		isOfList := func(u Unnest) bool { return u.List.Canonical() == list.Canonical() }
		own = *e.Origins[0]
		own.Table = 1 + slices.IndexFunc(c.Unnests, isOfList)
		if own.Table == 0 {
			c.Unnests = append(c.Unnests, Unnest{List: list})
			own.Table = len(c.Unnests)
		}
		return &own
	}
	c.WindowTime, c.clockFor = raise(time), p.layouts[table]
	if err := c.compile([]Format{p.layouts[table].format}); err != nil {
		panic(fmt.Sprint("bug: the time of a statement does not compile: ", err))
	}
	return c
}

// isLogTime reports whether a program of newClock gives just that.
func (p *Program) isLogTime() bool { return p.isMeta(p.WindowTime, MetaTime) }

// messageClock is the Clock of such a program, which may be nil. A message has the earliest time among its elements, so
// that it does not make its own rows late, nor those of a message that began at the same time.
func (p *Program) messageClock() Clock {
	switch {
	case p == nil || p.isLogTime():
		return nil
	case p.Unnests == nil:
		return p.clock(0)
	}
	var e *evaluator
	var earliest int64
	own := *p
	own.unnested = new(unnested)
	e = newSelectEvaluator(&own, nil, newSelectCounts(p, nil), func() error {
		earliest = min(earliest, e.time.ms)
		return nil
	})
	return func(m *Message) (int64, bool) {
		earliest = math.MaxInt64
		_, _ = e.evaluate(m) // its stages do not fail
		return earliest, earliest != math.MaxInt64
	}
}

// JoinClocks returns the clock of each of Streams that a query should read by time, because a join takes its rows.
func (p *Program) JoinClocks() map[int]Clock {
	t := newTiming(p)
	t.inQuery = true
	for _, b := range p.blocks() {
		if b.Join != nil {
			t.ofJoin(b)
		}
	}
	clocks := map[int]Clock{}
	for stream, c := range t.clocks {
		if c != nil {
			clocks[stream] = c.messageClock()
		}
	}
	return clocks
}
