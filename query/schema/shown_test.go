package schema

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"ayder/query"
	"ayder/test/testkit"
)

// inflating is a message of a few bytes that stands for very much text, with the schema that makes it so.
type inflating struct {
	name    string
	decode  query.Decode
	path    query.Path // to what is so long
	message []byte
}

func inflatingMessages() []inflating {
	name := strings.Repeat("n", 50_000)
	records := `{"type":"array","items":{"type":"record","name":"R","fields":[{"name":"` + name + `","type":"null"}]}}`
	symbols := `{"type":"map","values":{"type":"enum","name":"E","symbols":["` + name + `"]}}`
	var text strings.Builder
	text.WriteString(
		"syntax = \"proto3\";\nmessage Order { repeated Line lines = 1; map<int32, Line> more = 2; }\nmessage Line {\n")
	for i := range 1000 {
		fmt.Fprintf(&text, " string customer_attribute_%d = %d;\n", i, i+1)
	}
	text.WriteString("}\n")
	order := query.Decode{Type: Proto, SchemaText: text.String(), Message: "Order"}
	var lines, pairs []byte
	for i := range 20_000 {
		lines = append(lines, protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), nil)...)
		key := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), uint64(i))
		pairs = append(pairs, protowire.AppendBytes(protowire.AppendTag(nil, 2, protowire.BytesType), key)...)
	}
	return []inflating{
		{"records without bytes", query.Decode{Type: Avro, SchemaText: records}, nil, varints(30_000, 0)},
		{
			"long symbols",
			query.Decode{Type: Avro, SchemaText: symbols},
			nil,
			append(varints(30_000), make([]byte, 60_001)...),
		},
		{"fields that are not set", order, query.Path{"lines"}, lines},
		{"fields that are not set, in a map", order, query.Path{"more"}, pairs},
	}
}

// TestShownMessagesAreBounded: what a message is as JSON is not known before it was made, so that ends where there is
// no space for more.
func TestShownMessagesAreBounded(t *testing.T) {
	const most = 1 << 20
	for _, c := range inflatingMessages() {
		d := compile(t, &c.decode, none).NewDecoder(nil)
		if err := d.Decode(c.message, nil); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if n := len(d.AppendJSON([]byte("before"), most)); n <= most || n > 2*most {
			t.Errorf("%s: a message of %d bytes was shown with %d, where %d are allowed",
				c.name, len(c.message), n, most)
		}
	}
}

// TestAskedPartsAreBounded is the same for what a query's fields are.
func TestAskedPartsAreBounded(t *testing.T) {
	testkit.Slow(t)
	for _, c := range inflatingMessages() {
		d := compile(t, &c.decode, none).NewDecoder([]query.Path{c.path})
		if err := d.Decode(c.message, make([]query.Value, 1)); err == nil {
			t.Errorf("%s: a message of %d bytes was taken", c.name, len(c.message))
		}
	}
}

// TestWideMessagesAreTaken: most fields of most messages are not set, and are shown all the same.
func TestWideMessagesAreTaken(t *testing.T) {
	var text strings.Builder
	text.WriteString("syntax = \"proto3\";\nmessage Order { repeated Line lines = 1; }\nmessage Line {\n")
	for i := range 150 {
		fmt.Fprintf(&text, " string customer_attribute_%d = %d;\n", i, i+1)
	}
	text.WriteString("}\n")
	var order []byte
	for range 1000 {
		order = protowire.AppendBytes(protowire.AppendTag(order, 1, protowire.BytesType), []byte("\x0a\x08an order"))
	}
	d := query.Decode{Type: Proto, SchemaText: text.String(), Message: "Order"}
	err := compile(t, &d, none).NewDecoder([]query.Path{{"lines"}}).Decode(order, make([]query.Value, 1))
	if err != nil {
		t.Error(err)
	}
}
