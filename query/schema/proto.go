package schema

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/protoutil"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	_ "google.golang.org/protobuf/types/known/anypb" // the files that may be imported
	_ "google.golang.org/protobuf/types/known/apipb"
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/emptypb"
	_ "google.golang.org/protobuf/types/known/fieldmaskpb"
	_ "google.golang.org/protobuf/types/known/sourcecontextpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	_ "google.golang.org/protobuf/types/known/typepb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"

	"ayder/internal/textfile"
)

const (
	protoFileName = "schema.proto"
	protoBundled  = "google/protobuf/"

	mapEntryOption = "map_entry"
)

// protoSchema is a file of messages.
type protoSchema struct {
	main    protoreflect.FileDescriptor // whose messages message indexes count
	files   []protoreflect.FileDescriptor
	message protoreflect.MessageDescriptor // nil if none is named and there are several
	types   protoTypes
	bytes   int // on the heap, with the tables of its messages

	// The registry got it as a text with map<K, V>, so message indexes skip the messages that stand for maps' entries.
	skipsEntries bool
}

// parseProto reads a schema. It is an error if a message is named that it does not have.
//
// Nothing can be imported but the files of google/protobuf/, so that no schema makes the server read anything.
func parseProto(s Schema) (p *protoSchema, err error) {
	if p, err = loadProto(s); err == nil {
		p.message, err = p.choose(s.Message)
		p.skipsEntries = skipsEntries(s)
	}
	return p, err
}

// loadProto is parseProto without the choice of a message.
func loadProto(s Schema) (p *protoSchema, err error) {
	defer guard(&err)
	if len(s.Text)+len(s.DescriptorSet) > textBytesMax {
		return nil, errSchemaSize(len(s.Text) + len(s.DescriptorSet))
	}
	set := &descriptorpb.FileDescriptorSet{}
	if len(s.DescriptorSet) > 0 {
		if err = proto.Unmarshal(s.DescriptorSet, set); err != nil {
			return nil, fmt.Errorf("the FileDescriptorSet: %w", err)
		}
		if len(set.File) == 0 {
			return nil, errors.New("the FileDescriptorSet has no file")
		}
	} else if set.File, err = compileProtoText(string(s.Text)); err != nil {
		return nil, err
	}
	return linkProto(set)
}

// compileProtoText compiles a .proto file.
func compileProtoText(text string) ([]*descriptorpb.FileDescriptorProto, error) {
	f, err := compileProtoFile(protoFileName, text, nil)
	return []*descriptorpb.FileDescriptorProto{f}, err
}

// compileProtoFile asks find, which may be nil, for the imports that are not bundled.
func compileProtoFile(
	name, text string, find func(path string) (*descriptorpb.FileDescriptorProto, error),
) (*descriptorpb.FileDescriptorProto, error) {
	if textfile.LooksWide([]byte(text)) {
		return nil, errWide
	}
	text = withLineFeeds(text)
	if err := checkProtoShape(text); err != nil {
		return nil, err
	}
	resolve := func(path string) (found protocompile.SearchResult, err error) {
		switch {
		case path == name && find != nil && strings.Contains(text, mapEntryOption):
			// Java's serializer spells out maps, which only the parser's validation refuses. linkProto validates too.
			found.ParseResult, err = parseUnchecked(name, text)
		case path == name:
			found.Source = strings.NewReader(text)
		case find == nil || strings.HasPrefix(path, protoBundled):
			err = errImport(path)
		default:
			found.Proto, err = find(path)
		}
		return found, err
	}
	compiler := protocompile.Compiler{
		Resolver:       protocompile.WithStandardImports(protocompile.ResolverFunc(resolve)),
		MaxParallelism: 1,
		Reporter:       reporter.NewReporter(nil, func(reporter.ErrorWithPos) {}), // the first error ends it
	}
	files, err := compiler.Compile(context.Background(), name)
	if err != nil {
		return nil, fmt.Errorf("the Protobuf schema: %w", shortened(err))
	}
	return protoutil.ProtoFromFileDescriptor(files[0]), nil
}

// withLineFeeds mends a text whose lines end in carriage returns, or its first comment would swallow the rest.
func withLineFeeds(text string) string {
	if strings.Contains(text, "\n") {
		return text
	}
	return strings.ReplaceAll(text, "\r", "\n")
}

func parseUnchecked(name, text string) (parser.Result, error) {
	faults := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(text), faults)
	if err != nil {
		return nil, err
	}
	return parser.ResultFromAST(tree, false, faults)
}

func errImport(path string) error {
	return fmt.Errorf("the import %.100q is missing: compile the schema with protoc --include_imports "+
		"--descriptor_set_out=FILE, and give that file as descriptor_set_b64", path)
}

// checkProtoShape refuses texts whose braces and brackets nest deeper than any schema's, because compilers recurse, and
// those with very long lines: the compiler finds its place in a line by going through it, again and again (256 KiB of
// names in one line took it 17 s).
func checkProtoShape(text string) error {
	depth, line := 0, 0
	for _, c := range []byte(text) {
		line++
		if line > protoLineBytesMax {
			return fmt.Errorf("a line of the Protobuf schema is over %d bytes", protoLineBytesMax)
		}
		switch c {
		case '\n':
			line = 0
		case '{', '[', '<', '(':
			depth++
			if depth > depthMax {
				return fmt.Errorf("the Protobuf schema nests over %d levels", depthMax)
			}
		case '}', ']', '>', ')':
			depth = max(depth-1, 0)
		}
	}
	return nil
}

// shortened is an error whose text may quote what somebody sent.
func shortened(err error) error {
	if err == nil {
		return nil
	}
	if text := err.Error(); len(text) > errorBytesMax {
		return errors.New(strings.ToValidUTF8(text[:errorBytesMax], "") + "…")
	}
	return err
}

// linkProto makes descriptors, with the bundled files where the set imports but does not have them. Those of a set's
// own are replaced, so that a Timestamp is one.
func linkProto(set *descriptorpb.FileDescriptorSet) (*protoSchema, error) {
	own, files := len(set.File), make(map[string]bool)
	for i, f := range set.File {
		if files[f.GetName()] { // the name of a bundled file is short, and the file is long
			return nil, fmt.Errorf("the FileDescriptorSet has the file %q twice", f.GetName())
		}
		files[f.GetName()] = true
		if bundled, err := protoregistry.GlobalFiles.FindFileByPath(f.GetName()); err == nil &&
			strings.HasPrefix(f.GetName(), protoBundled) {
			set.File[i] = protodesc.ToFileDescriptorProto(bundled)
		}
	}
	for i := 0; i < len(set.File); i++ {
		for _, path := range set.File[i].Dependency {
			if files[path] {
				continue
			}
			files[path] = true
			bundled, err := protoregistry.GlobalFiles.FindFileByPath(path)
			if err != nil || !strings.HasPrefix(path, protoBundled) {
				return nil, errImport(path)
			}
			set.File = append(set.File, protodesc.ToFileDescriptorProto(bundled))
		}
	}
	linked, err := protodesc.NewFiles(set)
	if err != nil {
		return nil, fmt.Errorf("the Protobuf schema: %w", shortened(err))
	}
	p := &protoSchema{types: protoTypes{dynamicpb.NewTypes(linked)}, bytes: protoSetBytes(set)}
	for _, f := range set.File[:own] {
		file, err := linked.FindFileByPath(f.GetName())
		if err != nil {
			return nil, fmt.Errorf("the Protobuf schema: %w", err)
		}
		if !strings.HasPrefix(file.Path(), protoBundled) {
			p.files = append(p.files, file)
			p.main = file // the last one: those that it imports come first
		}
	}
	if p.main == nil {
		return nil, errors.New("the Protobuf schema has only bundled files")
	}
	return p, nil
}

// choose finds the message that is meant: nil if none is named and there are several.
func (p *protoSchema) choose(name string) (protoreflect.MessageDescriptor, error) {
	var found []protoreflect.MessageDescriptor
	for _, f := range p.files {
		found = appendNamed(found, f.Messages(), name)
	}
	if name == "" {
		found = nil
		if all := p.main.Messages(); all.Len() == 1 {
			found = append(found, all.Get(0))
		} else if all.Len() > 1 {
			return nil, nil // whoever needs one says so
		}
	}
	switch {
	case len(found) == 0:
		return nil, fmt.Errorf("the Protobuf schema has no message %q", name)
	case len(found) > 1:
		return nil, fmt.Errorf("the Protobuf schema has several messages named %q: give the full name", name)
	}
	return found[0], nil
}

// appendNamed appends the messages with that full or short name, at every depth.
func appendNamed(
	found []protoreflect.MessageDescriptor, in protoreflect.MessageDescriptors, name string,
) []protoreflect.MessageDescriptor {
	for i := range in.Len() {
		m := in.Get(i)
		if (string(m.FullName()) == name || string(m.Name()) == name) && !m.IsMapEntry() {
			found = append(found, m)
		}
		found = appendNamed(found, m.Messages(), name)
	}
	exact := func(m protoreflect.MessageDescriptor) bool { return string(m.FullName()) == name }
	if i := slices.IndexFunc(found, exact); i >= 0 {
		return found[i : i+1]
	}
	return found
}

// indexed finds the message that Confluent's message indexes lead to. Java's serializer counts the messages of its text
// and Python's those of the descriptor, so if one way leads nowhere, the other is tried.
func (p *protoSchema) indexed(indexes []int) (protoreflect.MessageDescriptor, bool) {
	m := p.follow(indexes, p.skipsEntries)
	if m == nil {
		m = p.follow(indexes, !p.skipsEntries)
	}
	return m, m != nil
}

func (p *protoSchema) follow(indexes []int, skipEntries bool) (m protoreflect.MessageDescriptor) {
	in := p.main.Messages()
	for depth, i := range indexes {
		for n := 0; skipEntries && depth > 0 && n <= i && n < in.Len(); n++ {
			if in.Get(n).IsMapEntry() {
				i++
			}
		}
		if i < 0 || i >= in.Len() || in.Get(i).IsMapEntry() {
			return nil
		}
		m = in.Get(i)
		in = m.Messages()
	}
	return m
}
