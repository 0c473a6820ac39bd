package schema

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"ayder/query"
)

func resolved(t *testing.T, kind, text string, imports map[string]Schema) Schema {
	t.Helper()
	s, err := Resolve(kind, text, imports)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

func TestCanRead(t *testing.T) {
	rec := func(fields string) string { return `{"type":"record","name":"R","fields":[` + fields + `]}` }
	field := func(t string) string { return rec(`{"name":"f","type":` + t + `}`) }
	const enum, next = `{"type":"enum","name":"E","symbols":`, `{"name":"next","type":["null","R"]}`
	msg := func(body string) string { return `syntax = "proto3"; message M { ` + body + ` }` }
	for _, c := range []struct{ kind, writer, reader, fault string }{
		{Avro, field(`"int"`), field(`"long"`), ""},
		{Avro, field(`"long"`), field(`"int"`), "field f: the writer's long"},
		{Avro, field(`"int"`), rec(""), ""},
		{Avro, rec(""), field(`"int","default":1`), ""},
		{Avro, rec(""), field(`"int"`), "no field f"},
		{Avro, rec(""), field(`["null","int"]`), "no field f"},
		{Avro, field(`"int"`), rec(`{"name":"g","aliases":["f"],"type":"int"}`), ""},
		{Avro, field(`"int"`), field(`["null","long"]`), ""},
		{Avro, field(`["null","int"]`), field(`"int"`), "null"},
		{Avro, `{"type":"array","items":["int","string"]}`, `{"type":"array","items":["null","int"]}`, "string"},
		{Avro, enum + `["A","B"]}`, enum + `["A"]}`, "symbol B"},
		{Avro, enum + `["A","B"]}`, enum + `["A"],"default":"A"}`, ""},
		{Avro, rec(next), rec(next), ""},
		{Avro, rec(""), strings.Replace(rec(""), "R", "S", 1), "cannot be read"},

		{Proto, msg("int32 a = 1; string b = 2;"), msg("uint64 x = 1; bytes y = 2; M m = 3;"), ""},
		{Proto, msg("int32 a = 1;"), msg(""), ""},
		{Proto, msg("int32 a = 1;"), msg("sint32 a = 1;"), "M.a is written as int32"},
		{Proto, msg("repeated int32 a = 1;"), msg("int32 a = 1;"), "repeated"},
		{Proto, msg("optional int32 a = 1; optional int32 b = 2;"), msg("optional int32 a = 1;"), ""},
		{Proto, msg("map<string, int32> a = 1;"), msg("map<string, int64> b = 1;"), ""},
		{Proto, msg("map<string, int32> a = 1;"), msg("map<string, float> a = 1;"), "float"},
		{Proto, msg("message N {}"), msg(""), "no message M.N"},
		{Proto, msg("M m = 1;"), msg("message N {} N m = 1;"), "read as message M.N"},
		{Proto, msg("int32 a = 1;"), msg("oneof o { int32 a = 1; int32 b = 2; }"), ""},
		{Proto, msg("int32 a = 1; int32 b = 2;"), msg("oneof o { int32 a = 1; int32 b = 2; }"), "may set too"},
		{Proto, msg("oneof o { int32 a = 1; int32 b = 2; }"), msg("oneof o { int32 a = 1; }"), "missing"},
		{Proto, msg("oneof o { int32 a = 1; int32 b = 2; }"), msg("oneof o { int32 a = 1; } int32 b = 2;"), ""},
		{Proto, msg("oneof o { int32 a = 1; int32 b = 2; }"), msg("oneof p { int32 a = 1; }"), "missing"},
		{Proto, msg("oneof o { int32 a = 1; int32 b = 2; }"), msg(""), ""},
		{Proto, msg("oneof o { int32 a = 1; int32 b = 2; }"), msg("int32 a = 1;"), ""},
		{Proto, "message M {}", "message M { required int32 a = 1; }", "required only by the reader"},
		{Proto, "message M { required int32 a = 1; }", "message M {}", "is required"},
		{Proto, "package a; message M {}", "package b; message M {}", "no message a.M"},
	} {
		err := CanRead(resolved(t, c.kind, c.reader, nil), resolved(t, c.kind, c.writer, nil))
		if (err == nil) != (c.fault == "") || (err != nil && !strings.Contains(err.Error(), c.fault)) {
			t.Errorf("%s read as %s: %v, want %q", c.writer, c.reader, err, c.fault)
		}
	}
}

// Two rings of records with one short name have as many pairs as the product of their lengths.
func TestCanReadBoundsItsWork(t *testing.T) {
	ring := func(n int) Schema {
		var text strings.Builder
		for i := range n {
			fmt.Fprintf(&text, `{"type":"record","name":"n%d.R","fields":[`, i)
			text.WriteString(`{"name":"f","type":{"type":"map","values":`)
		}
		return resolved(t, Avro, text.String()+`"n0.R"`+strings.Repeat("}}]}", n), nil)
	}
	if err := CanRead(ring(3), ring(4)); err != nil {
		t.Error(err)
	}
	if err := CanRead(ring(240), ring(241)); err != nil && err != errIntricate {
		t.Error(err)
	}
}

func TestResolveAvro(t *testing.T) {
	const inner = `{"type":"enum","name":"E","namespace":"x","symbols":["A"]}`
	imports := map[string]Schema{
		"a": resolved(t, Avro, `{"type":"record","name":"x.A","fields":[{"name":"e","type":`+inner+`}]}`, nil),
		"e": resolved(t, Avro, inner, nil),
	}
	const want = `{"type":"record","name":"R","namespace":"y","fields":[{"type":` + inner + `,"name":"e"},` +
		`{"type":{"type":"record","name":"A","namespace":"x","fields":[{"type":"x.E","name":"e"}]},"name":"a"},` +
		`{"type":["null","y.R","int"],"name":"r","default":null}]}`
	for _, text := range []string{
		want,
		"\uFEFF" + `{ "name": "y.R", "type": "record", "fields": [{"name":"e","type":"x.E"}, {"name":"a","type":"x.A"},
			{"name":"r","default":null,"type":["null","R",{"type":"int"}]}]}`,
	} {
		if got := resolved(t, Avro, text, imports).Text; string(got) != want {
			t.Errorf("%s\nbecomes %s", text, got)
		}
	}
	if _, err := Resolve(Avro, `["null","x.B"]`, imports); err == nil || !strings.Contains(err.Error(), "x.B") {
		t.Error(err)
	}
}

// A file is the same schema as text and as a descriptor, and what FileOf gives can be imported again.
func TestResolveProto(t *testing.T) {
	const text = `syntax = "proto3"; import "e.proto"; import "google/type/date.proto"; import "confluent/meta.proto";
		import "google/protobuf/timestamp.proto";
		message M { E an_e = 1 [(confluent.field_meta).doc = "x"]; google.type.Date d = 2; google.protobuf.Timestamp t = 3; }`
	imports := map[string]Schema{"e.proto": resolved(t, Proto, `syntax = "proto3"; enum E { A = 0; }`, nil)}
	s := resolved(t, Proto, text, imports)
	main, err := FileOf(s, 0)
	if err != nil || len(main.Imports) != 1 {
		t.Fatal(main.Imports, err)
	}
	imported, err := FileOf(s, main.Imports["e.proto"])
	if err != nil {
		t.Fatal(err)
	}
	file, _ := compileProtoFile("m.proto", text, protoFiles{"e.proto": must(compileProtoFile("e.proto",
		`syntax = "proto3"; enum E { A = 0; }`, nil))}.find)
	file.MessageType[0].Field[0].JsonName = nil // as in Python's generated code
	again := resolved(t, Proto, base64.StdEncoding.EncodeToString(must(proto.Marshal(file))),
		map[string]Schema{"e.proto": {Type: Proto, DescriptorSet: imported.Set}})
	if !bytes.Equal(again.DescriptorSet, s.DescriptorSet) {
		t.Errorf("%q\n%q", again.DescriptorSet, s.DescriptorSet)
	}
	if _, err := Resolve(Proto, text, nil); err == nil || !strings.Contains(err.Error(), "not among the references") {
		t.Error(err)
	}
}

// A reference counts for more than the copy inside another one, whatever their names and the order of their use.
func TestResolveAvroPrefersWhatIsReferredTo(t *testing.T) {
	enum := func(symbol string) string { return `{"type":"enum","name":"E","symbols":["` + symbol + `"]}` }
	outer := resolved(t, Avro, `{"type":"record","name":"R","fields":[{"name":"e","type":`+enum("OLD")+`}]}`, nil)
	for _, name := range []string{"A", "Z"} {
		for _, text := range []string{`["R","E"]`, `["E","R"]`} {
			got := resolved(t, Avro, text, map[string]Schema{"R": outer, name: resolved(t, Avro, enum("NEW"), nil)})
			if !bytes.Contains(got.Text, []byte("NEW")) || bytes.Contains(got.Text, []byte("OLD")) {
				t.Errorf("%s becomes %s", text, got.Text)
			}
		}
	}
}

func TestResolveProtoImports(t *testing.T) {
	a := resolved(t, Proto, "message A {}", nil)
	resolved(t, Proto, `import "schema.proto"; message M { optional A a = 1; }`, map[string]Schema{"schema.proto": a})

	b := resolved(t, Proto, `import "a"; message B {}`, map[string]Schema{"a": a})
	a = resolved(t, Proto, `import "b"; message C {}`, map[string]Schema{"b": b})
	descriptor := base64.StdEncoding.EncodeToString([]byte("\x1a\x01a")) // it only imports "a"
	for _, text := range []string{`import "a";`, descriptor} {
		if _, err := Resolve(Proto, text, map[string]Schema{"a": a}); err == nil ||
			!strings.Contains(err.Error(), "cycle") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// Java's serializer counts the messages that its text declares. Its older releases spell out those of maps.
func TestMapsAsJavaRegistersThem(t *testing.T) {
	const rest = ` message A { int32 a = 1; } message B { int32 b = 1; } }`
	short := resolved(t, Proto, `syntax = "proto3"; message M { map<string, int32> my_map = 1;`+rest, nil)
	long := resolved(t, Proto, `syntax = "proto3"; message M { repeated .M.MyMapEntry my_map = 1;
		message MyMapEntry { option map_entry = true; string key = 1; int32 value = 2; }`+rest, nil)
	if !bytes.Equal(short.DescriptorSet, long.DescriptorSet) {
		t.Errorf("%q\n%q", short.DescriptorSet, long.DescriptorSet)
	}
	python := Schema{Type: Proto, DescriptorSet: short.DescriptorSet}
	for _, c := range []struct {
		s     Schema
		index byte
		want  string
	}{{short, 0, "a"}, {short, 1, "b"}, {short, 2, "b"}, {long, 1, "a"}, {long, 2, "b"}, {python, 1, "a"}} {
		registry := func(uint32) (Schema, bool) { return c.s, true }
		f := compile(t, &query.Decode{Type: Proto, Encoding: "confluent"}, registry)
		wantShown(t, f, []byte{0, 0, 0, 0, 1, 4, 0, 2 * c.index, 8, 7}, `{"`+c.want+`":7}`)
	}
	if _, err := Resolve(Proto, "message M { option map_entry = true; optional int32 a = 1; optional int32 b = 1; }",
		nil); err == nil {
		t.Error("two fields have one number")
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// FuzzResolve checks that the normal form is a fixed point, which can read itself.
func FuzzResolve(f *testing.F) {
	f.Add(`{"type":"record","name":"a.R","fields":[{"name":"f","type":{"type":"map","values":["null","R"]}}]}`, false)
	f.Add(`import "google/type/money.proto"; message M { oneof o { google.type.Money m = 1; M n = 2; } }`, true)
	f.Fuzz(func(t *testing.T, text string, isProto bool) {
		s, err := Resolve(map[bool]string{false: Avro, true: Proto}[isProto], text, nil)
		if err != nil {
			return
		}
		text = string(s.Text)
		if isProto {
			text = base64.StdEncoding.EncodeToString(must(FileOf(s, 0)).Descriptor)
		}
		again := resolved(t, s.Type, text, nil)
		if !same(again, s) || (!isProto && !bytes.Equal(again.Text, s.Text)) {
			t.Errorf("%v becomes %v", s, again)
		}
		if err := CanRead(s, again); err != nil {
			t.Error(err)
		}
	})
}
