package schema

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

// nestedDefaults is a schema whose record n has two of record n-1, which are there by default. The innermost has text.
func nestedDefaults(levels int, text string) string {
	var s strings.Builder
	fmt.Fprintf(&s, `[{"type":"record","name":"D0","fields":[{"name":"z","type":"string","default":%q}]}`, text)
	for i := 1; i <= levels; i++ {
		fmt.Fprintf(&s, `,{"type":"record","name":"D%d","fields":[{"name":"a","type":"D%d","default":{}},`+
			`{"name":"b","type":"D%[2]d","d\u0065fault":{}}]}`, i, i-1)
	}
	return s.String() + "]"
}

// TestDefaultsAreBounded: a schema of 100 KB took all memory, and one of 5 KB all time.
func TestDefaultsAreBounded(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for name, text := range map[string]string{
		"long text":     nestedDefaults(8, strings.Repeat("x", 100_000)),
		"many levels":   nestedDefaults(31, ""),
		"one of itself": `{"type":"record","name":"R","fields":[{"name":"r","type":"R","default":{}}]}`,
	} {
		if err := Check(Schema{Type: Avro, Text: []byte(text)}); err == nil {
			t.Errorf("%s: a schema of %d bytes was taken", name, len(text))
		}
	}
	for _, text := range []string{
		nestedDefaults(6, "x"),
		// an empty map
		`{"type":"record","name":"Tree","fields":[{"name":"inside","type":["null",{"type":"map","values":"Tree"},` +
			`"Tree"],"default":{}}]}`,
	} {
		if err := Check(Schema{Type: Avro, Text: []byte(text)}); err != nil {
			t.Errorf("ordinary defaults: %v", err)
		}
	}
	runtime.ReadMemStats(&after)
	if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; mb > 50 {
		t.Errorf("schemas took %d MB", mb)
	}
}

// TestRecordsThatLackFieldsAreBounded: each of them gets the defaults, also where nothing is shown.
func TestRecordsThatLackFieldsAreBounded(t *testing.T) {
	registry := func(uint32) (Schema, bool) {
		return Schema{
			ID: 1, Type: Avro,
			Text: []byte(`{"type":"array","items":{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}}`),
		}, true
	}
	one := uint32(1)
	reader := func(text string) string {
		return `{"type":"array","items":{"type":"record","name":"R","fields":[{"name":"b","aliases":["a"],` +
			`"type":"int","default":0},{"name":"s","type":"string","default":"` + text + `"}]}}`
	}
	records := append(varints(30_000), make([]byte, 30_001)...)
	objects := []byte("[" + strings.Repeat("{},", 30_000) + "{}]")
	for _, c := range []struct {
		text string
		fits bool
	}{{"short", true}, {strings.Repeat("long", 2500), false}} {
		binary := query.Decode{Type: Avro, SchemaText: reader(c.text), SchemaID: &one}
		if err := compile(t, &binary, registry).NewDecoder(nil).Decode(records, nil); (err == nil) != c.fits {
			t.Errorf("records that lack %d bytes: %v", len(c.text), err)
		}
		text := query.Decode{Type: Avro, Encoding: "json", SchemaText: reader(c.text)}
		if err := compile(t, &text, none).NewDecoder(nil).Decode(objects, nil); (err == nil) != c.fits {
			t.Errorf("objects that lack %d bytes: %v", len(c.text), err)
		}
	}
}

// TestDefaultsThatAreThereTakeNothing: what a message may lack is not known before it is read, and is not to be more
// than it is, by far.
func TestDefaultsThatAreThereTakeNothing(t *testing.T) {
	const lines = 3000
	long := strings.Repeat("terms and conditions ", 1000)
	order := `{"type":"record","name":"Order","fields":[{"name":"terms","type":"string","default":"` + long + `"},
		{"name":"lines","type":{"type":"array","items":{"type":"record","name":"Line","fields":[{"name":"n","type":"int"},{"name":"note","type":["null","string"],"default":null}]}}}]}`
	envelope := `{"type":"record","name":"Envelope","fields":[{"name":"order","type":` + order + `}]}`
	text := `{"order":{"terms":"","lines":[` + strings.Repeat(`{"n":1,"note":{"string":"x"}},`, lines) + `{"n":1}]}}`
	d := query.Decode{Type: Avro, Encoding: "json", SchemaText: envelope}
	if err := compile(t, &d, none).NewDecoder(nil).Decode([]byte(text), nil); err != nil {
		t.Error(err)
	}
}

// TestDefaultsOfWritersAreBounded: a text is read by the writer's schema first, with its defaults, also if the reader
// knows none of them.
func TestDefaultsOfWritersAreBounded(t *testing.T) {
	writer := `{"type":"array","items":{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":0},` +
		`{"name":"s","type":"string","default":"` + strings.Repeat("long", 2500) + `"}]}}`
	registry := func(uint32) (Schema, bool) { return Schema{ID: 1, Type: Avro, Text: []byte(writer)}, true }
	one := uint32(1)
	d := query.Decode{
		Type: Avro, Encoding: "json", SchemaID: &one,
		SchemaText: `{"type":"array","items":{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}}`,
	}
	err := compile(t, &d, registry).NewDecoder(nil).Decode([]byte("["+strings.Repeat("{},", 30_000)+"{}]"), nil)
	if err == nil {
		t.Error("30,001 objects that lack 10 KB each were taken")
	}
}

// TestUnionsOfManyRecordsAreRead: a topic may have a hundred kinds of events, each with defaults of its own. Only
// records of one name are resolved.
func TestUnionsOfManyRecordsAreRead(t *testing.T) {
	union := func(more string) string {
		var kinds []string
		for i := range 150 {
			kinds = append(kinds,
				fmt.Sprintf(`{"type":"record","name":"Event%d","fields":[{"name":"a%d","type":"int"},`+
					`{"name":"text%d","type":"string","default":%q}%s]}`,
					i, i, i, strings.Repeat("x", 60), more))
		}
		return "[" + strings.Join(kinds, ",") + "]"
	}
	one := uint32(1)
	registry := func(uint32) (Schema, bool) { return Schema{ID: 1, Type: Avro, Text: []byte(union(""))}, true }
	d := query.Decode{
		Type: Avro, SchemaID: &one, SchemaText: union(`,{"name":"more","type":["null","int"],"default":null}`),
	}
	if err := compile(t, &d, registry).NewDecoder(nil).Decode([]byte{10, 14, 0}, nil); err != nil {
		t.Error(err)
	}
}

// TestFieldsWithoutBytesAreBounded: what a record lacks may be many values, and no text.
func TestFieldsWithoutBytesAreBounded(t *testing.T) {
	array := func(more string) string {
		return `{"type":"array","items":{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":0}` +
			more + `]}}`
	}
	var more strings.Builder
	for i := range 300 {
		fmt.Fprintf(&more, `,{"name":"f%d","type":"null","default":null}`, i)
	}
	one := uint32(1)
	registry := func(uint32) (Schema, bool) { return Schema{ID: 1, Type: Avro, Text: []byte(array(""))}, true }
	binary := query.Decode{Type: Avro, SchemaText: array(more.String()), SchemaID: &one}
	err := compile(t, &binary, registry).NewDecoder(nil).Decode(append(varints(30_000), make([]byte, 30_001)...), nil)
	if err == nil || !strings.Contains(err.Error(), "over 1048576 values") {
		t.Errorf("30,000 records that lack 300 values each: %v", err)
	}
	text := query.Decode{Type: Avro, Encoding: "json", SchemaText: array(more.String())}
	if err := compile(t, &text, none).NewDecoder(nil).Decode([]byte("["+strings.Repeat("{},", 30_000)+"{}]"),
		nil); err == nil || !strings.Contains(err.Error(), "could need too many") {
		t.Errorf("30,001 objects that lack 300 values each: %v", err)
	}
}

// TestIntricateSchemasAreNotResolved: a message with every branch of a wide union has millions of pairs to compare.
func TestIntricateSchemasAreNotResolved(t *testing.T) {
	var kinds []string
	all := varints(2000)
	for i := range int64(2000) {
		kinds = append(kinds, fmt.Sprintf(`{"type":"record","name":"n%d.R","fields":[]}`, i))
		all = append(all, varints(i)...)
	}
	writer := `{"type":"array","items":[` + strings.Join(kinds, ",") + "]}"
	d := query.Decode{Type: Avro, SchemaID: new(uint32(1)), SchemaText: strings.Replace(writer, "[", `["null",`, 1)}
	found := ask(t, d, only(Avro, writer), allRows, append(all, 0), varints(1, 1999, 0))
	wantPart(t, found, "too large")
	wantPart(t, found, `"rows":[[{}]]`)
}

// TestWideTextsAreRead: an array of wide rows in Avro's JSON has an object for each value that may be null, and lacks
// nothing.
func TestWideTextsAreRead(t *testing.T) {
	testkit.Slow(t)
	const rows, columns = 400, 200
	var fields, row []string
	for i := range columns {
		fields = append(fields, fmt.Sprintf(`{"name":"c%d","type":["null","int"],"default":null}`, i))
		row = append(row, fmt.Sprintf(`"c%d":{"int":%d}`, i, i))
	}
	schema := func(more string) string {
		return `{"type":"array","items":{"type":"record","name":"Row","fields":[` +
			strings.Join(fields, ",") + more + `]}}`
	}
	one := uint32(1)
	registry := func(uint32) (Schema, bool) { return Schema{ID: 1, Type: Avro, Text: []byte(schema(""))}, true }
	whole := `{` + strings.Join(row, ",") + `}`
	text := []byte("[" + strings.Repeat(whole+",", rows-1) + whole + "]")
	for _, d := range []query.Decode{
		{Type: Avro, Encoding: "json", SchemaText: schema("")},
		{
			Type: Avro, Encoding: "json", SchemaID: &one,
			SchemaText: schema(`,{"name":"added","type":"int","default":7}`),
		},
	} {
		values := make([]query.Value, 2)
		err := compile(t, &d, registry).NewDecoder(paths(t, "399.c199", "399.added")).Decode(text, values)
		if err != nil {
			t.Errorf("%d rows of %d columns: %v", rows, columns, err)
		} else if values[0].Int() != 199 || (d.SchemaID != nil && values[1].Int() != 7) {
			t.Errorf("the last row has %v", values)
		}
	}
}
