package query

import "slices"

// A pipeline that reads a compacted topic sees each key change, but not what it was before. So it can replace or delete
// the one row of that key, and take nothing else back.

// WhyNeedsRetractions says what keeps a pipeline of the statement from reading a compacted topic, and what to write
// instead. It is empty if nothing does.
func (s *Select) WhyNeedsRetractions() string {
	const instead = " needs retractions when a row is replaced or deleted; run it as a query, or read the topic " +
		"whose messages cause those changes"
	for _, b := range s.Blocks() {
		switch {
		case b.Join != nil:
			return "a join within an interval needs retractions when a row is replaced or deleted; " +
				"look the topic up with JOIN TABLE"
		case b.Over != nil:
			return "OVER" + instead
		case b.Window != nil:
			return "a window" + instead
		case b.Grouped:
			return "an aggregate, GROUP BY or DISTINCT" + instead
		}
	}
	return ""
}

// WhyKeepsStaleRows is WhyNeedsRetractions for what is refused only if the output is compacted too.
func (s *Select) WhyKeepsStaleRows() string {
	const otherwise = ", or write to a topic that is not compacted"
	isUnion := func(t Table) bool { return len(t.Subqueries) > 1 }
	for _, b := range s.Blocks() {
		switch {
		case b.Unnests != nil:
			return "UNNEST needs retractions when an element goes; keep the array in one row" + otherwise
		case slices.ContainsFunc(b.From, isUnion):
			return "UNION ALL needs retractions when two branches have one key; " +
				"give each branch a pipeline and keys of its own" + otherwise
		case b.KeysByValue():
			return "a column _key that is not made of the message's key alone needs retractions when it changes; " +
				"leave that column out, write it as in _key.id AS _key" + otherwise
		}
	}
	return ""
}
