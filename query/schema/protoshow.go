package schema

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"ayder/query"
)

// protoShower writes the same JSON as protoTree.render, but straight from a message that the walk has checked, which is
// about ten times as fast.
//
// It takes messages as serializers write them: fields in the schema's order, each once, and without the zeros that mean
// nothing. It gives up on any other, and on maps, groups and well-known types other than times.
type protoShower struct {
	defaults protoDefaults
	end      int // it also gives up if the output grows beyond this
}

// appendMessage appends b, a message of type m.
func (s protoShower) appendMessage(out []byte, m *protoMessage, b []byte) (_ []byte, ok bool) {
	switch {
	case m.known.isTime():
		return m.known.time(secondsOf(b)).AppendJSON(out), true
	case m.known != ordinary || m.pair:
		return out, false
	}
	out = append(out, '{')
	next := 0         // index of the first field that is not shown yet
	var oneofs uint64 // a bit for each that has a field; two that share one only make it give up
	for len(b) > 0 {
		number, wire, n := protowire.ConsumeTag(b)
		b = b[n:]
		f := m.field(number)
		if f == nil {
			b = b[protowire.ConsumeFieldValue(number, wire, b):]
			continue
		}
		switch {
		case f.index >= next && (f.oneof < 0 || oneofs>>(f.oneof%64)&1 == 0):
			out = append(s.appendUnset(out, m.fields[next:f.index]), f.quoted...)
			if f.list {
				out = append(out, '[')
			} else if f.oneof >= 0 {
				oneofs |= 1 << (f.oneof % 64)
			}
		case f.index == next-1 && f.list:
			out = append(out[:len(out)-len("],")], ',')
		default:
			return out, false
		}
		if out, n = s.appendValues(out, f, wire, b); n < 0 {
			return out, false
		}
		if f.list {
			out = append(out, ']')
		}
		out = append(out, ',')
		b, next = b[n:], f.index+1
	}
	out = closed(s.appendUnset(out, m.fields[next:]), '}')
	return out, len(out) <= s.end
}

// appendUnset appends fields that a message does not have, each with a comma.
func (s protoShower) appendUnset(out []byte, fields []protoField) []byte {
	for i := 0; i < len(fields) && len(out) <= s.end; i++ {
		out = fields[i].appendUnset(out, s.defaults)
	}
	return out
}

// appendValues is appendValue for what follows a tag, which may be several numbers that are packed together.
func (s protoShower) appendValues(out []byte, f *protoField, wire protowire.Type, b []byte) (_ []byte, n int) {
	if wire == f.wire {
		return s.appendValue(out, f, b)
	}
	if !f.list || wire != protowire.BytesType {
		return out, -1
	}
	packed, n := protowire.ConsumeBytes(b)
	for used := 0; len(packed) > 0; out = append(out, ',') {
		if out, used = s.appendValue(out, f, packed); used < 0 {
			break
		}
		if packed = packed[used:]; len(packed) == 0 {
			return out, n
		}
	}
	return out, -1
}

// appendValue appends the value that b begins with. n is its length in b, or negative if it gives up.
func (s protoShower) appendValue(out []byte, f *protoField, b []byte) (_ []byte, n int) {
	var v query.Value
	var zero bool
	switch f.kind {
	case protoreflect.GroupKind:
		return out, -1
	case protoreflect.MessageKind:
		content, n := protowire.ConsumeBytes(b)
		out, ok := s.appendMessage(out, f.message, content)
		if !ok || len(out) > s.end {
			return out, -1
		}
		return out, n
	case protoreflect.StringKind, protoreflect.BytesKind:
		var content []byte
		content, n = protowire.ConsumeBytes(b)
		v, zero = protoBytes(f, content), len(content) == 0
	default:
		var bits uint64
		bits, n = consumeNumber(f.wire, b)
		v, zero = protoNumber(f, bits), bits == 0 || (f.wire == protowire.VarintType && uint32(bits) == 0)
	}
	if (zero && f.zero) || len(out)+n > s.end {
		return out, -1
	}
	if out = v.AppendJSON(out); len(out) > s.end {
		return out, -1
	}
	return out, n
}
