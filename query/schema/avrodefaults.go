package schema

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/avro"
)

// weight is the expanded size of a value.
type weight struct {
	values int // that a library makes of it
	bytes  int // of text
}

func (w *weight) add(more weight) {
	w.values = min(w.values+more.values, defaultsMax+1)
	w.bytes = min(w.bytes+more.bytes, defaultsMax+1)
}

func (w weight) max(v weight) weight { return weight{max(w.values, v.values), max(w.bytes, v.bytes)} }

func (w weight) tooLarge() bool { return w.values > defaultsMax || w.bytes > defaultsMax }

// setAside is what a default is called where the library is not to write it out.
const setAside = "ayder default"

// parseBare has the library read a schema without the defaults of its fields: always, or if one of them has an object
// in it. Else lib is nil.
func parseBare(text string, always bool) (lib *avro.Schema, err error) {
	tree, err := jsonTree(text)
	if err != nil {
		return nil, fmt.Errorf("the Avro schema: %w", err)
	}
	if !setDefaultsAside(tree, false) && !always {
		return nil, nil
	}
	bare, err := json.Marshal(tree)
	if err != nil {
		return nil, fmt.Errorf("the Avro schema: %w", err)
	}
	if lib, err = avro.Parse(string(bare), append(rawLogicals(), anyName)...); err != nil {
		return nil, fmt.Errorf("the Avro schema: %w", err)
	}
	return lib, nil
}

// checkDefaults rejects schemas whose defaults expand too much. The bare schema resolves type names. Only a default
// that contains an object can expand beyond its own text.
//
// A record's default {} expands to the defaults of all its fields, recursively, so a few levels with two such fields
// each make gigabytes. The library expands all defaults when it parses a schema, and again for every record that lacks
// them. So their sizes are added up first, each once.
func checkDefaults(text string) error {
	lib, err := parseBare(text, false)
	if lib == nil {
		return err
	}
	types := avroTypes{named: map[string]*avroType{}}
	if _, err := types.of(lib.Root(), ""); err != nil {
		return err
	}
	if types.defaults().tooLarge() {
		return fmt.Errorf("the Avro schema's defaults expand to more than %d values or bytes", defaultsMax)
	}
	return nil
}

// defaults is what all defaults stand for.
func (m avroTypes) defaults() (all weight) {
	sums := defaultSums{known: map[*avroField]weight{}}
	for _, t := range m.named {
		all.add(sums.record(t))
	}
	return all
}

// setDefaultsAside renames the defaults of fields, and reports whether one has an object. field: v is an item of
// "fields".
func setDefaultsAside(v any, field bool) (objects bool) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			objects = setDefaultsAside(item, field) || objects
		}
	case map[string]any:
		if d, ok := v["default"]; ok && field {
			delete(v, "default")
			v[setAside] = d
			objects = hasObject(d)
		}
		for name, inner := range v {
			if name != setAside {
				objects = setDefaultsAside(inner, name == "fields") || objects
			}
		}
	}
	return objects
}

func hasObject(v any) bool {
	list, _ := v.([]any)
	for _, item := range list {
		if hasObject(item) {
			return true
		}
	}
	_, is := v.(map[string]any)
	return is
}

// defaultSums adds up what defaults stand for.
type defaultSums struct {
	known map[*avroField]weight
	steps int
}

// record is what a record t gets that has no fields.
func (s *defaultSums) record(t *avroType) (sum weight) {
	for i := range t.fields {
		sum.add(s.field(&t.fields[i]))
	}
	return sum
}

// field is what a message gets that does not have f. One that stands for itself has no end.
func (s *defaultSums) field(f *avroField) weight {
	sum, ok := s.known[f]
	if !ok {
		s.known[f] = weight{defaultsMax + 1, 0}
		sum = s.value(f.defaultValue, f.t)
		s.known[f] = sum
	}
	return sum
}

// value is what v stands for as a t; of a union, at most.
func (s *defaultSums) value(v any, t *avroType) weight {
	sum := weight{values: 1}
	s.steps++
	if s.steps > defaultsMax {
		return weight{defaultsMax + 1, 0}
	}
	if t.kind == avroUnion {
		for _, b := range t.branches { // the first that can be v is what it is
			sum = sum.max(s.value(v, b))
			if object, ok := v.(map[string]any); ok && len(object) == 0 && b.kind == avroMap {
				break
			}
		}
		return sum
	}
	switch v := v.(type) {
	case string:
		sum.bytes = len(v)
	case []byte:
		sum.bytes = len(v)
	case []any:
		for _, item := range v {
			if t.kind == avroArray {
				sum.add(s.value(item, t.items))
			}
		}
	case map[string]any:
		if t.kind == avroMap {
			for key, item := range v {
				sum.add(weight{0, len(key)})
				sum.add(s.value(item, t.items))
			}
		}
		for i := range t.fields {
			if member, ok := v[t.fields[i].name]; ok {
				sum.add(s.value(member, t.fields[i].t))
			} else {
				sum.add(s.field(&t.fields[i]))
			}
		}
	}
	return sum
}

// avroAbsent is what the records of a message get at most where a text in JSON has none of their fields.
type avroAbsent struct {
	once weight // those that a message has one of, all together
	each weight // any other
}

func newAvroAbsent(root *avroType) (a avroAbsent) {
	sums, many := defaultSums{known: map[*avroField]weight{}}, map[*avroType]bool{}
	var look func(t *avroType, inMany bool)
	look = func(t *avroType, inMany bool) {
		before, again := many[t]
		switch {
		case t.items != nil:
			look(t.items, true)
			return
		case t.kind == avroRecord && before:
			return
		case t.kind == avroRecord:
			if many[t] = inMany || again; many[t] {
				a.each = a.each.max(sums.record(t))
			} else {
				a.once.add(sums.record(t))
			}
		}
		for _, b := range t.branches {
			look(b, inMany)
		}
		for i := range t.fields {
			look(t.fields[i].t, many[t])
		}
	}
	look(root, false)
	return a
}

// tooMuch reports whether a text with so many objects, which may show so many bytes, may lack more than that.
func (a *avroAbsent) tooMuch(objects, shown int) bool {
	return a.once.values+objects*a.each.values > absentValuesMax ||
		a.once.bytes+objects*a.each.bytes > defaultsMax+shown
}
