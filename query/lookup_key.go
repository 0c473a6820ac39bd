package query

import (
	"bytes"
	"fmt"

	"ayder/internal/jsonscan"
)

// keySpeller gives the keys of a table, and the values that are looked up in it, one spelling:
//
//	7   "7"   {"id":7}   {"id":7.0}   {"schema":…,"payload":{"id":7}}   the same in Avro     7
//	007   "007"                                                                              007
//	{"b":2, "a":"1"}                                                                         {"a":1,"b":2}
//
// A pipeline's journal has the keys of the rows that it found in this spelling, so it must not change.
type keySpeller struct {
	scan      jsonscan.Scanner
	canonical canonicalizer

	keepsNames bool   // the lookup names the fields, so {"id":7} does not stand for 7
	dropped    []byte // the name of the only field of the last value, in quotes; else nil
}

// isOwnSpelling reports at a glance whether v is plain text.
func isOwnSpelling(v *Value) bool { return v.kind == String && !mayBeStructured(v.text) }

// keyLayersMax bounds the work on a key such as {"a":{"a":{"a":…}}}.
const keyLayersMax = 8

func (s *keySpeller) appendSpelling(b []byte, v Value) []byte {
	s.dropped = nil
	for range keyLayersMax {
		inner, ok := s.unwrap(v)
		if !ok {
			break
		}
		v = inner
	}
	switch {
	case v.kind == JSON && v.text[0] == '{':
		return s.appendFields(b, s.canonical.of(v.text))
	case v.kind == JSON:
		return append(b, s.canonical.of(v.text)...)
	case v.kind == Int || !v.isNumber():
		return appendAsText(b, &v)
	}
	return v.appendDigits(b)
}

// appendFields appends a canonical object, without the quotes around texts that spell a number.
func (s *keySpeller) appendFields(b, object []byte) []byte {
	b = append(b, '{')
	first := len(b)
	for name, next := s.scan.Element(object, 0); name != nil; name, next = s.scan.Element(object, next) {
		if len(b) > first {
			b = append(b, ',')
		}
		var value []byte
		value, next = s.scan.Element(object, next)
		b = append(append(b, name...), ':')
		if value[0] == '"' && (value[1] == '-' || value[1]-'0' < 10) {
			if text := value[1 : len(value)-1]; s.scan.Valid(text) && text[len(text)-1] != ' ' {
				if with := NumberValue(text).appendDigits(b); bytes.Equal(with[len(b):], text) {
					value = text
				}
			}
		}
		b = append(b, value...)
	}
	return append(b, '}')
}

// unwrap returns what a text says in JSON, or the value of an object's only member.
func (s *keySpeller) unwrap(v Value) (Value, bool) {
	if v.kind == String {
		if text, ok := structuredJSON(&s.scan, v.text); ok {
			return scalarValue(connectPayload(&s.scan, text)), true
		}
	}
	if v.kind != JSON || v.text[0] != '{' || s.keepsNames {
		return v, false
	}
	name, next := s.scan.Element(v.text, 0)
	if name == nil {
		return v, false
	}
	only, next := s.scan.Element(v.text, next)
	if second, _ := s.scan.Element(v.text, next); second != nil || only[0] == 'n' {
		return v, false
	}
	if s.dropped == nil {
		s.dropped = name
	}
	return scalarValue(only), true
}

// appendKey appends the spelling of a message's key.
func (s *keySpeller) appendKey(b []byte, keys *keyReader, key []byte) []byte {
	v := keys.read(key)
	if v.kind == Null {
		s.dropped = nil
		return append(b, key...)
	}
	return s.appendSpelling(b, v)
}

// spell returns the key by which the lookup finds a message. It is valid until the next call.
func (t *LookupTable) spell(key []byte) []byte {
	r := t.reader
	if t.hasRawKeys() {
		return key
	}
	r.spelt = r.speller.appendKey(r.spelt[:0], &r.keys, key)
	return r.spelt
}

// candidates returns the rows that may have a key, the newest first. The index drops the name of a key's only field,
// and decodes keys that the lookup may take as they are.
func (t *LookupTable) candidates(keys *KeyIndex, key []byte) []indexEntry {
	r := t.reader
	isRaw := t.hasRawKeys() || (r.keys.declared == "" && hasSchemaID(key))
	if r.speller.keepsNames && !isRaw {
		r.speller.keepsNames = false
		r.spelt = r.speller.appendSpelling(r.spelt[:0], StringValue(key))
		r.speller.keepsNames, key = true, r.spelt
	}
	return keys.find(t.entries[:0], key, isRaw)
}

// mergedKeys describes a table that has taken keys such as {"user":7} and {"order":7} for one. Else it is "".
func (t *LookupTable) mergedKeys(l *Lookup) string {
	if !t.facts.merged || t.hasRawKeys() || t.reader.speller.keepsNames {
		return ""
	}
	return fmt.Sprintf("the table %s has keys with the field %s and keys with %s, and some have the same value; name "+
		"the field, as in ON %s._key.%[2]s = …, or write WITH (key_format = 'text') after the topic",
		l.Topic, validUTF8([]byte(t.facts.keyFields[0])), validUTF8([]byte(t.facts.keyFields[1])), l.Name)
}

// hasRawKeys reports whether the table goes by the bytes of its keys.
func (t *LookupTable) hasRawKeys() bool {
	return t.reader.rules.former() || t.reader.keys.declared == KeysAsText
}

// findRow looks a value up, which is not null. It leaves its last spelling in r.key.
func (r *selectRow) findRow(t *LookupTable, v *Value) (row []byte, found bool) {
	speller, value := &t.reader.speller, *v
	switch {
	case v.kind == Int, r.rules.former():
		r.key = appendAsText(r.key[:0], v)
		return t.find(r.key)
	case v.kind != String && v.kind != JSON, t.hasRawKeys():
		// As it is written first: the number 1.50 finds the text 1.50.
		r.key = appendAsText(r.key[:0], v)
		if row, found = t.find(r.key); found || v.kind == String || v.kind == JSON {
			return row, found
		}
		if !v.isNumber() { // as a decoded key has it: a time in RFC 3339, bytes in base64
			r.text = v.AppendJSON(r.text[:0])
			value = scalarValue(r.text)
		}
	}
	r.key = speller.appendSpelling(r.key[:0], value)
	return t.find(r.key)
}

// compileKey compiles what a lookup looks for. Its fields make an object, which is null if one of them is.
func (r *selectRow) compileKey(l *Lookup) func() *Value {
	if l.Key != nil {
		return r.calc.value(l.Key)
	}
	var fields []outputColumn
	for _, f := range l.KeyFields {
		fields = append(fields, outputColumn{label: memberLabel(f.Name), value: r.calc.value(f.Expr)})
	}
	var object Value
	return func() *Value {
		r.text = r.text[:0]
		for _, f := range fields {
			v := f.value()
			if v.kind <= Null || len(v.text) > keyTextBytesMax {
				return &nullResult
			}
			r.text = v.AppendJSON(append(append(r.text, ','), f.label...))
		}
		r.text[0] = '{' // in place of the first comma
		r.text = append(r.text, '}')
		object = JSONValue(r.text)
		return &object
	}
}

// exprs are those of the lookup. Some are nil.
func (l *Lookup) exprs() []*Expr {
	all := []*Expr{l.Key, l.On}
	for _, f := range l.KeyFields {
		all = append(all, f.Expr)
	}
	return all
}
