package schema

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Numbering says how the message indexes in records count a schema's nested messages. A map has a hidden nested message
// for its entries, which only some writers count:
//
//	sends                               who                        counts entries
//	a descriptor                        Python                     yes
//	a text that spells the entries out  Java, with generated code  yes, but not with normalize=true
//	a text with map<K, V>               Java, people               no
//
// Readers know only the id, so each id has one numbering. It has an element for each nested message that is no entry,
// depth first: how many entries are counted before it in its parent. Zeros at the end are left out.
type Numbering []int

// skipsEntries reports whether the message indexes of a stored schema leave out all entries. Otherwise they count all.
// Every release decodes by this rule, so it must not change: Resolve stores each schema in a way that suits it.
func skipsEntries(s Schema) bool {
	return len(s.Text) > 0 && len(s.DescriptorSet) > 0 && !bytes.Contains(s.Text, []byte(mapEntryOption))
}

func isEntry(m *descriptorpb.DescriptorProto) bool { return m.GetOptions().GetMapEntry() }

func splitNested(m *descriptorpb.DescriptorProto) (declared, entries []*descriptorpb.DescriptorProto) {
	for _, nested := range m.NestedType {
		if isEntry(nested) {
			entries = append(entries, nested)
		} else {
			declared = append(declared, nested)
		}
	}
	return declared, entries
}

// numberingOf counts the entries of a file, but for those whose full names are in skipped.
func numberingOf(f *descriptorpb.FileDescriptorProto, skipped map[protoreflect.FullName]bool) (n Numbering) {
	var visit func(m *descriptorpb.DescriptorProto, name protoreflect.FullName)
	visit = func(m *descriptorpb.DescriptorProto, name protoreflect.FullName) {
		counted := 0
		for _, nested := range m.NestedType {
			switch full := name.Append(protoreflect.Name(nested.GetName())); {
			case !isEntry(nested):
				n = append(n, counted)
				visit(nested, full)
			case !skipped[full]:
				counted++
			}
		}
	}
	for _, m := range f.MessageType {
		visit(m, protoreflect.FullName(f.GetPackage()).Append(protoreflect.Name(m.GetName())))
	}
	for len(n) > 0 && n[len(n)-1] == 0 {
		n = n[:len(n)-1]
	}
	return n
}

// renumber moves the entries of a file to where counting all of them gives n. Those that n skips come last.
func renumber(f *descriptorpb.FileDescriptorProto, n Numbering) {
	var visit func(m *descriptorpb.DescriptorProto)
	visit = func(m *descriptorpb.DescriptorProto) {
		declared, entries := splitNested(m)
		placed := 0
		m.NestedType = nil
		for _, nested := range declared {
			if len(n) > 0 {
				m.NestedType = append(m.NestedType, entries[placed:n[0]]...)
				placed, n = n[0], n[1:]
			}
			m.NestedType = append(m.NestedType, nested)
			visit(nested)
		}
		m.NestedType = append(m.NestedType, entries[placed:]...)
	}
	for _, m := range f.MessageType {
		visit(m)
	}
}

// Renumbered returns a resolved Protobuf schema with the numbering of another that has the same digest. The result has
// no text, and a descriptor set of the same length.
func Renumbered(s Schema, n Numbering) (_ Schema, err error) {
	defer guard(&err)
	set := &descriptorpb.FileDescriptorSet{}
	if err := proto.Unmarshal(s.DescriptorSet, set); err != nil {
		return s, err
	}
	renumber(set.File[len(set.File)-1], n)
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(set)
	return Schema{Type: Proto, DescriptorSet: raw}, err
}

// javaDescriptor is how a descriptor from Java begins, in base64: with a file name that no generated code has.
var javaDescriptor = base64.StdEncoding.EncodeToString([]byte("\x0a\x07default"))

// Normalized returns what to store for s, which was resolved from sent, if its client asks for normalize=true. Java's
// serializer then counts no entries, whereas Python's counts them as ever.
func Normalized(s Schema, sent string) (Schema, error) {
	if s.Type != Proto {
		return s, nil
	}
	_, notBase64 := base64.StdEncoding.DecodeString(sent)
	if (notBase64 == nil && !strings.HasPrefix(sent, javaDescriptor)) || len(FormOf(s).Numbering) == 0 {
		return s, nil
	}
	return Renumbered(s, nil)
}

// numberedAsSpelled gives up the text of a schema that skipsEntries would get wrong: one that has map<K, V> and also
// the word map_entry, be it in a comment. main is its compiled file.
func numberedAsSpelled(s Schema, main *descriptorpb.FileDescriptorProto) (Schema, error) {
	if len(s.Text) == 0 || skipsEntries(s) {
		return s, nil
	}
	parsed, err := parseUnchecked(protoMainName, withLineFeeds(string(s.Text)))
	if err != nil {
		return s, err
	}
	implied := map[protoreflect.FullName]bool{}
	_ = walk.DescriptorProtos(parsed.FileDescriptorProto(), func(name protoreflect.FullName, d proto.Message) error {
		if m, is := d.(*descriptorpb.DescriptorProto); is && isEntry(m) { // written options are not interpreted yet
			implied[name] = true
		}
		return nil
	})
	if n := numberingOf(main, implied); !slices.Equal(n, numberingOf(main, nil)) {
		return Renumbered(s, n)
	}
	return s, nil
}
