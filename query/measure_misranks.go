package query

import "slices"

// In a pipeline each group and window has its own type, so a value is unusable only beside the best of its cell. That
// is saved, so a replay counts the same. But a cell does not know how many values it has had: those that a higher type
// displaces count as one.

// checkRank reports v to onMisrank if it cannot be ranked with the best value so far.
func (m *measure) checkRank(v, best *Value) {
	switch {
	case v.kind <= Null || best.kind <= Null:
	case v.kind != String || best.kind != String:
		if (v.kind != best.kind || v.kind == JSON) && classOf(v) != classOf(best) {
			m.onMisrank(v, best)
		}
	case m.asText || areSpeltAlike(v.text, best.text):
	case (mayBeTime(v.text) || mayBeTime(best.text)) && classOf(v) != classOf(best),
		!m.fromSQL && areMisordered(v.text, best.text): // a statement has a warning for that
		m.onMisrank(v, best)
	}
}

// areMisordered reports whether two texts are numbers whose bytes may have another order.
func areMisordered(a, b []byte) bool {
	m, isNumber := wholeDigits(a)
	if !isNumber {
		return false
	}
	n, isNumber := wholeDigits(b)
	return isNumber && (m != n || m == 0) && numeral(a) && numeral(b)
}

// countMisranksByGroup is for a pipeline, whose own copy p is.
func (c *selectCounts) countMisranksByGroup(p *Program) {
	for i, ranks := range c.ofMeasures {
		if ranks == nil || ranks.byGroup {
			continue
		}
		ranks.byGroup = true
		m := &p.query.measures[i]
		isSum := func(other measure) bool {
			return other.place == m.rank && other.op != measureCount && !other.op.keepsValues()
		}
		if slices.ContainsFunc(p.query.measures, isSum) { // which counts all that are no numbers
			continue
		}
		m.onMisrank = func(v, best *Value) {
			c.noteUnusable(ranks.expr)
			if ranks.misrank == "" {
				pair := rankCounts{expr: ranks.expr}
				pair.note(best)
				pair.note(v)
				ranks.misrank, _ = pair.reason()
			}
		}
	}
}

// countMisranksByGroup is for a pipeline, whose own copy the measures are.
func (counts FieldCounts) countMisranksByGroup(measures []measure) {
	for i := range measures {
		m := &measures[i]
		if !m.op.ranks() || counts.at(m.place).ranks == nil {
			continue
		}
		c := counts.at(m.place)
		c.ranks = nil
		if !c.summed {
			m.onMisrank = func(_, _ *Value) { c.unusable++ }
		}
	}
}
