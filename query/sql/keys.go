package sql

import (
	"math"
	"slices"
	"strings"

	"ayder/query"
)

// withKeyOptions adds the options that say what a table's keys are.
func (b *binder) withKeyOptions(s *query.Source, setters map[string]func(option)) map[string]func(option) {
	keys := func() *query.Decode {
		if s.Keys == nil {
			s.Keys = new(query.Decode)
		}
		return s.Keys
	}
	setters["key_format"] = func(o option) {
		format := b.choice(o, query.KeysAsText, query.KeysAsInteger, "json", "avro", "protobuf")
		keys().Type = strings.TrimSuffix(format, "buf")
	}
	setters["key_encoding"] = func(o option) { keys().Encoding = b.choice(o, "binary", "confluent") }
	setters["key_schema"] = func(o option) { keys().SchemaText = b.textOption(o) }
	setters["key_schema_id"] = func(o option) {
		keys().SchemaID = new(uint32(b.integer(o.value, o.text, math.MaxUint32)))
	}
	setters["key_message"] = func(o option) { keys().Message = b.textOption(o) }
	return setters
}

func (b *binder) checkKeyOptions(s *query.Source, options []option) {
	for _, o := range options {
		if b.err != nil || !strings.HasPrefix(o.text, "key_") {
			continue
		}
		switch k := s.Keys; {
		case k.Type != "avro" && k.Type != "proto":
			if o.text != "key_format" {
				b.fail(o.at, "%s needs key_format = 'avro' or 'protobuf'", o.text)
			}
		case k.SchemaText == "" && k.SchemaID == nil && k.Encoding != "confluent":
			b.fail(o.at, "such keys need key_schema or key_schema_id; those with Confluent's header need no option")
		}
	}
}

// lookupByFields makes a lookup of conditions such as t._key.id = x, and reports whether there are some.
func (b *binder) lookupByFields(table int, on []*query.Expr) bool {
	var fields []query.Column
	var others []*query.Expr
	for _, e := range on {
		field, value := b.comparedKeyField(table, e)
		same := func(f query.Column) bool { return f.Name == field.KeyPath()[0] }
		if field == nil || slices.ContainsFunc(fields, same) {
			others = append(others, e)
			continue
		}
		fields = append(fields, query.Column{Name: field.KeyPath()[0], Expr: value})
	}
	if len(fields) == 0 {
		return false
	}
	l := query.Lookup{KeyFields: fields, On: allOf(others), Left: b.syntax.tables[table].left}
	b.plan.Lookups = append(b.plan.Lookups, l)
	return true
}

// comparedKeyField takes apart an equality of a field of the table's key with something of the tables before it.
func (b *binder) comparedKeyField(table int, e *query.Expr) (field, value *query.Expr) {
	for side := 0; side < 2 && e.Op == "="; side++ {
		field, value = e.Args[side], e.Args[1-side]
		if field.Table == table && len(field.KeyPath()) == 1 && !b.reads(value, table) {
			return field, value
		}
	}
	return nil, nil
}
