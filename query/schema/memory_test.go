package schema

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

func liveBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // which empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestFormatsAndDecodersKnowWhatTheirSchemasTake(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	const fields = 200
	repeated := func(field, separator string) string {
		var all []string
		for i := range fields {
			all = append(all, fmt.Sprintf(field, i+1))
		}
		return strings.Join(all, separator)
	}
	avro := func(field string) Schema {
		return Schema{Type: Avro, Text: []byte(`{"type":"record","name":"R","fields":[` + repeated(field, ",") + `]}`)}
	}
	proto := func(field string) Schema {
		return Schema{Type: Proto, Text: []byte(`syntax = "proto3"; message R {` + repeated(field, "\n") + `}`)}
	}
	optional, zeros := avro(`{"name":"f%d","type":["null","string"],"default":null}`), string(make([]byte, fields))
	const header = "\x00\x00\x00\x00\x01"
	for i, c := range []struct {
		Schema
		encoding, message string
		most              int
	}{
		{avro(`{"name":"f%d","type":"long"}`), "binary", zeros, 100_000},
		{optional, "binary", zeros, 200_000},
		{optional, "confluent", header + zeros, 200_000},
		{optional, "json", "{}", 1_000_000},
		{proto("int64 f%[1]d = %[1]d;"), "binary", "", 200_000},
		{proto("map<string, string> f%[1]d = %[1]d;"), "confluent", header + "\x00", 1_000_000},
	} {
		load := func() (query.Format, query.Decoder) {
			decode := query.Decode{Type: c.Type, Encoding: c.encoding}
			if c.encoding != "confluent" {
				decode.SchemaID = new(uint32(1))
			}
			f := compile(t, &decode, func(uint32) (Schema, bool) { return c.Schema, true })
			d := f.NewDecoder(paths(t, "f1"))
			testkit.Must(t, d.Decode([]byte(c.message), make([]query.Value, 1)))
			return f, d
		}
		load() // the libraries keep something of their first use
		before := liveBytes()
		f, d := load()
		held := liveBytes() - before
		if counted := f.MemoryBytes() + d.MemoryBytes(); held > c.most || counted < held*2/3 || counted > held*3/2 {
			t.Errorf("case %d holds %d bytes, and counts %d", i, held, counted)
		}
	}
}
