package schema

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// normalProtoSet sorts the declarations whose order says nothing. That of messages stays, because records name their
// type by its place, and so does an enum's first value, which is its default.
func normalProtoSet(s Schema) (string, Numbering, error) {
	set := &descriptorpb.FileDescriptorSet{}
	if err := proto.Unmarshal(s.DescriptorSet, set); err != nil {
		return "", nil, err
	}
	var numbering Numbering
	if !skipsEntries(s) {
		numbering = numberingOf(set.File[len(set.File)-1], nil)
	}
	p, err := linkWithRules(set)
	if err != nil {
		return "", numbering, err
	}
	set.File = nil
	for _, f := range p.files {
		file := normalProto(f)
		sortFile(file)
		normalOptions(file.ProtoReflect(), p.types)
		set.File = append(set.File, file)
	}
	sortByName(set.File)
	normal, err := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(set)
	return string(normal), numbering, err
}

func sortByName[T interface{ GetName() string }](list []T) {
	slices.SortFunc(list, func(a, b T) int { return cmp.Compare(a.GetName(), b.GetName()) })
}

func sortByNumber[T interface{ GetNumber() int32 }](list []T) {
	slices.SortStableFunc(list, func(a, b T) int { return cmp.Compare(a.GetNumber(), b.GetNumber()) })
}

func sortByStart[T interface{ GetStart() int32 }](list []T) {
	slices.SortFunc(list, func(a, b T) int { return cmp.Compare(a.GetStart(), b.GetStart()) })
}

func sortFile(f *descriptorpb.FileDescriptorProto) {
	public := map[string]bool{}
	for _, i := range f.PublicDependency {
		public[f.Dependency[i]] = true
	}
	slices.Sort(f.Dependency)
	f.PublicDependency, f.WeakDependency = nil, nil
	for i, path := range f.Dependency {
		if public[path] {
			f.PublicDependency = append(f.PublicDependency, int32(i))
		}
	}
	sortByName(f.Service)
	for _, s := range f.Service {
		sortByName(s.Method)
	}
	sortByName(f.Extension)
	sortEnums(f.EnumType)
	for _, m := range f.MessageType {
		sortMessage(m)
	}
}

func sortMessage(m *descriptorpb.DescriptorProto) {
	sortByNumber(m.Field)
	oneofs := slices.Clone(m.OneofDecl)
	sortByName(m.OneofDecl)
	places := map[*descriptorpb.OneofDescriptorProto]int32{}
	for i, o := range m.OneofDecl {
		places[o] = int32(i)
	}
	for _, f := range m.Field {
		if f.OneofIndex != nil {
			f.OneofIndex = new(places[oneofs[f.GetOneofIndex()]])
		}
	}
	sortByName(m.Extension)
	sortByStart(m.ExtensionRange)
	sortByStart(m.ReservedRange)
	slices.Sort(m.ReservedName)
	sortEnums(m.EnumType)
	declared, entries := splitNested(m)
	sortByName(entries)
	m.NestedType = append(declared, entries...)
	for _, nested := range declared {
		sortMessage(nested)
	}
}

func sortEnums(enums []*descriptorpb.EnumDescriptorProto) {
	sortByName(enums)
	for _, e := range enums {
		sortByNumber(e.Value[1:]) // of several names for a number, readers show the first
		sortByStart(e.ReservedRange)
		slices.Sort(e.ReservedName)
	}
}

// normalOptions parses the custom options of everything in a descriptor, because compilers encode them in different
// orders, and drops the empty lists of options that braces leave behind.
func normalOptions(m protoreflect.Message, types protoTypes) {
	known := proto.UnmarshalOptions{Resolver: types, AllowPartial: true}
	for f, v := range m.Range {
		switch {
		case f.Message() == nil:
		case f.IsList():
			for _, item := range listed(v.List()) {
				normalOptions(item.Message(), types)
			}
		case f.Name() == "options":
			raw, _ := proto.MarshalOptions{AllowPartial: true}.Marshal(v.Message().Interface()) // it came from bytes
			parsed := v.Message().New()
			if len(raw) == 0 {
				m.Clear(f)
			} else if known.Unmarshal(raw, parsed.Interface()) == nil {
				m.Set(f, protoreflect.ValueOfMessage(parsed))
			}
		}
	}
}
