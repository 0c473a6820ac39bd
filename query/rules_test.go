package query_test

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/query/sql"
	"ayder/test/testkit"
)

// oddMessages have what 0.8.0 has read in another way. They are one batch.
var oddMessages = []string{
	`{"ms":1,"s":1710057600,"v":70,"m":{"1":5,"2":6},"a":[9],"d":"15/03/2024","t":"08:00:00.000"}`,
	`{"ms":2,"s":1710057601,"v":"N/A","m":[7,8],"a":[10],"d":"2024-03-15","t":"9:00"}`,
	`{"ms":3,"s":1710057602000,"v":90,"m":{"1":1,"2":2},"a":[2],"d":"2024-01-01","t":"10:00"}`,
}

const bySecond = " FROM t GROUP BY TUMBLE(ms, INTERVAL '1 second')"

// changedRules are pipelines whose rows differ since 0.8.0. testdata/released-rules.txt has, in this order, the state
// that this release has saved after oddMessages, and its rows.
var changedRules = []struct{ definition, today string }{
	{"SELECT max(v) AS x, arg_max(ms, v) AS y" + bySecond, `{"x":90,"y":3}`},
	{"SELECT arg_max(ms, _time) AS x, arg_min(ms, _time) AS y" + bySecond, `{"x":3,"y":1}`},
	{"SELECT sum(m[2]) AS x" + bySecond, `{"x":16}`},
	{"SELECT max(a) AS x, max(t) AS y" + bySecond, `{"x":[10],"y":"10:00"}`},
	{"SELECT count_if(d < '2024-03-01') AS x, count_if(t = '08:00:00') AS y" + bySecond, `{"x":1,"y":1}`},
	{"SELECT count_if(v <> 'N/A') AS x, count_if(a > m) AS y" + bySecond, `{"x":2,"y":1}`},
	{
		"SELECT count(year(s)) AS x, count(s + INTERVAL 1 HOUR) AS y, count(s > _time) AS z" + bySecond,
		`{"x":1,"y":1,"z":1}`,
	},
	{"SELECT count(*) AS x FROM t GROUP BY TUMBLE(s, INTERVAL '1 minute')", `{"x":1}`},
	{`SELECT count(s) AS x FROM t WITH (time_fields = '["s"]') GROUP BY TUMBLE(ms, INTERVAL '1 second')`, `{"x":1}`},
	{"SELECT v" + bySecond + ", v ORDER BY v DESC LIMIT 1", `{"v":90}`},
	{
		"SELECT l.m[2] AS x FROM t l JOIN t r ON l.ms = r.ms AND r.s BETWEEN l.s AND l.s + INTERVAL '1 second'",
		`{"x":2}`,
	},
	{
		`{"source":{"topic":"t"},"filter":[{"field":"d","op":"lt","value":"2024-03-01"}],` +
			`"window":{"size_ms":1000,"ts_field":"ms"},"aggregate":{"measures":[{"op":"count"}]}}`, `"count":1}`,
	},
	{
		`{"source":{"topic":"t"},"window":{"size_ms":60000,"ts_field":"s"},` +
			`"aggregate":{"measures":[{"op":"max","field":"v"}]}}`, `"max_v":90}`,
	},
	// A new pipeline is refused for these constants, and one that exists keeps them.
	{
		"SELECT count(_time > 1710057600) AS x, count(ms > 2024-03-10) AS y, max(year(1710057600) + ms) AS z" +
			bySecond,
		`{"x":3,"y":3,"z":1973}`,
	},
}

func storedOperator(t *testing.T, definition string) query.Operator {
	if definition[0] == '{' {
		r, err := query.ParseQuery([]byte(definition))
		testkit.Must(t, err)
		q, err := r.Compile(query.JSONFormat())
		testkit.Must(t, err)
		op, err := q.Operator()
		testkit.Must(t, err)
		return op
	}
	s, err := sql.ParseStored("CREATE PIPELINE p INTO out AS "+definition, nil, 0)
	testkit.Must(t, err)
	p, err := s.Select.Compile(slices.Repeat([]query.Format{query.JSONFormat()}, len(s.Select.From)))
	testkit.Must(t, err)
	op, err := p.Operator(nil)
	testkit.Must(t, err)
	return op
}

// handover returns the operator that goes on from one.
type handover func(query.Operator) query.Operator

// replay returns the saved state after the messages, and all rows. between is called after each message.
func replay(t *testing.T, op query.Operator, isJoin bool, between handover) (state, rows string) {
	emit := func(r query.Row) { rows += string(r.JSON) }
	sources := 1
	if isJoin {
		sources = 2
	}
	for i, text := range oddMessages {
		for source := range sources {
			testkit.Must(t, op.Push(source, &query.Message{Offset: uint64(i), TimeMs: 5, Value: []byte(text)}, emit))
		}
		op = between(op)
	}
	for next, last := op.Save(), false; !last; {
		var piece []byte
		piece, last = next(nil, math.MaxInt)
		state += fmt.Sprintf("%x", piece)
	}
	for source := range sources {
		testkit.Must(t, query.AsWindowed(op).Advance(source, math.MaxInt64, emit))
	}
	return state, rows
}

func unchanged(op query.Operator) query.Operator { return op }

func TestStepsOfTheLastReleaseAreReplayedByItsRules(t *testing.T) {
	text, err := os.ReadFile("testdata/released-rules.txt")
	testkit.Must(t, err)
	released := strings.Split(string(text), "\n")[1:]
	for i, c := range changedRules {
		state, rows := replay(t, storedOperator(t, c.definition), strings.Contains(c.definition, "JOIN"), unchanged)
		if got := state + " " + rows; got != released[i] {
			t.Errorf("%s:\ngot  %s\nwant %s", c.definition, got, released[i])
		}
	}
}

func TestTodaysRulesOutliveSavesAndReplacements(t *testing.T) {
	for _, c := range changedRules {
		reload := func(old query.Operator) query.Operator {
			op := storedOperator(t, c.definition)
			for next, last := old.Save(), false; !last; {
				piece, _ := next(nil, math.MaxInt)
				var err error
				last, err = op.Load(piece)
				testkit.Must(t, err)
			}
			return op
		}
		adopt := func(old query.Operator) query.Operator {
			op := storedOperator(t, c.definition)
			op.Adopt(old)
			return op
		}
		for i, between := range []handover{unchanged, reload, adopt} {
			op := storedOperator(t, c.definition)
			if w := query.AsWindowed(op); !w.Upgrade() || w.Upgrade() {
				t.Errorf("%s is not switched exactly once", c.definition)
			}
			_, rows := replay(t, op, strings.Contains(c.definition, "JOIN"), between)
			if strings.Count(rows, "}{") > 0 || !strings.HasSuffix(rows, c.today) {
				t.Errorf("%s, in way %d: got %s, want %s", c.definition, i, rows, c.today)
			}
		}
	}
}

func TestAStoredPipelineKeepsItsTimesInQuotes(t *testing.T) {
	op := storedOperator(t, "SELECT count(_time > '1710057600') AS x"+bySecond)
	query.AsWindowed(op).Upgrade()
	if _, rows := replay(t, op, false, unchanged); rows != `{"x":3}` {
		t.Error(rows)
	}
}

func TestNumbersOfTheLastReleaseStayTimesInAReplay(t *testing.T) {
	_, rows := replay(t, storedOperator(t, "SELECT count(to_timestamp(s * 1000)) AS a, "+
		"count(ms + 19792 + INTERVAL '1 day') AS b, count(date_diff('hour', ms + 19792, DATE '2024-03-10')) AS c, "+
		"count(year(ms + 20240310080000)) AS d, count_if(date(ms) > '1969') AS e"+bySecond), false, unchanged)
	if rows != `{"a":2,"b":3,"c":3,"d":3,"e":3}` {
		t.Error(rows)
	}
}

func TestANumberReplacesTheTextThatAnOldStateHasAsItsMaximum(t *testing.T) {
	pushed := 0
	_, rows := replay(t, storedOperator(t, changedRules[0].definition), false, func(op query.Operator) query.Operator {
		pushed++
		if pushed == 2 {
			query.AsWindowed(op).Upgrade()
		}
		return op
	})
	if rows != changedRules[0].today {
		t.Error(rows)
	}
}
