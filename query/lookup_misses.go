package query

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"

	"ayder/internal/jsonscan"
)

// exampleKeyBytes is how much of a key is shown as an example.
const exampleKeyBytes = 80

// lookupCount counts the rows that a lookup has found no row for.
type lookupCount struct {
	missed  int
	matched bool
	example []byte // the first key that it has not found, cut short; nil: each was null
	shape   keyShape
}

func (c *lookupCount) noteMiss(key *Value, spelt []byte) {
	c.missed++
	if c.example == nil && !c.matched && key.kind > Null {
		if key.kind == Bytes {
			spelt = key.text
		}
		c.example, c.shape = append([]byte{}, spelt[:min(len(spelt), exampleKeyBytes+1)]...), shapeOf(spelt)
	}
}

// keyShape tells apart keys that can never be equal. That of an object is a hash of its fields' names.
type keyShape uint64

const (
	plainKey keyShape = iota
	binaryKey
)

func shapeOf(spelt []byte) keyShape {
	switch {
	case bytes.HasPrefix(spelt, []byte(`{"`)) && new(jsonscan.Scanner).Valid(spelt):
		var sum keyShape
		for name := range members(spelt) {
			sum += shapeOfField(name)
		}
		return sum
	case isBinary(spelt):
		return binaryKey
	}
	return plainKey
}

func shapeOfField(name []byte) keyShape { return keyShape(crc32.ChecksumIEEE(name)) + 2 }

func showKey(spelt []byte, shape keyShape) string {
	short, rest := spelt[:min(len(spelt), exampleKeyBytes)], ""
	if len(short) < len(spelt) {
		rest = "…"
	}
	if shape == binaryKey {
		return fmt.Sprintf("the bytes %x%s", short, rest)
	}
	return "'" + strings.ToValidUTF8(string(short), "") + rest + "'"
}

// findExample reads the key of some row, for the description of a lookup that has never matched.
func (t *LookupTable) findExample() {
	if t.matched || t.exampleFor == t.facts.version {
		return
	}
	t.example, t.exampleFor = nil, t.facts.version
	if t.facts.rows == 0 {
		return
	}
	var m *Message
	if m, t.err = t.source.Read(t.facts.example); m != nil && m.HasKey {
		t.example = append([]byte{}, t.spell(m.Key)...)
	}
}

// neverMatched describes a lookup that has found nothing. unlike says that its first key and the table's are not even
// of one shape.
func neverMatched(l *Lookup, t *LookupTable, c *lookupCount) (text string, unlike bool) {
	text = fmt.Sprintf("the lookup in %s has never matched", l.Topic)
	if t.example == nil {
		return text, false
	}
	has := t.example
	theirs := shapeOf(has)
	text += ": the table has keys such as " + showKey(has, theirs)
	if c.example == nil {
		return text, false
	}
	text += ", and it has looked for " + showKey(c.example, c.shape)
	switch {
	case c.shape == theirs:
		return text, false
	case theirs == binaryKey:
		return text + adviseOnBytes(has), true
	case c.shape == binaryKey:
		return text + adviseOnBytes(c.example), true
	case theirs == plainKey:
		return text + fmt.Sprintf("; compare %s._key with one value", l.Name), true
	}
	return text + fmt.Sprintf("; compare each field of the key, as in ON %s._key.a = … AND %[1]s._key.b = …",
		l.Name), true
}

func adviseOnBytes(key []byte) string {
	text := "; say what the keys are after the topic, as in WITH (key_format = 'integer') for Kafka's binary " +
		"integers, or with key_format and key_schema for Avro and Protobuf"
	if hasSchemaID(key) {
		text += fmt.Sprintf("; if they have Confluent's header, the schema %d must be in the registry, and the token "+
			"must be able to read it", binary.BigEndian.Uint32(key[1:]))
	}
	return text
}

// neverMatched is that of the i-th lookup of a query, or "".
func (r *selectRow) neverMatched(i int) (text string, unlike bool) {
	c := &r.counts.lookups[i]
	if c.matched || c.missed == 0 || r.tables[i].stats.Rows == 0 {
		return "", false
	}
	return neverMatched(&r.Lookups[i], r.tables[i], c)
}

// checkLookups fails a query with a lookup that could not have matched any row of its table, or has lost some.
func (r *selectRow) checkLookups() error {
	for i, t := range r.tables {
		if text := t.mergedKeys(&r.Lookups[i]); text != "" {
			return &ExprError{At: r.Lookups[i].At, Message: text}
		}
		text, unlike := r.neverMatched(i)
		if unlike && !t.facts.mayHave(r.counts.lookups[i].shape) {
			return &ExprError{At: r.Lookups[i].At, Message: text}
		}
	}
	return nil
}

func (r *selectRow) lookupWarnings() (list []string) {
	for i := range r.tables {
		if text, _ := r.neverMatched(i); text != "" {
			list = append(list, text)
		}
	}
	return list
}
