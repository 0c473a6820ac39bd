package query_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

// numbered returns n messages. Each %[1]d in the format is the message's number.
func numbered(n int, format string) (messages []string) {
	for i := range n {
		messages = append(messages, fmt.Sprintf(format, i))
	}
	return messages
}

// expiresAfter is a deadline that has passed when it is asked for once more than n times.
func expiresAfter(n int) func() bool {
	return func() bool {
		n--
		return n < 0
	}
}

const withinADay = " b._time BETWEEN a._time - INTERVAL '1 day' AND a._time + INTERVAL '1 day'"

func TestGroupsThatAreNotShownDoNotCountAsOutput(t *testing.T) {
	all := topics{"t": numbered(500, `{"i":%[1]d,"s":"text %[1]d"}`)}
	found, rows := all.run(t, "SELECT max(s) AS s FROM t GROUP BY i ORDER BY i DESC LIMIT 1",
		query.Limits{OutputBytes: 1000})
	if found.Truncated || !slices.Equal(rows, []string{`{"s":"text 499"}`}) {
		t.Errorf("got %v, truncated by %q", rows, found.TruncatedBy)
	}
}

func TestAStoppedJoinGivesNoOuterRowForAMessageWhosePartnerItHasNotRead(t *testing.T) {
	all := topics{"a": numbered(2000, `{"k":%d}`), "b": numbered(2000, `{"k":%d}`)}
	slices.Reverse(all["b"])
	for _, l := range []query.Limits{{Expired: expiresAfter(1)}, {StateBytes: 100_000}} {
		found, rows := all.run(t, "SELECT a.k FROM a LEFT JOIN b ON a.k = b.k AND"+withinADay+" WHERE b.k IS NULL", l)
		if !found.Truncated || len(rows) > 0 {
			t.Errorf("%d rows, truncated by %q; every message has a partner", len(rows), found.TruncatedBy)
		}
	}
}

func TestAJoinEndsAtItsLimit(t *testing.T) {
	all := topics{"a": numbered(2000, `{"k":%d}`), "b": append([]string{`{"k":0}`}, numbered(2000, `{"k":-1%d}`)...)}
	for _, join := range []string{"JOIN", "LEFT JOIN"} {
		found, rows := all.run(t, "SELECT a.k FROM a "+join+" b ON a.k = b.k AND"+withinADay+" LIMIT 1",
			query.Limits{Expired: expiresAfter(1)})
		if found.Truncated || len(rows) != 1 || found.Scanned != 2 {
			t.Errorf("%s: %v of %d messages, truncated by %q", join, rows, found.Scanned, found.TruncatedBy)
		}
	}
}

// An outer row is certain only at the end, because the partner may be far out of order.
func TestAnOuterJoinWithALimitStillFindsALatePartner(t *testing.T) {
	all := topics{
		"a": numbered(50, `{"k":%[1]d,"at":%[1]d0}`)[1:],
		"b": append(numbered(50, `{"k":%[1]d,"at":%[1]d0}`)[2:], `{"k":1,"at":10}`),
	}
	_, rows := all.run(t, "SELECT a.k FROM a LEFT JOIN b ON a.k = b.k AND b.at BETWEEN a.at AND a.at + "+
		"INTERVAL '5 milliseconds' WHERE b.k IS NULL LIMIT 1", query.Limits{})
	if len(rows) > 0 {
		t.Errorf("got %v; every message has a partner", rows)
	}
}

func TestASelectLooksAtItsDeadlineAsOftenAsItsWorkRequires(t *testing.T) {
	const megabyte = "rpad('', 1100000 + a.i, 'x')"
	all := topics{
		"a": numbered(40, `{"k":1,"i":%d}`),
		"b": append(numbered(50, `{"k":1%d}`), `{"k":1,"i":0}`), // after all of a, so that those wait
	}
	for _, statement := range []string{
		"SELECT a.i FROM a JOIN b ON a.k = b.k AND" + withinADay + " AND length(" + megabyte + ") < b.i",
		"SELECT a.i FROM a JOIN b ON a.k = b.k AND" + withinADay + " AND length(" + megabyte + ") > b.i",
		"SELECT length(" + megabyte + ") FROM a LEFT JOIN b ON a.k = b.k + 1 AND" + withinADay,
	} {
		if found, _ := all.run(t, statement, query.Limits{Expired: expiresAfter(5)}); found.TruncatedBy != "time" {
			t.Errorf("%s: truncated by %q", statement, found.TruncatedBy)
		}
	}
}

func TestAQueryThatIsOutOfTimeStopsCountingDistinctValuesOfHoppingWindows(t *testing.T) {
	var all []string
	for i := range 20_000 {
		all = append(all, fmt.Sprintf(`{"i":%d,"at":%d}`, i, i%100))
	}
	reading := len(all) / 250
	found, rows := topics{"t": all}.run(t,
		"SELECT count(DISTINCT i) FROM t GROUP BY HOP(at, INTERVAL '1 millisecond', INTERVAL '1 second')",
		query.Limits{Expired: expiresAfter(reading)})
	if found.Scanned != len(all) || found.TruncatedBy != "time" || len(rows) > 200 {
		t.Errorf("%d rows of %d messages, truncated by %q", len(rows), found.Scanned, found.TruncatedBy)
	}
}

func TestARowThatIsTooLargeFailsItsQuery(t *testing.T) {
	all := topics{"t": {`{"s":"` + strings.Repeat("x", 1<<20) + `"}`}}
	more := strings.Repeat(", s", 16)
	for statement, want := range map[string]string{
		"SELECT s" + more + " FROM t":            "select fewer columns",
		"SELECT s" + more + " FROM t GROUP BY s": "select fewer columns",
		"SELECT 1 FROM t ORDER BY s" + more:      "ORDER BY",
	} {
		p, _ := all.compile(t, statement)
		if _, err := p.Run(query.Limits{}, nil, all.messages("t")); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v", statement, err)
		}
	}
}

func TestAPipelineRefusesToSortRowsThatAreFarLargerThanTheirWindows(t *testing.T) {
	all := topics{"t": numbered(40, `{"i":%d,"at":0}`)}
	statement := "SELECT max(i) || '" + strings.Repeat("x", 100_000) + "' AS s" + strings.Repeat(", s", 9) +
		" FROM t GROUP BY i, TUMBLE(at, INTERVAL '1 second') ORDER BY i"
	for limit, want := range map[string]string{"": "add a LIMIT", " LIMIT 2": "<nil>"} {
		op := all.operator(t, statement+limit)
		for m := range all.messages("t") {
			if err := op.Push(0, m, nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := query.AsWindowed(op).Advance(0, 1000, func(query.Row) {}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with %q: got %v", limit, err)
		}
	}
}

func TestAStarGivesALimitedNumberOfColumns(t *testing.T) {
	var all []string
	for i := range 30 {
		all = append(all, "{"+strings.Join(numbered(5000, fmt.Sprintf(`"%d-%%d":1`, i)), ",")+"}")
	}
	found, rows := topics{"t": all}.run(t, "SELECT * FROM t", query.Limits{})
	if len(rows) != 20 || len(found.Columns) != 100_000 || found.TruncatedBy != "columns" {
		t.Errorf("%d rows, %d columns, truncated by %q", len(rows), len(found.Columns), found.TruncatedBy)
	}
}

func TestOneMessageAddsLimitedTextToItsGroup(t *testing.T) {
	all := topics{"t": {`{"i":1,"s":"` + strings.Repeat("x", 2<<20) + `"}`}}
	for _, statement := range []string{
		"SELECT " + strings.Join(numbered(20, "length(arg_max(s, i + %d))"), ", ") + " FROM t",
		"SELECT " + strings.Join(numbered(20, "arg_max(i + %d, s)"), ", ") + " FROM t",
		"SELECT count(DISTINCT s) FROM t GROUP BY " + strings.Join(numbered(16, "coalesce(s, '%d')"), ", "),
	} {
		found, _ := all.run(t, statement, query.Limits{})
		if !strings.Contains(fmt.Sprint(found.Warnings), "unusable") {
			t.Errorf("%.40s: the warnings are %q", statement, found.Warnings)
		}
	}
	_, rows := all.run(t, "SELECT length(min(s)) + length(max(s)) AS n FROM t", query.Limits{})
	if want := fmt.Sprintf(`{"n":%d}`, 4<<20); !slices.Equal(rows, []string{want}) {
		t.Errorf("got %v, want %s", rows, want)
	}
}

func TestAMessageThatIsTooLargeDoesNotSpoilTheNext(t *testing.T) {
	all := topics{"t": {`"` + strings.Repeat("x", 16<<20) + `"`, `{"value":1}`}}
	if found, rows := all.run(t, "SELECT value FROM t", query.Limits{}); found.Skipped != 1 || len(rows) != 1 {
		t.Errorf("got %v, and skipped %d", rows, found.Skipped)
	}
}

func TestThePairsOfOneMessageDoLimitedWorkInAPipeline(t *testing.T) {
	// This counts as 400 MB of work for each megabyte of text, but fails at the first character.
	const costly = "regexp_matches(a.s || b.s, '^b{100}')"
	const join = " JOIN t b ON a.k = b.k AND b.at BETWEEN a.at AND a.at + INTERVAL '1 second' "
	long := strings.Repeat("a", 100_000)
	for _, statement := range []string{
		"SELECT a.k FROM t a" + join + "AND " + costly,
		"SELECT count_if(" + costly + ") FROM t a" + join + "GROUP BY TUMBLE(a.at, INTERVAL '1 second')",
		"SELECT a.k FROM t a LEFT" + join + "WHERE regexp_matches(concat(a.s, b.s), '^b{100}')",
	} {
		op := shop.operator(t, statement)
		push := func(source, key, ms, count int) (err error) {
			m := query.Message{Value: fmt.Appendf(nil, `{"k":%d,"at":%d,"s":%q}`, key, ms, long[source*len(long):])}
			for i := 0; i < count && err == nil; i++ {
				testkit.Must(t, op.Push(source, &m, func(query.Row) {}))
				_, err = op.Dropped()
			}
			return err
		}
		// Neither the work of several messages adds up, nor that of rows without a partner.
		err := errors.Join(push(0, 1, 0, 10), push(1, 1, 0, 5), push(0, 2, 0, 50),
			push(0, 3, 9000, 50), push(1, 4, 9000, 1))
		if err != nil {
			t.Errorf("%s: %v", statement, err)
		}
		if err := push(1, 3, 9000, 1); err == nil || !strings.Contains(err.Error(), "too many partners") {
			t.Errorf("%s: got %v", statement, err)
		}
	}
}

// costlyPair is true, and counts as 80 MB of work if a.s has 100 kB.
const costlyPair = "NOT regexp_matches(concat(a.s, b.s), '^b{100}')"

func pushWithText(t *testing.T, op query.Operator, source, id, ms, textBytes int, emit func(query.Row)) {
	value := fmt.Appendf(nil, `{"id":%d,"k":1,"at":%d,"s":%q}`, id, ms, strings.Repeat("a", textBytes))
	testkit.Must(t, op.Push(source, &query.Message{Offset: uint64(id), Value: value}, emit))
}

func TestThePartnersOfASkippedMessageHaveOneRowEach(t *testing.T) {
	op := shop.operator(t, "SELECT a.id FROM t a LEFT JOIN t b ON a.k = b.k AND "+
		"b.at BETWEEN a.at AND a.at + INTERVAL '1 second' WHERE "+costlyPair)
	rows := 0
	emit := func(query.Row) { rows++ }
	for id := range 50 {
		pushWithText(t, op, 0, id, 0, 100_000, emit)
	}
	pushWithText(t, op, 1, 0, 0, 0, emit)
	_, why := op.Dropped()
	for source := range 2 {
		testkit.Must(t, query.AsWindowed(op).Advance(source, 9000, emit))
	}
	if why == nil || rows != 50 {
		t.Errorf("%d rows; skipped: %v", rows, why)
	}
}

func TestTheSearchForAMissedPartnerDoesLimitedWork(t *testing.T) {
	op := shop.operator(t, "SELECT a.id FROM t a LEFT JOIN t b ON a.k = b.k AND "+
		"b.at BETWEEN a.at AND a.at + INTERVAL '1 second' AND NOT "+costlyPair)
	w, drop := query.AsWindowed(op), func(query.Row) {}
	w.Upgrade()
	for id := range 100 {
		pushWithText(t, op, 0, id, 0, 100_000, drop)
	}
	for source := range 2 {
		testkit.Must(t, w.Advance(source, 1001, drop))
	}
	pushWithText(t, op, 1, 0, 500, 0, drop)
	late, why := op.Dropped()
	if work := op.(query.Metered).TakeWork(1); work > 3<<29 || late || why == nil {
		t.Errorf("%d bytes of work; late: %t, skipped: %v", work, late, why)
	}
}

func TestARankedRowThatIsTooLargeKeepsItsTimes(t *testing.T) {
	op := shop.operator(t, "SELECT max(s) AS a, max(s) AS b, max(s) AS c FROM t "+
		"GROUP BY TUMBLE(at, INTERVAL '1 second') ORDER BY count(*)")
	var rows []query.Row
	emit := func(r query.Row) { rows = append(rows, query.Row{TooLarge: r.TooLarge, SinceMs: r.SinceMs}) }
	pushWithText(t, op, 0, 0, 5000, 6<<20, emit)
	pushWithText(t, op, 0, 1, 9000, 0, emit)
	if len(rows) != 1 || !rows[0].TooLarge || rows[0].SinceMs != 5000 {
		t.Errorf("%+v", rows)
	}
}
