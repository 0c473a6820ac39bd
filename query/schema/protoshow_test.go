package schema

import (
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"ayder/query"
	"ayder/test/testkit"
)

const listsText = `syntax = "proto3"; import "google/protobuf/timestamp.proto";
message M {
	int32 id = 1; repeated string tags = 2; repeated sint64 ns = 3; repeated M ms = 4; M m = 5; double d = 6;
	oneof o { bytes raw = 7; bool yes = 8; }
	repeated float fs = 17; optional E e = 40; repeated google.protobuf.Timestamp ats = 9; string s = 10;
	enum E { A = 0; B = 1; }
}`

// randomProto mostly writes as a serializer does. Now and then it writes a zero, or a field out of turn.
func randomProto(r *rand.Rand, m *protoMessage, depth int) (b []byte) {
	for i := range m.fields {
		f := &m.fields[i]
		if r.IntN(40) == 0 {
			f = &m.fields[r.IntN(len(m.fields))]
		}
		if r.IntN(2) == 0 || (f.message != nil && depth > 1) {
			continue
		}
		count := 1
		if f.list {
			count = r.IntN(4)
		}
		packs := f.list && f.wire != protowire.BytesType && r.IntN(4) > 0
		var values []byte
		for range count {
			if !packs {
				values = protowire.AppendTag(values, f.desc.Number(), f.wire)
			}
			values = appendRandomValue(values, r, f, depth)
		}
		if packs {
			values = protowire.AppendBytes(protowire.AppendTag(nil, f.desc.Number(), protowire.BytesType), values)
		}
		b = append(b, values...)
	}
	return b
}

func appendRandomValue(b []byte, r *rand.Rand, f *protoField, depth int) []byte {
	bits := r.Uint64() >> r.IntN(65)
	switch {
	case f.kind == protoreflect.MessageKind:
		return protowire.AppendBytes(b, randomProto(r, f.message, depth+1))
	case f.wire == protowire.BytesType: // a cut may split the é
		return protowire.AppendString(b, "a \"long\" text, café"[r.IntN(21):])
	case f.wire == protowire.Fixed32Type:
		return protowire.AppendFixed32(b, uint32(bits))
	case f.wire == protowire.Fixed64Type:
		return protowire.AppendFixed64(b, bits)
	default:
		return protowire.AppendVarint(b, bits)
	}
}

func TestProtoListsAndMessagesAreAsInTheLibrarysTree(t *testing.T) {
	testkit.Slow(t)
	r := rand.New(rand.NewPCG(1, 2))
	for _, defaults := range []*bool{nil, new(true), new(false)} {
		format := compile(t, &query.Decode{Type: "proto", SchemaText: listsText, ApplyDefaults: defaults}, none)
		for _, names := range [][]string{
			{}, {"tags", "ns", "fs", "ats"}, {"ms", "m"}, {"ms", "ms.0", "ms.1.tags", "m.ns.1", "ats.0", "tags.2"},
		} {
			wanted := paths(t, names...)
			d, tree := format.NewDecoder(wanted).(*protoDecoder), format.NewDecoder(append(wanted, query.Path{}))
			got, want := make([]query.Value, len(wanted)), make([]query.Value, len(wanted)+1)
			walked := 0
			for range 300 {
				b := randomProto(r, d.usual.table, 0)
				if len(b) > 0 && r.IntN(4) == 0 {
					b[r.IntN(len(b))] ^= 1 << r.IntN(8)
				}
				err := d.Decode(b, got)
				if _, libErr := makeTree(d.usual.table.desc, b); (err == nil) != (libErr == nil) {
					t.Fatalf("%x: %v, the library says %v", b, err, libErr)
				}
				if err != nil || tree.Decode(b, want) != nil {
					continue
				}
				if d.made == nil {
					walked++
				}
				for i, v := range append(got, query.JSONValue(d.AppendJSON(nil, 1<<20))) {
					if v.Kind() != want[i].Kind() || v.Order(want[i]) != 0 {
						t.Fatalf("%x, %q, %d: %s, want %s", b, names, i, v.AppendJSON(nil), want[i].AppendJSON(nil))
					}
				}
			}
			if walked < 30 {
				t.Errorf("%q: only %d messages were read without a tree", names, walked)
			}
		}
	}
}

func TestProtoListsAllocateNothing(t *testing.T) {
	format := compile(t, &query.Decode{Type: "proto", Encoding: "confluent", SchemaText: listsText}, none)
	d, dst := format.NewDecoder(paths(t, "tags", "ns", "ms", "ms.0.id")), make([]query.Value, 4)
	message := []byte("\x00\x00\x00\x00\x01\x00" + "\x12\x01a\x12\x01b" + "\x1a\x02\x01\x04" + "\x22\x02\x08\x07")
	var whole []byte
	n := testing.AllocsPerRun(10, func() {
		if err := d.Decode(message, dst); err != nil {
			t.Fatal(err)
		}
		whole = d.AppendJSON(whole[:0], 1<<20)
	})
	if n != 0 || string(dst[0].Text()) != `["a","b"]` || string(dst[1].Text()) != "[-1,2]" || dst[3].Int() != 7 {
		t.Errorf("%v allocations for %s", n, whole)
	}
}
