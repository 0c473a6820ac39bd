package schema

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/avro"

	"ayder/internal/jsonscan"
	"ayder/internal/textfile"
)

// avroKind is an Avro type, with those that are read alike (such as string and bytes) merged.
type avroKind uint8

const (
	avroNull avroKind = iota
	avroBoolean
	avroInt
	avroLong
	avroFloat
	avroDouble
	avroBytes
	avroString
	avroFixed
	avroEnum
	avroArray
	avroMap
	avroUnion
	avroRecord
)

var avroKinds = map[string]avroKind{
	"null": avroNull, "boolean": avroBoolean, "int": avroInt, "long": avroLong, "float": avroFloat,
	"double": avroDouble, "bytes": avroBytes,
	"string": avroString, "fixed": avroFixed, "enum": avroEnum, "array": avroArray, "map": avroMap, "union": avroUnion,
	"record": avroRecord, "error": avroRecord,
}

// avroLogical is what the bytes of a type mean beyond it.
type avroLogical uint8

const (
	plain avroLogical = iota
	timestamp
	localTimestamp
	date
	timeOfDay
	decimal
	uuid
	duration
)

// avroMeanings are the logical types that we know, by type. A unit is how many nanoseconds one is.
var avroMeanings = map[[2]string]struct {
	logical avroLogical
	unit    int64
}{
	{"long", "timestamp-millis"}:       {timestamp, 1e6},
	{"long", "timestamp-micros"}:       {timestamp, 1e3},
	{"long", "timestamp-nanos"}:        {timestamp, 1},
	{"long", "local-timestamp-millis"}: {localTimestamp, 1e6},
	{"long", "local-timestamp-micros"}: {localTimestamp, 1e3},
	{"long", "local-timestamp-nanos"}:  {localTimestamp, 1},
	{"int", "date"}:                    {date, nanosecondsPerDay},
	{"int", "time-millis"}:             {timeOfDay, 1e6},
	{"long", "time-micros"}:            {timeOfDay, 1e3},
	{"bytes", "decimal"}:               {decimal, 0},
	{"fixed", "decimal"}:               {decimal, 0},
	{"fixed", "uuid"}:                  {uuid, 0},
	{"fixed", "duration"}:              {duration, 0},
}

// avroType is a type of a schema.
//
// Names are resolved to the types that they name, so a recursive schema has cycles. Logical types that are unknown or
// misplaced fall back to the underlying type, as the specification requires.
type avroType struct {
	kind     avroKind
	logical  avroLogical
	unit     int64 // of a timestamp, date or time: nanoseconds
	scale    int   // of a decimal: digits behind the point
	size     int   // of a fixed: bytes
	fields   []avroField
	items    *avroType // of an array or map
	branches []*avroType
	symbols  [][]byte
	numbers  map[string]int // of the symbols
	fallback int            // the symbol that stands for unknown ones, -1 if none does
	fullName string         // of a record, enum or fixed
	names    []string       // of the same: its name and its aliases, without namespaces
	label    string         // what errors call it
}

type avroField struct {
	name         string
	aliases      []string
	quoted       []byte // the name as JSON has it, with the colon
	t            *avroType
	defaultValue any // its default; nil is null, or none
	hasDefault   bool
}

// optional reports whether a writer may lack the field. As in the library, a union with null first needs no default.
func (f *avroField) optional() bool {
	return f.hasDefault || (len(f.t.branches) > 0 && f.t.branches[0].kind == avroNull)
}

// avroSchema is a schema that messages are written or read with.
type avroSchema struct {
	source string
	root   *avroType
	absent avroAbsent
	bytes  int // on the heap, without the library's

	// The library's schema is five times as large, and only Avro's JSON encoding needs it.
	lib  func() (*avro.Schema, error)
	bare func() (*avro.Schema, error) // without the defaults of fields

	tolerated bool // the library reads it only with other names allowed, or rewritten
}

// parseAvro reads a schema.
func parseAvro(text []byte) (s *avroSchema, err error) {
	defer guard(&err)
	if len(text) > textBytesMax {
		return nil, errSchemaSize(len(text))
	}
	if textfile.LooksWide(text) {
		return nil, errWide
	}
	text = WithoutComments(textfile.TrimBOM(text))
	if s, err = parseAvroSource(lenient(string(text))); err == nil {
		return s, nil
	}
	if s, err = parseAvroSource(tolerated(string(text)), anyName); err == nil {
		s.tolerated = true
	}
	return s, err
}

func parseAvroSource(source string, opts ...avro.SchemaOpt) (*avroSchema, error) {
	if err := checkDefaults(source); err != nil {
		return nil, err
	}
	parse := func() (*avro.Schema, error) { return avro.Parse(source, append(rawLogicals(), opts...)...) }
	lib, err := parse()
	if err != nil {
		return nil, fmt.Errorf("the Avro schema: %w", err)
	}
	types := avroTypes{named: map[string]*avroType{}}
	root, err := types.of(lib.Root(), "")
	if err != nil {
		return nil, err
	}
	return &avroSchema{
		source: source, root: root, absent: newAvroAbsent(root), bytes: len(source) + types.bytes,
		lib:  sync.OnceValues(parse),
		bare: sync.OnceValues(func() (*avro.Schema, error) { return parseBare(source, true) }),
	}, nil
}

// rawLogicals make the library pass on what is meant to be a time or decimal as the number or bytes that it is: the
// walk converts.
func rawLogicals() []avro.SchemaOpt {
	var opts []avro.SchemaOpt
	for _, name := range append(slices.Collect(logicalNames), "uuid", "big-decimal") {
		opts = append(opts, avro.WithCustomType(avro.CustomType{LogicalType: name}))
	}
	return opts
}

// logicalNames yields every name once or more.
func logicalNames(yield func(string) bool) {
	for key := range avroMeanings {
		if !yield(key[1]) {
			return
		}
	}
}

// avroTypes makes types of the library's nodes.
type avroTypes struct {
	named map[string]*avroType // by full name
	bytes int                  // of all that it has made
}

// of returns the type of a node that is inside a namespace.
func (m *avroTypes) of(n *avro.SchemaNode, namespace string) (*avroType, error) {
	kind, ok := avroKinds[n.Type]
	if !ok {
		return m.named[m.resolve(n.Type, namespace)], m.missing(n.Type, namespace)
	}
	t := newAvroType(kind, n)
	if kind == avroRecord || kind == avroEnum || kind == avroFixed {
		full := fullName(n)
		namespace, _, _ = cutLast(full)
		m.named[full] = t
		t.fullName = full
		t.label = t.label + " " + full
		for _, name := range append([]string{full}, n.Aliases...) {
			_, name, _ = cutLast(name)
			t.names = append(t.names, name)
		}
	}
	err := m.inside(t, n, namespace)
	m.bytes += t.memoryBytes()
	return t, err
}

// newAvroType makes a type without its names and the types inside it.
func newAvroType(kind avroKind, n *avro.SchemaNode) *avroType {
	t := &avroType{kind: kind, label: n.Type}
	if meaning, ok := avroMeanings[[2]string{n.Type, n.LogicalType}]; ok && n.Scale <= decimalScaleMax {
		t.logical = meaning.logical
		t.unit = meaning.unit
		t.scale = n.Scale
		t.label = n.LogicalType
	}
	if t.logical == decimal {
		t.label = fmt.Sprintf("decimal(%d,%d)", n.Precision, n.Scale)
	}
	switch kind {
	case avroFixed:
		t.size = n.Size
	case avroEnum:
		t.numbers, t.fallback = map[string]int{}, slices.Index(n.Symbols, n.EnumDefault)
		for i, symbol := range n.Symbols {
			t.symbols, t.numbers[symbol] = append(t.symbols, []byte(symbol)), i
		}
	}
	return t
}

// inside makes the types that t is made of.
func (m *avroTypes) inside(t *avroType, n *avro.SchemaNode, namespace string) (err error) {
	switch t.kind {
	case avroArray:
		t.items, err = m.of(n.Items, namespace)
	case avroMap:
		t.items, err = m.of(n.Values, namespace)
	case avroUnion:
		t.branches = make([]*avroType, len(n.Branches))
		for i := range n.Branches {
			if t.branches[i], err = m.of(&n.Branches[i], namespace); err != nil {
				return err
			}
		}
	case avroRecord:
		t.fields = make([]avroField, len(n.Fields))
		for i := range n.Fields {
			f := &t.fields[i]
			f.name = n.Fields[i].Name
			f.aliases = n.Fields[i].Aliases
			f.defaultValue = n.Fields[i].Default
			f.hasDefault = n.Fields[i].HasDefault
			if f.defaultValue == nil {
				f.defaultValue = n.Fields[i].Props[setAside]
			}
			f.quoted = append(jsonscan.AppendString(nil, []byte(f.name)), ':')
			if f.t, err = m.of(&n.Fields[i].Type, namespace); err != nil {
				return err
			}
		}
	}
	return err
}

// resolve finds the full name that is meant by a name inside a namespace.
func (m *avroTypes) resolve(name, namespace string) string {
	if namespace != "" && !strings.Contains(name, ".") {
		if full := namespace + "." + name; m.named[full] != nil {
			return full
		}
	}
	return strings.TrimPrefix(name, ".")
}

func (m *avroTypes) missing(name, namespace string) error {
	if m.named[m.resolve(name, namespace)] == nil {
		return fmt.Errorf("the Avro schema: %q is used before it is defined", name)
	}
	return nil
}

func fullName(n *avro.SchemaNode) string {
	if n.Namespace == "" || strings.Contains(n.Name, ".") {
		return strings.TrimPrefix(n.Name, ".")
	}
	return n.Namespace + "." + n.Name
}

// cutLast cuts around the last dot; without one, all is behind.
func cutLast(name string) (before, behind string, found bool) {
	i := strings.LastIndexByte(name, '.')
	if i < 0 {
		return "", name, false
	}
	return name[:i], name[i+1:], true
}
