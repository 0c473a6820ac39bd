package schema

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"ayder/internal/jsonscan"
	"ayder/query"
)

// protoWellKnown is a well-known type, whose meaning differs from its fields.
type protoWellKnown uint8

const (
	ordinary protoWellKnown = iota
	protoTimestamp
	protoDuration
	protoWrapper
	protoStruct
	protoValue
	protoList
	protoAny
	protoFieldMask
)

var protoWellKnowns = map[protoreflect.FullName]protoWellKnown{
	"google.protobuf.Timestamp": protoTimestamp, "google.protobuf.Duration": protoDuration,
	"google.protobuf.Any": protoAny, "google.protobuf.FieldMask": protoFieldMask,
	"google.protobuf.Struct": protoStruct, "google.protobuf.Value": protoValue, "google.protobuf.ListValue": protoList,
	"google.protobuf.DoubleValue": protoWrapper,
	"google.protobuf.FloatValue":  protoWrapper,
	"google.protobuf.Int64Value":  protoWrapper,
	"google.protobuf.UInt64Value": protoWrapper,
	"google.protobuf.Int32Value":  protoWrapper,
	"google.protobuf.UInt32Value": protoWrapper,
	"google.protobuf.BoolValue":   protoWrapper,
	"google.protobuf.StringValue": protoWrapper,
	"google.protobuf.BytesValue":  protoWrapper,
}

// protoMessage is a message type.
type protoMessage struct {
	desc   protoreflect.MessageDescriptor
	known  protoWellKnown
	pair   bool                              // a key and a value of a map
	fields []protoField                      // as declared
	oneofs int                               // of them, apart from optional fields
	low    [lowNumbers]*protoField           // by number, of most messages all
	high   map[protowire.Number]*protoField  // the others
	named  map[string]*protoField            // by its name and its JSON name
	byDesc map[protoreflect.Name]*protoField // by its name alone
}

const lowNumbers = 32

// wellKnown returns what a message means. Others may have such a name, but not in such a file.
func wellKnown(desc protoreflect.MessageDescriptor) protoWellKnown {
	known := protoWellKnowns[desc.FullName()]
	if known == ordinary {
		return ordinary
	}
	bundled, err := protoregistry.GlobalFiles.FindDescriptorByName(desc.FullName())
	if err != nil || bundled.ParentFile().Path() != desc.ParentFile().Path() {
		return ordinary
	}
	return known
}

// protoField is a field.
type protoField struct {
	desc    protoreflect.FieldDescriptor
	index   int // in fields
	kind    protoreflect.Kind
	list    bool
	wire    protowire.Type // of one value
	text    bool           // must be UTF-8
	zero    bool           // its zero is the same as nothing
	oneof   int            // index of the oneof that it is in, -1 if it is in none
	choices int            // fields of that oneof
	message *protoMessage
	quoted  []byte // the name as JSON has it, with the colon
	// unset is what a query sees where a message does not have the field.
	unset [allDefaults + 1]query.Value
}

// protoDefaults says which fields have a value although a message does not have them.
type protoDefaults uint8

const (
	noDefaults       protoDefaults = iota // apply_defaults is false
	declaredDefaults                      // it is not given: fields without presence, and those with [default = …]
	allDefaults                           // it is true: proto2's other scalars too, as their getters have it
)

// protoTables are the tables of one schema.
//
// The tables of recursive messages refer to each other. They are built once per format, including all nested types, and
// are immutable, so any number of decoders can share them.
type protoTables map[protoreflect.MessageDescriptor]*protoMessage

func (t protoTables) of(desc protoreflect.MessageDescriptor) *protoMessage {
	if m := t[desc]; m != nil {
		return m
	}
	m := &protoMessage{
		desc: desc, known: wellKnown(desc), pair: desc.IsMapEntry(), fields: make([]protoField, desc.Fields().Len()),
		high: map[protowire.Number]*protoField{}, named: map[string]*protoField{},
		byDesc: map[protoreflect.Name]*protoField{},
	}
	t[desc] = m
	for i := range m.fields {
		f := &m.fields[i]
		t.field(f, desc.Fields().Get(i))
		f.index = i
		m.oneofs = max(m.oneofs, f.oneof+1)
		if f.desc.Number() < lowNumbers {
			m.low[f.desc.Number()] = f
		} else {
			m.high[f.desc.Number()] = f
		}
		m.named[f.desc.JSONName()] = f
		m.byDesc[f.desc.Name()] = f
	}
	for name, f := range m.byDesc { // a name is stronger than another's JSON name
		m.named[string(name)] = f
	}
	return m
}

func (t protoTables) field(f *protoField, desc protoreflect.FieldDescriptor) {
	f.desc = desc
	f.kind = desc.Kind()
	f.list = desc.Cardinality() == protoreflect.Repeated
	f.oneof = -1
	f.wire = protoWires[f.kind]
	f.quoted = append(jsonscan.AppendString(nil, []byte(desc.Name())), ':')
	if strict, ok := desc.(interface{ EnforceUTF8() bool }); ok {
		f.text = f.kind == protoreflect.StringKind && strict.EnforceUTF8()
	}
	if o := desc.ContainingOneof(); o != nil && !o.IsSynthetic() {
		f.oneof, f.choices = o.Index(), o.Fields().Len()
	}
	if desc.Message() != nil {
		f.message = t.of(desc.Message())
	}
	var unset query.Value
	switch {
	case desc.IsMap():
		unset = query.JSONValue([]byte("{}"))
	case f.list:
		unset = query.JSONValue([]byte("[]"))
	case f.message == nil && desc.ContainingOneof() == nil:
		f.zero, unset = !desc.HasPresence(), protoScalar(desc, desc.Default())
	}
	f.unset[allDefaults] = unset
	if !desc.HasPresence() || desc.HasDefault() {
		f.unset[declaredDefaults] = unset
	}
}

var protoWires = map[protoreflect.Kind]protowire.Type{
	protoreflect.BoolKind:     protowire.VarintType,
	protoreflect.EnumKind:     protowire.VarintType,
	protoreflect.Int32Kind:    protowire.VarintType,
	protoreflect.Sint32Kind:   protowire.VarintType,
	protoreflect.Uint32Kind:   protowire.VarintType,
	protoreflect.Int64Kind:    protowire.VarintType,
	protoreflect.Sint64Kind:   protowire.VarintType,
	protoreflect.Uint64Kind:   protowire.VarintType,
	protoreflect.Sfixed32Kind: protowire.Fixed32Type,
	protoreflect.Fixed32Kind:  protowire.Fixed32Type,
	protoreflect.FloatKind:    protowire.Fixed32Type,
	protoreflect.Sfixed64Kind: protowire.Fixed64Type,
	protoreflect.Fixed64Kind:  protowire.Fixed64Type,
	protoreflect.DoubleKind:   protowire.Fixed64Type,
	protoreflect.StringKind:   protowire.BytesType,
	protoreflect.BytesKind:    protowire.BytesType,
	protoreflect.MessageKind:  protowire.BytesType,
	protoreflect.GroupKind:    protowire.StartGroupType,
}

// field finds a field by its number.
func (m *protoMessage) field(number protowire.Number) *protoField {
	if number < lowNumbers {
		return m.low[number]
	}
	return m.high[number]
}
