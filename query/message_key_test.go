package query_test

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/query/querytest"
	"ayder/query/schema"
	"ayder/query/sql"
)

// Keys after Confluent's header, of the schemas in keySchema.
const (
	avroLong7   = "\x00\x00\x00\x00\x01\x0e"
	avroRecord7 = "\x00\x00\x00\x00\x02\x0e"
	protobuf7   = "\x00\x00\x00\x00\x03\x00\x08\x07"
	long7       = "\x00\x00\x00\x00\x00\x00\x00\x07"
	wrapped7    = `{"schema":{"type":"struct","fields":[{"type":"int32","field":"id"}]},"payload":{"id":7}}`
)

func keySchema(id uint32) (schema.Schema, bool) {
	s, ok := map[uint32]schema.Schema{
		1: {Type: schema.Avro, Text: []byte(`"long"`)},
		2: {Type: schema.Avro, Text: []byte(`{"type":"record","name":"K","fields":[{"name":"id","type":"int"}]}`)},
		3: {Type: schema.Proto, Text: []byte(`syntax = "proto3"; message K { int64 id = 1; }`)},
	}[id]
	s.ID = id
	return s, ok
}

// keyed yields keys and values in turn. An empty value is a tombstone.
func keyed(keysAndValues ...string) iter.Seq[*query.Message] {
	return func(yield func(*query.Message) bool) {
		for i, m := range slices.Collect(slices.Chunk(keysAndValues, 2)) {
			key, value := []byte(m[0]), []byte(m[1])
			if !yield(&query.Message{Offset: uint64(i), HasKey: true, Key: key, Value: value, Tombstone: m[1] == ""}) {
				return
			}
		}
	}
}

// compileKeyed fills each table with the same messages.
func compileKeyed(t *testing.T, text string, table iter.Seq[*query.Message]) (*query.Program, []*query.LookupTable) {
	t.Helper()
	s, err := sql.Parse(text, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var formats []query.Format
	for _, table := range s.Select.Tables() {
		keys := schema.DetectKeys(keySchema)
		if k := table.Keys; k != nil && k.Type != query.KeysAsText && k.Type != query.KeysAsInteger {
			if keys, err = schema.Compile(k, keySchema); err != nil {
				t.Fatal(err)
			}
		}
		formats = append(formats, query.KeyedFormat{Format: query.JSONFormat(), Keys: keys})
	}
	p, err := s.Select.Compile(formats)
	if err != nil {
		t.Fatal(err)
	}
	tables := p.NewTables()
	for i, into := range tables {
		i += len(p.Streams())
		declared, keys := p.Tables()[i].Keys, formats[i].(query.KeyedFormat).Keys
		if declared != nil && declared.Type == query.KeysAsText { // as on a server
			declared = nil
		}
		into.Open(querytest.NewTable(declared, keys, table), 0)
	}
	return p, tables
}

// runKeyed gives the rows, the stats and the warnings, or else the error.
func runKeyed(t *testing.T, text string, stream, table iter.Seq[*query.Message]) string {
	t.Helper()
	p, tables := compileKeyed(t, text, table)
	found, err := p.Run(query.Limits{}, tables, stream, stream)
	if err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprintf("%s %s %q", slices.Collect(found.All()), found.AppendStats(nil), found.Warnings)
}

func TestKeysAreDecodedAndTextStaysText(t *testing.T) {
	for _, c := range []struct{ key, options, whole, id string }{
		{`7`, ``, `"7"`, `null`},
		{`007`, ``, `"007"`, `null`},
		{`{no json}`, ``, `"{no json}"`, `null`},
		{`"7"`, ``, `"7"`, `null`},
		{`{"id":7}`, ``, `{"id":7}`, `7`},
		{wrapped7, ``, `{"id":7}`, `7`},
		{`{"schema":"a","payload":1}`, ``, `{"schema":"a","payload":1}`, `null`},
		{avroLong7, ``, `7`, `null`},
		{avroRecord7, ``, `{"id":7}`, `7`},
		{protobuf7, ``, `{"id":7}`, `7`},
		{long7, ``, `"AAAAAAAAAAc="`, `null`},
		{"\x00\x00\x00\x00\x00123", ``, `"AAAAAAAxMjM="`, `null`},
		{long7, `key_format = 'integer'`, `7`, `null`},
		{"\xff\xff\xff\xfe", `key_format = 'integer'`, `-2`, `null`},
		{`seven`, `key_format = 'integer'`, `"seven"`, `null`},
		{`7`, `key_format = 'json'`, `7`, `null`},
		{wrapped7, `key_format = 'json'`, `{"id":7}`, `7`},
		{`{"id":7}`, `key_format = 'text'`, `"{\"id\":7}"`, `null`},
		{"\x0e", `key_format = 'avro', key_schema_id = 2`, `{"id":7}`, `7`},
	} {
		from := "t"
		if c.options != "" {
			from += " WITH (" + c.options + ")"
		}
		for columns, want := range map[string]string{
			"_key AS k":          `[{"k":` + c.whole + `}]`,
			"_key AS k, _key.id": `[{"k":` + c.whole + `,"id":` + c.id + `}]`,
		} {
			got := runKeyed(t, "SELECT "+columns+" FROM "+from, keyed(c.key, "{}"), nil)
			if !strings.HasPrefix(got, want) {
				t.Errorf("%q %s: got %s, want %s", c.key, c.options, got, want)
			}
		}
	}
}

func TestASubscriptOfAKeyIsThatOfAValue(t *testing.T) {
	got := runKeyed(t, "SELECT _key[1] AS k FROM t", keyed(`[5,6]`, "{}", `{"0":7,"1":8}`, "{}"), nil)
	if !strings.HasPrefix(got, `[{"k":5} {"k":8}]`) {
		t.Error(got)
	}
}

func TestAKeyThatIsAnObjectStillServesAsText(t *testing.T) {
	for _, text := range []string{
		`SELECT v FROM t WHERE _key LIKE '{"id":%' AND _key = '{"id":7}' AND regexp_extract(_key, '\d') = '7'`,
		`SELECT t.v FROM t JOIN TABLE l ON l._key = '{"id":' || t.v || '}' WHERE l._key LIKE '%7%'`,
		`SELECT a.v FROM t a JOIN t b ON a._key = b._key AND b._time BETWEEN a._time AND a._time + INTERVAL '1s'
			WHERE a._key || b._key LIKE '%7%' AND strpos(a._key, b._key) = 1`,
	} {
		messages := keyed(`{"id":7}`, `{"v":7}`)
		if got := runKeyed(t, text, messages, messages); !strings.HasPrefix(got, `[{"v":7}]`) {
			t.Errorf("%s: %s", text, got)
		}
	}
}

func TestALookupMatchesDecodedKeys(t *testing.T) {
	check := func(on, key, value string, matches bool) {
		t.Helper()
		got := runKeyed(t, "SELECT l.v FROM t LEFT JOIN TABLE "+on, keyed(avroRecord7, value), keyed(key, `{"v":1}`))
		if strings.HasPrefix(got, `[{"v":1}]`) != matches {
			t.Errorf("%s, %q, %s: %s", on, key, value, got)
		}
	}
	for _, key := range []string{`7`, `"7"`, `{"id":7}`, `{"id": 7.0}`, wrapped7, avroLong7, avroRecord7, protobuf7} {
		for value, matches := range map[string]bool{`7`: true, `7.0`: true, `"7"`: true, `"007"`: false, `8`: false} {
			check("l ON l._key = t.x", key, `{"x":`+value+`}`, matches)
		}
		check("l ON l._key = t._key", key, `{}`, true)
		check("l ON l._key = CAST(t.x AS DOUBLE)", key, `{"x":7}`, true)
	}
	check("l ON l._key = t.x", `007`, `{"x":7}`, false)
	check("l ON l._key = t.x", `007`, `{"x":"007"}`, true)
	check("l ON l._key = t.x", `1.50`, `{"x":1.50}`, true)
	check("l ON l._key = t.x", `1.10`, `{"x":1.1}`, false)
	check("l ON l._key = t.x", `{"id":9007199254740993}`, `{"x":9007199254740992}`, false)
	check("l ON l._key.id = t.x", wrapped7, `{"x":7}`, true)
	check("l ON l._key.other = t.x", wrapped7, `{"x":7}`, false)
	check("l ON l._key.a = t.x AND t.y = l._key.b", `{"b":"z", "a":7}`, `{"x":7.0,"y":"z"}`, true)
	check("l ON l._key.a = t.x AND t.y = l._key.b", `{"b":"z", "a":7}`, `{"x":7,"y":"y"}`, false)
	check("l ON l._key = t.x", `{"b":"z", "a":7}`, `{"x":{"a":7,"b":"z"}}`, true)
	check("l WITH (key_format = 'integer') ON l._key = t.x", long7, `{"x":7}`, true)
	check("l WITH (key_format = 'text') ON l._key = t.x", `"7"`, `{"x":7}`, false)
	check("l WITH (key_format = 'text') ON l._key = t.x", `"7"`, `{"x":"\"7\""}`, true)
}

func TestALookupCountsItsMissesAndSaysIfItNeverMatches(t *testing.T) {
	const never = "the lookup in l has never matched: the table has keys such as "
	for _, c := range []struct {
		table []string
		want  []string
	}{
		{nil, []string{`"missed":{"l":3}`, `} []`}},
		{[]string{`2`, `{}`}, []string{`"missed":{"l":2}`, `} []`}},
		{
			[]string{`{"id":2}`, `{}`, wrapped7, `{}`, wrapped7, ``, `{"id":2}`, ``},
			[]string{`"missed":{"l":3}`, `} []`},
		},
		{[]string{`c-1`, `{}`}, []string{`"missed":{"l":3}`, never + "'c-1', and it has looked for '1'"}},
		{[]string{long7, `{}`}, []string{"error: " + never + "the bytes 0000000000000007", "key_format = 'integer'"}},
		{[]string{`{"a":1,"b":2}`, `{}`}, []string{"error: " + never + `'{"a":1,"b":2}'`, "l._key.a"}},
		{[]string{long7, `{}`, `9`, `{}`}, []string{`"missed":{"l":3}`, never}},
	} {
		stream := keyed("", `{"x":1}`, "", `{"x":2}`, "", `{}`)
		got := runKeyed(t, "SELECT x FROM t JOIN TABLE l ON l._key = x", stream, keyed(c.table...))
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%q: got %s, want %s", c.table, got, want)
			}
		}
	}
}

func TestATombstoneIsInNoRowAndIsNotSkipped(t *testing.T) {
	for text, want := range map[string]string{
		"SELECT count(*) AS n FROM t": `[{"n":1}] "stats":{"scanned":2,"matched":1,"skipped":0,"tombstones":1,`,
		`SELECT a.v FROM t a LEFT JOIN t b ON a.v = b.v AND b._time BETWEEN a._time AND a._time + INTERVAL '1s'`: `[` +
			`{"v":1}] "stats":{"scanned":4,"matched":1,"skipped":0,"tombstones":2,`,
	} {
		got := runKeyed(t, text, keyed("k", `{"v":1}`, "k", ""), nil)
		if !strings.HasPrefix(got, want) || !strings.HasSuffix(got, "[]") {
			t.Errorf("%s: %s", text, got)
		}
	}
}

func TestDecodingKeysAllocatesNothingForAMessage(t *testing.T) {
	const text = "CREATE PIPELINE p INTO out AS SELECT _key, _key.id, l.v FROM t JOIN TABLE l ON l._key = t._key"
	p, tables := compileKeyed(t, text, keyed(wrapped7, `{"v":1}`))
	op, err := p.Operator(tables)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{`7`, wrapped7, avroRecord7} {
		m, rows := &query.Message{HasKey: true, Key: []byte(key), Value: []byte("{}")}, 0
		emit := func(query.Row) { rows++ }
		if n := testing.AllocsPerRun(10, func() { err = op.Push(0, m, emit) }); n > 0 || rows != 11 || err != nil {
			t.Errorf("%q: %v allocations, %d rows, %v", key, n, rows, err)
		}
	}
}
