package query_test

import (
	"fmt"
	"strings"
	"testing"

	"ayder/query"
)

func TestAPipelineCountsUnusableRanksInEachGroup(t *testing.T) {
	const window = " FROM t GROUP BY id % 2, TUMBLE(_time, INTERVAL '1 day')"
	statement := func(text string) func() query.Operator {
		return func() query.Operator { return topics{}.operator(t, text+window) }
	}
	inJSON := func() query.Operator {
		r, err := query.ParseQuery([]byte(`{"source":{"topic":"t"},"window":{"size_ms":60000},` +
			`"aggregate":{"group_by":["k"],"measures":[{"op":"min","field":"v"},{"op":"max","field":"v"}]}}`))
		if err != nil {
			t.Fatal(err)
		}
		q, err := r.Compile(query.JSONFormat())
		if err != nil {
			t.Fatal(err)
		}
		op, err := q.Operator()
		if err != nil {
			t.Fatal(err)
		}
		return op
	}
	for name, create := range map[string]func() query.Operator{
		"max": statement("SELECT min(v), max(v)"), "arg_max": statement("SELECT arg_max(id, v)"), "JSON": inJSON,
	} {
		for values, want := range map[string]int{ // for two groups in turn
			repeated(`21.5;"open"`, 150) + "1":                0,
			repeated(`"2024-03-10";"open"`, 150) + "null":     0,
			`1;"open";"N/A";"shut";"N/A";true;2`:              3,
			`"N/A";"2024-03-10";1;"soon";2;"2024-03-11 8:00"`: 2,
		} {
			messages := strings.Split(values, ";")
			for _, restartAt := range []int{1, 2, 4, len(messages)} {
				var watch query.InputWatch
				op := create()
				query.AsWindowed(op).Upgrade()
				watch.Follow(op)
				for i, v := range messages {
					if i == restartAt { // the cells stay, and what the operator has counted does not
						next := create()
						next.Adopt(op)
						op = next
						watch.Follow(op)
					}
					m := query.Message{Value: fmt.Appendf(nil, `{"id":%d,"k":%d,"v":%s}`, i, i%2, v)}
					if err := op.Push(0, &m, nil); err != nil {
						t.Fatal(err)
					}
				}
				if r := watch.Report(); r.Unusable[0]["v"] != want || r.Changes != nil {
					t.Errorf("%s over %.60s, anew at %d: %+v, want %d unusable", name, values, restartAt, r, want)
				}
			}
		}
	}
}
