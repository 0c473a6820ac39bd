package query_test

import (
	"math"
	"slices"
	"testing"

	"ayder/query"
)

func TestTheAggregatesOfSQLInAQueryAndAPipeline(t *testing.T) {
	const statement = `SELECT count(DISTINCT n) d, arg_min(who, n) lo, arg_max(who, n) hi, approx_quantile(n, 0.5) mid,
		max(n) - min(n) spread FROM t GROUP BY HOP(_time, INTERVAL '2 seconds', INTERVAL '4 seconds')`
	all := topics{"t": {
		`{"who":"a","n":0.3}`, `{"who":"b","n":0.10}`, `{"who":"c","n":0.1}`, `{"n":0.4}`, `{"who":"e"}`,
	}}
	want := []string{
		`{"d":2,"lo":"b","hi":"a","mid":0.1,"spread":0.2}`,
		`{"d":3,"lo":"b","hi":"a","mid":0.1,"spread":0.3}`,
		`{"d":2,"lo":"c","hi":"c","mid":0.1,"spread":0.3}`,
		`{"d":0,"lo":null,"hi":null,"mid":null,"spread":null}`,
	}
	if _, rows := all.run(t, statement, query.Limits{}); !slices.Equal(rows, want) {
		t.Errorf("the query gives %s", rows)
	}
	var rows []string
	emit := func(r query.Row) { rows = append(rows, string(r.JSON)) }
	op := all.operator(t, statement)
	for m := range all.messages("t") {
		if err := op.Push(0, m, emit); err != nil {
			t.Fatal(err)
		}
		op = reload(t, op, all.operator(t, statement))
	}
	if err := query.AsWindowed(op).Advance(0, math.MaxInt64, emit); err != nil || !slices.Equal(rows, want) {
		t.Errorf("the pipeline gives %s: %v", rows, err)
	}
}
