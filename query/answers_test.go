package query

// Whole answers on the kinds of data that people have: times with zones, long numbers, dotted names, nested values.
//
// Each case names the parts of the answer that matter to it.

import (
	"slices"
	"strings"
	"testing"
)

const (
	zoned    = `{"t":"2024-01-01T01:30:00+02:00"};{"t":"2024-01-01T00:00:00.5Z"};{"t":"2023-12-31T23:00:00-07:00"}`
	longIDs  = `{"n":12345678901234567890123};{"n":12345678901234567890124}`
	countByN = `"aggregate":{"group_by":["n"],"measures":[{"op":"count"}]}`
)

var answers = []struct{ name, request, messages, want string }{ // lists are separated by semicolons
	{
		"times in filters", `"filter":[{"field":"t","op":"ge","value":"2024-01-01T00:00:00Z"}]`, zoned,
		`"rows":[{"t":"2024-01-01T00:00:00.5Z"},{"t":"2023-12-31T23:00:00-07:00"}]`,
	},
	{
		"times in lists", `"filter":[{"field":"t","op":"in","value":["x",1,"2024-01-01 06:00","2024-01-01T07:00+09"]}]`,
		zoned + `;{"t":"x"}`, `"rows":[{"t":"2023-12-31T23:00:00-07:00"},{"t":"x"}]`,
	},
	{
		"dates in other forms", `"filter":[{"field":"t","op":"lt","value":"2026-03-10"}]`,
		`{"t":"15/03/2026"};{"t":"never"};{"t":"2026-03-15"};{"t":"2026-03-15 08:00 CET"}`, `"unusable":{"t":2}`,
	},
	{
		"first and last time", `"aggregate":{"measures":[{"op":"min","field":"t"},{"op":"max","field":"t"}]}`, zoned,
		`"rows":[],;"min_t":"2024-01-01T01:30:00+02:00","max_t":"2023-12-31T23:00:00-07:00"`,
	},
	{
		"declared times", `{"source":{"topic":"t","decode":{"time_fields":["n"]}},` + countByN + `}`,
		`{"n":"2024-01-01"};{"n":1704067200000};{"n":"2024-01-01T02:00+02"};{"n":"soon"};{};{"n":-1}`,
		`{"n":"2024-01-01T00:00:00Z"},"count":3;{"n":null},"count":2;23:59:59.999Z;"fields":{"n":5},"unusable":{"n":1}`,
	},
	{
		"long numbers in rows",
		`"filter":[{"field":"n","op":"lt","value":12345678901234567890124}],"transform":{"left_fields":["n"]}`,
		longIDs, `"rows":[{"n":12345678901234567890123}]`,
	},
	{"long numbers in groups", countByN, longIDs, `890123},"count":1;890124},"count":1`},
	{
		"nothing to sum", `"aggregate":{"measures":[{"op":"sum","field":"amuont"},{"op":"sum","field":"amount"}]}`,
		`{"amount":"7"};{"amount":null};{"amount":2};{"amount":1,`,
		`"sum_amuont":null,"sum_amount":2;"fields":{"amuont":0,"amount":3},"unusable":{"amount":1}`,
	},
	{
		"dots in names", `"transform":{"left_fields":["a.b.c"]}`,
		`{"a.b.c":1};{"a":{"b.c":2}};{"a.b":{"c":3}};{"a":{"b":{"c":4}},"a.b.c":0};{"a":"x","a.b.c":5}`,
		`[{"a.b.c":1},{"a.b.c":2},{"a.b.c":3},{"a.b.c":4},{"a.b.c":5}]`,
	},
	{"dots in long names", `"transform":{"left_fields":["a.b.c.d.e.f.g"]}`, `{"a":{"b":{"c.d.e.f.g":7}}}`, `g":7}]`},
	{"escaped dots", `"transform":{"left_fields":["a.b","a\\.b"]}`, `{"a":{"b":1},"a.b":2}`, `[{"a.b":1,"a\\.b":2}]`},
	{
		"indexes", `"transform":{"left_fields":["i[0].sku","m[1][0]","[0]"]}`,
		`{"i":[{"sku":7}],"m":[0,[8]]};{"i[0]":{"sku":6}};[9]`, `{"i[0].sku":7,"m[1][0]":8,;{"i[0].sku":6,;"[0]":9}`,
	},
	{
		"indexes and aliases",
		`{"source":{"topic":"t","decode":{"field_aliases":{"i":["old.i"]}}},"transform":{"left_fields":["i[0]"]}}`,
		`{"old.i":[7]}`, `[{"i[0]":7}]`,
	},
	{
		"groups by value", countByN,
		`{"n":["a","b"]};{"n":[ "a", "\u0062" ]};{"n":["b","a"]};` +
			`{"n":{"y":[{ }],"x":1.0}};{"n":{"x":0, "y" : [{}],"x":1}}`,
		`{"n":["a","b"]},"count":2;{"n":["b","a"]},"count":1;{"n":{"x":1,"y":[{}]}},"count":2`,
	},
	{"no rows if so asked", `"transform":{"emit_rows":0}`, `{}`, `"rows":[]`},
}

func TestAnswers(t *testing.T) {
	for _, c := range answers {
		r := run1(t, c.request, stream(strings.Split(c.messages, ";")...))
		got := string(r.Fields.AppendMembers(r.AppendJSON(nil), ""))
		for want := range strings.SplitSeq(c.want, ";") {
			if !strings.Contains(got, want) {
				t.Errorf("%s: no %s in\n%s", c.name, want, got)
			}
		}
	}
}

func TestABadDeclaredTimeIsNotCalledMissing(t *testing.T) {
	r := run1(t, `{"source":{"topic":"t","decode":{"time_fields":["n"]}},"window":{"size_ms":10,"ts_field":"n"},`+
		countByN+`}`, stream(`{"n":"soon"}`, `{"n":1}`))
	if r.FirstSkipped.Reason != errNotATime.Error() {
		t.Error(r.FirstSkipped)
	}
}

func TestRowsWithoutMeasures(t *testing.T) {
	for source, want := range map[string]int{``: rowsDefault, `,"limit":1000`: 300} {
		r := run1(t, `{"source":{"topic":"t"`+source+`}}`, stream(slices.Repeat([]string{`{}`}, 300)...))
		if r.rowCount != want || r.Truncated != (want < 300) {
			t.Errorf("%q: %d rows, truncated %v", source, r.rowCount, r.Truncated)
		}
	}
}

func TestGroupsHaveKeysOfTheirOwn(t *testing.T) {
	for message, want := range map[string]string{
		`{"a":7,"b":"7"}`: `a=7|b="7"`, `{"a":"null"}`: `a="null"|b=null`, `{"a":[],"b":"[]"}`: `a=[]|b="[]"`,
		`{"a":"x|b=y","b":"z"}`: `a="x|b=y"|b=z`, `{"a":"x","b":"y|b=z"}`: `a=x|b="y|b=z"`,
	} {
		f := runContinuous(t, compiled(t, `"window":{"size_ms":10},`+strings.Replace(countByN, `"n"`, `"a","b"`, 1)))
		f.push(&Message{Value: []byte(message)})
		f.push(&Message{TimeMs: 10, Value: []byte(`{}`)})
		if got := string(f.rows[0].Key); got != want {
			t.Errorf("%s has the key %s, want %s", message, got, want)
		}
	}
}

func TestTypedValuesInFilters(t *testing.T) {
	for condition, v := range map[string]Value{
		`"gt","value":"9s"`: DurationValue(10, 5e8), `"in","value":["-0.50s"]`: DurationValue(0, -5e8),
		`"eq","value":"9999-12-31"`: TimeAt(253402214400, 0), `"lt","value":"1000-01-01"`: TimeAt(-62135596800, 0),
		`"eq","value":"1970-01-01T00:00:01"`: LocalTimeAt(1, 0), `"eq","value":19.99`: Float32Value(19.99),
		`"eq","value":0.10000000000000001`:           FloatValue(0.1),
		`"in","value":[3.5,"a",0.10000000000000001]`: FloatValue(0.1),
		`"eq","value":1.2345678901234568e18`:         FloatValue(1.2345678901234568e18),
		`"in","value":[0.5,7]`:                       FloatValue(7),
		`"gt","value":"2024-01-01"`:                  TimeAt(1<<63/1000, 0), `"lt","value":5`: TimeAt(-1<<63/1000, 0),
	} {
		q := compiled(t, `"filter":[{"field":"v","op":`+condition+`}]`)
		if !new(matcher).all(q.filter, []Value{v}) {
			t.Errorf("%s is not %s", v.AppendJSON(nil), condition)
		}
	}
}
