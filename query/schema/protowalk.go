package schema

import (
	"math"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"ayder/query"
)

// protoPlan says which parts of a message to extract.
type protoPlan struct {
	fields []*protoFieldPlan // by index; nil: nothing
	wanted []*protoFieldPlan // those that are there
	chosen []*protoField     // by oneof, of the message that the walk is in
	seen   uint64            // number of the walk that came here last
}

// protoFieldPlan is what is wanted of a field: itself, or what is inside.
type protoFieldPlan struct {
	field  *protoField
	paths  *query.PathTree
	inside *protoPlan
	seen   uint64
}

// newProtoPlan makes a plan, which takes from the places that are left. ok is false where the walk cannot find what is
// wanted.
func newProtoPlan(m *protoMessage, paths *query.PathTree, left *int) (p *protoPlan, ok bool) {
	*left -= 1 + len(m.fields)
	if *left < 0 {
		return nil, false
	}
	p = &protoPlan{fields: make([]*protoFieldPlan, len(m.fields)), chosen: make([]*protoField, m.oneofs)}
	if m.known != ordinary || len(paths.Here) > 0 {
		return nil, false
	}
	for _, child := range paths.Children {
		f := m.named[child.Name]
		if f == nil {
			continue
		}
		if f.list || p.fields[f.index] != nil { // by its name and its JSON name
			return nil, false
		}
		plan := &protoFieldPlan{field: f, paths: child}
		switch {
		case f.message == nil:
		case f.message.known.isTime() && f.kind == protoreflect.MessageKind && len(child.Children) == 0:
		default:
			if plan.inside, ok = newProtoPlan(f.message, child, left); !ok {
				return nil, false
			}
		}
		p.fields[f.index] = plan
		p.wanted = append(p.wanted, plan)
	}
	return p, true
}

func (p *protoPlan) field(f *protoField) *protoFieldPlan {
	if p == nil {
		return nil
	}
	return p.fields[f.index]
}

// protoWalk reads one message.
//
// It validates the whole message as the library would, counts its values, and extracts the requested scalars,
// timestamps and durations, at any depth of nested messages.
//
// In unusual cases the library builds a tree instead: when a nested message comes in two pieces that must be merged,
// when two fields of a oneof are set (the last wins), or when elements, maps or whole messages are requested.
type protoWalk struct {
	dst      []query.Value
	defaults protoDefaults
	number   uint64 // of this walk
	values   int    // that were read
	choices  int    // that there were for those in oneofs
	depth    int
	unusual  bool // what is in dst is not all
	foreign  bool // a key or value of a map has another wire type than the schema says
}

// run reads all of b. It reports whether that is a message of type m.
func (w *protoWalk) run(m *protoMessage, p *protoPlan, b []byte, dst []query.Value) bool {
	w.dst = dst
	w.values = 0
	w.choices = 0
	w.depth = 0
	w.unusual = false
	w.foreign = false
	w.number++
	n, ok := w.message(m, p, b, 0)
	return ok && n == len(b)
}

// message reads the fields of a message up to the end of b or, if group is not 0, the end of that group. It returns how
// many bytes they were.
func (w *protoWalk) message(m *protoMessage, p *protoPlan, b []byte, group protowire.Number) (int, bool) {
	w.depth++
	if w.depth > depthMax {
		return 0, false
	}
	p = w.begin(p)
	pos := 0
	for pos < len(b) {
		number, wire, n := protowire.ConsumeTag(b[pos:])
		if n < 0 || number > protowire.MaxValidNumber {
			return 0, false
		}
		pos += n
		if wire == protowire.EndGroupType {
			w.depth--
			return pos, number == group
		}
		if n = w.field(m, p, number, wire, b[pos:]); n < 0 {
			return 0, false
		}
		pos += n
	}
	w.depth--
	return pos, group == 0
}

// begin sets what is wanted of a message to what it is before any field was read. It returns nil where the walk does
// not find that.
func (w *protoWalk) begin(p *protoPlan) *protoPlan {
	if w.unusual = w.unusual || (p != nil && p.seen == w.number); w.unusual || p == nil {
		return nil
	}
	p.seen = w.number
	clear(p.chosen)
	for _, plan := range p.wanted {
		w.set(plan, plan.field.unset[w.defaults])
	}
	return p
}

func (w *protoWalk) set(plan *protoFieldPlan, v query.Value) {
	for _, place := range plan.paths.Here {
		w.dst[place] = v
	}
}

// found sets what is wanted of a field to what the message has.
func (w *protoWalk) found(plan *protoFieldPlan, v query.Value, zero bool) {
	if zero && plan.field.zero && w.defaults == noDefaults {
		v = query.Value{}
	}
	w.set(plan, v)
}

// field reads the value of a field and returns its length, negative if it is malformed.
func (w *protoWalk) field(m *protoMessage, p *protoPlan, number protowire.Number, wire protowire.Type, b []byte) int {
	w.values++
	f := m.field(number)
	switch {
	case f != nil && f.wire == wire:
		w.choices += f.choices
		if f.oneof >= 0 && p != nil {
			w.unusual = w.unusual || (p.chosen[f.oneof] != nil && p.chosen[f.oneof] != f)
			p.chosen[f.oneof] = f
		}
		return w.value(f, p.field(f), b)
	case f != nil && f.list && wire == protowire.BytesType && f.wire != protowire.StartGroupType:
		return w.packed(f, b)
	case f != nil && m.pair:
		w.foreign = true // the library takes some of these, and panics on others
		return -1
	}
	return protowire.ConsumeFieldValue(number, wire, b) // nobody knows it
}

// value reads one value of the wire type that the field has.
func (w *protoWalk) value(f *protoField, plan *protoFieldPlan, b []byte) int {
	switch f.kind {
	case protoreflect.GroupKind:
		n, ok := w.message(f.message, inside(plan), b, f.desc.Number())
		if !ok {
			return -1
		}
		return n
	case protoreflect.MessageKind, protoreflect.StringKind, protoreflect.BytesKind:
		content, n := protowire.ConsumeBytes(b)
		if n < 0 || !w.content(f, plan, content) {
			return -1
		}
		return n
	}
	bits, n := consumeNumber(f.wire, b)
	if n >= 0 && plan != nil {
		w.found(plan, protoNumber(f.desc, bits), bits == 0)
	}
	return n
}

func inside(plan *protoFieldPlan) *protoPlan {
	if plan == nil {
		return nil
	}
	return plan.inside
}

// content reads what is behind a length.
func (w *protoWalk) content(f *protoField, plan *protoFieldPlan, b []byte) bool {
	switch {
	case f.message != nil:
		if _, ok := w.message(f.message, inside(plan), b, 0); !ok {
			return false
		}
		if plan != nil && plan.inside == nil {
			w.unusual = w.unusual || plan.seen == w.number
			plan.seen = w.number
			w.set(plan, f.message.known.time(secondsOf(b)))
		}
	case f.text && !utf8.Valid(b):
		return false
	case plan != nil && f.kind == protoreflect.StringKind:
		w.found(plan, query.StringValue(b), len(b) == 0)
	case plan != nil:
		w.found(plan, query.BytesValue(b), len(b) == 0)
	}
	return true
}

// packed reads numbers that are packed together. No path leads to one of them.
func (w *protoWalk) packed(f *protoField, b []byte) int {
	content, n := protowire.ConsumeBytes(b)
	if n < 0 {
		return n
	}
	for len(content) > 0 {
		_, used := consumeNumber(f.wire, content)
		if used < 0 {
			return -1
		}
		w.values++
		content = content[used:]
	}
	return n
}

// consumeNumber reads a number's bits.
func consumeNumber(wire protowire.Type, b []byte) (bits uint64, n int) {
	switch wire {
	case protowire.VarintType:
		return protowire.ConsumeVarint(b)
	case protowire.Fixed32Type:
		v, n := protowire.ConsumeFixed32(b)
		return uint64(v), n
	}
	return protowire.ConsumeFixed64(b)
}

// protoNumber is what the bits of a number say.
func protoNumber(desc protoreflect.FieldDescriptor, bits uint64) query.Value {
	switch desc.Kind() {
	case protoreflect.BoolKind:
		return query.BoolValue(bits != 0)
	case protoreflect.EnumKind:
		return protoEnum(desc, protoreflect.EnumNumber(int32(bits)))
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		return query.IntValue(int64(int32(bits)))
	case protoreflect.Sint32Kind:
		return query.IntValue(int64(int32(protowire.DecodeZigZag(bits & math.MaxUint32))))
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return query.IntValue(int64(uint32(bits)))
	case protoreflect.Int64Kind, protoreflect.Sfixed64Kind:
		return query.IntValue(int64(bits))
	case protoreflect.Sint64Kind:
		return query.IntValue(protowire.DecodeZigZag(bits))
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return query.UintValue(bits)
	case protoreflect.FloatKind:
		return query.Float32Value(math.Float32frombits(uint32(bits)))
	}
	return query.FloatValue(math.Float64frombits(bits))
}

// protoEnum is a name, or the number where the schema has none for it.
func protoEnum(desc protoreflect.FieldDescriptor, number protoreflect.EnumNumber) query.Value {
	if desc.Enum().FullName() == "google.protobuf.NullValue" {
		return query.NullValue()
	}
	if v := desc.Enum().Values().ByNumber(number); v != nil {
		return query.StringValue([]byte(v.Name()))
	}
	return query.IntValue(int64(number))
}

// secondsOf reads the seconds and nanoseconds of a Timestamp or Duration that was checked.
func secondsOf(b []byte) (int64, int64) {
	var seconds, nanos uint64
	for len(b) > 0 {
		number, wire, n := protowire.ConsumeTag(b)
		b = b[n:]
		switch {
		case number == 1 && wire == protowire.VarintType:
			seconds, n = protowire.ConsumeVarint(b)
		case number == 2 && wire == protowire.VarintType:
			nanos, n = protowire.ConsumeVarint(b)
		default:
			n = protowire.ConsumeFieldValue(number, wire, b)
		}
		b = b[n:]
	}
	return int64(seconds), int64(int32(nanos))
}
