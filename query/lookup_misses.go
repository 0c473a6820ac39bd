package query

import (
	"bytes"
	"fmt"
	"strings"
)

// How much of a key is shown as an example, and how much is kept to tell its shape.
const (
	exampleKeyBytes = 80
	keptKeyBytesMax = 1 << 10
)

// lookupCount counts the rows that a lookup has found no row for.
type lookupCount struct {
	missed  int
	matched bool
	example []byte // the first key that it has not found, cut short; nil: each was null
}

func (c *lookupCount) noteMiss(key *Value, spelt []byte) {
	c.missed++
	if c.example == nil && !c.matched && key.kind > Null {
		if key.kind == Bytes {
			spelt = key.text
		}
		c.example = append([]byte{}, spelt[:min(len(spelt), keptKeyBytesMax)]...)
		if len(spelt) > keptKeyBytesMax && !isBinary(spelt) { // it may be cut within a character
			c.example = validUTF8(c.example)
		}
	}
}

// keyShape tells apart keys that can never be equal.
type keyShape uint8

const (
	plainKey keyShape = iota
	binaryKey
	compositeKey
)

func shapeOf(spelt []byte) keyShape {
	switch {
	case bytes.HasPrefix(spelt, []byte(`{"`)):
		return compositeKey
	case isBinary(spelt):
		return binaryKey
	}
	return plainKey
}

func showKey(spelt []byte) string {
	short, rest := spelt[:min(len(spelt), exampleKeyBytes)], ""
	if len(short) < len(spelt) {
		rest = "…"
	}
	if shapeOf(spelt) == binaryKey {
		return fmt.Sprintf("the bytes %x%s", short, rest)
	}
	return "'" + strings.ToValidUTF8(string(short), "") + rest + "'"
}

// exampleKey is the key of a row. There must be one.
func (t *LookupTable) exampleKey() []byte {
	for _, list := range t.partitions {
		if list.first != none {
			return t.key(t.entries.at(list.first))
		}
	}
	panic("bug: the table has no row")
}

// neverMatched describes a lookup that has found nothing in a table with rows. example is a key that it has looked for,
// or nil. unlike says that the two keys are not even of one shape.
func neverMatched(l *Lookup, t *LookupTable, example []byte) (text string, unlike bool) {
	has := t.exampleKey()
	text = fmt.Sprintf("the lookup in %s has never matched: the table has keys such as %s", l.Topic, showKey(has))
	if example == nil {
		return text, false
	}
	text += ", and it has looked for " + showKey(example)
	const declare = "; say what the keys are after the topic, as in WITH (key_format = 'integer') for Kafka's " +
		"binary integers, or with key_format and key_schema for Avro and Protobuf"
	switch ours, theirs := shapeOf(example), shapeOf(has); {
	case ours == theirs:
		return text, false
	case ours == binaryKey || theirs == binaryKey:
		return text + declare, true
	case theirs == compositeKey:
		return text + fmt.Sprintf("; compare each field of the key, as in ON %s._key.a = … AND %[1]s._key.b = …",
			l.Name), true
	}
	return text + fmt.Sprintf("; compare %s._key with one value", l.Name), true
}

// neverMatched is that of the i-th lookup of a query, or "".
func (r *selectRow) neverMatched(i int) (text string, unlike bool) {
	c := &r.counts.lookups[i]
	if c.matched || c.missed == 0 || r.tables[i].stats.Rows == 0 {
		return "", false
	}
	return neverMatched(&r.Lookups[i], r.tables[i], c.example)
}

// checkLookups fails a query with a lookup that could not have matched any row of its table.
func (r *selectRow) checkLookups() error {
	for i, t := range r.tables {
		text, unlike := r.neverMatched(i)
		if !unlike {
			continue
		}
		shape := shapeOf(r.counts.lookups[i].example)
		t.each(func(e *lookupEntry) { unlike = unlike && (e.deleted || shapeOf(t.key(e)) != shape) })
		if unlike {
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
