package schema

import (
	"slices"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"

	"ayder/query"
)

// protoTree reads one tree.
type protoTree struct {
	*protoType
	packed   protoTables // the decoder's own, for types that only an Any names
	defaults protoDefaults
	dst      []query.Value

	from, most int // what is shown begins at from, and has at most so many bytes

	unpacked        map[protoreflect.Message]protoreflect.Message // by the Any that has it
	values, choices int                                           // of those, as protoWalk counts them
	anyDepth        int
}

func (t *protoTree) tableOf(desc protoreflect.MessageDescriptor) *protoMessage {
	if m := t.tables[desc]; m != nil {
		return m
	}
	return t.packed.of(desc)
}

// full reports whether b has more than it may. It is not finished then, and of no use.
func (t *protoTree) full(b []byte) bool { return len(b)-t.from > t.most }

func (t *protoTree) set(paths *query.PathTree, v query.Value) {
	for _, place := range paths.Here {
		t.dst[place] = v
	}
}

// message sets what paths lead to that begin at m.
func (t *protoTree) message(m protoreflect.Message, paths *query.PathTree) {
	if len(paths.Here) > 0 {
		t.set(paths, t.valueOf(m))
	}
	table := t.tableOf(m.Descriptor())
	switch table.known {
	case protoStruct, protoValue, protoList:
		t.setInStruct(m, table.known, paths)
		return
	case protoAny:
		t.inAny(m, paths)
		return
	}
	for _, child := range paths.Children {
		if f := table.named[child.Name]; f != nil {
			t.field(m, f, child)
		}
	}
}

// field sets what paths lead to that begin at a field of m.
func (t *protoTree) field(m protoreflect.Message, f *protoField, paths *query.PathTree) {
	if !m.Has(f.desc) {
		t.set(paths, f.unset[t.defaults])
		return
	}
	v := m.Get(f.desc)
	switch {
	case f.desc.IsMap():
		t.setShown(paths, v, f)
		for _, child := range paths.Children {
			if key, ok := mapKey(f.desc.MapKey(), child.Name); ok && v.Map().Has(key) {
				t.item(f.desc.MapValue(), v.Map().Get(key), child)
			}
		}
	case f.list:
		t.setShown(paths, v, f)
		for _, child := range paths.Children {
			if child.Index >= 0 && child.Index < v.List().Len() {
				t.item(f.desc, v.List().Get(child.Index), child)
			}
		}
	default:
		t.item(f.desc, v, paths)
	}
}

func (t *protoTree) setShown(paths *query.PathTree, v protoreflect.Value, f *protoField) {
	if len(paths.Here) > 0 {
		t.set(paths, query.JSONValue(t.asked(t.renderField(nil, f, v))))
	}
}

// asked is a text that a path leads to: all of them together have the space that there is for one.
func (t *protoTree) asked(text []byte) []byte {
	t.most -= len(text)
	return text
}

// item is a field's only value, or an element.
func (t *protoTree) item(desc protoreflect.FieldDescriptor, v protoreflect.Value, paths *query.PathTree) {
	if desc.Message() != nil {
		t.message(v.Message(), paths)
		return
	}
	t.set(paths, protoScalar(desc, v))
}

// setInStruct sets what paths lead to inside a Struct, Value or ListValue.
func (t *protoTree) setInStruct(m protoreflect.Message, known protoWellKnown, paths *query.PathTree) {
	fields := m.Descriptor().Fields()
	switch known {
	case protoValue:
		if f := m.WhichOneof(m.Descriptor().Oneofs().Get(0)); f != nil && f.Message() != nil {
			inner := m.Get(f).Message()
			t.setInStruct(inner, t.tableOf(inner.Descriptor()).known, paths)
		}
		return
	case protoStruct:
		members := m.Get(fields.ByNumber(1)).Map()
		for _, child := range paths.Children {
			if key := protoreflect.ValueOfString(child.Name).MapKey(); members.Has(key) {
				t.message(members.Get(key).Message(), child)
			}
		}
	default:
		elements := m.Get(fields.ByNumber(1)).List()
		for _, child := range paths.Children {
			if child.Index >= 0 && child.Index < elements.Len() {
				t.message(elements.Get(child.Index).Message(), child)
			}
		}
	}
}

// mapKey is what a name says as the key of a map.
func mapKey(desc protoreflect.FieldDescriptor, name string) (protoreflect.MapKey, bool) {
	var v protoreflect.Value
	switch desc.Kind() {
	case protoreflect.StringKind:
		v = protoreflect.ValueOfString(name)
	case protoreflect.BoolKind:
		v = protoreflect.ValueOfBool(name == "true")
		return v.MapKey(), name == "true" || name == "false"
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		i, err := strconv.ParseInt(name, 10, 32)
		return protoreflect.ValueOfInt32(int32(i)).MapKey(), err == nil
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		i, err := strconv.ParseUint(name, 10, 32)
		return protoreflect.ValueOfUint32(uint32(i)).MapKey(), err == nil
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		i, err := strconv.ParseUint(name, 10, 64)
		return protoreflect.ValueOfUint64(i).MapKey(), err == nil
	default:
		i, err := strconv.ParseInt(name, 10, 64)
		return protoreflect.ValueOfInt64(i).MapKey(), err == nil
	}
	return v.MapKey(), true
}

// valueOf is a message as a value.
func (t *protoTree) valueOf(m protoreflect.Message) query.Value {
	fields := m.Descriptor().Fields()
	switch known := t.tableOf(m.Descriptor()).known; known {
	case protoTimestamp, protoDuration:
		return known.time(m.Get(fields.ByNumber(1)).Int(), m.Get(fields.ByNumber(2)).Int())
	case protoFieldMask:
		return fieldMask(m.Get(fields.ByNumber(1)).List())
	case protoWrapper:
		return protoScalar(fields.ByNumber(1), m.Get(fields.ByNumber(1)))
	case protoValue:
		f := m.WhichOneof(m.Descriptor().Oneofs().Get(0))
		switch {
		case f == nil || f.Kind() == protoreflect.EnumKind:
			return query.NullValue()
		case f.Message() == nil:
			return protoScalar(f, m.Get(f))
		}
		return t.valueOf(m.Get(f).Message())
	}
	return query.JSONValue(t.asked(t.renderMessage(nil, m)))
}

// render appends a message.
//
// JSON has the fields in the schema's order under the names that the .proto file gives them, keys of maps sorted; enums
// by name, bytes in base64, 64-bit numbers as numbers. Well-known types are rendered as the values that they represent.
func (t *protoTree) render(b []byte, m protoreflect.Message) []byte {
	switch t.tableOf(m.Descriptor()).known {
	case protoTimestamp, protoDuration, protoWrapper, protoFieldMask:
		return t.valueOf(m).AppendJSON(b)
	case protoValue:
		if f := m.WhichOneof(m.Descriptor().Oneofs().Get(0)); f != nil && f.Message() != nil {
			return t.render(b, m.Get(f).Message())
		}
		return t.valueOf(m).AppendJSON(b)
	}
	return t.renderMessage(b, m)
}

// renderMessage appends a message that is an array or object.
func (t *protoTree) renderMessage(b []byte, m protoreflect.Message) []byte {
	table := t.tableOf(m.Descriptor())
	if table.known == protoStruct || table.known == protoList {
		return t.renderField(b, &table.fields[0], m.Get(table.fields[0].desc))
	}
	if table.known == protoAny {
		return t.renderAny(b, m)
	}
	return closed(t.renderFields(append(b, '{'), m), '}')
}

// renderFields appends the members of a message, each with a comma.
func (t *protoTree) renderFields(b []byte, m protoreflect.Message) []byte {
	table := t.tableOf(m.Descriptor())
	for i := range table.fields {
		if t.full(b) {
			return b
		}
		if f := &table.fields[i]; m.Has(f.desc) {
			b = append(t.renderField(append(b, f.quoted...), f, m.Get(f.desc)), ',')
		} else {
			b = f.appendUnset(b, t.defaults)
		}
	}
	return b
}

// appendUnset appends the member, if any, for a message that does not have the field, and a comma.
func (f *protoField) appendUnset(b []byte, defaults protoDefaults) []byte {
	if f.unset[defaults].Kind() == query.Missing {
		return b
	}
	return append(f.unset[defaults].AppendJSON(append(b, f.quoted...)), ',')
}

// renderField appends a field: a value, an array, or an object of a map.
func (t *protoTree) renderField(b []byte, f *protoField, v protoreflect.Value) []byte {
	switch {
	case f.desc.IsMap():
		return t.renderMap(b, f.desc, v.Map())
	case f.list:
		b = append(b, '[')
		for i := range v.List().Len() {
			if b = append(t.renderItem(b, f.desc, v.List().Get(i)), ','); t.full(b) {
				return b
			}
		}
		return closed(b, ']')
	}
	return t.renderItem(b, f.desc, v)
}

func (t *protoTree) renderItem(b []byte, desc protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	if desc.Message() != nil {
		return t.render(b, v.Message())
	}
	return protoScalar(desc, v).AppendJSON(b)
}

func (t *protoTree) renderMap(b []byte, desc protoreflect.FieldDescriptor, m protoreflect.Map) []byte {
	keys := make([]protoreflect.MapKey, 0, m.Len())
	m.Range(func(k protoreflect.MapKey, _ protoreflect.Value) bool {
		keys = append(keys, k)
		return true
	})
	slices.SortFunc(keys, func(x, y protoreflect.MapKey) int {
		return protoScalar(desc.MapKey(), x.Value()).Order(protoScalar(desc.MapKey(), y.Value()))
	})
	b = append(b, '{')
	for _, k := range keys {
		b = append(query.StringValue([]byte(k.String())).AppendJSON(b), ':')
		if b = append(t.renderItem(b, desc.MapValue(), m.Get(k)), ','); t.full(b) {
			return b
		}
	}
	return closed(b, '}')
}

// protoScalar is a value that is no message.
func protoScalar(desc protoreflect.FieldDescriptor, v protoreflect.Value) query.Value {
	switch desc.Kind() {
	case protoreflect.BoolKind:
		return query.BoolValue(v.Bool())
	case protoreflect.EnumKind:
		return protoEnum(desc, v.Enum())
	case protoreflect.StringKind:
		return query.StringValue([]byte(v.String()))
	case protoreflect.BytesKind:
		return query.BytesValue(v.Bytes())
	case protoreflect.FloatKind:
		return query.Float32Value(float32(v.Float()))
	case protoreflect.DoubleKind:
		return query.FloatValue(v.Float())
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return query.UintValue(v.Uint())
	}
	return query.IntValue(v.Int())
}

func (k protoWellKnown) isTime() bool { return k == protoTimestamp || k == protoDuration }

// time is the value of a Timestamp or Duration.
func (k protoWellKnown) time(seconds, nanos int64) query.Value {
	if k == protoDuration {
		return query.DurationValue(seconds, nanos)
	}
	return query.TimeAt(seconds, nanos)
}

// fieldMask is the paths in lowerCamelCase, joined by commas.
func fieldMask(paths protoreflect.List) query.Value {
	var b []byte
	for i := range paths.Len() {
		if i > 0 {
			b = append(b, ',')
		}
		for _, c := range []byte(paths.Get(i).String()) {
			if last := len(b) - 1; last >= 0 && b[last] == '_' && c >= 'a' && c <= 'z' {
				b[last] = c - 'a' + 'A'
			} else {
				b = append(b, c)
			}
		}
	}
	return query.StringValue(b)
}
