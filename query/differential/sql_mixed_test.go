//go:build linux && !race

package differential

// No other engine has fields whose values differ in type, so these cases have the rows that the manual's rules give.

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// mixed has these values of v in its messages, and then a message without v.
var mixed = []string{`7`, `2.5`, `"7"`, `"x"`, `true`, `[7]`, `{"a":7}`, `"2024-01-01T01:00:00+01:00"`, `null`}

func mixedData() *dataset {
	d := &dataset{}
	for i := range len(mixed) + 1 {
		var r record
		r.TopicName, r.Offset = "t", uint64(i)
		r.Value = fmt.Appendf(nil, `{"id":%d}`, i)
		if i < len(mixed) {
			r.Value = fmt.Appendf(nil, `{"id":%d,"v":%s}`, i, mixed[i])
		}
		d.records = append(d.records, r)
	}
	return d
}

func TestValuesOfMixedTypes(t *testing.T) {
	const newYear = `"2024-01-01T00:00:00Z"`
	for _, c := range []struct {
		statement string // an expression is selected from each message
		values    string // of the column c, with - for null
		unusable  int
	}{
		{"v + 1", "8 3.5 - - - - - - - -", 6},
		{"v * 0.1", "0.7 0.25 - - - - - - - -", 6},
		{"v // 2", "3 1 - - - - - - - -", 6},
		{"abs(v)", "7 2.5 - - - - - - - -", 6},
		{"v / 0", "- - - - - - - - - -", 6},
		{"sqrt(2.5 - v)", "- 0 - - - - - - - -", 7},
		{"v > 3", "true false - - - - - - - -", 6},
		{"v = '7'", "true false true false - - - - - -", 4},
		{"v IN (7, 8)", "true false - - - - - - - -", 6},
		{"v BETWEEN 1 AND 3", "false true - - - - - - - -", 6},
		{"NOT v", "- - - - false - - - - -", 7},
		{"v OR id < 2", "true true - - true - - - - -", 7},
		{"v IS NULL", "false false false false false false false false true true", 0},
		{"v IS DISTINCT FROM 7", "false true true true true true true true true true", 0},
		{"CASE WHEN v > 3 THEN 1 ELSE 0 END", "1 0 0 0 0 0 0 0 0 0", 6},
		{"v LIKE '7'", "- - true false - - - false - -", 5},
		{"upper(v)", `- - "7" "X" - - - "2024-01-01T01:00:00+01:00" - -`, 5},
		{"CAST(v AS INTEGER)", "7 3 7 - 1 - - - - -", 4},
		{"CAST(v AS TIMESTAMP) > '2000-01-01'", "false false - - - - - true - -", 5},
		{"date_trunc('year', v)", `"1970-01-01T00:00:00Z" "1970-01-01T00:00:00Z" - - - - - ` + newYear + " - -", 5},
		{"SELECT id AS c FROM t WHERE v <> 7", "1", 6},
		{"SELECT id AS c FROM t WHERE NOT v = 7", "1", 6},
		{"SELECT count(v) AS c FROM t", "8", 0},
		{"SELECT count(DISTINCT v) AS c FROM t", "8", 0},
		{"SELECT sum(v) AS c FROM t", "9.5", 6},
		{"SELECT avg(v) AS c FROM t", "4.75", 6},
		{"SELECT approx_quantile(v, 1) AS c FROM t", "7", 6},
		{"SELECT count(*) AS c FROM t GROUP BY v ORDER BY c DESC", "2 1 1 1 1 1 1 1 1", 0},
		{"SELECT id AS c FROM t ORDER BY v, id", "1 0 7 2 3 4 5 6 8 9", 6},
		{"SELECT max(v) AS c FROM t", "7", 6},
	} {
		text := c.statement
		if !strings.HasPrefix(text, "SELECT") {
			text = "SELECT " + text + " AS c FROM t"
		}
		lines, rows, err := mixedData().query(text, nil)
		testkit.Must(t, err)
		var values []string
		for _, line := range lines {
			values = append(values, strings.Replace(line[len(`{"c":`):len(line)-1], "null", "-", 1))
		}
		if got := strings.Join(values, " "); got != c.values {
			t.Errorf("%s gives %s, want %s", text, got, c.values)
		}
		var response struct {
			Stats struct{ Missing, Unusable map[string]int }
		}
		testkit.Must(t, json.Unmarshal(append(rows.AppendStats([]byte("{")), '}'), &response))
		stats, unusable := response.Stats, 0
		for _, n := range stats.Unusable {
			unusable += n
		}
		if unusable != c.unusable || len(stats.Missing) != 1 || stats.Missing["v"] != 1 {
			t.Errorf("%s counts %+v, want %d unusable values and one v missing", text, stats, c.unusable)
		}
		if warns := len(rows.Warnings) > 0; warns != (c.unusable > 0) {
			t.Errorf("%s has the warnings %q", text, rows.Warnings)
		}
	}
}
