package schema

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"ayder/query"
)

// Queries, and clients that fetch the text or the descriptor, count as the writer does.
func TestNumberings(t *testing.T) {
	const (
		head    = `syntax = "proto3"; package p; message M { map<int32, int32> x = 1; `
		spelled = `repeated YEntry y = 2; message YEntry { option map_entry = true; int32 key = 1; int32 value = 2; } `
		short   = `map<int32, int32> y = 2; `
		tail    = `message A { int32 a = 1; } message B { int32 b = 1; } }`
	)
	descriptor := func(s Schema) string { return base64.StdEncoding.EncodeToString(must(FileOf(s, 0)).Descriptor) }
	plain := resolved(t, Proto, head+short+tail, nil)
	java := descriptor(Schema{Type: Proto, DescriptorSet: plain.DescriptorSet})
	python := base64.StdEncoding.EncodeToString([]byte("\x0a\x07m.proto")) + java[len(javaDescriptor):]
	for _, c := range []struct {
		sent      string
		normalize bool
		index     byte // of A
	}{
		{head + short + tail, false, 0},
		{head + short + tail + "// no map_entry", false, 0},
		{head + spelled + tail, false, 1},
		{head + spelled + tail, true, 0},
		{python, false, 2},
		{python, true, 2},
		{java, false, 2},
		{java, true, 0},
	} {
		s := resolved(t, Proto, c.sent, nil)
		if c.normalize {
			s = must(Normalized(s, c.sent))
		}
		form := FormOf(s)
		if form.Digest != FormOf(plain).Digest {
			t.Errorf("%v is another schema", c)
		}
		other := must(Renumbered(plain, form.Numbering))
		if len(other.DescriptorSet) != len(plain.DescriptorSet) {
			t.Errorf("%v has another length", c)
		}
		fetched := []Schema{resolved(t, Proto, must(FileOf(s, 0)).Text, nil), resolved(t, Proto, descriptor(s), nil)}
		for _, read := range append(fetched, s, other) {
			if !slices.Equal(FormOf(read).Numbering, form.Numbering) {
				t.Errorf("%v is read as %q", c, read.Text)
			}
			f := compile(t, &query.Decode{Type: Proto, Encoding: "confluent"}, func(uint32) (Schema, bool) {
				return read, true
			})
			wantShown(t, f, []byte{0, 0, 0, 0, 1, 4, 0, 2 * c.index, 8, 7}, `{"a":7}`)
			wantShown(t, f, []byte{0, 0, 0, 0, 1, 4, 0, 2*c.index + 2, 8, 7}, `{"b":7}`)
		}
	}
}

// No record names a type of an imported file by its place, and most compilers refuse entries that are spelled out.
func TestImportsKeepTheirMaps(t *testing.T) {
	imported := resolved(t, Proto, `message A { map<int32, int32> m = 1; message B {} }`, nil)
	s := resolved(t, Proto, `import "a"; message M { optional A a = 1; }`, map[string]Schema{"a": imported})
	if text := must(FileOf(s, 1)).Text; !strings.Contains(text, "map<int32, int32> m") {
		t.Error(text)
	}
}

// An entry that has been moved to the end must not make the text declare later messages before a group.
func TestAGroupAfterAMapKeepsItsPlace(t *testing.T) {
	s := resolved(t, Proto, `message M { map<int32, int32> x = 1; optional group G = 2 {} message A {} }`, nil)
	if text := must(FileOf(must(Renumbered(s, nil)), 0)).Text; !same(resolved(t, Proto, text, nil), s) {
		t.Error(text)
	}
}
