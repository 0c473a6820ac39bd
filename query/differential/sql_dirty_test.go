//go:build linux && !race

package differential

// Over messages as people send them, a statement gives the rows that DuckDB gives over their usable values, and counts
// the others. Or it fails, which it may only do if those are more than a few.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

// spelling writes a time as JSON. If it is unusable as it is, conversion makes a time of the field at.
type spelling struct {
	write      func(time.Time) string
	conversion string
}

func inLayout(layout string) func(time.Time) string {
	return func(t time.Time) string { return `"` + t.Format(layout) + `"` }
}

func inUnit(unit time.Duration, suffix string) func(time.Time) string {
	return func(t time.Time) string { return fmt.Sprint(t.UnixNano()/int64(unit), suffix) }
}

var (
	usableTimes = []spelling{
		{write: inUnit(time.Millisecond, "")},
		{write: inLayout(time.RFC3339)},
		{write: inLayout(time.DateTime)},
		{write: func(t time.Time) string { return inLayout(time.RFC3339)(t.In(time.FixedZone("", -5*3600))) }},
	}
	unusableTimes = []spelling{
		{inUnit(time.Second, ""), "to_timestamp(at)"},
		{inUnit(time.Second, ".0"), "to_timestamp(at)"},
		{inUnit(time.Microsecond, ""), "make_timestamp(at)"},
		{inUnit(time.Nanosecond, ""), "make_timestamp_ns(at)"},
		{inUnit(24*time.Hour, ""), "make_date(at)"},
		{func(t time.Time) string { return t.Format("20060102") }, "strptime(CAST(at AS VARCHAR), '%Y%m%d')"},
		{inLayout("02/01/2006 15:04"), "strptime(at, '%d/%m/%Y %H:%M')"},
		{inLayout("Mon, 02 Jan 2006"), "strptime(at, '%a, %d %b %Y')"},
	}
	unusableNumbers = []string{`"N/A"`, `""`, `true`, `[1]`, `{"a":1}`, `"17"`}
)

// dirtyField is the truth about one field of all messages.
type dirtyField struct{ usable, unusable, missing int }

// dirtyData has the fields v, a number, and at, a time.
type dirtyData struct {
	dataset
	v, at      dirtyField
	rows       []string // id, g, v and at as DuckDB gets them, and then the time that at stands for
	conversion string   // if all times have one unusable spelling
}

// member writes a field, which may be null, missing or renamed. It reports whether that has the usable value.
func (f *dirtyField) member(rng *rand.Rand, name, usable, unusable string, oddShare float64) (string, bool) {
	switch n := rng.IntN(20); {
	case n == 0:
		return fmt.Sprintf(`,%q:null`, name), false
	case n < 3:
		f.missing++
		return pick(rng, "", fmt.Sprintf(`,"%s_new":%s`, name, usable)), false
	case rng.Float64() < oddShare:
		f.unusable++
		return fmt.Sprintf(`,%q:%s`, name, unusable), false
	}
	f.usable++
	return fmt.Sprintf(`,%q:%s`, name, usable), true
}

func newDirtyData(rng *rand.Rand) *dirtyData {
	d := new(dirtyData)
	oddShare, other := pick(rng, 0, 0.03, 0.03, 0.5, 1), pick(rng, unusableTimes...)
	if oddShare == 1 {
		d.conversion = other.conversion
	}
	for id := range 150 {
		at := time.Date(2024, 3, 1, 0, rng.IntN(20*24*60), 0, 0, time.UTC)
		value := fmt.Sprintf("%d.%d", rng.IntN(200)-50, 5*rng.IntN(2))
		truth := fmt.Sprintf("epoch_ms(%d)", at.UnixMilli())
		if oddShare < 1 {
			other = pick(rng, unusableTimes...)
		}
		odd := pick(rng, unusableNumbers...)
		if oddShare == 1 {
			odd = `"` + value + `"`
		}
		v, vUsable := d.v.member(rng, "v", value, odd, oddShare)
		t, atUsable := d.at.member(rng, "at", pick(rng, usableTimes...).write(at), other.write(at), oddShare)
		ifSo := func(so bool, text string) string { return map[bool]string{true: text, false: "NULL"}[so] }
		d.rows = append(d.rows, fmt.Sprintf("(%d, %d, %s::DOUBLE, %s::TIMESTAMP, %s::TIMESTAMP)", id, id%40,
			ifSo(vUsable, "("+value+")"), ifSo(atUsable, truth), ifSo(t == `,"at":`+other.write(at), truth)))
		var r record
		r.TopicName, r.Offset = "t", uint64(id)
		r.Value = fmt.Appendf(nil, `{"id":%d,"g":%d%s%s}`, id, id%40, v, t)
		d.records = append(d.records, r)
	}
	return d
}

// dirtyStatements each use all values of one field. DuckDB gets the second text, if there is one.
var dirtyStatements = map[string][][2]string{
	"v": {
		{"SELECT min(v), max(v), sum(v) FROM t"},
		{"SELECT g, min(v), max(v) FROM t GROUP BY g ORDER BY g"},
		{"SELECT g FROM t GROUP BY g HAVING max(v) > 80 ORDER BY g"},
		{
			"SELECT arg_max(id, v), arg_min(id, v) FROM t",
			"SELECT arg_max(id, [v, id]), arg_min(id, [v, id]) FROM t WHERE v = v",
		},
		{"SELECT id FROM t ORDER BY v DESC, id LIMIT 5"},
		{"SELECT id FROM t ORDER BY v, id LIMIT 5"},
		{"SELECT id FROM t WHERE v > 80 ORDER BY id"},
		{"SELECT id FROM t WHERE v NOT IN (1, 2.5) ORDER BY id"},
		{"SELECT id, v * 2 FROM t ORDER BY id"},
		{"SELECT id, abs(v) FROM t ORDER BY id"},
	},
	"at": {
		{"SELECT id FROM t WHERE at >= TIMESTAMP '2024-03-10' ORDER BY id"},
		{"SELECT id FROM t WHERE at < '2024-03-10' ORDER BY id"},
		{"SELECT id, day(at) FROM t ORDER BY id"},
		{"SELECT epoch_ms(date_trunc('week', at)), count(*) FROM t GROUP BY 1 ORDER BY 1"},
		{"SELECT epoch_ms(max(date(at))) FROM t", "SELECT epoch_ms(max(at::DATE)) FROM t"},
		{
			"SELECT epoch_ms(window_start), count(*) FROM t GROUP BY TUMBLE(at, INTERVAL '1 day') ORDER BY 1",
			"SELECT epoch_ms(at::DATE), count(*) FROM t WHERE at IS NOT NULL GROUP BY 1 ORDER BY 1",
		},
	},
}

// numbersOf reads rows that have only numbers and nulls.
func numbersOf(t *testing.T, lines []string) (all []row) {
	for _, line := range lines {
		d := json.NewDecoder(strings.NewReader(line))
		d.UseNumber()
		var r row
		next := func() json.Token {
			token, err := d.Token()
			testkit.Must(t, err)
			return token
		}
		for next(); d.More(); {
			_, v := next(), next()
			r = append(r, nil)
			if v != nil {
				r[len(r)-1] = number(fmt.Sprint(v))
			}
		}
		all = append(all, r)
	}
	return all
}

func duckRows(t *testing.T, duck duckEngine, text string) []row {
	rows, err := duck.run(&statement{texts: concat(text)})
	testkit.Must(t, err)
	return rows
}

// check reports whether the statement has failed.
func (d *dirtyData) check(t *testing.T, duck duckEngine, field string, truth dirtyField, ours, theirs string) bool {
	lines, rows, err := d.query(ours, nil)
	if err != nil {
		if truth.usable > 0 && truth.unusable <= 10 {
			t.Errorf("%s fails for %+v: %v", ours, truth, err)
		}
		return true
	}
	if truth.usable == 0 {
		t.Errorf("%s does not fail for %+v", ours, truth)
	}
	if got, want := numbersOf(t, lines), duckRows(t, duck, theirs); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s gives\n%v\nwant\n%v", ours, got, want)
	}
	var response struct {
		Stats struct{ Missing, Unusable map[string]int }
	}
	testkit.Must(t, json.Unmarshal(append(rows.AppendStats([]byte("{")), '}'), &response))
	counted := response.Stats.Unusable[field]
	if strings.Contains(ours, "TUMBLE") { // those without a time are skipped too
		counted = rows.Skipped - (len(d.records) - truth.usable - truth.unusable)
	}
	if counted != truth.unusable || response.Stats.Missing[field] != truth.missing ||
		(counted > 0 && len(rows.Warnings) == 0) {
		t.Errorf("%s counts %+v and %d skipped, and warns of %q, for %+v", ours, response.Stats, rows.Skipped,
			rows.Warnings, truth)
	}
	return false
}

func TestDirtyDataGivesTheRowsOfDuckDBOrFails(t *testing.T) {
	t.Parallel()
	duck := startDuckDB(t)
	outcomes, conversions := map[bool]int{}, map[string]bool{}
	for seed := range testkit.BriefOrLong[uint64](150, 1500) {
		d := newDirtyData(rand.New(rand.NewPCG(seed, 4)))
		duckRows(t, duck,
			`CREATE OR REPLACE TABLE t AS FROM (VALUES `+strings.Join(d.rows, ", ")+`) m(id, g, v, "at", meant)`)
		for field, truth := range map[string]dirtyField{"v": d.v, "at": d.at} {
			for _, texts := range dirtyStatements[field] {
				ours, theirs := texts[0], cmp.Or(texts[1], texts[0])
				outcomes[d.check(t, duck, field, truth, ours, fieldAt.ReplaceAllString(theirs, `"at"`))]++
				if field == "at" && d.conversion != "" { // which the error has advised
					conversions[d.conversion] = true
					d.check(t, duck, field, dirtyField{usable: truth.unusable, missing: truth.missing},
						fieldAt.ReplaceAllLiteralString(ours, d.conversion), fieldAt.ReplaceAllString(theirs, "meant"))
				}
			}
		}
		if t.Failed() {
			t.Fatalf("with the seed %d", seed)
		}
	}
	t.Logf("%d statements have rows, and %d fail; %d conversions", outcomes[false], outcomes[true], len(conversions))
	if outcomes[false] < outcomes[true] || outcomes[true] == 0 || len(conversions) < len(unusableTimes)-1 {
		t.Error("that covers too little")
	}
}

var fieldAt = regexp.MustCompile(`\bat\b`)
