package schema

import (
	"encoding/binary"
	"math"
	"math/bits"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"ayder/internal/invariant"
	"ayder/query"
)

const highBits = 0x8080808080808080 // of each byte

// protoWalk reads one message.
//
// It validates the whole message as the library would, counts its values, and extracts what is requested, at any
// depth of nested messages and lists.
//
// In unusual cases the library builds a tree instead: when a nested message comes in two pieces that must be merged,
// when two fields of a oneof are set (the last wins), or when something is requested that a protoShower cannot show.
type protoWalk struct {
	dst      []query.Value
	defaults protoDefaults
	text     []byte // lists and messages as JSON
	number   uint64 // of this walk
	values   int    // that were read
	choices  int    // that there were for those in oneofs
	depth    int
	unusual  bool // what is in dst is not all
	foreign  bool // a key or value of a map has another wire type than the schema says
}

// run reads all of b. It reports whether that is a message of type m.
func (w *protoWalk) run(m *protoMessage, p *protoPlan, b []byte, dst []query.Value) bool {
	invariant.Spoil(w.text)
	w.dst, w.text = dst, w.text[:0]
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
		if pos = w.skipUsual(m, p, b, pos); pos == len(b) {
			break
		}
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

// skipUsual passes over the scalars from b[pos] on that nobody wants, and returns where it has stopped. Those are most
// of a message, so it takes them without a call. It leaves anything long, rare or malformed to field.
func (w *protoWalk) skipUsual(m *protoMessage, p *protoPlan, b []byte, pos int) int {
	for ; pos+1 < len(b); w.values++ {
		tag, from := int(b[pos]), pos+1
		if tag >= 0x80 { // a second byte above 1 gives a number that is not low
			tag, from = tag&0x7f|int(b[from])<<7, from+1
		}
		if tag>>3 >= lowNumbers || from == len(b) {
			break
		}
		f := m.low[tag>>3]
		if f == nil || int(f.wire) != tag&7 || f.message != nil || f.oneof >= 0 || p.field(f) != nil {
			break
		}
		end := from + 1
		switch size := int(b[from]); {
		case f.wire == protowire.BytesType:
			end += size
			if size >= 0x80 || end > len(b) || (f.text && !isUTF8(b, from+1, end)) {
				return pos
			}
		case f.wire == protowire.Fixed64Type:
			end = from + 8
		case f.wire == protowire.Fixed32Type:
			end = from + 4
		case size < 0x80:
		case from+8 > len(b):
			return pos
		default:
			last := ^binary.LittleEndian.Uint64(b[from:]) & highBits
			if last == 0 {
				return pos
			}
			end += bits.TrailingZeros64(last) / 8
		}
		if end > len(b) {
			break
		}
		pos = end
	}
	return pos
}

// isUTF8 is utf8.Valid for b[from:to]. For short ASCII it is faster, because it loads the bytes around those too.
func isUTF8(b []byte, from, to int) bool {
	var all uint64
	at := from
	for ; at+8 < to; at += 8 {
		all |= binary.LittleEndian.Uint64(b[at:])
	}
	if to < 8 {
		return utf8.Valid(b[from:to])
	}
	all |= binary.LittleEndian.Uint64(b[to-8:]) >> (8 * (at + 8 - to))
	return all&highBits == 0 || utf8.Valid(b[from:to])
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
		plan.count = 0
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
		return w.next(f, p.field(f), b)
	case f != nil && f.list && wire == protowire.BytesType && f.wire != protowire.StartGroupType:
		return w.packed(f, p.field(f), b)
	case f != nil && m.pair:
		w.foreign = true // the library takes some of these, and panics on others
		return -1
	}
	return protowire.ConsumeFieldValue(number, wire, b) // nobody knows it
}

// next is value, but takes the plan of a field that may be a list.
func (w *protoWalk) next(f *protoField, plan *protoFieldPlan, b []byte) int {
	if plan == nil || !f.list {
		return w.value(f, plan, b)
	}
	var element *protoFieldPlan
	if paths := plan.paths.Element(plan.count); paths != nil {
		element = plan.elements[paths.Nth]
	}
	n := w.value(f, element, b)
	if n >= 0 && len(plan.paths.Here) > 0 {
		w.showElement(plan, b)
	}
	plan.count++
	return n
}

// showElement adds the value that b begins with to the JSON of its list.
func (w *protoWalk) showElement(list *protoFieldPlan, b []byte) {
	if w.unusual = w.unusual || (list.count > 0 && list.to != len(w.text)); w.unusual {
		return
	}
	if list.count == 0 {
		list.from, w.text = len(w.text), append(w.text, '[')
	} else {
		w.text[list.to-1] = ','
	}
	text, n := w.shower().appendValue(w.text, list.field, b)
	w.text, w.unusual = append(text, ']'), n < 0
	list.to = len(w.text)
	w.set(list, query.JSONValue(w.text[list.from:list.to:list.to]))
}

// showMessage sets what is wanted of a field to the JSON of its message, b.
func (w *protoWalk) showMessage(plan *protoFieldPlan, b []byte) {
	if w.unusual {
		return
	}
	from := len(w.text)
	text, ok := w.shower().appendMessage(w.text, plan.field.message, b)
	w.text, w.unusual = text, !ok
	w.set(plan, query.JSONValue(text[from:len(text):len(text)]))
}

// shower stays below shownMax, so that only the tree refuses a message for its size.
func (w *protoWalk) shower() protoShower { return protoShower{w.defaults, shownMin / 2} }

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
		w.found(plan, protoNumber(f, bits), bits == 0)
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
		} else if plan != nil && len(plan.paths.Here) > 0 {
			w.showMessage(plan, b)
		}
	case f.text && !isUTF8(b, 0, len(b)):
		return false
	case plan != nil:
		w.found(plan, protoBytes(f, b), len(b) == 0)
	}
	return true
}

// packed reads numbers that are packed together.
func (w *protoWalk) packed(f *protoField, plan *protoFieldPlan, b []byte) int {
	content, n := protowire.ConsumeBytes(b)
	if n < 0 {
		return n
	}
	for len(content) > 0 {
		used := w.next(f, plan, content)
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

// protoBytes is the value of a string, or of bytes.
func protoBytes(f *protoField, b []byte) query.Value {
	if f.kind == protoreflect.StringKind {
		return query.StringValue(b)
	}
	return query.BytesValue(b)
}

// protoNumber is what the bits of a number say.
func protoNumber(f *protoField, bits uint64) query.Value {
	switch f.kind {
	case protoreflect.BoolKind:
		return query.BoolValue(bits != 0)
	case protoreflect.EnumKind:
		return protoEnum(f.desc, protoreflect.EnumNumber(int32(bits)))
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
