package query

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf8"

	"ayder/internal/jsonscan"
)

// The types of a Source's Keys that need no Format. Without a type, each key says what it is.
const (
	KeysAsText    = "text"
	KeysAsInteger = "integer" // big endian, as Kafka's serializers write them
)

// KeyedFormat is the Format of a table's values, with that of its keys. With any other Format, keys are JSON or text.
type KeyedFormat struct {
	Format
	Keys Format
}

// MemoryBytes implements Format.
func (f KeyedFormat) MemoryBytes() int { return f.Format.MemoryBytes() + f.Keys.MemoryBytes() }

// keyLayout says how a table's keys are read, and where their fields go.
type keyLayout struct {
	declared string // the type of the source's Keys
	format   Format
	paths    []Path // without _key
	places   []int  // of those, among the table's fields
}

// newKeyLayout takes the Keys of the table's source.
func (t *tableLayout) newKeyLayout(keys *Decode) keyLayout {
	l := keyLayout{format: JSONFormat()}
	if keyed, ok := t.format.(KeyedFormat); ok {
		l.format = keyed.Keys
	}
	if keys != nil {
		l.declared = keys.Type
	}
	for place, path := range t.fields.paths {
		if marked := t.marked[place]; marked != nil {
			path = marked
		}
		if len(path) > 1 && path[0] == MetaKey {
			l.paths, l.places = append(l.paths, path[1:]), append(l.places, place)
		}
	}
	return l
}

// NamesKeyFormats reports whether the statement has options for keys, or reads their fields. The rules of 0.8.0 would
// pass over some of that, and that release cannot run it.
func (p *Program) NamesKeyFormats() bool {
	names := func(l *tableLayout) bool { return l.key.declared != "" || l.key.paths != nil }
	return slices.ContainsFunc(p.layouts, names) ||
		slices.ContainsFunc(p.Lookups, func(l Lookup) bool { return l.KeyFields != nil })
}

// keyReader decodes the keys of a table. It belongs to one goroutine.
type keyReader struct {
	*keyLayout
	decoder Decoder // nil until a key needs it
	found   []Value // at paths, in the last key
	text    []byte
	scan    jsonscan.Scanner
}

// read returns the column _key, which is valid until the next call. A key that does not decode is itself.
func (k *keyReader) read(key []byte) Value {
	clear(k.found)
	switch k.declared {
	case KeysAsText:
		return StringValue(key)
	case KeysAsInteger:
		if n, ok := bigEndian(key); ok {
			return IntValue(n)
		}
	case "":
		if text, ok := structuredJSON(&k.scan, key); ok {
			return k.readJSON(text)
		}
		if hasSchemaID(key) && k.decode(key) {
			return k.decoded()
		}
	default:
		if k.decode(key) {
			if text, ok := structuredJSON(&k.scan, key); ok && k.declared == "json" {
				return k.readJSON(text)
			}
			return k.decoded()
		}
	}
	if isBinary(key) {
		return BytesValue(key)
	}
	return StringValue(key)
}

func (k *keyReader) readJSON(text []byte) Value {
	text = connectPayload(&k.scan, text)
	if len(k.paths) > 0 {
		k.decode(text)
	}
	return keyValue(text)
}

func (k *keyReader) decode(key []byte) bool {
	if k.decoder == nil {
		k.decoder, k.found = k.format.NewDecoder(k.paths), make([]Value, len(k.paths))
	}
	if k.decoder.Decode(key, k.found) != nil {
		clear(k.found)
		return false
	}
	return true
}

// keyTextBytesMax bounds a key as JSON: a few bytes of Avro may stand for gigabytes.
const keyTextBytesMax = 1 << 20

// decoded is the key that the decoder has taken.
func (k *keyReader) decoded() Value {
	if k.text = k.decoder.AppendJSON(k.text[:0], keyTextBytesMax); len(k.text) > keyTextBytesMax {
		return NullValue()
	}
	return keyValue(bytes.TrimSpace(k.text))
}

// fill puts the fields of the last key into a table's values.
func (k *keyReader) fill(values []Value, hasKey bool) {
	for i, place := range k.places {
		values[place] = Value{}
		if hasKey && k.found != nil {
			values[place] = k.found[i]
		}
	}
}

func (k *keyReader) bufferBytes() int {
	if k.decoder == nil {
		return 0
	}
	return k.decoder.MemoryBytes() + cap(k.text)
}

func keyValue(text []byte) Value { return asKey(scalarValue(text)) }

// asKey lets an array or object serve as text too, as in LIKE or in the keys of a join.
func asKey(v Value) Value {
	if v.kind == JSON {
		v.variant = keyAsText
	}
	return v
}

// structuredJSON returns text without white space if it is a JSON object, array or string. Digits alone are not taken
// for JSON, because the keys 007 and 1.10 are names.
func structuredJSON(scan *jsonscan.Scanner, text []byte) ([]byte, bool) {
	if !mayBeStructured(text) || !scan.Valid(text) {
		return nil, false
	}
	return bytes.TrimSpace(text), true
}

func mayBeStructured(text []byte) bool {
	return len(text) >= 2 && (text[0] == '{' || text[0] == '[' || text[0] == '"')
}

// connectPayload takes a value out of the {"schema":…,"payload":…} that Kafka Connect's JsonConverter puts around it.
func connectPayload(scan *jsonscan.Scanner, text []byte) []byte {
	if text[0] != '{' {
		return text
	}
	var schema, payload []byte
	for name, next := scan.Element(text, 0); name != nil; name, next = scan.Element(text, next) {
		switch string(name) {
		case `"schema"`:
			schema, next = scan.Element(text, next)
		case `"payload"`:
			payload, next = scan.Element(text, next)
		default:
			return text
		}
	}
	if schema == nil || payload == nil || (schema[0] != '{' && schema[0] != 'n') {
		return text
	}
	return payload
}

// hasSchemaID reports whether a key may begin with Confluent's header. No schema has the id 0, and small binary
// integers all look as if they named it.
func hasSchemaID(key []byte) bool {
	return len(key) >= 5 && key[0] == 0 && binary.BigEndian.Uint32(key[1:]) != 0
}

// isBinary reports whether a key is no text. As text, different ones could look alike.
func isBinary(key []byte) bool { return len(key) > 0 && (key[0] == 0 || !utf8.Valid(key)) }

func bigEndian(key []byte) (int64, bool) {
	switch len(key) {
	case 2:
		return int64(int16(binary.BigEndian.Uint16(key))), true
	case 4:
		return int64(int32(binary.BigEndian.Uint32(key))), true
	case 8:
		return int64(binary.BigEndian.Uint64(key)), true
	}
	return 0, false
}
