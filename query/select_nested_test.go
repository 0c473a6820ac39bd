package query_test

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"ayder/query"
)

// outcome is the rows of a query and its warnings, or its error.
func (all topics) outcome(t *testing.T, statement string, l query.Limits) string {
	t.Helper()
	p, tables := all.compile(t, statement)
	found, err := p.Run(l, tables, all.messages(p.From[0].Topic))
	if err != nil {
		return "error: " + err.Error()
	}
	var parts []string
	for row := range found.All() {
		parts = append(parts, string(row))
	}
	return strings.TrimSpace(strings.Join(slices.Concat(parts, found.Warnings, []string{found.TruncatedBy}), " "))
}

func TestDirtyDataInListsAndJSON(t *testing.T) {
	all := topics{
		"t": {
			`{"j":"{\"n\":9}","s":"9","csv":"1,2","ok":true,"note":"2024-03-10"}`,
			`{"j":"{\"n\":10}","s":"10","csv":"3","ok":"yes","note":"call back"}`,
			`{"j":"{\"n\":11}","s":"11","ok":false,"note":"1 box"}`,
			`{"j":"oops","note":"at the door"}`, `{"note":"broken"}`, `{"note":"asap"}`,
		},
	}
	for statement, want := range map[string]string{
		`sum(j->'n') n FROM t`:                  `{"n":30} j->'n' has an unusable value in 1 row`,
		`sum(j->>'n'::int) n FROM t`:            `{"n":30}`,
		`sum(j->>'n') FROM t`:                   `error: no value of j->>'n' is usable: "9" is text, not a number`,
		`max(j->>'n') FROM t`:                   `error: j->>'n' has numbers in quotes`,
		`1 FROM t WHERE j->>'n' > 9`:            `error: no value of j->>'n' is usable: "9" is text, not a number`,
		`note->'a' FROM t`:                      `error: no value of note->'a' is usable: "2024-03-10" is no JSON`,
		`list_sum(split(csv, ',')) FROM t`:      `error: no value of list_sum(split(csv, ',')) is usable: "1" is an`,
		`median(s) FROM t`:                      `error: no value of s is usable: "9" is text, not a number`,
		`stddev(s) FROM t`:                      `error: no value of s is usable: "9" is text, not a number`,
		`list(1 ORDER BY s) FROM t`:             `error: s has numbers in quotes`,
		`first(s) FROM t GROUP BY j ORDER BY 1`: `error: first(s) has numbers in quotes`,
		`list(DISTINCT s) l FROM t`:             `{"l":["10","11","9",null]}`,
		`first(note ORDER BY note) n FROM t`:    `{"n":"1 box"}`,
		`bool_or(ok) b FROM t`:                  `{"b":true} ok has an unusable value in 1 row`,

		`list(j->'n' ORDER BY j->'n' DESC) FILTER (WHERE json_valid(j)) l FROM t`: `{"l":[11,10,9]}`,
		`first(s) a, last(s) b, any_value(s ORDER BY _time DESC) c FROM t`:        `{"a":"9","b":null,"c":"11"}`,
	} {
		if got := all.outcome(t, "SELECT "+statement, query.Limits{}); !strings.HasPrefix(got, want) {
			t.Errorf("%s\n got %s\nwant %s", statement, got, want)
		}
	}
}

// A query reads one partition after the other, and a pipeline takes them in turns.
func TestOrderOfValuesIsThatOfTimeAndPosition(t *testing.T) {
	const statement = `SELECT string_agg(value, '') s, first(value) f, last(value) l
		FROM t GROUP BY TUMBLE(_time, '1h')`
	messages := []query.Message{
		{Partition: 1, Offset: 0, TimeMs: 5, Value: []byte(`"c"`)},
		{Partition: 1, Offset: 1, TimeMs: 1, Value: []byte(`"z"`)},
		{Partition: 0, Offset: 7, TimeMs: 5, Value: []byte(`"y"`)},
		{Partition: 0, Offset: 8, TimeMs: 5, Value: []byte(`"x"`)},
	}
	var source iter.Seq[*query.Message] = func(yield func(*query.Message) bool) {
		for i := 0; i < len(messages) && yield(&messages[i]); i++ {
		}
	}
	p, _ := topics{}.compile(t, statement)
	for range 2 {
		found, err := p.Run(query.Limits{}, nil, source)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%s", slices.Collect(found.All())); got != `[{"s":"zyxc","f":"z","l":"c"}]` {
			t.Errorf("the rows are %s", got)
		}
		slices.Reverse(messages)
	}
}

func TestListsKeepToTheLimits(t *testing.T) {
	all := topics{
		"long": slices.Repeat([]string{`"` + strings.Repeat("a", 1<<20) + `"`}, 17),
		"many": slices.Repeat([]string{`7`}, 20_000),
		"deep": {`{"a":` + strings.Repeat("[", 9_999) + strings.Repeat("]", 9_999) + `}`},
	}
	small := query.Limits{StateBytes: 64 << 10, Whole: true}
	for _, c := range []struct {
		statement, want string
		limits          query.Limits
	}{
		{"len(list(value)) FROM long", "error: list(value) is too large: its result can have at most", query.Limits{}},
		{"len(string_agg(value)) FROM long", "error: string_agg(value) is too large", query.Limits{}},
		{"len(list([a])) FROM deep", "error: list([a]) is too large", query.Limits{}},
		{"list(value) FROM many", "memory", small},
		{"median(value) FROM many", "memory", small},
		{"list(DISTINCT value) l, stddev(value) s FROM many", `{"l":[7],"s":0}`, small},
		{"first(value) f, last(value) l FROM many", `{"f":7,"l":7}`, query.Limits{StateBytes: 512 << 10}},
	} {
		if got := all.outcome(t, "SELECT "+c.statement, c.limits); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s\n got %.200s\nwant %s", c.statement, got, c.want)
		}
	}
}
