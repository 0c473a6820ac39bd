package query

import (
	"cmp"
	"fmt"
	"strconv"

	"ayder/internal/jsonscan"
)

// addStats adds those of one block.
func (r *Rows) addStats(run *selectRun) {
	if run.sql.Join != nil || run.sql.subqueries[0] == nil {
		r.Scanned += run.result.Scanned
	}
	r.Skipped += run.result.Skipped
	r.FirstSkipped = cmp.Or(r.FirstSkipped, run.result.FirstSkipped)
	r.counts = append(r.counts, run.sql.counts)
	if run.overCounts != nil {
		r.counts = append(r.counts, run.overCounts)
	}
}

// AppendStats appends `"stats":{…}`.
func (r *Rows) AppendStats(b []byte) []byte {
	var tombstones int
	var missed, missing, unusable map[string]int
	for _, c := range r.counts {
		tombstones += c.tombstones
		missed = addCounts(missed, c.missedByTable())
		missing = addCounts(missing, c.missingByText())
		unusable = addCounts(unusable, c.unusableByText())
	}
	b = strconv.AppendInt(append(b, `"stats":{"scanned":`...), int64(r.Scanned), 10)
	b = jsonscan.AppendUintMember(b, "matched", uint64(r.Matched))
	b = jsonscan.AppendUintMember(b, "skipped", uint64(r.Skipped))
	b = AppendTombstones(b, tombstones)
	if missed != nil {
		b = appendCounts(b, "missed", missed)
	}
	b = appendCounts(appendCounts(b, "missing", missing), "unusable", unusable)
	return append(r.FirstSkipped.AppendMember(b, "first_skipped"), '}')
}

// addCounts returns nil as long as there are none.
func addCounts(sums, counts map[string]int) map[string]int {
	for name, n := range counts {
		if sums == nil {
			sums = map[string]int{}
		}
		sums[name] += n
	}
	return sums
}

func (r *Rows) warn() {
	r.Warnings = []string{}
	for _, c := range r.counts {
		r.Warnings = append(r.Warnings, c.warnings()...)
	}
	first := r.FirstSkipped
	if r.Skipped > 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("skipped %s, %s", plural(r.Skipped, "message"), first.describe()))
	}
	for _, c := range r.counts {
		r.Warnings = append(r.Warnings, c.unusableWarnings()...)
	}
	r.Warnings = distinct(r.Warnings)
}

func (r *Rows) warnOfTables(row *selectRow) {
	r.Warnings = append(r.Warnings, row.lookupWarnings()...)
	for i, t := range row.tables {
		name, stats := row.Lookups[i].Name, t.Stats()
		if stats.Keyless > 0 {
			r.Warnings = append(r.Warnings,
				fmt.Sprintf("the table %s ignores %s without a key", name, plural(int(stats.Keyless), "message")))
		}
		if stats.Skipped > 0 {
			r.Warnings = append(r.Warnings, fmt.Sprintf("the table %s has skipped %s, %s",
				name, plural(int(stats.Skipped), "message"), stats.FirstSkipped.describe()))
		}
	}
}

func (s Skip) describe() string {
	if s.Partition == noPartition {
		return "first a row of a subquery: " + s.Reason
	}
	place := fmt.Sprintf("offset %d of partition %d", s.Offset, s.Partition)
	if s.Topic != "" {
		place += " of " + s.Topic
	}
	return fmt.Sprintf("first at %s: %s", place, s.Reason)
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
