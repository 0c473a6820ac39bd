package schema

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"ayder/internal/textfile"
)

// Resolve makes a self-contained schema of one that a client of the registry sends, and of the schemas that it refers
// to. So decoders know nothing of references, and deleting a subject breaks no other.
//
// The commonest differences in spelling are gone from the result. FormOf disregards the others.
func Resolve(kind, text string, imports map[string]Schema) (s Schema, err error) {
	defer guard(&err)
	if len(text) > textBytesMax {
		return s, errSchemaSize(len(text))
	}
	for name, i := range imports {
		if i.Type != kind {
			return s, fmt.Errorf("the reference %.100q is to a schema of another type", name)
		}
	}
	text = string(textfile.TrimBOM([]byte(text)))
	switch kind {
	case Proto:
		return resolveProto(text, imports)
	case JSON:
		return resolveJSON(text, imports)
	}
	w, direct := avroNormalizer{defined: avroDefinitions{}}, avroDefinitions{}
	for _, name := range slices.Sorted(maps.Keys(imports)) {
		tree, _ := jsonTree(string(imports[name].Text)) // it was registered
		w.writeType(tree, "")
		if t, _ := tree.(map[string]any); t["name"] != nil {
			direct[strings.TrimPrefix(fmt.Sprint(t["namespace"], ".", t["name"]), ".")] = t
		}
	}
	maps.Copy(w.defined, direct) // a reference counts for more than what another reference includes
	tree, err := jsonTree(quoteNonFinite(string(WithoutComments([]byte(text)))))
	if err != nil {
		return s, fmt.Errorf("the Avro schema is not JSON: %w", err)
	}
	w = avroNormalizer{imported: w.defined, defined: avroDefinitions{}}
	w.writeType(tree, "")
	s = Schema{Type: Avro, Text: w.Bytes()}
	parsed, err := parseAvro(s.Text)
	if err == nil && parsed.tolerated { // so that clients in other languages than Java can read it
		tree, _ = jsonTree(w.String())
		text, _ = definedFirst(tree)
		s.Text = []byte(text)
	}
	return s, shortened(err)
}

// File is one file of a schema that keeps its references apart.
type File struct {
	Text       string
	WithMaps   string         // of Proto, if Text spells out the entries of maps: the same with map<K, V>
	Descriptor []byte         // of Proto: a FileDescriptorProto
	Imports    map[string]int // the numbers of the files that it refers to, but for those that all clients have
	Set        []byte         // with Text, what makes it a Schema of its own
}

// ErrNoFile means that a schema has no file with that number.
var ErrNoFile = errors.New("the schema has no such file")

// FileOf returns file n of a Protobuf or JSON schema, counted from 1. 0 is the main file.
func FileOf(s Schema, n int) (f File, err error) {
	defer guard(&err)
	if s.Type == JSON {
		return jsonFileOf(s, n)
	}
	return protoFileOf(s, n)
}

// avroDefinitions are named types by their full names.
type avroDefinitions map[string]map[string]any

// avroNormalizer writes an Avro schema with one spelling of names. What is invalid is left to the parser.
type avroNormalizer struct {
	bytes.Buffer
	imported, defined avroDefinitions
	inImport          int
	conflict          bool // a name has two definitions that differ
}

func (w *avroNormalizer) writeType(t any, namespace string) {
	switch t := t.(type) {
	case string:
		w.writeName(t, namespace)
	case []any:
		w.writeList(t, func(branch any) { w.writeType(branch, namespace) })
	case map[string]any:
		kind, _ := t["type"].(string)
		name, named := t["name"].(string)
		switch {
		case len(t) == 1 && kind != "":
			w.writeName(kind, namespace)
		case named && slices.Contains(avroNamed, kind):
			w.writeDefinition(t, name, namespace)
		default:
			w.writeObject(t, namespace)
		}
	default:
		w.writeJSON(t)
	}
}

// writeName writes the definition of an imported type where it is first used.
func (w *avroNormalizer) writeName(name, namespace string) {
	if _, builtin := avroKinds[name]; builtin {
		w.writeJSON(name)
		return
	}
	if full := namespace + "." + name; w.defined[full] != nil || w.imported[full] != nil {
		name = full
	}
	if w.defined[name] != nil || w.imported[name] == nil {
		w.writeJSON(name)
		return
	}
	w.inImport++
	w.writeType(w.imported[name], namespace)
	w.inImport--
}

func (w *avroNormalizer) writeDefinition(t map[string]any, name, outer string) {
	namespace, given := t["namespace"].(string)
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		namespace, name = name[:i], name[i+1:]
	} else if !given {
		namespace = outer
	}
	full := strings.TrimPrefix(namespace+"."+name, ".")
	if w.inImport > 0 && w.defined[full] != nil { // two imports have it
		w.writeJSON(full)
		return
	} else if w.inImport > 0 && w.imported[full] != nil {
		t = w.imported[full]
	}
	t["name"], t["namespace"] = name, namespace
	earlier, spelled := w.defined[full], t
	w.defined[full] = t
	if namespace == outer {
		t = maps.Clone(t)
		delete(t, "namespace")
	}
	w.writeObject(t, namespace)
	w.conflict = w.conflict || (earlier != nil && !reflect.DeepEqual(earlier, spelled))
}

var avroFirstKeys = map[string]int{"type": -3, "name": -2, "namespace": -1}

// writeObject writes a type or a field.
func (w *avroNormalizer) writeObject(o map[string]any, namespace string) {
	order := func(a, b string) int { return cmp.Or(avroFirstKeys[a]-avroFirstKeys[b], strings.Compare(a, b)) }
	w.WriteByte('{')
	for i, key := range slices.SortedFunc(maps.Keys(o), order) {
		if i > 0 {
			w.WriteByte(',')
		}
		w.writeJSON(key)
		w.WriteByte(':')
		switch fields, isList := o[key].([]any); {
		case key == "type", key == "items" && o["type"] == "array", key == "values" && o["type"] == "map":
			w.writeType(o[key], namespace)
		case key == "fields" && isList:
			w.writeList(fields, func(f any) {
				if field, ok := f.(map[string]any); ok {
					w.writeObject(field, namespace)
				} else {
					w.writeJSON(f)
				}
			})
		default:
			w.writeJSON(o[key])
		}
	}
	w.WriteByte('}')
}

func (w *avroNormalizer) writeList(items []any, write func(any)) {
	w.WriteByte('[')
	for i, item := range items {
		if i > 0 {
			w.WriteByte(',')
		}
		write(item)
	}
	w.WriteByte(']')
}

func (w *avroNormalizer) writeJSON(v any) { w.WriteString(sortedJSON(v)) }
