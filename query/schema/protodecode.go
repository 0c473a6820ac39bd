package schema

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"ayder/internal/textfile"
	"ayder/query"
)

type protoFormat struct {
	encoding string
	defaults protoDefaults
	aliases  []protoAlias
	lookup   Lookup
	wanted   string       // the message that a request named
	reader   *protoSchema // nil: messages are read with the schemas that they were written with
	given    *protoType   // the message of the reader that is meant; nil if only messages say that
	foreign  bool         // the ids in messages are those of another registry
}

// compileProto makes a format.
func compileProto(d *query.Decode, s schemas, lookup Lookup) (_ query.Format, err error) {
	f := &protoFormat{
		encoding: d.Encoding, aliases: protoAliases(d.FieldAliases), lookup: lookup, wanted: d.Message,
		foreign: s.foreign(),
	}
	if d.ApplyDefaults == nil {
		f.defaults = declaredDefaults
	} else if *d.ApplyDefaults {
		f.defaults = allDefaults
	}
	given := s.inline
	if given == nil {
		given = s.registered
	}
	if given == nil {
		return f, nil
	}
	if f.reader, err = parseProto(*given); err != nil {
		return nil, err
	}
	if f.reader.message != nil {
		f.given = newProtoType(f.reader, f.reader.message)
	} else if d.Encoding != "confluent" {
		return nil, fmt.Errorf("decode.message is required: the Protobuf schema has several messages, such as %q",
			f.reader.main.Messages().Get(0).FullName())
	}
	return f, nil
}

// protoType is a message type with all its nested types. It is immutable.
type protoType struct {
	table  *protoMessage
	tables protoTables
	types  protoTypes
	widest int // fields of a oneof, if it was made by newProtoType
}

func newProtoType(s *protoSchema, desc protoreflect.MessageDescriptor) *protoType {
	t := &protoType{tables: protoTables{}, types: s.types}
	t.table = t.tables.of(desc)
	for _, m := range t.tables {
		for i := range m.fields {
			t.widest = max(t.widest, m.fields[i].choices)
		}
	}
	return t
}

// NewDecoder implements query.Format.
func (f *protoFormat) NewDecoder(paths []query.Path) query.Decoder {
	d := &protoDecoder{
		protoFormat: f, asked: paths, paths: query.NewPathTree(paths),
		programs: map[protoreflect.MessageDescriptor]protoProgram{}, writers: map[uint32]*protoSchema{},
		tables: map[*protoSchema]protoTables{}, packed: protoTables{},
	}
	d.walk.defaults = f.defaults
	if f.given != nil {
		d.usual = d.program(f.given)
	}
	return d
}

var errChoices = undecodable("too many fields of large oneofs")

// protoProgram is what is done with messages of one type.
type protoProgram struct {
	*protoType
	plan      *protoPlan // nil if the library has to make a tree
	fallbacks []protoFallback
}

// protoDecoder reads messages with the request's schema, matching fields by number. Confluent's header identifies the
// schema and message type that was written, so other types are not mistaken for it.
type protoDecoder struct {
	*protoFormat
	asked    []query.Path
	paths    *query.PathTree
	usual    protoProgram
	programs map[protoreflect.MessageDescriptor]protoProgram
	planned  int // places that their plans have
	// registered ones, also those of which no message is wanted: compiling takes long
	writers       map[uint32]*protoSchema
	writerBytes   int // of the texts of those
	compiledBytes int // of the same on the heap
	tables        map[*protoSchema]protoTables
	packed        protoTables
	walk          protoWalk
	tree          protoTree
	taken         protoProgram
	header        []byte               // Confluent's of the last message, which the next is likely to have too
	headed        protoProgram         // for that
	message       []byte               // that was decoded last,
	made          protoreflect.Message // and what the library made of it, if it was asked to
	work          int                  // on schemas and trees, for the same
}

// Work implements query.Decoder.
func (d *protoDecoder) Work() int { return d.work }

// program belongs to the decoder, because plans remember where walks were.
func (d *protoDecoder) program(t *protoType) protoProgram {
	p := protoProgram{protoType: t, fallbacks: fallbacks(t.table, d.aliases, d.asked)}
	if len(d.paths.Here) > 0 {
		return p
	}
	left := plansMax - d.planned
	plan, ok := newProtoPlan(t.table, d.paths, &left)
	d.work += workPerValue * (plansMax - d.planned - left)
	if ok {
		p.plan, d.planned = plan, plansMax-left
	}
	return p
}

// Decode implements query.Decoder.
func (d *protoDecoder) Decode(b []byte, dst []query.Value) error {
	if err := d.decode(b, dst); err != nil {
		return err
	}
	for i := range d.taken.fallbacks {
		d.taken.fallbacks[i].apply(dst)
	}
	return nil
}

func (d *protoDecoder) decode(b []byte, dst []query.Value) (err error) {
	clear(dst)
	d.work = 0
	p := d.usual
	if d.encoding == "confluent" {
		if p, b, err = d.confluent(b); err != nil {
			return err
		}
	}
	d.taken = p
	d.message = b
	d.made = nil
	d.tree = protoTree{protoType: p.protoType, packed: d.packed, defaults: d.defaults, dst: dst}
	if d.encoding == "json" {
		if d.made, err = d.fromJSON(p, b); err == nil {
			err = d.pick()
		}
		return err
	}
	if !d.walk.run(p.table, p.plan, b, dst) {
		return undecodable("not a Protobuf message %s%s", p.table.desc.FullName(), confluentHint(b))
	}
	d.work += len(d.walk.text)
	if d.walk.values > treeValuesMax {
		return undecodable("over %d values", treeValuesMax)
	}
	if d.walk.choices > treeChoicesMax {
		return errChoices
	}
	if len(d.paths.Here)+len(d.paths.Children) == 0 || (p.plan != nil && !d.walk.unusual) {
		return nil
	}
	clear(dst)
	if d.made, err = makeTree(d.taken.table.desc, d.message); err == nil {
		err = d.pick()
	}
	return err
}

// pick finds in the tree what is wanted.
func (d *protoDecoder) pick() (err error) {
	defer guard(&err)
	d.tree.from, d.tree.most = 0, shownMax(d.message)
	d.tree.message(d.made, d.paths)
	d.work += shownMax(d.message) - d.tree.most + workPerValue*max(d.walk.values+d.tree.values, len(d.message)/8)
	if d.tree.most < 0 {
		return undecodable("the requested fields exceed %d bytes of text", shownMax(d.message))
	}
	return nil
}

// AppendJSON implements query.Decoder.
func (d *protoDecoder) AppendJSON(dst []byte, most int) []byte {
	if d.made == nil {
		if shown, ok := (protoShower{d.defaults, len(dst) + most}).appendMessage(dst, d.taken.table, d.message); ok {
			return shown
		}
		made, err := makeTree(d.taken.table.desc, d.message)
		if err != nil {
			return append(dst, "null"...) // the library does not take what the walk took, which no fuzzing has found
		}
		d.made = made
	}
	d.tree.from, d.tree.most = len(dst), most
	return d.tree.render(dst, d.made)
}

// makeTree has the library make a tree of a message that the walk has checked.
func makeTree(desc protoreflect.MessageDescriptor, b []byte) (_ protoreflect.Message, err error) {
	defer guard(&err)
	m := dynamicpb.NewMessage(desc)
	options := proto.UnmarshalOptions{
		AllowPartial: true, DiscardUnknown: true, RecursionLimit: depthMax + 1, Resolver: (*protoregistry.Types)(nil),
	}
	if err := options.Unmarshal(b, m); err != nil {
		return nil, undecodable("%v", err)
	}
	return m, nil
}

// fromJSON reads a text in Protobuf's JSON.
func (d *protoDecoder) fromJSON(p protoProgram, b []byte) (_ protoreflect.Message, err error) {
	defer guard(&err)
	if bytes.Count(b, []byte{','})+bytes.Count(b, []byte{'['})+bytes.Count(b, []byte{'{'}) > treeValuesMax {
		return nil, undecodable("over %d values", treeValuesMax)
	}
	if bytes.Count(b, []byte{':'})*p.widest > treeChoicesMax {
		return nil, errChoices
	}
	m := dynamicpb.NewMessage(p.table.desc)
	options := protojson.UnmarshalOptions{
		AllowPartial: true, DiscardUnknown: true, RecursionLimit: depthMax, Resolver: p.types,
	}
	if err := options.Unmarshal(renamed(textfile.TrimBOM(b), p.table, d.aliases), m); err != nil {
		return nil, undecodable("%v", err)
	}
	return m, nil
}

// confluent finds the message type that a message's header names.
func (d *protoDecoder) confluent(b []byte) (p protoProgram, rest []byte, err error) {
	if len(d.header) > 0 && bytes.HasPrefix(b, d.header) {
		return d.headed, b[len(d.header):], nil
	}
	d.header = d.header[:0]
	id, rest, err := confluentID(b)
	if err != nil {
		return p, nil, err
	}
	indexes, n := messageIndexes(rest)
	if n < 0 {
		return p, nil, undecodable("no message indexes after the schema id")
	}
	writer, err := d.writer(id)
	if err != nil {
		return p, nil, err
	}
	written, ok := writer.indexed(indexes)
	if !ok {
		return p, nil, undecodable("schema %d has no message %v", id, indexes)
	}
	if p, ok = d.programs[written]; !ok {
		if p, err = d.readAs(writer, written); err != nil {
			return p, nil, err
		}
		d.programs[written] = p
	}
	d.header, d.headed = append(d.header, b[:confluentHeadBytes+n]...), p
	return p, rest[n:], nil
}

// typeOf is newProtoType with tables that the messages of a schema share in this decoder.
func (d *protoDecoder) typeOf(s *protoSchema, desc protoreflect.MessageDescriptor) *protoType {
	tables := d.tables[s]
	if tables == nil {
		tables = protoTables{}
		d.tables[s] = tables
	}
	return &protoType{table: tables.of(desc), tables: tables, types: s.types}
}

// writer is the schema with that id, or the request's if the id is another registry's.
func (d *protoDecoder) writer(id uint32) (*protoSchema, error) {
	if d.foreign {
		return d.reader, nil
	}
	if w := d.writers[id]; w != nil {
		return w, nil
	}
	s, found := d.lookup(id)
	if !found || s.Type != Proto {
		return nil, errUnknownID("Protobuf", id)
	}
	s.Message = ""
	d.work += workPerByte * (len(s.Text) + len(s.DescriptorSet))
	w, err := parseProto(s)
	if err != nil {
		return nil, undecodable("schema %d: %v", id, err)
	}
	d.writerBytes += len(s.Text) + len(s.DescriptorSet)
	if d.writerBytes > writersBytesMax {
		clear(d.programs)
		clear(d.writers)
		clear(d.tables)
		clear(d.packed)
		d.planned, d.compiledBytes = 0, 0
		d.writerBytes = len(s.Text) + len(s.DescriptorSet)
	}
	d.writers[id] = w
	d.compiledBytes += w.bytes
	return w, nil
}

// readAs makes the program for a message of a writer: by the reader's message of that name, or as it was written.
func (d *protoDecoder) readAs(writer *protoSchema, written protoreflect.MessageDescriptor) (p protoProgram, err error) {
	switch name := string(written.FullName()); {
	case d.wanted != "" && d.wanted != name && d.wanted != string(written.Name()),
		d.given != nil && string(d.given.table.desc.FullName()) != name:
		return p, undecodable("it is a message %s", name)
	case d.given != nil:
		return d.usual, nil
	case d.reader == nil:
		return d.program(d.typeOf(writer, written)), nil
	default:
		read, err := d.reader.choose(name)
		if err != nil {
			return p, undecodable("it is a message %s", name)
		}
		return d.program(d.typeOf(d.reader, read)), nil
	}
}

// messageIndexes reads Confluent's message indexes; n is how many bytes they take, negative if they are malformed.
func messageIndexes(b []byte) (indexes []int, n int) {
	count, n := binary.Varint(b)
	if n <= 0 || count < 0 || count > messageIndexesMax {
		return nil, -1
	}
	if count == 0 {
		return []int{0}, n
	}
	for range count {
		i, used := binary.Varint(b[n:])
		if used <= 0 || i < 0 || i > textBytesMax {
			return nil, -1
		}
		indexes = append(indexes, int(i))
		n += used
	}
	return indexes, n
}
