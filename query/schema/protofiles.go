package schema

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// protoMainName is the name of a resolved schema's main file. No import is likely to have it.
const protoMainName = "default"

// protoFiles are the files that a schema may import, by their paths.
type protoFiles map[string]*descriptorpb.FileDescriptorProto

func (files protoFiles) find(path string) (f *descriptorpb.FileDescriptorProto, err error) {
	if text := protoKnown[path]; text != "" && files[path] == nil {
		return compileKnown(path, text)
	}
	if files[path] == nil {
		return nil, fmt.Errorf("the import %.100q is not among the references", path)
	}
	return files[path], nil
}

// findToCompile is find for the compiler, which reads the options of a text.
func (files protoFiles) findToCompile(path string) (*descriptorpb.FileDescriptorProto, error) {
	f, err := files.find(path)
	if err != nil {
		return nil, err
	}
	return withRules(f)
}

// resolveProto takes the text of a .proto file, as Java sends it, or a FileDescriptorProto in base64, as Python does.
func resolveProto(text string, imports map[string]Schema) (s Schema, err error) {
	files, direct := protoFiles{}, protoFiles{}
	for _, path := range slices.Sorted(maps.Keys(imports)) {
		set := &descriptorpb.FileDescriptorSet{}
		if err := proto.Unmarshal(imports[path].DescriptorSet, set); err != nil || len(set.File) == 0 {
			return s, fmt.Errorf("the reference %.100q is to a schema that was lost", path)
		}
		direct[path] = set.File[len(set.File)-1]
		direct[path].Name = &path
		for _, f := range set.File {
			files[f.GetName()] = f
		}
	}
	maps.Copy(files, direct) // a reference counts for more than what another reference imports

	s.Type = Proto
	main := &descriptorpb.FileDescriptorProto{}
	if raw, notBase64 := base64.StdEncoding.DecodeString(text); notBase64 != nil {
		s.Text = []byte(text)
		main, err = compileProtoFile(protoMainName, text, files.findToCompile)
	} else if err = proto.Unmarshal(raw, main); err != nil {
		err = fmt.Errorf("the Protobuf schema is base64, but no FileDescriptorProto: %w", err)
	}
	if err != nil {
		return s, err
	}
	main.Name, main.SourceCodeInfo = new(protoMainName), nil
	set := &descriptorpb.FileDescriptorSet{}
	if err = files.collect(set, main, map[string]bool{}); err != nil {
		return s, err
	}
	p, err := linkProto(proto.CloneOf(set))
	if err != nil {
		return s, err
	}
	set.File[len(set.File)-1] = normalProto(p.main)
	if s.DescriptorSet, err = (proto.MarshalOptions{Deterministic: true}).Marshal(set); err != nil {
		return s, err
	}
	return numberedAsSpelled(s, main)
}

// collect appends f to set, after the files that it imports.
func (files protoFiles) collect(
	set *descriptorpb.FileDescriptorSet, f *descriptorpb.FileDescriptorProto, seen map[string]bool,
) error {
	for _, path := range f.Dependency {
		if seen[path] || strings.HasPrefix(path, protoBundled) {
			continue
		}
		seen[path] = true
		imported, err := files.find(path)
		if err == nil {
			err = files.collect(set, imported, seen)
		}
		if err != nil {
			return err
		}
	}
	set.File = append(set.File, f)
	return nil
}

// normalProto gives every field its JSON name, which only some compilers do.
func normalProto(file protoreflect.FileDescriptor) *descriptorpb.FileDescriptorProto {
	names := map[protoreflect.FullName]*string{}
	_ = walk.Descriptors(file, func(d protoreflect.Descriptor) error {
		if f, ok := d.(protoreflect.FieldDescriptor); ok && !f.IsExtension() {
			names[f.FullName()] = new(f.JSONName())
		}
		return nil
	})
	normal := protodesc.ToFileDescriptorProto(file)
	_ = walk.DescriptorProtos(normal, func(name protoreflect.FullName, m proto.Message) error {
		if f, ok := m.(*descriptorpb.FieldDescriptorProto); ok {
			f.JsonName = names[name]
		}
		return nil
	})
	return normal
}

// protoFileOf is FileOf for Protobuf.
func protoFileOf(s Schema, n int) (f File, err error) {
	p, err := loadProto(s)
	if err != nil {
		return f, err
	}
	if n > len(p.files) {
		return f, ErrNoFile
	}
	files, numbers := protoFiles{}, map[string]int{}
	for i, file := range p.files {
		files[file.Path()], numbers[file.Path()] = protodesc.ToFileDescriptorProto(file), i+1
	}
	file, set := files[p.main.Path()], &descriptorpb.FileDescriptorSet{}
	if n > 0 {
		file = files[p.files[n-1].Path()]
	} else if skipsEntries(s) { // those who read the descriptor count all of its messages
		renumber(file, nil)
	}
	f.Imports = map[string]int{}
	for _, path := range file.Dependency {
		if numbers[path] > 0 && !isKnown(files[path]) {
			f.Imports[path] = numbers[path]
		}
	}
	if err = files.collect(set, file, map[string]bool{}); err == nil {
		f.Set, err = proto.Marshal(set)
	}
	if err == nil {
		f.Descriptor, err = proto.Marshal(file)
	}
	if n == 0 {
		f.Text = string(s.Text)
	}
	if err == nil && f.Text == "" {
		f.Text, err = protoText(proto.CloneOf(set), n == 0)
	}
	if err == nil && n == 0 && strings.Contains(f.Text, "map_entry") {
		f.WithMaps, err = protoText(set, false)
	}
	return f, err
}

// protoText prints the last file of a set, which it may change. Records name types by place only in a main file.
func protoText(set *descriptorpb.FileDescriptorSet, isMain bool) (string, error) {
	p, err := linkWithRules(set)
	if err != nil {
		return "", err
	}
	return printProto(p.main, p.types, isMain), nil
}

// linkWithRules links a set, which it may change, so that all of Confluent's options can be read.
func linkWithRules(set *descriptorpb.FileDescriptorSet) (_ *protoSchema, err error) {
	for i, f := range set.File {
		if set.File[i], err = withRules(f); err != nil {
			return nil, err
		}
	}
	return linkProto(set)
}
