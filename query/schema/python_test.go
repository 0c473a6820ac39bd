package schema

// Whole queries over Avro and Protobuf.
//
// The messages of testdata/python.json, and the rows expected of them, are fastavro's and Google's protobuf's.

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"ayder/query"
	"ayder/test/testkit"
)

type pythonCase struct {
	Name, Writer string
	Decode       query.Decode
	Message      []byte
	Want         json.RawMessage
}

func pythonCases(t testing.TB, prefix string) (cases []pythonCase) {
	readFixtures(t, "python.json", &cases)
	cases = slices.DeleteFunc(cases, func(c pythonCase) bool { return !strings.HasPrefix(c.Name, prefix) })
	if len(cases) == 0 {
		t.Fatalf("there is no case %q", prefix)
	}
	return cases
}

// only is a registry in which every id is this schema.
func only(kind, text string) Lookup {
	return func(id uint32) (Schema, bool) { return Schema{ID: id, Type: kind, Text: []byte(text)}, true }
}

const allRows = `"transform":{"emit_rows":100}`

func tryQuery(t testing.TB, d query.Decode, lookup Lookup, l query.Limits, rest string, messages ...[]byte,
) (*query.Result, error) {
	t.Helper()
	request, err := query.ParseQuery([]byte(`{"source":{"topic":"t"},` + rest + `}`))
	if err != nil {
		t.Fatal(err)
	}
	request.Source.Decode = &d
	q, err := request.Compile(compile(t, &d, lookup))
	if err != nil {
		t.Fatal(err)
	}
	var all []*query.Message
	for i, b := range messages {
		all = append(all, &query.Message{Offset: uint64(i), Value: b})
	}
	return q.Run(l, slices.Values(all))
}

func ask(t testing.TB, d query.Decode, lookup Lookup, rest string, messages ...[]byte) *query.Result {
	t.Helper()
	found, err := tryQuery(t, d, lookup, query.Limits{}, rest, messages...)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// wantPart looks for a text in a result, or in the reason for which it skipped a message.
func wantPart(t *testing.T, found *query.Result, part string) {
	t.Helper()
	if got := string(found.AppendJSON(nil)) + found.FirstSkipped.Reason; !strings.Contains(got, part) {
		t.Errorf("got %.500s, want %s in it", got, part)
	}
}

// exactly replaces the numbers of a JSON tree by fractions.
func exactly(v any) any {
	switch v := v.(type) {
	case json.Number:
		n, _ := new(big.Rat).SetString(string(v))
		return json.Number(n.String())
	case []any:
		for i := range v {
			v[i] = exactly(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = exactly(v[name])
		}
	}
	return v
}

func TestAgainstPython(t *testing.T) {
	for _, c := range pythonCases(t, "") {
		t.Run(c.Name, func(t *testing.T) {
			found := ask(t, c.Decode, only(Avro, c.Writer), allRows, c.Message)
			want, _ := jsonTree(string(c.Want))
			got, err := jsonTree("{" + string(found.AppendJSON(nil)) + "}")
			if err != nil || (want == nil) != (found.Skipped == 1) ||
				(want != nil && !reflect.DeepEqual(exactly(got.(map[string]any)["rows"]), exactly(want))) {
				t.Errorf("got %s %v\nwant %s", found.AppendJSON(nil), found.FirstSkipped, c.Want)
			}
		})
	}
}

func fields(names ...string) string {
	return `"transform":{"emit_rows":100,"left_fields":["` + strings.Join(names, `","`) + `"]}`
}

func TestNamedFieldsOfProtobuf(t *testing.T) {
	for _, c := range [][3]string{
		{"last time", "price", `19.99`},
		{"last time", "took", `"-10.125s"`},
		{"first time", "mask", `"user.displayName,photo"`},
		{"first time", "none", `null`},
		{"any,", "any.user_name", `"ann"`},
		{"any,", "any.@type", `"type.googleapis.com/p.Inner"`},
		{"any,", "any.type_url", `"type.googleapis.com/p.Inner"`},
		{"any in any", "any.any.value", `"9s"`},
		{"proto2", "a", `0`},
	} {
		for _, m := range pythonCases(t, c[0]) {
			wantPart(t, ask(t, m.Decode, none, fields(c[1]), m.Message), fmt.Sprintf("{%q:%s}", c[1], c[2]))
		}
	}
}

func TestTimesAndNumbersCompareByValue(t *testing.T) {
	const last, most = `"filter":[{"field":"at","op":"gt","value":"2300-01-01T00:00:00Z"},
		{"field":"price","op":"eq","value":19.99}],`, `"aggregate":{"measures":[{"op":"max","field":"took"}]}`
	c := pythonCases(t, "last time, binary")[0]
	wantPart(t, ask(t, c.Decode, none, last+fields("at"), c.Message), "9999-12-31")
	nine, ten := []byte("\x12\x02\x08\x09"), []byte("\x12\x08\x08\x0a\x10\x80\xca\xb5\xee\x01")
	wantPart(t, ask(t, c.Decode, none, most, nine, ten), `"10.5s"`)
	wantPart(t, ask(t, c.Decode, none, strings.Replace(most, "max", "sum", 1), nine, ten), `"19.5s"`)
	d := query.Decode{Type: Avro, SchemaText: `{"type":"record","name":"R","fields":[
		{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"price","type":"float"}]}`}
	wantPart(t, ask(t, d, none, last+allRows, append(varints(253402214400000), 0x85, 0xeb, 0x9f, 0x41)),
		`{"at":"9999-12-31T00:00:00Z","price":19.99}`)
}

func TestAnyThatStaysPacked(t *testing.T) {
	d := pythonCases(t, "any, binary")[0].Decode
	pack := func(name string, content []byte) []byte {
		b, _ := proto.Marshal(&anypb.Any{TypeUrl: name, Value: content})
		return protowire.AppendBytes([]byte{0x0a}, b)
	}
	wantPart(t, ask(t, d, none, allRows, pack("x/p.Other", []byte{8, 1})), `{"@type":"x/p.Other","value":"CAE="}`)
	wantPart(t, ask(t, d, none, allRows, pack("x/p.Inner", []byte{8})), `{"@type":"x/p.Inner","value":"CA=="}`)
	var deep []byte
	for range 1000 {
		deep = pack("x/p.M", deep)
	}
	if n := bytes.Count(ask(t, d, none, allRows, deep).AppendJSON(nil), []byte("@type")); n != anyDepthMax+1 {
		t.Errorf("%d levels are shown", n)
	}
}

func TestSchemaInTheRequestIsTheWriters(t *testing.T) {
	const header, want = "\x00\x00\x00\x00\x01", `{"price":50,"count":3}`
	const avro = `{"type":"record","name":"R","fields":[{"name":%q,"type":"int"},{"name":%q,"type":"int"}]}`
	for _, c := range []struct{ kind, given, ours, message string }{
		{Avro, fmt.Sprintf(avro, "price", "count"), fmt.Sprintf(avro, "count", "price"), "\x64\x06"},
		{Proto, `syntax="proto3"; message A { int32 price=1; int32 count=2; }`, `message B {}`, "\x00\x08\x32\x10\x03"},
		{"json", "", "", want},
	} {
		d := query.Decode{Type: c.kind, Encoding: "confluent", SchemaText: c.given}
		wantPart(t, ask(t, d, only(c.kind, c.ours), allRows, []byte(header+c.message)), want)
		wantPart(t, ask(t, d, none, allRows, []byte(want)), "no Confluent header")
	}
}

func TestProtobufFieldAliases(t *testing.T) {
	d := query.Decode{
		Type: Proto, Encoding: "json", Message: "M",
		SchemaText:   `syntax="proto3"; message M { int64 user_id=1; string legacy=2; M sent_by=3; }`,
		FieldAliases: map[string][]string{"user_id": {"uid", "legacy"}, "sent_by.user_id": {"sent_by.uid", "from.id"}},
	}
	for message, want := range map[string]string{
		`{"uid":9007199254740993}`: `{"user_id":9007199254740993,`,
		`{"uid":"7"}`:              `{"user_id":7,`,
		`{"uid":7,"userId":8}`:     `{"user_id":8,`,
		`{"legacy":"6"}`:           `{"user_id":"6",`,
		`{}`:                       `{"user_id":0,`,
		`{"sentBy":{"uid":5}}`:     `"sent_by.user_id":5}`,
		`{"from":{"id":4}}`:        `"sent_by.user_id":4}`,
		`{"uid":7} x`:              `cannot decode`,
	} {
		wantPart(t, ask(t, d, none, fields("user_id", "sent_by.user_id"), []byte(message)), want)
	}
	d.Encoding = "binary"
	wantPart(t, ask(t, d, none, fields("user_id"), []byte{0x12, 1, '6'}), `{"user_id":"6"}`)
}

func TestImpossibleLogicalTypesAreIgnored(t *testing.T) {
	const fixed = `"type":"fixed","name":"F","size":2,"logicalType":`
	for text, want := range map[string]string{
		`"type":"bytes","logicalType":"decimal"`:                          `"Bw=="`,
		`"type":"bytes","logicalType":"decimal","precision":2,"scale":3`:  `"Bw=="`,
		`"type":"bytes","logicalType":"decimal","precision":2,"scale":-1`: `"Bw=="`,
		`"type":"bytes","logicalType":"decimal","precision":"2"`:          `"Bw=="`,
		`"type":"bytes","logicalType":"timestamp-millis"`:                 `"Bw=="`,
		fixed + `"decimal","precision":5`:                                 `"Agc="`,
		fixed + `"decimal","precision":4`:                                 `519`,
		fixed + `"uuid"`:                                                  `"Agc="`,
		fixed + `"duration"`:                                              `"Agc="`,
	} {
		d := query.Decode{
			Type: Avro, SchemaText: `{"type":"record","name":"R","fields":[{"name":"a","type":{` + text + `}}]}`,
		}
		wantShown(t, compile(t, &d, none), []byte{2, 7}, `{"a":`+want+`}`)
	}
}

// The library fills in the same defaults when it reads Avro's JSON.
func TestDefaultsOfEveryType(t *testing.T) {
	for _, field := range []string{
		`"bytes","default":"\u00ff"`, `["null",{"type":"fixed","name":"F","size":1},"string"],"default":"ab"`,
		`{"type":"fixed","name":"F","size":1},"default":"a"`, `["float","int"],"default":42`,
		`"double","default":"NaN"`,
		`{"type":"long","logicalType":"timestamp-millis"},"default":5`,
		`{"type":"int","logicalType":"date"},"default":5`,
		`{"type":"bytes","logicalType":"decimal","precision":4,"scale":2},"default":"\u0001"`,
		`{"type":"record","name":"I","fields":[{"name":"n","type":"long","default":3}]},"default":{}`,
		`{"type":"array","items":"R"},"default":[{"a":[]}]`, `["string","null"],"default":null`, `["null","int"]`,
	} {
		reader := `{"type":"record","name":"R","fields":[{"name":"a","type":` + field + `}]}`
		want := ask(t, query.Decode{Type: Avro, Encoding: "json", SchemaText: reader}, none, allRows, []byte("{}"))
		d := query.Decode{Type: Avro, SchemaText: reader, SchemaID: new(uint32(1))}
		got := ask(t, d, only(Avro, `{"type":"record","name":"R","fields":[]}`), allRows, nil)
		wantPart(t, got, string(want.AppendJSON(nil)))
		if got.Matched != 1 {
			t.Error(field, got.FirstSkipped)
		}
	}
}

func TestErrorsNameTheirCause(t *testing.T) {
	const decimal = `{"type":"bytes","logicalType":"decimal","precision":9,"scale":%d}`
	for part, d := range map[string]query.Decode{
		"descriptor_set_b64":                      {Type: Proto, SchemaText: `import "shop/money.proto"; message M {}`},
		"300000 bytes; the fixed limit is 262144": {Type: Avro, SchemaText: strings.Repeat(" ", 300_000)},
		"has 300000 bytes":                        {Type: Proto, DescriptorSetB64: strings.Repeat("A", 400_000)},
		"cannot be read as decimal(9,3)": {
			Type: Avro, SchemaText: fmt.Sprintf(decimal, 3), SchemaID: new(uint32(1)),
		},
	} {
		_, err := Compile(&d, only(Avro, fmt.Sprintf(decimal, 2)))
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%v, want %s", err, part)
		}
	}
	for _, c := range []struct {
		name    string
		message []byte
		part    string
	}{
		{"a symbol less", varints(1), "enum E has no symbol B"},
		{"nullable", varints(0), "field a: the writer's null cannot be read as long"},
		{"millis as micros", varints(1 << 62), "out of range for timestamp-micros"},
		{"times", []byte(avroFileMagic), `"container"`},
		{"times", []byte{0, 0, 0, 0, 1, 2}, `"confluent"`},
	} {
		m := pythonCases(t, c.name)[0]
		wantPart(t, ask(t, m.Decode, only(Avro, m.Writer), allRows, c.message), c.part)
	}
}

// avroFile has one deflated block.
func avroFile(schema string, records int64, content []byte) []byte {
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestSpeed)
	_, _ = w.Write(content)
	_ = w.Close()
	b, sync := []byte(avroFileMagic+"\x04"), make([]byte, avroSyncBytes)
	for _, s := range []string{"avro.schema", schema, "avro.codec", "deflate", ""} {
		b = appendSized(b, s)
	}
	return slices.Concat(b, sync, appendSized(varints(records), packed.Bytes()), sync)
}

func TestAvroFiles(t *testing.T) {
	testkit.Slow(t)
	d := query.Decode{Type: Avro, Encoding: "container"}
	three, one := avroFile(`"int"`, 3, varints(1, 2, 3)), avroFile(`"string"`, 1, []byte("\x02x"))
	wantPart(t, ask(t, d, none, `"aggregate":{"measures":[{"op":"count"}]}`, three, one, nil, three), `"count":7`)
	page := ask(t, d, none, `"transform":{"emit_rows":2}`, three, one)
	wantPart(t, page, `[1,2,3]`)
	if page.TruncatedBy != "rows" || page.Next[0] != 1 || page.Scanned != 1 {
		t.Errorf("a page does not end behind its last file: %+v", page)
	}
	if _, err := tryQuery(t, d, none, query.Limits{OutputBytes: 2}, allRows, three); err == nil {
		t.Error("a file without space is answered")
	}
	late, err := tryQuery(t, d, none, query.Limits{Expired: func() bool { return true }}, allRows, three, one)
	if err != nil || late.TruncatedBy != "time" || late.Matched != 3 {
		t.Errorf("out of time: %+v, %v", late, err)
	}
	for part, file := range map[string][]byte{
		"truncated":            three[:len(three)-1],
		"record 3":             avroFile(`"int"`, 4, varints(1, 2, 3)),
		"follow its last":      avroFile(`"int"`, 2, varints(1, 2, 3)),
		"over 1048576 records": avroFile(`"null"`, 1<<60, nil),
		"over 33554432 bytes":  avroFile(`"int"`, 1, make([]byte, fileBytesMax+1)),
		"the Avro schema":      avroFile(`{`, 0, nil),
	} {
		wantPart(t, ask(t, d, none, allRows, file), part)
	}
	f := compile(t, &d, none) // as joins and pipelines use it
	wantShown(t, f, one, `"x"`)
	if err := f.NewDecoder(nil).Decode(three, nil); err == nil || !strings.Contains(err.Error(), "3 records") {
		t.Error(err)
	}
}

func TestAFileHasTheSameLimitsOnAFullPage(t *testing.T) {
	d := query.Decode{Type: Avro, Encoding: "container"}
	small, large := avroFile(`"null"`, 19, nil), avroFile(`"null"`, 30, nil)
	for _, files := range [][][]byte{{large, small}, {small, large, small}} {
		page, err := tryQuery(t, d, none, query.Limits{OutputBytes: 100}, allRows, files...)
		if err != nil || page.TruncatedBy != "output" || page.Scanned != len(files)-1 {
			t.Errorf("%d files: %+v, %v", len(files), page, err)
		}
	}
}

// The server rests whenever it is asked for the time, which would use up what is left for the file.
func TestALateFileIsFinishedWithoutRests(t *testing.T) {
	asked := 0
	late := query.Limits{Expired: func() bool { asked++; return true }}
	d := query.Decode{Type: Avro, Encoding: "container"}
	if _, err := tryQuery(t, d, none, late, allRows, avroFile(`"null"`, 1000, nil)); err != nil || asked != 1 {
		t.Errorf("asked %d times: %v", asked, err)
	}
}

func TestADamagedBlockCountsAsWork(t *testing.T) {
	d := &avroFileDecoder{avroDecoder: new(avroDecoder)}
	block := append(protowire.AppendVarint(nil, 1<<20), "damaged"...)
	if err := d.unpack("snappy", block); err == nil || d.Work() < 1<<20 {
		t.Errorf("work %d: %v", d.Work(), err)
	}
}

// FuzzPythonCases damages files, messages that are resolved, and packed messages: rows stay JSON.
func FuzzPythonCases(f *testing.F) {
	cases := pythonCases(f, "")
	for i, c := range cases {
		f.Add(uint(i), c.Message)
	}
	f.Fuzz(func(t *testing.T, i uint, b []byte) {
		c := cases[i%uint(len(cases))]
		found, err := tryQuery(t, c.Decode, only(Avro, c.Writer), query.Limits{OutputBytes: 1 << 20}, allRows, b)
		if err == nil && !json.Valid(append(found.AppendJSON([]byte{'{'}), '}')) {
			t.Fatalf("%s", found.AppendJSON(nil))
		}
	})
}
