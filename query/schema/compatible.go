package schema

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// CanRead returns the reason why reader cannot read every message that is written with writer, or nil.
func CanRead(reader, writer Schema) error {
	if reader.Type != writer.Type {
		return fmt.Errorf("the writer's schema is of type %s and the reader's of type %s", writer.Type, reader.Type)
	}
	if reader.Type == JSON {
		return shortened(canReadJSON(reader, writer))
	}
	if reader.Type == Avro {
		r, errReader := parseAvro(reader.Text)
		w, errWriter := parseAvro(writer.Text)
		if err := errors.Join(errReader, errWriter); err != nil {
			return err
		}
		return shortened(new(avroMatches).checkAll(w.root, r.root))
	}
	r, errReader := loadProto(reader)
	w, errWriter := loadProto(writer)
	if err := errors.Join(errReader, errWriter); err != nil {
		return err
	}
	return shortened(protoPairs{}.messages(w.main.Messages(), r.main.Messages()))
}

// checkAll is check for every branch and symbol. It also wants a default of an optional field, as Java's readers do.
// ms must be new. Two schemas can have far more pairs of types than levels, so it does not recurse.
func (ms *avroMatches) checkAll(w, r *avroType) error {
	type pair struct {
		w, r  *avroType
		field string
	}
	for todo := []pair{{w, r, ""}}; len(todo) > 0; {
		p := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		ms.steps += 1 + len(p.w.branches)
		if ms.steps > matchStepsMax {
			return errIntricate
		}
		for _, branch := range p.w.branches {
			todo = append(todo, pair{branch, p.r, p.field})
		}
		if p.w.kind == avroUnion || ms.known[[2]*avroType{p.w, p.r}] != nil {
			continue
		}
		m := ms.of(p.w, p.r)
		err := m.err
		switch {
		case err != nil:
		case p.r.kind == avroUnion:
			todo = append(todo, pair{p.w, p.r.branches[m.branch], p.field})
		case p.r.items != nil:
			todo = append(todo, pair{p.w.items, p.r.items, p.field})
		case p.r.kind == avroEnum && slices.Contains(m.index, -1):
			err = fmt.Errorf("the reader's %s lacks the symbol %s, and has no default",
				p.r.label, p.w.symbols[slices.Index(m.index, -1)])
		}
		for i := 0; err == nil && i < len(p.r.fields); i++ {
			f := &p.r.fields[i]
			if m.index[i] >= 0 {
				todo = append(todo, pair{p.w.fields[m.index[i]].t, f.t, f.name})
			} else if !f.hasDefault {
				err = fmt.Errorf("the writer's %s has no field %s, which has no default", p.w.label, f.name)
			}
		}
		if err != nil && p.field != "" {
			return inField(p.field, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// protoPairs are the writer's and reader's messages that have been compared.
type protoPairs map[[2]protoreflect.FullName]bool

// messages compares declarations. Any of the writer's may be what a record holds.
func (seen protoPairs) messages(writers, readers protoreflect.MessageDescriptors) error {
	for i := range writers.Len() {
		w := writers.Get(i)
		r := readers.ByName(w.Name())
		if w.IsMapEntry() {
			continue
		}
		if r == nil || r.FullName() != w.FullName() {
			return fmt.Errorf("the reader has no message %s", w.FullName())
		}
		if err := seen.message(w, r); err != nil {
			return err
		}
		if err := seen.messages(w.Messages(), r.Messages()); err != nil {
			return err
		}
	}
	return nil
}

func (seen protoPairs) message(w, r protoreflect.MessageDescriptor) error {
	key := [2]protoreflect.FullName{w.FullName(), r.FullName()}
	if seen[key] {
		return nil
	}
	seen[key] = true
	for i := range r.RequiredNumbers().Len() {
		if n := r.RequiredNumbers().Get(i); w.Fields().ByNumber(n) == nil ||
			w.Fields().ByNumber(n).Cardinality() != protoreflect.Required {
			return fmt.Errorf("field %d of %s is required only by the reader", n, r.FullName())
		}
	}
	kept := map[protoreflect.OneofDescriptor]bool{} // the writer's oneofs that the reader has, under any name
	for _, f := range listed(w.Fields()) {
		o, to := realOneof(f), r.Fields().ByNumber(f.Number())
		if o != nil && (r.Oneofs().ByName(o.Name()) != nil || (to != nil && realOneof(to) != nil)) {
			kept[o] = true
		}
	}
	firstIn := map[protoreflect.OneofDescriptor]protoreflect.FieldDescriptor{} // the writer's, by the reader's oneof
	for i := range w.Fields().Len() {
		from := w.Fields().Get(i)
		to, group := r.Fields().ByNumber(from.Number()), from.ContainingOneof()
		var fault string
		switch {
		case to == nil && from.Cardinality() == protoreflect.Required:
			fault = "is required, and the reader lacks it"
		case to == nil && kept[realOneof(from)]:
			fault = "is missing from the reader's oneof"
		case to == nil:
			continue
		case encodingOf(from) != encodingOf(to):
			fault = fmt.Sprintf("is written as %s and read as %s", typeName(from), typeName(to))
		case from.IsList() && !to.IsList() && to.Message() == nil && encodingOf(to) != "bytes":
			fault = "is repeated only for the writer"
		case to.ContainingOneof() == nil:
		case firstIn[to.ContainingOneof()] == nil:
			firstIn[to.ContainingOneof()] = from
		case group == nil || group != firstIn[to.ContainingOneof()].ContainingOneof():
			fault = "shares the reader's oneof with a field that the writer may set too"
		}
		if fault != "" {
			return fmt.Errorf("field %s %s", from.FullName(), fault)
		}
		if from.Message() != nil {
			if err := seen.message(from.Message(), to.Message()); err != nil {
				return err
			}
		}
	}
	return nil
}

func typeName(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return "map"
	case f.Message() != nil:
		return f.Kind().String() + " " + string(f.Message().FullName())
	}
	return f.Kind().String()
}

// encodingOf is the same for the types that Protobuf's guide allows to be exchanged. As in Confluent's registry, a
// message may move to another package but must keep its name; then its fields are compared.
func encodingOf(f protoreflect.FieldDescriptor) string {
	if m := f.Message(); m != nil && !f.IsMap() {
		return f.Kind().String() + " " + strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
	}
	switch name := typeName(f); name {
	case "int32", "int64", "uint32", "uint64", "bool", "enum":
		return "varint"
	case "sint32", "sint64":
		return "zigzag"
	case "string":
		return "bytes"
	case "sfixed32", "sfixed64":
		return name[1:]
	default:
		return name
	}
}
