package schema

import (
	"runtime"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

// TestLargeExponentsTakeNoMemory: a number of ten bytes may have a billion digits.
func TestLargeExponentsTakeNoMemory(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	const number = "1e1000000000"
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for _, kind := range []string{
		`"int"`, `"long"`, `"double"`, `{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`,
	} {
		text := `{"type":"record","name":"R","fields":[{"name":"n","type":` + kind
		_ = Check(Schema{Type: Avro, Text: []byte(text + `,"default":` + number + `,"p":` + number + `}]}`)})
		d := query.Decode{Type: Avro, Encoding: "json", SchemaText: text + `}]}`}
		_ = compile(t, &d, none).NewDecoder(nil).Decode([]byte(`{"n":`+number+`}`), nil)
	}
	for _, kind := range []string{"int64", "double", "google.protobuf.Duration", "google.protobuf.Value"} {
		d := query.Decode{
			Type: Proto, Encoding: "json",
			SchemaText: "syntax = \"proto3\";\nimport \"google/protobuf/duration.proto\";\n" +
				"import \"google/protobuf/struct.proto\";\nmessage M { " + kind + " n = 1; }",
		}
		_ = compile(t, &d, none).NewDecoder(nil).Decode([]byte(`{"n":`+number+`}`), nil)
	}
	runtime.ReadMemStats(&after)
	if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; mb > 100 {
		t.Errorf("numbers of %d bytes took %d MB", len(number), mb)
	}
}
