package schema

import (
	"encoding/base64"
	"errors"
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

// protoKnown are files that Confluent's serializers import without registering them.
var protoKnown = map[string]string{
	"google/type/date.proto": `package google.type;
		message Date { int32 year = 1; int32 month = 2; int32 day = 3; }`,
	"google/type/decimal.proto": "package google.type; message Decimal { string value = 1; }",
	"google/type/latlng.proto":  "package google.type; message LatLng { double latitude = 1; double longitude = 2; }",
	"google/type/money.proto": `package google.type;
		message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }`,
	"google/type/timeofday.proto": `package google.type;
		message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }`,
	"confluent/type/decimal.proto": `package confluent.type;
		message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }`,
	"confluent/meta.proto": `package confluent; import "google/protobuf/descriptor.proto";
		message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }
		extend google.protobuf.FileOptions { Meta file_meta = 1088; }
		extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
		extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
		extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
		extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }`,
}

// protoFiles are the files that a schema may import, by their paths.
type protoFiles map[string]*descriptorpb.FileDescriptorProto

func (files protoFiles) find(path string) (f *descriptorpb.FileDescriptorProto, err error) {
	if text := protoKnown[path]; text != "" && files[path] == nil {
		return compileProtoFile(path, `syntax = "proto3"; `+text, nil)
	}
	if files[path] == nil {
		return nil, fmt.Errorf("the import %.100q is not among the references", path)
	}
	return files[path], nil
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
		main, err = compileProtoFile(protoMainName, text, files.find)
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
	s.DescriptorSet, err = proto.MarshalOptions{Deterministic: true}.Marshal(set)
	return s, err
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

// File is one .proto file of a schema.
type File struct {
	Descriptor []byte         // a FileDescriptorProto
	Imports    map[string]int // the numbers of the files that it imports, but for those that all clients have
	Set        []byte         // a FileDescriptorSet of the file, after all that it imports
}

// ErrNoFile means that a schema has no file with that number.
var ErrNoFile = errors.New("the schema has no such file")

// FileOf returns file n of a Protobuf schema, counted from 1. 0 is the main file.
func FileOf(s Schema, n int) (f File, err error) {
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
	}
	f.Imports = map[string]int{}
	for _, path := range file.Dependency {
		if numbers[path] > 0 && protoKnown[path] == "" {
			f.Imports[path] = numbers[path]
		}
	}
	if err = files.collect(set, file, map[string]bool{}); err == nil {
		f.Set, err = proto.Marshal(set)
	}
	if err == nil {
		f.Descriptor, err = proto.Marshal(file)
	}
	return f, err
}
