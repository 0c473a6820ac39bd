//go:build linux && !race

package differential

// Time zones and months, which SQLite lacks.
//
// DuckDB's terms are of type TIMESTAMP, whereas ours may or may not have a zone. So each form says which way it
// converts, and gives an instant. DuckDB's buckets of hours drift with daylight saving, so those are left to the model.

import (
	"fmt"
	"slices"
	"strings"
)

func init() {
	pools['Z'] = strings.Fields(`'Europe/Berlin' 'america/new_york' 'Asia/Kathmandu' 'Australia/Lord_Howe' 'UTC'
		'Pacific/Auckland' 'America/St_Johns'`)
	pools['Y'] = []string{
		"INTERVAL '1 month'", "INTERVAL 3 MONTHS", "INTERVAL '1' YEAR", "INTERVAL '5 months'", "INTERVAL '2 quarters'",
	}
	scalarForms = append(scalarForms, calendarForms()...)
	formsOf = byKind(scalarForms)
}

func calendarForms() []*form {
	const (
		column = "CASE WHEN {b} THEN {Z} WHEN {b} THEN {Z} END"
		night  = "(TIMESTAMP '2024-%s 00:00' + INTERVAL ({i9} %% 12 * 20) MINUTES) AT TIME ZONE 'Europe/Berlin'"
	)
	instant := func(ours, duck string) *form {
		return atom("t", "CAST("+ours+" AS TIMESTAMPTZ)", unsaid).duckAs("(" + duck + ")::TIMESTAMP")
	}
	inZone := func(ours, unit string) *form {
		return instant(ours, "timezone({1}, date_trunc('"+unit+"', timezone({1}, {0}::TIMESTAMPTZ)))")
	}
	all := []*form{
		instant("{W11}::TIMESTAMPTZ AT TIME ZONE {Z}", "{0}::TIMESTAMPTZ AT TIME ZONE {1}"),
		instant("date({M}) AT TIME ZONE {Z}", "date({0}) AT TIME ZONE {1}"),
		instant("strptime(strftime({M}, '%c'), '%c') AT TIME ZONE {Z}", "date_trunc('second', {0}) AT TIME ZONE {1}"),
		inZone("date_trunc('day', {M}, {Z})", "day"),
		inZone("date_trunc('week', {M}, {Z})", "week"),
		inZone("date_trunc('quarter', {M}, {Z})", "quarter"),
		instant("time_bucket(INTERVAL '5 days', {M}, {Z})", "time_bucket(INTERVAL '5 days', {0}::TIMESTAMPTZ, {1})"),
		instant("time_bucket({Y}, {M}, {Z})", "time_bucket({0}, {1}::TIMESTAMPTZ, {2})"),
		atom("i", "date_part('hour', timezone("+column+", {W11}::TIMESTAMPTZ))", unsaid),
		atom("s", "concat('at ', date_trunc('day', {W11}::TIMESTAMPTZ AT TIME ZONE {Z}))", unsaid),
		atom("g", "epoch_ms({W11}::TIMESTAMPTZ AT TIME ZONE {Z} AT TIME ZONE {Z})", unsaid),
		atom("s", "strftime({M}, 'at %c', {Z})", unsaid).duckAs("strftime(timezone({1}, {0}::TIMESTAMPTZ), 'at %c')"),

		operator("t", precAdd, "{M8} + {Y}", unsaid),
		operator("t", precAdd, "{M8} - INTERVAL '1 year 1 month 1 day 2 hours'", unsaid),
		operator("t", precAdd, "{M8} + INTERVAL ({i9} % 50) MONTHS", unsaid),
		atom("t", "date_add({M}, {Y} * {j} - {v9})", unsaid),
		atom("t", "time_bucket({Y}, {M})", unsaid),
		atom("t", "time_bucket({Y}, {W}, {t})", unsaid),
		atom("t", "time_bucket({Y}, {W}, INTERVAL '1 month 14 days')", unsaid),
		atom("s", "CAST({Y} * ({i9} % 20) AS VARCHAR)", unsaid),
		operator("b", precCompare, "{Y} * ({i9} % 3) > INTERVAL 90 DAYS", unsaid),
	}
	for _, day := range []string{"03-31", "10-27"} {
		all = append(all, atom("g", "epoch_ms("+fmt.Sprintf(night, day)+")", unsaid))
	}
	return all
}

// addCalendarWindow is addWindow for a time whose messages are years apart.
func (b *builder) addCalendarWindow(at term) texts {
	b.window, b.lateness = "TUMBLE", lifetime
	size, zone := pick(b.rng, pools['Y']...), "'UTC'"
	arguments := size
	if !b.oneIn(3) {
		size, zone = pick(b.rng, size, "INTERVAL '1 day'", "INTERVAL 1 WEEK"), pick(b.rng, pools['Z']...)
		arguments = size + ", " + zone
		b.use("TUMBLE in a zone")
	}
	if slices.Contains(pools['Y'], size) {
		b.use("TUMBLE of months")
	}
	b.alsoWhere(concat(at, " IS NOT NULL"))
	start := fmt.Sprintf("time_bucket(%s, %s::TIMESTAMPTZ, %s)", size, at.texts[duckDB], zone)
	end := fmt.Sprintf("timezone(%s, timezone(%[1]s, %s) + %s)", zone, start, size)
	b.start = term{texts{"window_start", start + "::TIMESTAMP"}, kindTime, precCast}
	b.end = term{texts{"window_end", end + "::TIMESTAMP"}, kindTime, precCast}
	by := concat(b.start, ", ", b.end)
	by[ayder] = "TUMBLE(" + at.texts[ayder] + ", " + arguments + ")"
	return by
}
