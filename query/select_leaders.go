package query

import (
	"fmt"
	"slices"
)

const (
	leadersMax    = 100 // LIMIT plus OFFSET, up to which rows are dropped early
	leaderWindows = 4   // that are open at a time, in the usual case
	leaderTextMax = 256 // bytes of a value that is remembered
)

// leaders drop the rows that cannot be among the first of their window, so that "the highest bid of each minute" does
// not keep every bid. That is known in advance if ORDER BY has only columns of GROUP BY.
//
// They are a cache: forgetting them keeps more groups, but changes no row. So they are not saved.
type leaders struct {
	ranking // for its order
	places  []int
	wanted  int
	windows [leaderWindows]windowLeaders
}

// windowLeaders are the first distinct sort keys of a window, in order.
type windowLeaders struct {
	start int64
	keys  [][]Value
}

// newLeaders returns nil if all groups have to be kept.
func newLeaders(p *Program) *leaders {
	w := &p.query.window
	if p.Join != nil || p.Having != nil || p.Distinct || p.Order == nil || w.size != w.advance ||
		p.Limit <= 0 || p.Limit > leadersMax || p.Offset > leadersMax-p.Limit {
		return nil
	}
	l := &leaders{ranking: ranking{rankRules: p.rankRules()}, wanted: p.Limit + p.Offset}
	for _, k := range p.Order {
		if k.Expr.Op != OpGroup {
			return nil
		}
		l.places = append(l.places, p.query.groups[k.Expr.Index].place)
	}
	return l
}

// meaning tells apart those that drop other rows. l may be nil.
func (l *leaders) meaning() (text string) {
	if l == nil {
		return ""
	}
	for _, k := range l.order {
		text += fmt.Sprint(k.Expr.Index, k.Descending, k.NullsFirst, ",")
	}
	return fmt.Sprint(text, l.wanted)
}

// exclude reports whether a row of that time is behind enough others in a window that is still open. l may be nil.
func (l *leaders) exclude(a *aggregation, values []Value, ms int64) bool {
	if l == nil {
		return false
	}
	l.keys = l.keys[:0]
	for _, place := range l.places {
		v := &values[place]
		if v.kind == JSON || len(v.text) > leaderTextMax { // a group sorts by another spelling of an object
			return false
		}
		l.keys = append(l.keys, *v)
	}
	a.window.moveTo(&a.q.window, ms)
	start := a.window.start
	if a.window.end <= a.horizon { // it is late
		return false
	}
	w := &l.windows[uint64(start/a.q.window.size)%leaderWindows]
	if w.start != start {
		*w = windowLeaders{start: start}
	}
	at, tied := slices.BinarySearchFunc(w.keys, l.keys, l.compare)
	if at < l.wanted && !tied {
		w.keys = slices.Insert(w.keys[:min(len(w.keys), l.wanted-1)], at, cloneValues(l.keys))
	}
	return at >= l.wanted
}

func cloneValues(values []Value) []Value {
	values = slices.Clone(values)
	for i := range values {
		values[i] = values[i].clone()
	}
	return values
}
