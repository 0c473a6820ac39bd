package query

import "ayder/internal/jsonscan"

// keySpeller gives the keys of a table, and the values that are looked up in it, one spelling:
//
//	7   "7"   {"id":7}   {"id":7.0}   {"schema":…,"payload":{"id":7}}   the same in Avro     7
//	007   "007"                                                                              007
//	{"b":2, "a":1}                                                                           {"a":1,"b":2}
//
// A pipeline's journal has the keys of the rows that it found in this spelling, so it must not change.
type keySpeller struct {
	scan      jsonscan.Scanner
	canonical canonicalizer
}

// keyLayersMax bounds the work on a key such as {"a":{"a":{"a":…}}}.
const keyLayersMax = 8

func (s *keySpeller) appendSpelling(b []byte, v Value) []byte {
	for range keyLayersMax {
		inner, ok := s.unwrap(v)
		if !ok {
			break
		}
		v = inner
	}
	switch {
	case v.kind == JSON:
		return append(b, s.canonical.of(v.text)...)
	case v.kind == Int || !v.isNumber():
		return appendAsText(b, &v)
	}
	return v.appendDigits(b)
}

// unwrap returns what a text says in JSON, or the value of an object's only member.
func (s *keySpeller) unwrap(v Value) (Value, bool) {
	if v.kind == String {
		if text, ok := structuredJSON(&s.scan, v.text); ok {
			return scalarValue(connectPayload(&s.scan, text)), true
		}
	}
	if v.kind != JSON || v.text[0] != '{' {
		return v, false
	}
	name, next := s.scan.Element(v.text, 0)
	if name == nil {
		return v, false
	}
	only, next := s.scan.Element(v.text, next)
	if name, _ = s.scan.Element(v.text, next); name != nil || only[0] == 'n' {
		return v, false
	}
	return scalarValue(only), true
}

// indexKey is the key under which the table has the row of a message. It is valid until the next call.
func (t *LookupTable) indexKey(key []byte) []byte {
	r := t.reader
	t.formerKeys = r.rules.former()
	if t.hasRawKeys() {
		return key
	}
	v := r.keys.read(key)
	if v.kind == Null {
		return key
	}
	r.spelt = r.speller.appendSpelling(r.spelt[:0], v)
	return r.spelt
}

// hasRawKeys reports whether the table goes by the bytes of its keys.
func (t *LookupTable) hasRawKeys() bool {
	return t.reader.rules.former() || t.reader.keys.declared == KeysAsText
}

// Outdated reports whether the table must be read again, because its operator has changed to other rules.
func (t *LookupTable) Outdated() bool {
	return t.stats.Rows > 0 && t.formerKeys != t.reader.rules.former()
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
		if row, found = t.find(r.key); found || v.kind == String {
			return row, found
		}
		if v.kind != JSON && !v.isNumber() { // as a decoded key has it: a time in RFC 3339, bytes in base64
			r.text = v.AppendJSON(r.text[:0])
			value = scalarValue(r.text)
		}
	}
	r.key = speller.appendSpelling(r.key[:0], value)
	return t.find(r.key)
}

// compileKey compiles what a lookup looks for. Several fields make an object, which is null if one of them is.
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
