package query_test

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/query/sql"
)

// withValues makes a batch of messages, whose v has these values.
func withValues(values string) iter.Seq[*query.Message] {
	return func(yield func(*query.Message) bool) {
		for i, v := range strings.Split(values, ";") {
			m := query.Message{Offset: uint64(i), TimeMs: 1710057600000}
			m.Value = fmt.Appendf(nil, `{"id":%d,"v":%s}`, i, v)
			if !yield(&m) {
				return
			}
		}
	}
}

// outcome is the rows and the warnings of a statement, or the rows and stats of a query in JSON, or else "error: …".
func outcome(request, values string) string {
	run := runStatement
	if request[0] == '"' {
		run = runJSON
	}
	got, err := run(request, values)
	if err != nil {
		return "error: " + err.Error()
	}
	return got
}

func runStatement(statement, values string) (string, error) {
	s, err := sql.Parse(statement, nil, 1710061200000)
	if err != nil {
		return "", err
	}
	p, err := s.Select.Compile(slices.Repeat([]query.Format{query.JSONFormat()}, len(s.Select.From)))
	if err != nil {
		return "", err
	}
	rows, err := p.Run(query.Limits{}, nil, withValues(values), withValues(values))
	if err != nil {
		return "", err
	}
	var text []byte
	for row := range rows.All() {
		text = append(text, row...)
	}
	return string(text) + "|" + strings.Join(rows.Warnings, "|"), nil
}

func runJSON(members, values string) (string, error) {
	r, err := query.ParseQuery([]byte(`{"source":{"topic":"t"},` + members + `}`))
	if err != nil {
		return "", err
	}
	q, err := r.Compile(query.JSONFormat())
	if err != nil {
		return "", err
	}
	found, err := q.Run(query.Limits{}, withValues(values))
	if err != nil {
		return "", err
	}
	return string(found.Fields.AppendMembers(found.AppendJSON(nil), "")), nil
}

// valueCase has the parts of its outcome, with … between them. It is all of it, unless it ends with that.
type valueCase struct{ request, values, want string }

func checkOutcomes(t *testing.T, cases []valueCase) {
	for _, c := range cases {
		got := outcome(c.request, c.values)
		parts := strings.Split(c.want, "…")
		rest, ok := strings.CutPrefix(got, parts[0])
		for _, part := range parts[1:] {
			var found bool
			_, rest, found = strings.Cut(rest, part)
			ok = ok && found
		}
		if !ok || (rest != "" && parts[len(parts)-1] != "") {
			t.Errorf("%s\nover %.200s\ngot  %s\nwant %s", c.request, c.values, got, c.want)
		}
	}
}

func repeated(values string, n int) string { return strings.Repeat(values+";", n) }

func TestTimesAreNotMisread(t *testing.T) {
	const (
		recent   = "SELECT id FROM t WHERE v > now() - INTERVAL '2 hours'"
		minutes  = "SELECT count(*) AS n FROM t GROUP BY TUMBLE(v, INTERVAL '1 minute')"
		days     = "SELECT count(*) AS n FROM t GROUP BY TUMBLE(v, INTERVAL '1 day')"
		declared = `SELECT v FROM t WITH (time_fields = '["v"]')`
		joined   = "SELECT l.id FROM t l JOIN t r ON l.id = r.id AND r.v BETWEEN l.v AND l.v + INTERVAL '1 second'"
		ms       = "1710057600000"
		window   = `"window":{"size_ms":60000,"ts_field":"v"},"aggregate":{"measures":[{"op":"count"}]}`
	)
	checkOutcomes(t, []valueCase{
		{recent, "1710057600;null", "error: no value of v is usable: 1710057600 …seconds…to_timestamp(v)…"},
		{recent, "1710057600.25", "error: …to_timestamp(v)…"},
		{recent, `"1710057600"`, "error: …to_timestamp(CAST(v AS BIGINT))…"},
		{recent, "1710057600000000", "error: …make_timestamp(v)…"},
		{recent, "1710057600000000000", "error: …make_timestamp_ns(v)…"},
		{recent, "19792", "error: …make_date(v)…"},
		{recent, "20240310", "error: …strptime(CAST(v AS VARCHAR), '%Y%m%d')…"},
		{recent, ms + ";1710057600;0", `{"id":0}|v has an unusable value in 1 row…to_timestamp(v)…`},
		{recent, repeated(ms+";1710057600", 11) + ms, "error: 11 of 23 values of v are unusable…"},
		{minutes, "1710057600", "error: …to_timestamp(v)…"},
		{minutes, ms + ";1710057600", `{"n":1}|skipped 1 message…to_timestamp(v)…`},
		{minutes, "20240310;20240311", "error: …strptime…"},
		{days, "19792", "error: …make_date(v)…"},
		{declared, "1710057600", "error: …to_timestamp(v)…"},
		{declared, ms + `;"15/03/2024"`, `…"v":null}|v has an unusable value in 1 row…"15/03/2024"…`},
		{joined, "1710057600", "error: …to_timestamp(l.v)…"},
		{"SELECT v::TIMESTAMP FROM t", "20240310", "error: …strptime…"},
		{"SELECT TRY_CAST(v AS TIMESTAMP) AS v FROM t", "1710057600", `{"v":null}|v has an unusable value…`},

		// Relative times may pass through the numbers of days and dates.
		{minutes, "0;19792;20240310;20240399", `{"n":2}{"n":2}|`},
		{joined, "19792;20240310", `{"id":0}{"id":1}|`},
		{"SELECT epoch_ms(v) AS v FROM t", "1710057600", `{"v":"1970-01-20T19:00:57.6Z"}|`},

		{"SELECT id FROM t WHERE _time > 2026-03-10", "1", "error: …2026-03-10 without quotes…"},
		{"SELECT id FROM t WHERE v < 10/03/2026", "1", "error: …without quotes…"},
		{"SELECT 2026 - 3 - 10 AS v FROM t", "1", `{"v":2013}|`},
		{"SELECT id FROM t WHERE _time > 1710057600", "1", "error: …to_timestamp(1710057600)…"},
		{"SELECT id FROM t WHERE date(v) IN (20240310)", "1", "error: …strptime…"},
		{"SELECT year(1710057600) FROM t", "1", "error: line 1, column 13: …to_timestamp…"},
		{"SELECT id FROM t WHERE v >= '2024-03-01'", `"15/03/2024"`, "error: …strptime(v, format)"},
		{"SELECT id FROM t WHERE v >= '01/03/2024'", `"15/02/2024"`, "error: …strptime(v, format)"},
		{"SELECT id FROM t WHERE v >= '2024-3-1'", `"2024-03-15"`, "error: …'2024-3-1' is not a time…"},
		{"SELECT id FROM t WHERE v::VARCHAR >= '2024-03'", `"2024-03-15"`, `{"id":0}|`},
		{"SELECT id FROM t WHERE v <> ''", `"2024-03-15";""`, `{"id":0}|`},
		{"SELECT max(v) FROM t", `"Mar 15, 2024";"Apr 1, 2024"`, "error: v would be ranked by its bytes…"},
		{"SELECT v FROM t GROUP BY v ORDER BY v", `"15.03.2024"`, "error: v would be ranked by its bytes…"},
		{"SELECT to_char(v, 'YYYY') FROM t", "1", "error: …strftime…"},

		{window, "1710057600", "error: …to_timestamp(v)…"},
		{window, ms + ";1710057600", `…"count":1}]…`},
		{`"filter":[{"field":"v","op":"lt","value":"2024-03-01"}]`, `"15/03/2024"`, "error: …strptime…"},
		{`"filter":[{"field":"v","op":"lt","value":"2024-03-01"}]`, `"15/03/2024";"2024-03-15"`, `"rows":[],…{"v":1}`},
		{`"filter":[{"field":"v","op":"gt","value":"2024-3-1"}]`, `"2024-03-15"`, "error: …'2024-3-1' is not a time…"},
		{`"filter":[{"field":"v","op":"gt","value":"2024-03-01"}]`, "1710057600", "error: …to_timestamp(v)…"},
		{`"filter":[{"field":"v","op":"eq","value":"08:00"}]`, `"08:00:00.000"`, `"rows":[{"id":0…`},
		{`"filter":[{"field":"v","op":"in","value":["08:00"]}]`, `"08:00:00.000"`, `"rows":[{"id":0…`},
	})
}

func TestTypesDoNotMix(t *testing.T) {
	const (
		extremes = "SELECT min(v) AS a, max(v) AS b, arg_min(id, v) AS c, arg_max(id, v) AS d FROM t"
		highest  = `"aggregate":{"measures":[{"op":"max","field":"v"}]}`
	)
	checkOutcomes(t, []valueCase{
		{extremes, `"N/A";7;true;9;[1]`, `{"a":7,"b":9,"c":1,"d":3}|v has an unusable value in 3 rows…"N/A"…`},
		{extremes, `"";"2024-03-10";"N/A"`, `{"a":"2024-03-10","b":"2024-03-10","c":1,"d":1}|…in 2 rows…`},
		{extremes, `[9];[10];[9,0];[-1]`, `{"a":[-1],"b":[10],"c":3,"d":1}|`},
		{extremes, `"9.5";"10.5"`, "error: v has numbers in quotes…CAST(v AS DOUBLE)…"},
		{extremes, `"01234";"98765"`, `{"a":"01234","b":"98765","c":0,"d":1}|`},
		{extremes, repeated(`1;"2"`, 11) + "1", "error: 11 of 23 values of v are unusable…"},
		{extremes, repeated(`"ann"`, 30) + "1", "error: 30 of 31 values of v are unusable…"},
		{extremes, repeated(`1;"N/A";"N/A"`, 11) + "2", `{"a":1,"b":2,"c":0,"d":33}|…in 22 rows…`},
		{
			"SELECT max(v) AS a, arg_max(id, v) AS b, sum(v) AS c FROM t GROUP BY id", `"N/A";1`,
			`{"a":null,"b":null,"c":null}{"a":1,"b":1,"c":1}|v has an unusable value in 1 row…`,
		},
		{"SELECT id FROM t ORDER BY v DESC", `"N/A";7;null;9`, `{"id":3}{"id":1}{"id":0}{"id":2}|…in 1 row…`},
		{"SELECT id FROM t ORDER BY v LIMIT 1", `false;7`, `{"id":1}|…in 1 row…`},
		{"SELECT id FROM t ORDER BY v", `"9";"10"`, "error: v has numbers in quotes…"},
		{"SELECT id FROM t ORDER BY CAST(v AS VARCHAR)", `"9";"10"`, `{"id":1}{"id":0}|`},
		{"SELECT max(v) AS v FROM t WHERE v <> 'N/A'", `"N/A";7`, `{"v":7}|`},
		{"SELECT max(v) AS v FROM t", `1e99999999999;7`, `{"v":7}|…in 1 row…infinite…`},

		{"SELECT sum(v) FROM t WHERE id > 0", `1;"2";null`, `error: no value of v is usable: "2" is text…`},
		{"SELECT id FROM t WHERE v > 80", `"90"`, `error: no value of v is usable: "90" is text…`},
		{"SELECT id * v FROM t", `true`, "error: no value of v is usable: true is not a number…"},
		{"SELECT id FROM t WHERE v LIKE 'a%'", `1`, "error: …CAST(v AS VARCHAR)"},
		{"SELECT id FROM t WHERE v", `"yes"`, "error: …CAST(v AS BOOLEAN)"},
		{"SELECT id FROM t WHERE v IN (1, 2)", `"1"`, "error: no value of v…"},
		{"SELECT CAST(v AS INTEGER) FROM t", `"x"`, "error: …TRY_CAST…"},
		{"SELECT TRY_CAST(v AS INTEGER) AS v FROM t", `"x"`, `{"v":null}|…`},
		{"SELECT sum(v) AS v FROM t", `null`, `{"v":null}|`},

		{"SELECT arg_min(v, _time) AS a, arg_max(v, _time) AS b FROM t", "20;50;90", `{"a":20,"b":90}|`},
		{
			"SELECT arg_max(v, _time) AS v FROM t GROUP BY HOP(id, '1 ms', '3 ms') LIMIT 1 OFFSET 2",
			"20;50;90", `{"v":90}|`,
		},
		{"SELECT v FROM t ORDER BY _time DESC LIMIT 2", "20;50;90", `{"v":90}{"v":50}|`},
		{"SELECT v FROM t ORDER BY _time LIMIT 1", "20;50;90", `{"v":20}|`},
		{"SELECT v FROM t ORDER BY _time DESC LIMIT 1 WITH TIES", "20;50", `{"v":20}{"v":50}|`},

		{"SELECT v[2] AS a, v[3] AS b FROM t", `{"1":1,"2":2,"3":3};[1,2,3]`, `{"a":2,"b":3}{"a":2,"b":3}|`},
		{"SELECT v[1][2].x AS a FROM t", `[{"1":{"x":1},"2":{"x":2}}];{"1":[0,{"x":3}]}`, `{"a":2}{"a":3}|`},
		{`SELECT w[2] AS a FROM t WITH (field_aliases = '{"w":["v"]}')`, `{"1":1,"2":2}`, `{"a":2}|`},
		{"SELECT v[2], v['1'] FROM t", `{}`, "error: …both numbers and digits in quotes…"},

		{highest, `"N/A";7;9`, `…"max_v":9}],"fields":{"v":3},"unusable":{"v":1}`},
		{highest, `"9";"10"`, "error: v has numbers in quotes…"},
		{`"aggregate":{"measures":[{"op":"sum","field":"v"}]}`, `"9"`, `error: no value of v is usable: "9"…`},
		{`"filter":[{"field":"v","op":"gt","value":5}]`, `"9"`, `error: no value of v is usable: "9"…`},
		{`"filter":[{"field":"v","op":"ne","value":"N/A"}]`, `9`, `"rows":[{"id":0,"v":9}],…"fields":{"v":1}`},
	})
}

func TestAPipelineSaysWhyValuesAreUnusable(t *testing.T) {
	op := topics{}.operator(t,
		"SELECT max(v) AS v, count(year(v)) AS n FROM t GROUP BY TUMBLE(_time, INTERVAL '1 day')")
	query.AsWindowed(op).Upgrade()
	for m := range withValues(`"N/A";1710057600`) {
		if err := op.Push(0, m, nil); err != nil {
			t.Fatal(err)
		}
	}
	warnings := strings.Join(op.(query.Warner).Warnings(), "|")
	if n := op.(query.Counted).Unusable()[0]["v"]; n != 2 || !strings.Contains(warnings, "to_timestamp(v)") {
		t.Errorf("%d are unusable, with the warnings %s", n, warnings)
	}
}
