package query_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the model's own copy, for years that are past

	"ayder/query"
	"ayder/test/testkit"
)

// zonesOfYears had something unusual then.
var zonesOfYears = []struct {
	name string
	year int
}{
	{"Europe/Berlin", 2024},
	{"America/Sao_Paulo", 2018},   // skips midnight
	{"America/Havana", 2024},      // has it twice
	{"America/St_Johns", 2010},    // goes back from 00:01 into the day before
	{"Australia/Lord_Howe", 2024}, // changes by half an hour
	{"Asia/Kathmandu", 2024},
	{"Pacific/Apia", 2011}, // skips a day
	{"Europe/London", 1968},
}

// windowNames give the times on a zone's clocks the number of their window.
var windowNames = map[string]func(time.Time) int{
	"1 hour":    func(t time.Time) int { return dayNumber(t)*24 + t.Hour() },
	"6 hours":   func(t time.Time) int { return dayNumber(t)*4 + t.Hour()/6 },
	"1 day":     dayNumber,
	"1 week":    func(t time.Time) int { return dayNumber(t) - (int(t.Weekday())+6)%7 },
	"1 month":   func(t time.Time) int { return t.Year()*12 + int(t.Month()) },
	"1 quarter": func(t time.Time) int { return t.Year()*4 + (int(t.Month())-1)/3 },
	"1 year":    time.Time.Year,
}

func dayNumber(t time.Time) int {
	return int(time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC).Unix() / 86400)
}

// watchClocks looks at them every quarter of an hour around a year. It returns when windows start, and when the clocks
// are changed.
func watchClocks(l *time.Location, year int, size string) (starts, changes []int64) {
	at := time.Date(year-1, 12, 1, 0, 0, 0, 0, time.UTC).In(l)
	highest := windowNames[size](at)
	for at.Year() <= year+1 || at.YearDay() < 9 {
		_, before := at.Zone()
		_, change := at.ZoneBounds()
		if at = at.Add(15 * time.Minute).Truncate(15 * time.Minute); change.Year() == year && change.Before(at) {
			at = change
		}
		_, offset := at.Zone()
		if offset != before {
			changes = append(changes, at.UnixMilli())
		}
		if name := windowNames[size](at); name > highest || (size == "1 hour" && offset != before) {
			starts, highest = append(starts, at.UnixMilli()), name
		}
	}
	return starts, changes
}

// calendarSteps are messages of a year, most of them near a change of the clocks, and out of order by up to an hour.
func calendarSteps(rng *rand.Rand, year int, changes []int64) (steps []timedStep) {
	first := time.Date(year, 1, 2, 0, 0, 0, 0, time.UTC).UnixMilli()
	var times []int64
	for range 40 {
		times = append(times, first+rng.Int64N(363*86_400_000))
		for _, ms := range changes {
			if ms > first+3*86_400_000 && ms < first+365*86_400_000 {
				times = append(times, ms+(rng.Int64N(17)-8)*oneOf[int64](rng, 1, 12)*900_000-rng.Int64N(2))
			}
		}
	}
	slices.Sort(times)
	for id, ms := range times {
		ms -= oneOf[int64](rng, 0, 0, 3_600_000)
		value := fmt.Appendf(nil, `{"id":%d,"k":%d,"at":%d}`, id, id%2, ms)
		steps = append(steps, timedStep{ms: ms, message: &query.Message{Offset: uint64(id), Value: value}})
	}
	return steps
}

func windowAround(starts []int64, ms int64) (start, end int64) {
	i, _ := slices.BinarySearch(starts, ms+1)
	return starts[i-1], starts[i]
}

func modelRows(starts []int64, steps []timedStep) (rows []string) {
	shown := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	counts := map[string]int{}
	for id, s := range steps {
		start, end := windowAround(starts, s.ms)
		counts[fmt.Sprintf(`{"window_start":%q,"window_end":%q,"k":%d`, shown(start), shown(end), id%2)]++
	}
	for _, row := range slices.Sorted(maps.Keys(counts)) {
		rows = append(rows, fmt.Sprintf(`%s,"n":%d}`, row, counts[row]))
	}
	return rows
}

func TestWindowsFollowTheClocksOfTheirZone(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	rng := testkit.Random(t)
	for _, zone := range zonesOfYears {
		location, err := time.LoadLocation(zone.name)
		testkit.Must(t, err)
		for _, size := range slices.Sorted(maps.Keys(windowNames)) {
			starts, changes := watchClocks(location, zone.year, size)
			steps := calendarSteps(rng, zone.year, changes)
			q := &timedQuery{sources: 1, latenessMs: 3_600_000}
			q.compileSQL(t, fmt.Sprintf("SELECT window_start, window_end, k, count(*) AS n FROM t "+
				"GROUP BY k, TUMBLE(at, '%s', '%s') ORDER BY k LIMIT 2 PER WINDOW", size, zone.name))
			want := modelRows(starts, steps)
			got := q.batch(func(yield func(*query.Message) bool) {
				_ = slices.IndexFunc(steps, func(s timedStep) bool { return !yield(s.message) })
			})
			if !slices.Equal(got, want) {
				t.Fatalf("%s as a query:\n got %v\nwant %v", q.text, got, want)
			}
			got = calendarPipeline(&timedRun{timedQuery: q, t: t, rng: rng}, starts, steps)
			if !slices.Equal(got, want) {
				t.Fatalf("%s:\n got %v\nwant %v", q.text, got, want)
			}
		}
	}
}

// calendarPipeline returns the rows of one that is saved, loaded and replaced on the way, and closed by time alone.
func calendarPipeline(r *timedRun, starts []int64, steps []timedStep) (rows []string) {
	op := r.start(r.t)
	apply := func(s timedStep) {
		for _, row := range s.apply(r.t, op) {
			rows = append(rows, row.json)
		}
		op = r.disturbed(op)
	}
	for _, s := range steps {
		w := query.AsWindowed(op)
		start, end := windowAround(starts, s.ms)
		if from, _ := w.NeedsFrom(s.ms); from != start || w.Reach(s.ms) != end-1+r.latenessMs {
			r.t.Fatalf("%s: at %d, it needs %d and reaches %d", r.text, s.ms, from, w.Reach(s.ms))
		}
		apply(s)
	}
	for {
		dueMs, due := query.AsWindowed(op).NextDue(0)
		if !due {
			return rows
		}
		if _, isEnd := slices.BinarySearch(starts, dueMs-r.latenessMs); !isEnd {
			r.t.Fatalf("%s: a window is due at %d", r.text, dueMs)
		}
		apply(timedStep{ms: dueMs})
	}
}

func TestCalendarsInStatements(t *testing.T) {
	const (
		berlin = " AT TIME ZONE 'Europe/Berlin'"
		day    = "date_trunc('day', v" + berlin + ")"
		noon   = `"2024-07-01T12:00:00Z";"2024-07-01T14:00:00+02:00";1719835200000`
		local  = `"2024-07-01 14:00"`
		shown  = `{"x":"2024-07-01T14:00:00"}`
		utc    = `{"x":"2024-07-01T12:00:00Z"}`
	)
	for _, c := range []struct{ statement, values, want string }{
		{"SELECT DISTINCT v" + berlin + " AS x FROM t", noon, shown + "|"},
		{"SELECT max(v::TIMESTAMP" + berlin + ") AS x FROM t", noon, shown + "|"},
		{"SELECT v" + berlin + " AS x FROM t", local, utc},
		{"SELECT date_trunc('hour', v::TIMESTAMP)" + berlin + " AS x FROM t", local, utc},
		{"SELECT max(v)" + berlin + " AS x FROM t", local, utc},
		{"SELECT TIMESTAMP '2024-07-01 14:00'" + berlin + " AS x FROM t", "1", utc},
		{"SELECT TIMESTAMPTZ '2024-07-01 12:00'" + berlin + " AS x FROM t", "1", shown},
		{"SELECT v AT TIME ZONE 'UTC'" + berlin + " AS x FROM t", `"2024-07-01 12:00"`, shown},
		{"SELECT hour(_time AT TIME ZONE v) AS x FROM t", `"Asia/Tokyo";"utc";"?"`, `{"x":17}{"x":8}{"x":null}|`},
		{"SELECT hour(_time AT TIME ZONE v) AS x FROM t", `"+09:00"`, "is not the name of a time zone"},
		{"SELECT " + day + berlin + " AS x FROM t GROUP BY " + day, noon, `{"x":"2024-06-30T22:00:00Z"}|`},
		{"SELECT max(v::TIMESTAMP)" + berlin + " AS x FROM t", local, "may have had no zone"},
		{"SELECT max(v::TIMESTAMP)::TIMESTAMPTZ" + berlin + " AS x FROM t", `"2024-07-01 12:00"`, shown},
		{"SELECT count(*) FROM t GROUP BY TUMBLE(v" + berlin + ", '1 day')", noon, "write TUMBLE(time, size, zone)"},
		{"SELECT window_start AS x FROM t GROUP BY TUMBLE(v" + berlin + ", '1 hour')", local, utc},
		{"SELECT window_end AS x FROM t GROUP BY TUMBLE(v, INTERVAL 3 MONTHS)", noon, `{"x":"2024-10-01T00:00:00Z"}|`},
		{"SELECT window_end AS x FROM t GROUP BY TUMBLE(v, '1 week', 'UTC')", noon, `{"x":"2024-07-08T00:00:00Z"}|`},
		{"SELECT count(*) AS x FROM t GROUP BY TUMBLE(v, '100 years', 'CET')", "8640000000000000", `{"x":1}`},
		{"SELECT DISTINCT INTERVAL (v) YEARS AS x FROM t", "2;0;2", `{"x":"0s"}{"x":"2 years"}|`},
		{"SELECT max(v::INTERVAL) AS x FROM t", `"29 days";"1 month";"1 week"`, `{"x":"1 month"}|`},
		{"SELECT sum(v::INTERVAL) AS x FROM t", `"1 month"`, "error: "},
		{"SELECT v at FROM t", "1", `{"at":1}`},
	} {
		if got := outcome(c.statement, c.values); !strings.Contains(got, c.want) {
			t.Errorf("%s:\n got %s\nwant %s", c.statement, got, c.want)
		}
	}
}

func TestLocalTimesAndMonthsAreSaved(t *testing.T) {
	q := &timedQuery{sources: 1}
	q.compileSQL(t, `SELECT at AT TIME ZONE 'CET' AS a, INTERVAL (k) MONTHS - INTERVAL 1 DAY AS b,
		max(at AT TIME ZONE 'CET') AS c, arg_max(INTERVAL (k) YEARS, at) AS d FROM t GROUP BY 1, 2, TUMBLE(at, '1 year')`)
	r := timedRun{timedQuery: q, t: t, rng: testkit.Random(t)}
	op := r.start(t)
	timedStep{message: &query.Message{Value: []byte(`{"at":1719835200500,"k":2}`)}}.apply(t, op)
	for range 100 {
		op = r.disturbed(op)
	}
	const want = `{"a":"2024-07-01T14:00:00.5","b":"2 months -1 day","c":"2024-07-01T14:00:00.5","d":"2 years"}`
	if rows := (timedStep{ms: 2e12}).apply(t, op); len(rows) != 1 || rows[0].json != want {
		t.Error(rows)
	}
}
