package query

import (
	"fmt"
	"maps"
	"strings"
)

// RowTimes are lower bounds for the times in the rows that a continuous query has yet to give. They are the watermark
// of a pipeline that reads those rows.
type RowTimes struct {
	// Of has the times that follow the query's event time: MetaTime for the rows' timestamps, and names of columns.
	Of map[string]int64
	// OtherMs is the earliest event time of the messages behind those rows, or the greatest int64 if the query holds
	// none back. Any other time in a row is taken to be no earlier.
	OtherMs int64
}

// TimeMsMin is what RowTimes have at most while a query has no watermark. Advance may ignore such a time.
const TimeMsMin = -timeMsMax

// Lowest returns what holds for the rows of both.
func (t RowTimes) Lowest(u RowTimes) RowTimes {
	both := RowTimes{map[string]int64{}, min(t.OtherMs, u.OtherMs)}
	for name, ms := range t.Of {
		if other, ok := u.Of[name]; ok {
			both.Of[name] = min(ms, other)
		}
	}
	return both
}

// PassTimes is Windowed.RowTimes for an operator that is not Windowed. sources are about the messages that it has yet
// to get.
func PassTimes(op Operator, sources ...RowTimes) RowTimes {
	if tree, ok := op.(*treeOperator); ok {
		return tree.blocks[len(tree.blocks)-1].rowTimes(0, func(stream int) RowTimes { return sources[stream] })
	}
	q, in := op.(*queryOperator).q, sources[0]
	out := RowTimes{map[string]int64{}, in.OtherMs}
	var columns []Column
	if q.program != nil {
		columns = q.program.Columns
	}
	stars := 0
	for _, c := range columns {
		if c.isStar() {
			stars++
			if c.Nested || c.Expr.Op != OpMeta || c.Expr.Table > 0 {
				stars++ // its members are not those of the message
			}
		}
	}
	if stars == 1 || (q.program == nil && len(q.project) == 0) {
		maps.Copy(out.Of, in.Of)
	}
	for _, c := range columns {
		delete(out.Of, c.Name)
		if name, ok := timeName(c.Expr); ok && c.Expr.Table == 0 {
			if ms, ok := in.Of[name]; ok {
				out.Of[c.Name] = ms
			}
		}
	}
	delete(out.Of, MetaTime)
	if ms, ok := in.Of[MetaTime]; ok && q.window.tsField < 0 {
		out.Of[MetaTime] = ms
	}
	return out
}

// timeName is the name in RowTimes of a time, which is nil for the log's.
func timeName(e *Expr) (string, bool) {
	if e == nil || (e.Op == OpMeta && e.Name == MetaTime) {
		return MetaTime, true
	}
	return e.Name, e.Op == OpField && e.Name != MetaTime && !strings.Contains(e.Name, ".")
}

// timeName is the same for the field in a place, which is -1 for the log's time.
func (f *fieldSet) timeName(place int) (string, bool) {
	if place < 0 {
		return MetaTime, true
	}
	return timeName(&Expr{Op: OpField, Name: strings.Join(f.paths[place], ".")})
}

// TimeName implements Windowed.
func (o *queryOperator) TimeName(int) (string, bool) {
	if p := o.q.program; p != nil {
		return timeName(p.WindowTime)
	}
	return o.q.fields.timeName(o.q.window.tsField)
}

// RowTimes implements Windowed.
func (o *queryOperator) RowTimes(ms int64) RowTimes {
	horizon := max(o.groups.horizon, max(ms, -timeMsMax)-o.q.window.lateness)
	start := o.groups.earliestStart(horizon)
	t := RowTimes{map[string]int64{}, start}
	if o.q.program == nil {
		t.Of["window_start_ms"], t.Of["window_end_ms"] = start, horizon
	} else {
		for _, c := range o.q.program.Columns {
			switch c.Expr.Op {
			case OpWindowStart:
				t.Of[c.Name] = start
			case OpWindowEnd:
				t.Of[c.Name] = horizon
			}
		}
	}
	t.Of[MetaTime] = horizon
	return t
}

// earliestStart is a lower bound for the starts of the windows that end after horizon.
func (a *aggregation) earliestStart(horizon int64) int64 {
	if w := &a.q.window; !w.sessions() {
		return w.firstStart(horizon)
	}
	// It takes a look at every group, so the answer is kept until a part of them has closed.
	if s := &a.sessions; s.untilLook <= 0 {
		s.earliestMs, s.untilLook = horizon, a.groups.count/8
		for id := a.groupAfter(none); id != none; id = a.groupAfter(id) {
			s.earliestMs = min(s.earliestMs, a.groups.at(id).start)
		}
	}
	return a.sessions.earliestMs
}

// sessionLookBackMs is how long a session may have lasted, and still be rebuilt from the log.
const sessionLookBackMs = 864e5

// NeedsFrom implements Windowed.
func (o *queryOperator) NeedsFrom(watermarkMs int64) (int64, bool) {
	if w := &o.q.window; !w.sessions() {
		return w.firstStart(watermarkMs), true
	}
	return watermarkMs - 2*o.q.window.size - sessionLookBackMs, false
}

// Timing implements Windowed.
func (o *queryOperator) Timing() string {
	time := o.q.fields.pathAt(o.q.window.tsField)
	if o.q.program != nil {
		time = o.q.program.WindowTime.Canonical()
	}
	return o.q.window.meaning() + time
}

// TimeName implements Windowed.
func (o *joinOperator) TimeName(source int) (string, bool) {
	if o.program != nil {
		return timeName(o.program.Join.Sides[source].Time)
	}
	return o.sides[source].fields.timeName(o.sides[source].ts)
}

// watermarkAt is the watermark once both sides have reached ms.
func (o *joinOperator) watermarkAt(ms int64) int64 {
	return max(o.horizon+o.sizeMs, max(ms, -timeMsMax)-o.latenessMs)
}

// RowTimes implements Windowed. A pair to come has a message from the watermark on, and the later of its two times.
func (o *joinOperator) RowTimes(ms int64) RowTimes {
	watermark := o.watermarkAt(ms)
	rowMs, sideMs := watermark, [2]int64{}
	for side := range sideMs {
		sideMs[side] = watermark - o.waitMs(uint8(side))
		if o.once { // a message may be put off for a chain of ever nearer neighbours, however long: see decide
			sideMs[side] = watermark - o.sizeMs - max(o.sizeMs, o.buf.longestMs)
		}
		if o.outer[side] || o.once {
			rowMs = min(rowMs, sideMs[side])
		}
	}
	t := RowTimes{map[string]int64{}, min(sideMs[leftSide], sideMs[rightSide])}
	if o.program == nil {
		t.Of["left_ts_ms"], t.Of["right_ts_ms"] = sideMs[leftSide], sideMs[rightSide]
	} else {
		for _, c := range o.program.Columns {
			if side, ok := o.program.sideOfTime(c.Expr); ok {
				t.Of[c.Name] = sideMs[side]
			}
		}
	}
	t.Of[MetaTime] = rowMs
	return t
}

// sideOfTime returns the side of the join whose time e is.
func (p *Program) sideOfTime(e *Expr) (side uint8, ok bool) {
	for i, s := range p.Join.Sides {
		if s.Time == nil {
			s.Time = logTime(i)
		}
		if s.Time.Canonical() == e.Canonical() {
			return uint8(i), true
		}
	}
	return 0, false
}

// onceLookBackSizes is how many window sizes a chain of nearest neighbours may span, and still be rebuilt from the log.
const onceLookBackSizes = 32

// NeedsFrom implements Windowed.
func (o *joinOperator) NeedsFrom(watermarkMs int64) (int64, bool) {
	if o.once {
		return watermarkMs - onceLookBackSizes*o.sizeMs, false
	}
	return watermarkMs - 2*o.sizeMs, true
}

// Timing implements Windowed.
func (o *joinOperator) Timing() string {
	var times [2]string
	for side := range times {
		if o.program != nil {
			times[side] = o.program.Join.Sides[side].Time.Canonical()
		} else {
			times[side] = o.sides[side].fields.pathAt(o.sides[side].ts)
		}
	}
	return fmt.Sprint(o.boundMs, o.once, times)
}

// RowTimes implements Windowed.
func (o *selectJoinOperator) RowTimes(ms int64) RowTimes {
	if o.rest.groups == nil {
		return o.joinOperator.RowTimes(ms)
	}
	t := o.rest.RowTimes(o.watermarkAt(ms) - o.windowsLagMs())
	t.OtherMs -= o.sizeMs
	return t
}

// NeedsFrom implements Windowed.
func (o *selectJoinOperator) NeedsFrom(watermarkMs int64) (int64, bool) {
	ms, all := o.joinOperator.NeedsFrom(watermarkMs)
	if o.rest.groups != nil {
		ms, all = o.rest.NeedsFrom(watermarkMs - o.windowsLagMs())
		ms = min(ms, watermarkMs-o.sizeMs) - o.sizeMs
	}
	return ms, all
}

// Timing implements Windowed.
func (o *selectJoinOperator) Timing() string {
	if o.rest.groups == nil {
		return o.joinOperator.Timing()
	}
	return o.joinOperator.Timing() + o.rest.Timing()
}
