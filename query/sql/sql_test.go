package sql

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"ayder/query"
)

func showSources(s *query.Select) string {
	var o outline
	for _, t := range s.Tables() {
		o.add(t.Topic != "", "topic %s", t.Topic)
		o.add(t.Pattern != "", "pattern %s", t.Pattern)
		number(&o, "from", t.FromTsMs)
		number(&o, "to", t.ToTsMs)
		number(&o, "lateness", t.AllowedLatenessMs)
		number(&o, "partition", t.Partition)
		number(&o, "offset", t.Offset)
		o.add(t.LeastOffset > 0, "least offset %d", t.LeastOffset)
		number(&o, "to offset", t.ToOffset)
		o.add(t.Start != "", "start %s", t.Start)
	}
	return strings.Join(o, "; ")
}

func TestConditionsNarrowSources(t *testing.T) {
	const near = "ON a.k = b.k AND a._time BETWEEN b._time AND b._time + INTERVAL 1 SECOND"
	checkTable(t, `
		SELECT x FROM t WHERE _time >= 5000 AND x > 1 AND 9000 > _time ==> topic t; from 5000; to 9000

		SELECT x FROM "t.*" WHERE _time > 5000 AND _time <= 9000 AND _time > 10 ==> pattern t.*; from 5001; to 9001

		SELECT x FROM t WHERE _time BETWEEN '1970-01-01 00:00:01.0005' AND TIMESTAMP '1970-01-01 00:00:02.0005'
		==> topic t; from 1001; to 2001

		SELECT x FROM t WHERE _time < '1970-01-01 00:00:02.0005' ==> topic t; to 2001

		SELECT x FROM t WHERE _time = 7 ==> topic t; from 7; to 8

		SELECT x FROM t WHERE _time > now() - INTERVAL 1 HOUR ==> topic t; from 1699996400001

		SELECT x FROM t WHERE _time > 9 AND _time < 5 ==> topic t; from 10; to 10

		SELECT x FROM t WHERE _time BETWEEN '1960-01-01' AND '1961-01-01' ==> topic t; to 0

		SELECT x FROM t WHERE (_time > 9 OR x) AND NOT _time < 5 AND _time <> 7 AND _time > x AND _time < NULL
		==> topic t

		SELECT x FROM t WITH (allowed_lateness = '1 hour') WHERE _time < 5 ==> topic t; to 5; lateness 3600000

		SELECT x FROM t WHERE _partition = 2 AND _offset BETWEEN 10 AND 19
		==> topic t; partition 2; least offset 10; to offset 20

		SELECT x FROM t WHERE _partition > 1 AND _offset <= 9223372036854775807 AND _offset > 1.5 ==> topic t

		SELECT x FROM "*" WHERE _partition = 2 AND _offset BETWEEN 10 AND 19 ==> pattern *; least offset 10

		SELECT x FROM t JOIN TABLE l ON l._key = x AND l._time > 5 WHERE l._time < 9 ==> topic t; topic l

		SELECT 1 FROM a JOIN b `+near+` WHERE a._time BETWEEN 5000 AND 6000
		==> topic a; from 5000; to 6001; topic b; from 4000; to 7001

		SELECT 1 FROM a LEFT JOIN b `+near+` AND a._time > 7000 AND b._time < 9000 ==> topic a; topic b; to 9000

		SELECT 1 FROM a FULL JOIN b `+near+` AND a._time < 7000 WHERE b._time >= 5000 ==> topic a; topic b; from 5000

		SELECT 1 FROM a JOIN b ON a.k = b.k AND a.t BETWEEN b.t AND b.t + INTERVAL 1 SECOND WHERE a._time >= 5000
		==> topic a; from 5000; topic b

		CREATE PIPELINE p INTO q WITH (start = 'earliest') AS SELECT x FROM t WHERE _time >= 5 ==> topic t; from 5

		CREATE PIPELINE p INTO q WITH (start = 'latest') AS SELECT x FROM t JOIN TABLE l ON l._key = x WHERE _time >= 5
		==> topic t; start latest; topic l`,
		func(text string) (string, error) {
			s, err := parse(text)
			if err != nil {
				return "", err
			}
			return showSources(s.Select), compiles(s)
		})
}

func TestTableOptions(t *testing.T) {
	s := mustParse(t, `SELECT a FROM t x WITH (FORMAT = 'Protobuf', encoding = 'confluent', schema = $1,
		'descriptor_set' = 'AA==', schema_id = 7, message = 'shop.Order', apply_defaults = false,
		field_aliases = '{"a": ["b"]}', time_fields = '["at"]')`, `"message Order {}"`)
	want := query.Decode{
		Type: "proto", Encoding: "confluent", SchemaText: "message Order {}", DescriptorSetB64: "AA==",
		SchemaID: new(uint32(7)), Message: "shop.Order", ApplyDefaults: new(false),
		FieldAliases: map[string][]string{"a": {"b"}}, TimeFields: []string{"at"},
	}
	table := s.Select.From[0]
	if !reflect.DeepEqual(table.Decode, &want) || table.Name != "x" || table.At != 14 || table.Limit == nil {
		t.Errorf("got %+v with %+v", table, table.Decode)
	}
	for field, value := range reflect.ValueOf(want).Fields() {
		if value.IsZero() {
			t.Errorf("no option sets Decode.%s", field.Name)
		}
	}
	if plain := mustParse(t, "SELECT a FROM t").Select.From[0]; plain.Decode != nil || !plain.ExactRange {
		t.Errorf("got %+v", plain)
	}
}

func TestPipelineStatements(t *testing.T) {
	s := mustParse(t, `create or replace pipeline "too-hot" into alerts.eu with (allowed_lateness = INTERVAL 5 SECONDS,
		idle_timeout = '1 minute', max_ahead = $1, dead_letter_topic = 'dead', into_partition = 2,
		open_windows = 'discard') as SELECT count(*) FROM t GROUP BY TUMBLE(_time, '1 hour')`, `"2 seconds"`)
	want := Statement{
		Kind: CreatePipeline, Select: s.Select, Pipeline: "too-hot", Into: "alerts.eu", DeadLetterTopic: "dead",
		IntoPartition: 2, NamesPartition: true, Replace: true, DiscardWindows: true, PipelineAt: 27, IntoAt: 42,
	}
	times := query.TimeOptions{IdleTimeoutMs: new(int64(60_000)), MaxAheadMs: new(int64(2000))}
	if *s != want || s.Select.AllowedLatenessMs != 5000 || !reflect.DeepEqual(s.Select.TimeOptions, times) {
		t.Errorf("got %+v with %+v", s, s.Select)
	}
	if s := mustParse(t, "DROP PIPELINE p;"); *s != (Statement{Kind: DropPipeline, Pipeline: "p", PipelineAt: 14}) {
		t.Errorf("got %+v", s)
	}
}

func TestParametersAreValues(t *testing.T) {
	s := mustParse(t, `SELECT a[$7] AS a FROM t WHERE b IN ($1, $2, $3, $4, $1) AND c LIKE $1 || '%'
		AND at > now() - INTERVAL $5 - $5::interval - INTERVAL $7 SECONDS LIMIT $6 OFFSET $7`,
		`"'; DROP PIPELINE p --"`, ` 19.99 `, `null`, `true`, `"10 seconds"`, `5`, `2`)
	const want = "a=a.1; where and(in(b ''; DROP PIPELINE p --' 19.99 null true ''; DROP PIPELINE p --') " +
		"like(c ''; DROP PIPELINE p --%') >(at '2023-11-14T22:12:58Z')); limit 5; offset 2"
	if got := showPlan(s.Select); got != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
	for param, want := range map[string]query.Kind{
		"7": query.Int, "18446744073709551615": query.Uint, "0.1": query.Decimal, "1e3": query.Float,
	} {
		if got := mustParse(t, "SELECT $1 FROM t", param).Select.Columns[0].Expr.Value.Kind(); got != want {
			t.Errorf("%s has kind %d, want %d", param, got, want)
		}
	}
	for _, c := range [][]string{
		{"column 1: the parameter $1 is given, but", "SELECT $2 FROM t", "1", "2"},
		{"column 1: the parameter $1 is given, but", "DROP PIPELINE p", "1"},
		{"column 12: there is no value for $2", "SELECT $1, $2 FROM t", "1"},
		{"column 8: the value of $1 must be a string, a number", "SELECT $1 FROM t", "[1]"},
		{"column 8: the value of $1 is not JSON", "SELECT $1 FROM t", ""},
		{"column 8: the value of $1 is a number that is too large", "SELECT $1 FROM t", "1e999"},
		{"column 26: a parameter is a value", "SELECT a FROM t ORDER BY $1", "1"},
		{"column 8: this interval needs a unit", "SELECT INTERVAL $1 FROM t", "5"},
		{"column 23: LIMIT must be a whole number", "SELECT a FROM t LIMIT $1", "1.5"},
	} {
		if e := mustFail(t, c[1], c[2:]...); !strings.Contains(e.Error(), c[0]) {
			t.Errorf("%s\n got %v\nwant %s", c[1], e, c[0])
		}
	}
}

func TestPlanKeepsNothingOfParameters(t *testing.T) {
	params := []json.RawMessage{[]byte(`"text"`), []byte("1.25")}
	s, err := Parse("SELECT $1 a, $2 b FROM t", params, 0)
	if err != nil {
		t.Fatal(err)
	}
	clear(params[0])
	clear(params[1])
	if got := showPlan(s.Select); got != "a='text'; b=1.25" {
		t.Error(got)
	}
}

func TestTables(t *testing.T) {
	got := Tables(`CREATE PIPELINE p INTO q AS SELECT $1 FROM "a.*" a JOIN b ON x JOIN TABLE c.d ON y`)
	if !slices.Equal(got, []string{"a.*", "b", "c.d"}) {
		t.Error(got)
	}
	if Tables("SELECT a FROM t WHERE") != nil || Tables("DROP PIPELINE p") != nil {
		t.Error("tables of a statement that has none")
	}
}

func TestSame(t *testing.T) {
	const text = "CREATE PIPELINE p INTO q AS SELECT a + 1 FROM t WHERE b = 'x y'"
	for change, want := range map[[2]string]bool{
		{"CREATE", "CREATE OR REPLACE"}: true,
		{"b = 'x y'", "b='x y'; -- y"}:  true,
		{"a + 1", "a+1"}:                false, // the column's name
		{"x y", "x  y"}:                 false,
		{"b =", "B ="}:                  false,
		{"'x y'", `"x y"`}:              false,
		{"'x y'", "'x y"}:               false,
	} {
		if other := strings.Replace(text, change[0], change[1], 1); Same(text, other) != want {
			t.Errorf("%s: want %v", other, want)
		}
	}
}
