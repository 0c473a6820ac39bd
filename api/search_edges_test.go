package api

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
)

// Two keys that spell the same instant are two keys. Only their order goes by the time.
func TestSearchComparesKeysAndHeadersAsText(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	for i, text := range []string{"2026-01-01T00:00:00Z", "2026-01-01T01:00:00+01:00", "2026-01-01"} {
		f.produceEnveloped("t", 0, fmt.Sprintf(`{"value":"%d","key":%q,"headers":{"h":%[2]q}}`, i, text))
	}
	for _, subject := range []string{`"part":"key"`, `"header":"h"`} {
		for test, want := range map[string]string{
			`"op":"eq","value":"2026-01-01T00:00:00Z"`: "0",
			`"op":"ne","value":"2026-01-01T00:00:00Z"`: "21",
			`"op":"in","value":["2026-01-01"]`:         "2",
			`"op":"lt","value":"2026-01-01T00:30:00Z"`: "210",
		} {
			if got := strings.Join(f.search(`,"filter":[{`+subject+`,`+test+`}]`).values(), ""); got != want {
				t.Errorf("%s,%s finds %s, want %s", subject, test, got, want)
			}
		}
	}
}

// A value can be hundreds of times as long once it is decoded.
func TestSearchLeavesOutWhatDecodesBeyondTheOutputLimit(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	const items = 100_000
	schema := `{"type":"array","items":{"type":"record","name":"R","fields":[{"name":"` + strings.Repeat("a", 200) +
		`","type":"boolean"}]}}`
	f.call("POST", "/broker/schemas", fmt.Sprintf(`{"type":"avro","schema_text":%q}`, schema))
	f.put(0, string(binary.AppendVarint([]byte("\x00\x00\x00\x00\x01"), items))+strings.Repeat("\x01", items)+"\x00")
	if m := f.search("").Messages[0]; m.Decoded != "" || m.DecodeError != "" || !m.Cut {
		t.Errorf("%d bytes are decoded to %d; cut: %t, error: %q", m.Size, len(m.Decoded), m.Cut, m.DecodeError)
	}
}

// avroFileOfIDs is an object container file with a record {"id":n} for each id.
func avroFileOfIDs(ids ...int64) string {
	const sync = "0123456789abcdef"
	long := func(n int) string { return string(binary.AppendVarint(nil, int64(n))) }
	sized := func(s string) string { return long(len(s)) + s }
	var records []byte
	for _, id := range ids {
		records = binary.AppendVarint(records, id)
	}
	schema := `{"type":"record","name":"R","fields":[{"name":"id","type":"long"}]}`
	return "Obj\x01" + long(1) + sized("avro.schema") + sized(schema) + long(0) + sync +
		long(len(ids)) + sized(string(records)) + sync
}

func TestSearchFindsAnAvroFileByAnyOfItsRecords(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	f.put(0, avroFileOfIDs(7), avroFileOfIDs(1, 7, 2), avroFileOfIDs(1, 2), avroFileOfIDs(), "no file")
	for test, want := range map[string]string{`"op":"eq","value":7`: "10", `"op":"exists","value":false`: "43"} {
		got := ""
		a := f.search(`,"decode":{"type":"avro","encoding":"container"},"filter":[{"field":"id",` + test + `}]`)
		for _, m := range a.Messages {
			got += fmt.Sprint(m.Offset)
		}
		if got != want {
			t.Errorf("%s finds the offsets %s, want %s", test, got, want)
		}
	}
}
