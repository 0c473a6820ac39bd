package query

import "ayder/internal/jsonscan"

// inputCounts count what leaves a statement besides the values in selectCounts.
type inputCounts struct {
	tombstones int
	lookups    []lookupCount
	names      []string    // of the lookups' tables
	watch      *InputWatch // of a pipeline; may be nil
}

func newInputCounts(p *Program) inputCounts {
	c := inputCounts{lookups: make([]lookupCount, len(p.Lookups))}
	for _, l := range p.Lookups {
		c.names = append(c.names, l.Name)
	}
	return c
}

// missedByTable has an entry for each lookup.
func (c *inputCounts) missedByTable() map[string]int {
	missed := map[string]int{}
	for i, name := range c.names {
		missed[name] = c.lookups[i].missed
	}
	return missed
}

// AppendTombstones appends `,"tombstones":…` to stats, if there were some.
func AppendTombstones(b []byte, n int) []byte {
	if n == 0 {
		return b
	}
	return jsonscan.AppendUintMember(b, "tombstones", uint64(n))
}
