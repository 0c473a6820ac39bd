package query_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

const manyElements = 100_000

var longList = topics{"t": {`{"a":[` + strings.Join(numbered(manyElements, "%d"), ",") + `],"b":[1,2]}`}}

func TestAQueryKeepsToItsLimitsWithinOneMessage(t *testing.T) {
	testkit.Slow(t)
	const twice = " FROM t, unnest(a) AS u(x), unnest(a) AS v(y)"
	const self = " JOIN t s ON s.b[1] = t.b[1] AND s._time BETWEEN t._time AND t._time + INTERVAL 1 SECOND"
	rows, _, err := longList.queried("SELECT sum(x * y) AS n FROM t, unnest(a) u(x), unnest(b) v(y)", query.Limits{})
	if want := fmt.Sprintf(`{"n":%d}`, 3*manyElements*(manyElements-1)/2); err != nil || rows[0] != want {
		t.Errorf("got %q, %v; want %s", rows, err, want)
	}
	for statement, want := range map[string]string{
		"SELECT count(*)" + twice:                                                            "time",
		"SELECT x" + twice + " WHERE y < 0":                                                  "time",
		"SELECT count(*) FROM (SELECT x" + twice + ")":                                       "time",
		"SELECT count(*) FROM t" + self + ", unnest(t.a), unnest(s.a) v":                     "time",
		"SELECT x, y" + twice + " GROUP BY x, y":                                             "memory",
		"SELECT x" + twice + " ORDER BY y":                                                   "memory",
		"SELECT max(n) FROM (SELECT rank() OVER (ORDER BY y) AS n" + twice + ")":             "memory",
		"SELECT x" + twice + " QUALIFY row_number() OVER (PARTITION BY x, y ORDER BY y) = 1": "memory",
	} {
		const memory = 1 << 20
		most := 0
		l := query.Limits{Whole: true, Expired: expiresAfter(500), Reserve: func(bytes int) bool {
			most = max(most, bytes)
			return bytes <= memory
		}}
		if _, _, err := longList.queried(statement, l); fmt.Sprint(err) != "truncated by "+want || most > 2*memory {
			t.Errorf("%s: %v after %d bytes, want %s", statement, err, most, want)
		}
	}
}

func TestAPipelineSkipsAMessageWithTooManyElementsWhole(t *testing.T) {
	const unique = "SELECT * FROM t QUALIFY row_number() OVER (PARTITION BY b) = 1"
	const window = " GROUP BY TUMBLE(_time, INTERVAL 1 SECOND)"
	const self = " JOIN t s ON s.b[1] = t.b[1] AND s._time BETWEEN t._time AND t._time + INTERVAL 1 SECOND"
	for statement, want := range map[string][]string{
		"SELECT count(*) AS n FROM t, unnest(a) u, unnest(b) v" + window: {`{"n":200000}`},
		"SELECT count(*) AS n FROM t, unnest(a) u, unnest(a) v" + window: nil,
		"SELECT u FROM t, unnest(b) w, unnest(b) v, unnest(a) u":         nil,
		"SELECT u FROM t" + self + ", unnest(t.a) u, unnest(s.a) v":      nil,
		"SELECT a, u FROM (" + unique + "), unnest(a[1:50]) u":           nil,
	} {
		p, err := longList.pipe(t, "", statement)
		if err != nil {
			t.Fatal(err)
		}
		p.feed()
		if !slices.Equal(p.rows, want) || p.skipped != 1-len(want) {
			t.Errorf("%s: %d rows, %d skipped", statement, len(p.rows), p.skipped)
		}
	}
}

// Each row has the whole list, of 590 KB.
func TestAPipelineGivesUpOnAMessageWhoseRowsAreTooLarge(t *testing.T) {
	testkit.Slow(t)
	const window = "TUMBLE(_time, INTERVAL 1 SECOND)"
	const rows = "(SELECT a, u FROM t, unnest(a) w(u))"
	const other = " JOIN t s ON s.b[1] = u AND s._time BETWEEN r._time AND r._time + INTERVAL 1 SECOND"
	for _, statement := range []string{
		"SELECT * FROM t, unnest(a)",
		"SELECT a, sum(u) OVER (ORDER BY _time) AS n FROM t, unnest(a) w(u)",
		"SELECT u, first(a) AS a FROM t, unnest(a) w(u) GROUP BY u, " + window,
		"SELECT u, first(a) AS a FROM " + rows + " GROUP BY u, " + window,
		"SELECT r.a FROM " + rows + " r" + other + " WHERE r.a IS NULL",
		"SELECT u FROM " + rows + " WHERE a IS NULL",
		"SELECT v FROM " + rows + ", unnest(a) w(v) WHERE v < 0",
	} {
		p, err := longList.pipe(t, "", statement)
		if err != nil {
			t.Fatal(err)
		}
		p.feed()
		if len(p.rows) > 60 || p.skipped != 1 {
			t.Errorf("%s: %d rows, %d skipped", statement, len(p.rows), p.skipped)
		}
	}
}

func TestAQueryThatRemovesDuplicatesKeepsOnlyTheirKeys(t *testing.T) {
	const count = 20_000
	wide := topics{"t": numbered(count, `{"id":%d,"text":"`+strings.Repeat("x", 500)+`"}`)}
	most := 0
	rows, _, err := wide.queried("SELECT max(length(text)) AS n FROM "+
		"(SELECT * FROM t QUALIFY row_number() OVER (PARTITION BY id ORDER BY _time) = 1)",
		query.Limits{Reserve: func(bytes int) bool { most = max(most, bytes); return true }})
	if err != nil || rows[0] != `{"n":500}` || most > 80*count {
		t.Errorf("%q, %v, and %d bytes for each key", rows, err, most/count)
	}
}
