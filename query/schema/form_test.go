package schema

import (
	"encoding/json"
	"os"
	"slices"
	"testing"

	"ayder/test/testkit"
)

func same(a, b Schema) bool {
	x, y := FormOf(a), FormOf(b)
	return x.Digest == y.Digest && slices.Equal(x.Numbering, y.Numbering)
}

// Each row has spellings of one schema, and no two rows are the same schema.
func TestForms(t *testing.T) {
	testkit.Slow(t)
	field := func(rest string) string {
		return `{"type":"record","name":"n.R","fields":[{"name":"a","type":` + rest + `}]}`
	}
	enum := func(rest string) string { return field(`{"type":"enum","name":"E","symbols":["A","B"]` + rest + `}`) }
	const decimal, meta = `{"type":"bytes","logicalType":"decimal","precision":4`, `import "confluent/meta.proto"; `
	const p3, doc = `syntax = "proto3"; `, "(confluent.file_meta)"
	for kind, rows := range map[string][][]string{
		Avro: {
			{
				field(`"long"`), field(`{"type":"long","doc":"x"}`), field(`"long","aliases":[],"doc":null`),
				field(`"long","order":"ascending","doc":""`), field(`{"type":"long","name":"x","size":1}`),
			},
			{field(`"long","doc":"x"`)},
			{field(`"long","order":"descending"`), field(`"long","order":"DESCENDING"`)},
			{field(`"long","aliases":["b","c"]`), field(`"long","aliases":["c","b","c"]`)},
			{field(`{"type":"long","logicalType":"timestamp-millis"}`)},
			{field(`"long","default":9007199254740992`)},
			{field(`"long","default":9007199254740993`)},
			{
				field(`"double","default":0.0001`), field(`"double","default":1.0E-4`),
				field(`"double","default":"1e-4"`),
			},
			{field(`"double","default":100`), field(`"double","default":1e2`), field(`"double","default":100.0`)},
			{field(`"double","default":0.1`), field(`"double","default":0.10000000000000001`)},
			{field(`"double","default":-0.1`)},
			{field(`"double","default":NaN`), field(`"double","default":"NaN"`)},
			{field(`"string","default":"1"`)},
			{field(`"string","default":"1.0"`)},
			{field(`["null","R"]`), field(`["null",{"type":"n.R","doc":"x"}]`)},
			{field(`["R","null"]`)},
			{
				field(`{"type":"map","values":"int"}`),
				field(`{"type":"map","doc":"x","values":{"type":"int","doc":"x"}}`),
			},
			{field(decimal + `}`), field(decimal + `,"scale":0}`)},
			{field(decimal + `,"scale":1}`)},
			{field(decimal + `,"scale":1.0}`)},
			{field(decimal + `.0}`)},
			{field(`"long","default":1000`)},
			{field(`"long","default":1e3`), field(`"long","default":1000.0`)},
			{field(`[{"type":"int","logicalType":"date"},"null"],"default":1`)},
			{field(`[{"type":"int","logicalType":"date"},"null"],"default":1.0`)},
			{enum(``), enum(`,"aliases":[]`)},
			{enum(`,"aliases":["F"]`), enum(`,"aliases":["n.F"]`)},
			{enum(`,"aliases":["m.F"]`)},
			{enum(`,"default":"A"`)},
		},
		JSON: {
			{
				`{"minimum":0.0000001,"maximum":1000}`, `{"maximum":1E+3,"minimum":1e-07}`,
				`{"maximum":1000.0,"minimum":1E-7}`,
			},
			{`{"minimum":0.1}`},
			{`{"minimum":0.10000000000000001}`},
			{`{"minimum":0}`, `{"minimum":-0.0}`},
			{`{"enum":[1,2]}`},
			{`{"enum":["1",2]}`},
		},
		Proto: {
			{
				p3 + `message M { oneof p { bool x = 2; } oneof o { bool z = 4; bool y = 3; } optional bool a = 1; }`,
				p3 + `message M { optional bool a = 1; oneof o { bool y = 3; bool z = 4; } oneof p { bool x = 2; } }`,
			},
			{p3 + `message M { optional bool a = 1; oneof o { bool y = 3; } oneof p { bool x = 2; bool z = 4; } }`},
			{
				p3 + `message M { message N {} map<int32, N> m = 1; }`,
				p3 + `message M { map<int32, N> m = 1; message N {} }`,
			},
			{`message M { message A {} message B {} }`, `syntax = "proto2"; message M { message A {} message B {} }`},
			{`message M { message B {} message A {} }`},
			{`message A {} message B {}`},
			{`message B {} message A {}`},
			{`enum E { A = 2; B = 3; C = 1; } enum F { D = 1; }`, `enum F { D = 1; } enum E { A = 2; C = 1; B = 3; }`},
			{`enum E { C = 1; A = 2; B = 3; } enum F { D = 1; }`},
			{
				`message M { reserved 5, 1 to 2; reserved "b", "a"; }`,
				`message M { reserved "a", "b"; reserved 1 to 2, 5; }`,
			},
			{meta + `import public "google/type/date.proto";`, `import public "google/type/date.proto"; ` + meta},
			{meta + `import "google/type/date.proto";`},
			{
				meta + "option " + doc + `.tags = "t"; option ` + doc + `.doc = "d";`,
				meta + "option " + doc + ` = { doc: "d", tags: ["t"] };`,
			},
			{meta + "option " + doc + `.doc = "d";`},
			{`message M {} service S { rpc F(M) returns (M); }`, `message M {} service S { rpc F(M) returns (M) {} }`},
		},
	} {
		var firsts []Schema
		for _, row := range rows {
			first := resolved(t, kind, row[0], nil)
			for _, text := range row[1:] {
				if !same(first, resolved(t, kind, text, nil)) {
					t.Errorf("%s\nis not the same as\n%s", text, row[0])
				}
			}
			for i, other := range firsts {
				if FormOf(other).Digest == FormOf(first).Digest {
					t.Errorf("%s\nis the same as\n%s", row[0], rows[i][0])
				}
			}
			firsts = append(firsts, first)
		}
	}
}

func TestFormsOfReferences(t *testing.T) {
	for kind, texts := range map[string][4]string{
		JSON: {`{"$ref":"a"}`, `{"title":"a","minimum":1.0}`, `{"minimum":1,"title":"a"}`, `{"minimum":2,"title":"a"}`},
		Proto: {
			`import "a";`, `message A { map<int32, A> m = 1; message B {} }`,
			`message A { message B {} map<int32, A> m = 1; }`, `message A { message B {} map<int64, A> m = 1; }`,
		},
	} {
		with := func(n int) Schema {
			return resolved(t, kind, texts[0], map[string]Schema{"a": resolved(t, kind, texts[n], nil)})
		}
		if !same(with(1), with(2)) || same(with(2), with(3)) {
			t.Error(kind)
		}
	}
}

// testdata/clients.json has schemas of our own, as Confluent's clients print them for a request: Java 8.3.1 from the
// text and from a compiled descriptor, and Python 2.16.
func TestSchemasAsClientsSendThem(t *testing.T) {
	var cases []struct {
		Type, Text string
		Sent       map[string]string
	}
	if err := json.Unmarshal(must(os.ReadFile("testdata/clients.json")), &cases); err != nil || len(cases) == 0 {
		t.Fatal(err)
	}
	for _, c := range cases {
		s := resolved(t, c.Type, c.Text, nil)
		for client, text := range c.Sent {
			sent := resolved(t, c.Type, text, nil)
			if FormOf(sent).Digest != FormOf(s).Digest {
				t.Errorf("%s sends another schema: %s", client, text)
			}
			if counts := c.Type == Proto && client != "java"; counts == same(sent, s) {
				t.Errorf("%s has the numbering %v for %s", client, FormOf(sent).Numbering, text)
			}
		}
	}
}
