package schema

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const indentMax = 32 // levels; more would make the text of a deep schema quadratic

// protoPrinter writes a descriptor as a .proto file that compiles to the same descriptor, because clients look up the
// text that they have fetched. That is why maps and groups keep their places among the nested messages.
type protoPrinter struct {
	strings.Builder
	types protoTypes // for custom options
	depth int

	// A message follows a map's entry. Java's deserializer counts that entry only if the text spells it out.
	spellsEntries bool
}

func printProto(f protoreflect.FileDescriptor, types protoTypes, isMain bool) string {
	file := protodesc.ToFileDescriptorProto(f)
	p := protoPrinter{types: types, spellsEntries: isMain && len(numberingOf(file, nil)) > 0}
	if f.Syntax() == protoreflect.Editions {
		p.line("edition = %q;", strings.TrimPrefix(file.GetEdition().String(), "EDITION_"))
	} else {
		p.line("syntax = %q;", f.Syntax())
	}
	if f.Package() != "" {
		p.line("package %s;", f.Package())
	}
	for i := range f.Imports().Len() {
		keyword := "import"
		if f.Imports().Get(i).IsPublic {
			keyword = "import public"
		}
		p.line("%s %s;", keyword, protoString(f.Imports().Get(i).Path()))
	}
	p.optionLines(f)
	p.declarations(f, nil)
	for _, s := range listed(f.Services()) {
		p.block(s, "service "+string(s.Name()), func() { p.methods(s) })
	}
	return p.String()
}

type descriptorList[T any] interface {
	Len() int
	Get(int) T
}

// listed makes a slice of one of the library's lists.
func listed[T any](list descriptorList[T]) []T {
	all := make([]T, list.Len())
	for i := range all {
		all[i] = list.Get(i)
	}
	return all
}

func (p *protoPrinter) line(format string, args ...any) {
	p.WriteString(strings.Repeat("  ", min(p.depth, indentMax)))
	fmt.Fprintf(p, format+"\n", args...)
}

// block writes braces around the options of d, which may be nil, and around what body writes.
func (p *protoPrinter) block(d protoreflect.Descriptor, head string, body func()) {
	p.line("%s {", head)
	p.depth++
	if d != nil {
		p.optionLines(d)
	}
	body()
	p.depth--
	p.line("}")
}

// protoScope is a file or a message.
type protoScope interface {
	Messages() protoreflect.MessageDescriptors
	Enums() protoreflect.EnumDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// declarations writes the fields of a scope, and its extensions, messages and enums.
func (p *protoPrinter) declarations(in protoScope, fields []protoreflect.FieldDescriptor) {
	fields = append(fields, listed(in.Extensions())...)
	implied, next := map[protoreflect.MessageDescriptor]bool{}, 0
	var groups []int // the places of those that are yet to be written, which no later message may overtake
	for _, f := range fields {
		m := p.impliedMessage(f)
		implied[m] = true
		if m != nil && !f.IsMap() {
			groups = append(groups, m.Index())
		}
	}
	messagesBefore := func(end int) {
		for ; next < min(end, in.Messages().Len()); next++ {
			if m := in.Messages().Get(next); !implied[m] {
				p.block(m, "message "+string(m.Name()), func() { p.message(m) })
			}
		}
	}
	for len(fields) > 0 {
		f, run := fields[0], fields[:1]
		if oneof := realOneof(f); oneof != nil {
			run = fields[:oneof.Fields().Len()] // the library has checked that they are neighbours
		}
		fields = fields[len(run):]
		for _, f := range run {
			switch m := p.impliedMessage(f); {
			case m == nil:
			case !f.IsMap():
				groups = groups[1:]
				messagesBefore(m.Index())
			case len(groups) > 0:
				messagesBefore(min(m.Index(), groups[0]))
			default:
				messagesBefore(m.Index())
			}
		}
		write := func() {
			for _, f := range run {
				p.field(f)
			}
		}
		switch oneof := realOneof(f); {
		case oneof != nil:
			p.block(oneof, "oneof "+string(oneof.Name()), write)
		case f.IsExtension():
			p.block(nil, "extend ."+string(f.ContainingMessage().FullName()), write)
		default:
			write()
		}
	}
	messagesBefore(math.MaxInt)
	for _, e := range listed(in.Enums()) {
		p.block(e, "enum "+string(e.Name()), func() { p.enum(e) })
	}
}

// impliedMessage is the message that a map or a group declares, or nil.
func (p *protoPrinter) impliedMessage(f protoreflect.FieldDescriptor) protoreflect.MessageDescriptor {
	if (f.IsMap() && !p.spellsEntries) || (f.Kind() == protoreflect.GroupKind && f.Syntax() == protoreflect.Proto2) {
		return f.Message()
	}
	return nil
}

// realOneof is the oneof of a field, unless that only stands for the keyword "optional".
func realOneof(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}

func (p *protoPrinter) message(m protoreflect.MessageDescriptor) {
	p.declarations(m, listed(m.Fields()))
	for i, r := range listed(m.ExtensionRanges()) {
		p.line("extensions %s%s;", fieldRange(r), bracketed(p.options(m.ExtensionRangeOptions(i))))
	}
	for _, r := range listed(m.ReservedRanges()) {
		p.line("reserved %s;", fieldRange(r))
	}
	p.reservedNames(m, m.ReservedNames())
}

func fieldRange(r [2]protoreflect.FieldNumber) string {
	switch last := r[1] - 1; {
	case last == r[0]:
		return fmt.Sprint(last)
	case last >= protowire.MaxValidNumber:
		return fmt.Sprint(r[0], " to max")
	default:
		return fmt.Sprint(r[0], " to ", last)
	}
}

func (p *protoPrinter) reservedNames(d protoreflect.Descriptor, names protoreflect.Names) {
	for _, name := range listed(names) {
		if d.Syntax() == protoreflect.Editions {
			p.line("reserved %s;", name)
		} else {
			p.line("reserved %s;", protoString(string(name)))
		}
	}
}

func (p *protoPrinter) field(f protoreflect.FieldDescriptor) {
	var label string
	if f.IsList() || f.HasOptionalKeyword() || (f.IsMap() && p.spellsEntries) ||
		(f.Syntax() == protoreflect.Proto2 && f.Cardinality() == protoreflect.Required) {
		label = f.Cardinality().String() + " "
	}
	var options []string
	if named := f.DefaultEnumValue(); f.HasDefault() && named != nil { // its number may have other names too
		options = append(options, "default = "+string(named.Name()))
	} else if f.HasDefault() {
		options = append(options, "default = "+p.value(f, f.Default()))
	}
	if !f.IsExtension() && f.JSONName() != usualJSONName(f.Name()) {
		options = append(options, "json_name = "+protoString(f.JSONName()))
	}
	rest := fmt.Sprintf(" = %d%s", f.Number(), bracketed(append(options, p.options(f.Options())...)))
	if m := p.impliedMessage(f); m != nil && !f.IsMap() {
		p.block(m, label+"group "+string(m.Name())+rest, func() { p.message(m) })
	} else {
		p.line("%s%s %s%s;", label, p.declaredType(f), f.Name(), rest)
	}
}

func usualJSONName(name protoreflect.Name) string {
	words := strings.Split(string(name), "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

func (p *protoPrinter) declaredType(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap() && !p.spellsEntries:
		return "map<" + p.declaredType(f.MapKey()) + ", " + p.declaredType(f.MapValue()) + ">"
	case f.Message() != nil:
		return "." + string(f.Message().FullName())
	case f.Enum() != nil:
		return "." + string(f.Enum().FullName())
	}
	return f.Kind().String()
}

func (p *protoPrinter) enum(e protoreflect.EnumDescriptor) {
	for _, v := range listed(e.Values()) {
		p.line("%s = %d%s;", v.Name(), v.Number(), bracketed(p.options(v.Options())))
	}
	for _, r := range listed(e.ReservedRanges()) {
		p.line("reserved %d to %d;", r[0], r[1])
	}
	p.reservedNames(e, e.ReservedNames())
}

func (p *protoPrinter) methods(s protoreflect.ServiceDescriptor) {
	stream := map[bool]string{true: "stream "}
	for _, m := range listed(s.Methods()) {
		head := fmt.Sprintf("rpc %s(%s.%s) returns (%s.%s)", m.Name(),
			stream[m.IsStreamingClient()], m.Input().FullName(), stream[m.IsStreamingServer()], m.Output().FullName())
		if m.Options().ProtoReflect().IsValid() { // even empty braces leave their trace in a descriptor
			p.block(m, head, func() {})
		} else {
			p.line("%s;", head)
		}
	}
}

func (p *protoPrinter) optionLines(d protoreflect.Descriptor) {
	for _, option := range p.options(d.Options()) {
		p.line("option %s;", option)
	}
}

func bracketed(options []string) string {
	if len(options) == 0 {
		return ""
	}
	return " [" + strings.Join(options, ", ") + "]"
}

// options spells each option as "name = value". One that no file of the schema declares has no name, and is left out.
func (p *protoPrinter) options(stored proto.Message) (all []string) {
	raw, _ := proto.MarshalOptions{AllowPartial: true}.Marshal(stored) // it came from bytes
	m := stored.ProtoReflect().New()
	known := proto.UnmarshalOptions{Resolver: p.types, AllowPartial: true, DiscardUnknown: true}
	if known.Unmarshal(raw, m.Interface()) != nil {
		m = stored.ProtoReflect() // a custom option is malformed, but the others are still known
	}
	var fields []protoreflect.FieldDescriptor
	for f := range m.Range {
		fields = append(fields, f)
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	for _, f := range fields {
		name, values := string(f.Name()), []protoreflect.Value{m.Get(f)}
		if f.IsExtension() {
			name = "(" + string(f.FullName()) + ")"
		}
		if f.IsList() {
			values = listed(m.Get(f).List())
		}
		for _, v := range values {
			all = append(all, name+" = "+p.value(f, v))
		}
	}
	return all
}

func (p *protoPrinter) value(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch x := v.Interface().(type) {
	case string:
		return protoString(x)
	case []byte:
		return protoString(string(x))
	case float32, float64:
		return strings.TrimPrefix(strings.ToLower(fmt.Sprint(x)), "+") // inf and nan
	case protoreflect.EnumNumber:
		if named := f.Enum().Values().ByNumber(x); named != nil {
			return string(named.Name())
		}
	case protoreflect.Message:
		text, _ := prototext.MarshalOptions{Resolver: p.types, AllowPartial: true}.Marshal(x.Interface())
		return "{ " + string(text) + " }"
	}
	return v.String()
}

// protoString quotes with only those escapes that the parsers of all languages know.
func protoString(s string) string {
	out, isText := []byte{'"'}, utf8.ValidString(s)
	for _, c := range []byte(s) {
		switch {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c < ' ' || c == 0x7f || (c > 0x7f && !isText):
			out = fmt.Appendf(out, `\%03o`, c)
		default:
			out = append(out, c)
		}
	}
	return string(append(out, '"'))
}
