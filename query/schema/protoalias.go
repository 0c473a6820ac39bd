package schema

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"ayder/query"
)

// protoAlias is a field and one of its aliases.
//
// Package query tries a field's aliases when the field is missing, which is not enough here: parsing JSON drops names
// that the schema lacks, and an unset field has its default. So JSON members are renamed before parsing, and an alias
// that is set wins over a default.
type protoAlias struct{ name, other query.Path }

// protoAliases lists aliases in the order in which they are tried. Package query refuses those that are no paths.
func protoAliases(given map[string][]string) (all []protoAlias) {
	for _, name := range slices.Sorted(maps.Keys(given)) {
		for _, other := range given[name] {
			from, _ := query.ParsePath(other)
			if to, _ := query.ParsePath(name); to != nil && from != nil {
				all = append(all, protoAlias{to, from})
			}
		}
	}
	return all
}

// at is the field that a path leads to through single messages, nil if there is none.
func (m *protoMessage) at(path query.Path) *protoField {
	f := m.named[path[0]]
	switch {
	case f == nil || len(path) == 1:
		return f
	case f.list || f.message == nil || f.message.known != ordinary:
		return nil
	}
	return f.message.at(path[1:])
}

// renamed is a JSON text in which absent fields have the values that stand under names that the schema lacks.
func renamed(text []byte, m *protoMessage, aliases []protoAlias) []byte {
	var root map[string]any
	for _, a := range aliases {
		if m.at(a.name) == nil || m.at(a.other) != nil || !bytes.Contains(text, []byte(a.other[len(a.other)-1])) {
			continue
		}
		if root == nil {
			tree, _ := jsonTree(string(text))
			if root, _ = tree.(map[string]any); root == nil {
				return text // the library says what is wrong with it
			}
		}
		if v := takeOut(root, m, a.other); v != nil {
			fillIn(root, m, a.name, v)
		}
	}
	if root != nil {
		text, _ = json.Marshal(root) // it came from JSON
	}
	return text
}

// spelling is the name under which an object has a field, and the field's message type. Either type may be nil.
func spelling(object map[string]any, m *protoMessage, name string) (string, *protoMessage) {
	if m == nil || m.named[name] == nil {
		return name, nil
	}
	f := m.named[name]
	if _, has := object[f.desc.JSONName()]; has {
		return f.desc.JSONName(), f.message
	}
	return string(f.desc.Name()), f.message
}

// takeOut removes and returns what a path leads to. Values are moved, not copied, so that aliases cannot blow a text
// up.
func takeOut(object map[string]any, m *protoMessage, path query.Path) any {
	name, inside := spelling(object, m, path[0])
	v := object[name]
	if len(path) == 1 {
		delete(object, name)
		return v
	}
	if inside != nil && (inside.pair || inside.known != ordinary) {
		return nil // the keys of a map or Struct are not dropped, so package query finds them
	}
	inner, _ := v.(map[string]any)
	return takeOut(inner, inside, path[1:])
}

// fillIn sets what a path leads to, unless it has a value.
func fillIn(object map[string]any, m *protoMessage, path query.Path, v any) {
	name, inside := spelling(object, m, path[0])
	if object[name] == nil {
		object[name] = v
		if len(path) > 1 {
			object[name] = map[string]any{}
		}
	}
	if inner, ok := object[name].(map[string]any); ok && len(path) > 1 {
		fillIn(inner, inside, path[1:], v)
	}
}

// protoFallback is the places of a field whose default cannot be told from absence, and of another name of it.
type protoFallback struct {
	place, other      int
	unset, otherUnset query.Value
}

// fallbacks finds those among the paths that are wanted.
func fallbacks(m *protoMessage, aliases []protoAlias, paths []query.Path) (all []protoFallback) {
	place := func(p query.Path) int {
		return slices.IndexFunc(paths, func(q query.Path) bool { return slices.Equal(p, q) })
	}
	for _, a := range aliases {
		f := m.at(a.name)
		to := place(a.name)
		from := place(a.other)
		if f == nil || (!f.zero && !f.list) || to < 0 || from < 0 {
			continue
		}
		fallback := protoFallback{place: to, other: from, unset: f.unset[declaredDefaults]}
		if other := m.at(a.other); other != nil {
			fallback.otherUnset = other.unset[declaredDefaults]
		}
		all = append(all, fallback)
	}
	return all
}

func (f *protoFallback) apply(values []query.Value) {
	other := values[f.other]
	if other.Kind() != query.Missing && other.Order(f.otherUnset) != 0 && values[f.place].Order(f.unset) == 0 {
		values[f.place] = other
	}
}
