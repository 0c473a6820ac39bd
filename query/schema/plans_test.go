package schema

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"ayder/query"
	"ayder/test/testkit"
)

// TestPlansAreBounded: a schema with thousands of fields that are the record itself, and paths through them, have a
// plan of all fields for each name in a path.
func TestPlansAreBounded(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	var avro, proto strings.Builder
	avro.WriteString(`{"type":"record","name":"R","fields":[{"name":"z","type":["null","R"]}`)
	proto.WriteString("syntax = \"proto3\";\nmessage R {\n R z = 1;\n")
	for i := range 5000 {
		fmt.Fprintf(&avro, `,{"name":"f%d","type":["null","R"]}`, i)
		fmt.Fprintf(&proto, " R f%d = %d;\n", i, i+2)
	}
	var paths []query.Path
	for i := range 500 {
		paths = append(paths, query.Path(strings.Split(fmt.Sprintf("f%d", i)+strings.Repeat(".z", 31), ".")))
	}
	for _, c := range []struct {
		decode  query.Decode
		message []byte
		taken   bool
	}{
		{query.Decode{Type: Avro, SchemaText: avro.String() + "]}"}, make([]byte, 5001), false},
		// by the library, which makes no plans
		{query.Decode{Type: Proto, SchemaText: proto.String() + "}"}, nil, true},
	} {
		f := compile(t, &c.decode, none)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := f.NewDecoder(paths).Decode(c.message, make([]query.Value, len(paths)))
		runtime.ReadMemStats(&after)
		if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; mb > 200 || (err == nil) != c.taken {
			t.Errorf("%s: a message of %d bytes took %d MB (%v)", c.decode.Type, len(c.message), mb, err)
		}
	}
}

// TestPlansOfOtherSchemasAreLeft: a message whose schema leads everywhere takes nothing from those of others, before it
// or behind.
func TestPlansOfOtherSchemasAreLeft(t *testing.T) {
	testkit.Slow(t)
	var wide strings.Builder
	wide.WriteString(`{"type":"record","name":"R","fields":[{"name":"z","type":["null","R"]}`)
	for i := range 5000 {
		fmt.Fprintf(&wide, `,{"name":"f%d","type":["null","R"]}`, i)
	}
	texts := []string{
		`{"type":"record","name":"A","fields":[{"name":"f1","type":"int"}]}`, wide.String() + "]}",
		`{"type":"record","name":"B","fields":[{"name":"f1","type":"int"}]}`,
	}
	registry := func(id uint32) (Schema, bool) { return Schema{ID: id, Type: Avro, Text: []byte(texts[id])}, true }
	paths := []query.Path{{"f1"}}
	for i := range 500 {
		paths = append(paths, query.Path(strings.Split(fmt.Sprintf("f%d", i)+strings.Repeat(".z", 31), ".")))
	}
	d := compile(t, &query.Decode{Type: Avro, Encoding: "confluent"}, registry).NewDecoder(paths)
	values := make([]query.Value, len(paths))
	for _, id := range []byte{0, 1, 0, 2, 1, 2} {
		message := []byte{0, 0, 0, 0, id, 14}
		if id == 1 {
			message = make([]byte, 5+5001)
			message[4] = id
		}
		if err := d.Decode(message, values); (err == nil) != (id != 1) || (err == nil && values[0].Int() != 7) {
			t.Errorf("a message of schema %d: %v", id, err)
		}
	}
}

// TestPlansOfAllMessagesAreBounded: a schema has thousands of messages, each of which may lead to the widest one.
func TestPlansOfAllMessagesAreBounded(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	const messages = 60
	var text strings.Builder
	text.WriteString("syntax = \"proto3\";\n")
	for i := range messages {
		fmt.Fprintf(&text, "message M%d { R f = 1; }\n", i)
	}
	text.WriteString("message R {\n R z = 1;\n")
	for i := range 5000 {
		fmt.Fprintf(&text, " int32 f%d = %d;\n", i, i+2)
	}
	registry := func(uint32) (Schema, bool) {
		return Schema{ID: 1, Type: Proto, Text: []byte(text.String() + "}")}, true
	}
	var paths []query.Path
	for i := range 20 {
		paths = append(paths, query.Path(strings.Split("f"+strings.Repeat(".z", 30)+fmt.Sprintf(".f%d", i), ".")))
	}
	d := compile(t, &query.Decode{Type: Proto, Encoding: "confluent"}, registry).NewDecoder(paths)
	values := make([]query.Value, len(paths))
	var before, after runtime.MemStats
	for i := range messages {
		if err := d.Decode([]byte{0, 0, 0, 0, 1, 2, byte(2 * i)}, values); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			runtime.GC()
			runtime.ReadMemStats(&before)
		}
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	if mb := int(after.HeapAlloc-before.HeapAlloc) >> 20; mb > 40 {
		t.Errorf("the plans of %d messages have %d MB", messages, mb)
	}
	runtime.KeepAlive(d)
}

// TestWorkOnSchemasIsCounted: a few bytes of a message may have a large schema compiled.
func TestWorkOnSchemasIsCounted(t *testing.T) {
	for _, s := range []Schema{
		{ID: 1, Type: Avro, Text: []byte(`{"type":"record","name":"R","fields":[]}`)},
		{ID: 1, Type: Proto, Text: []byte(`syntax = "proto3"; message R {}`)},
	} {
		d := compile(t, &query.Decode{Type: s.Type, Encoding: "confluent"},
			func(uint32) (Schema, bool) { return s, true }).NewDecoder(nil)
		message := []byte{0, 0, 0, 0, 1}
		if s.Type == Proto {
			message = append(message, 0)
		}
		var work [2]int
		for i := range work {
			if err := d.Decode(message, nil); err != nil {
				t.Fatal(err)
			}
			work[i] = d.Work()
		}
		if work[0]-work[1] < workPerByte*len(s.Text) {
			t.Errorf("%s: work is %d, then %d", s.Type, work[0], work[1])
		}
	}
}

// TestBundledFilesAreTakenOnce: they are named in a few bytes, and copied into the set.
func TestBundledFilesAreTakenOnce(t *testing.T) {
	set := &descriptorpb.FileDescriptorSet{}
	for range 5000 {
		set.File = append(set.File,
			&descriptorpb.FileDescriptorProto{Name: proto.String("google/protobuf/descriptor.proto")})
	}
	b, err := proto.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	if err := Check(Schema{Type: Proto, DescriptorSet: b}); err == nil || !strings.Contains(err.Error(), "twice") {
		t.Error(err)
	}
}

// TestRepeatedPartsOfMessages: a part of a message may be there a million times, and thousands of paths may lead into
// it. Nothing here is timed, but what takes minutes would be seen.
func TestRepeatedPartsOfMessages(t *testing.T) {
	testkit.Slow(t)
	const fields = 5000
	var proto, oneof strings.Builder
	proto.WriteString("syntax = \"proto3\"; message T { R a = 1; } message R {\n")
	oneof.WriteString("syntax = \"proto3\"; message R { oneof o {\n")
	var flat, inside, elements []query.Path
	for i := range fields {
		name := fmt.Sprintf("f%d", i)
		fmt.Fprintf(&proto, "int32 %s = %d;\n", name, i+1)
		fmt.Fprintf(&oneof, "int32 %s = %d;\n", name, i+1)
		flat = append(flat, query.Path{name})
		inside = append(inside, query.Path{"a", name})
		elements = append(elements,
			query.Path{fmt.Sprint(i)})
	}
	many := strings.Repeat
	for _, c := range []struct {
		name    string
		decode  query.Decode
		paths   []query.Path
		message string
		want    int64 // of the second path; 0: the message is not taken
	}{
		{
			"pieces of a message",
			query.Decode{Type: Proto, Message: "T", SchemaText: proto.String() + "}"},
			inside,
			many("\n\x00", 1<<19) + "\n\x02\x10\x07", 7,
		},
		{
			"fields of a oneof",
			query.Decode{Type: Proto, SchemaText: oneof.String() + "}}"},
			flat,
			many("\x08\x01\x10\x01", 1<<19), 0,
		},
		{
			"few fields of a oneof",
			query.Decode{Type: Proto, SchemaText: oneof.String() + "}}"},
			flat,
			many("\x08\x01\x10\x07", 1000), 7,
		},
		{
			"keys of a map",
			query.Decode{Type: Avro, SchemaText: `{"type":"map","values":{"type":"map","values":"int"}}`},
			inside,
			string(varints(1<<20)) + many("\x02a\x02\x04f0\x02\x00", 1<<20) + "\x02\x02a\x02\x04f1\x0e\x00\x00", 7,
		},
		{
			"elements",
			query.Decode{Type: Avro, SchemaText: `{"type":"array","items":"int"}`},
			elements,
			string(varints(8<<20)) + many("\x0e", 8<<20) + "\x00", 7,
		},
		{
			"other keys",
			query.Decode{Type: Avro, SchemaText: `{"type":"map","values":"int"}`},
			flat,
			string(varints(2<<20)) + many("\x02x\x0e", 2<<20) + "\x02\x04f1\x0e\x00", 7,
		},
	} {
		values := make([]query.Value, fields)
		err := compile(t, &c.decode, none).NewDecoder(c.paths).Decode([]byte(c.message), values)
		if (err == nil) != (c.want != 0) || (err == nil && values[1].Int() != c.want) {
			t.Errorf("%s: %v %v", c.name, values[1], err)
		}
		if err == nil && c.name != "elements" && values[0].Int() != 0 {
			t.Errorf("%s: what was there before the last is still there: %v", c.name, values[0])
		}
	}
}
