package query

import (
	"fmt"
	"slices"
)

// InputReport is what an InputWatch knows.
type InputReport struct {
	Tombstones uint64
	Missing    map[string]int    // messages, by field
	Unusable   [2]map[string]int // values, by source and by field or expression
	Missed     map[string]int    // rows, by the table of a lookup

	Changes []string // the input is not what the definition needs
	Doubts  []string // it may not be
}

// Report is not for a watch that has yet to follow an operator.
func (w *InputWatch) Report() InputReport {
	r := InputReport{Tombstones: w.Tombstones}
	w.addTo(&r)
	for _, part := range w.parts {
		part.addTo(&r)
	}
	r.Changes, r.Doubts = distinct(r.Changes), distinct(r.Doubts)
	return r
}

func (w *InputWatch) addTo(r *InputReport) {
	w.catchUp()
	var changed []string
	for _, t := range w.tables {
		for _, f := range t.fields {
			addCount(&r.Missing, f.name, f.missing)
			if became, ok := f.change(); ok {
				changed = append(changed, f.name)
				r.Changes = append(r.Changes, fmt.Sprintf("the field %s was %s, and is now %s",
					f.name, fieldTypeNames[f.usual], fieldTypeNames[became]))
			}
		}
	}
	if w.row != nil { // a table is read again after each restart, so its counts need not last
		tables := selectCounts{tables: w.row.counts.tables[len(w.row.From):]}
		r.Unusable[0] = addCounts(r.Unusable[0], tables.unusableByText())
	}
	for _, u := range w.unusable {
		addCount(&r.Unusable[u.source], u.text, u.count)
		if max(u.present, u.was) >= changedLeast && !slices.Contains(changed, u.text) {
			r.Changes = append(r.Changes, fmt.Sprintf("%s has many unusable values, which count as null", u.text))
		}
	}
	for i := range w.lookups {
		w.reportLookup(i, r)
	}
}

func (w *InputWatch) reportLookup(i int, r *InputReport) {
	l := &w.lookups[i]
	lookup, table := &w.row.Lookups[i], w.row.tables[i]
	addCount(&r.Missed, lookup.Name, l.missing)
	if _, changed := l.change(); changed {
		r.Changes = append(r.Changes, "the lookup in "+lookup.Topic+" found its rows, and now misses many")
	}
	if text := table.mergedKeys(lookup); text != "" {
		r.Changes = append(r.Changes, text)
	}
	if l.luck < hasNotMatched {
		return
	}
	// The key that it has looked for is in no save, because a pipeline without a state keeps nothing of a message.
	text, _ := neverMatched(lookup, table, &w.row.counts.lookups[i])
	if l.luck == cannotMatch || (l.missing >= changedLeast && !lookup.Left) { // that may be a list of exceptions
		r.Changes = append(r.Changes, text)
	} else {
		r.Doubts = append(r.Doubts, text)
	}
}

func addCount(counts *map[string]int, name string, n uint64) {
	if n == 0 {
		return
	}
	if *counts == nil {
		*counts = map[string]int{}
	}
	(*counts)[name] += int(n)
}
