package schema

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/avro"
)

// anyName lets the library accept every name. Java's parser allows all letters, and no reader of files checks names.
var anyName = avro.WithLaxNames(func(string) error { return nil })

// tolerated rewrites a schema that the library refuses, and that Avro's libraries for Java or Python may accept, so
// that the library reads the same values. A schema that no one accepts stays wrong.
func tolerated(text string) string {
	tree, err := jsonTree(quoteNonFinite(text))
	if err != nil {
		return text
	}
	dropStrays(tree)
	text, _ = definedFirst(tree)
	return withoutWrongDefaults(lenient(text))
}

// stringOrNonFinite finds the strings of a text too, so as to pass over what is in them.
var stringOrNonFinite = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`"(?:[^"\\]|\\.)*"|NaN|-?Infinity`)
})

// quoteNonFinite makes JSON of the defaults NaN and Infinity, which Python writes without quotes.
func quoteNonFinite(text string) string {
	if !strings.Contains(text, "NaN") && !strings.Contains(text, "Infinity") {
		return text
	}
	return stringOrNonFinite().ReplaceAllStringFunc(text, func(token string) string {
		if token[0] == '"' {
			return token
		}
		return `"` + token + `"`
	})
}

// avroOwners are the attributes that mean something only to some types. Elsewhere they are like any unknown one.
var avroOwners = map[string][]string{
	"name": avroNamed, "namespace": avroNamed, "aliases": avroNamed, "fields": {"record", "error"},
	"symbols": {"enum"}, "items": {"array"}, "values": {"map"}, "size": {"fixed"},
}

var avroNamed = []string{"record", "error", "enum", "fixed"}

// dropStrays removes from a type the attributes that say nothing about its values.
func dropStrays(v any) {
	branches, _ := v.([]any)
	for _, branch := range branches {
		dropStrays(branch)
	}
	t, is := v.(map[string]any)
	if !is {
		return
	}
	kind, _ := t["type"].(string)
	for name, value := range t {
		if owners := avroOwners[name]; value == nil || (owners != nil && !slices.Contains(owners, kind)) {
			delete(t, name)
		}
	}
	if _, is := t["default"].(string); !is {
		delete(t, "default")
	}
	precision, _ := t["precision"].(json.Number)
	if digits, _ := precision.Int64(); digits > decimalDigitsMax && kind == "bytes" {
		t["precision"] = json.Number(strconv.Itoa(decimalDigitsMax))
	}
	fields, _ := t["fields"].([]any)
	for _, f := range fields {
		field, _ := f.(map[string]any)
		delete(field, "order")
		if _, is := field["aliases"].([]any); !is {
			delete(field, "aliases")
		}
		dropStrays(field["type"])
	}
	dropStrays(t["items"])
	dropStrays(t["values"])
}

// definedFirst writes a schema with each type defined once, where it is first used. Java's parser allows a name before
// its definition, and the same definition again. It also returns the definitions, which are parts of tree.
func definedFirst(tree any) (string, avroDefinitions) {
	w := avroNormalizer{defined: avroDefinitions{}}
	w.writeType(tree, "")
	if w.conflict {
		return w.String(), w.defined
	}
	again := avroNormalizer{imported: w.defined, defined: avroDefinitions{}, inImport: 1}
	again.writeType(tree, "")
	return again.String(), w.defined
}

// withoutWrongDefaults removes the defaults that are no values of their fields' types, such as null for a string.
// Neither Confluent's registry nor the readers of files look at them, and what is written never depends on them.
func withoutWrongDefaults(text string) string {
	lib, err := parseBare(text, true)
	if err != nil {
		return text
	}
	types := avroTypes{named: map[string]*avroType{}}
	if _, err := types.of(lib.Root(), ""); err != nil {
		return text
	}
	tree, _ := jsonTree(text)
	_, defined := definedFirst(tree)
	d := avroDefaults{fields: map[*avroField]map[string]any{}}
	for name, t := range types.named {
		fields, _ := defined[name]["fields"].([]any)
		for i := range min(len(fields), len(t.fields)) {
			d.fields[&t.fields[i]], _ = fields[i].(map[string]any)
		}
	}
	for changed := true; changed; { // the default of a record may rely on one that is removed
		changed = false
		for f, spelled := range d.fields {
			if v, has := spelled["default"]; has && !d.fits(f.t, v) {
				delete(spelled, "default")
				changed = true
			}
		}
	}
	if d.steps > matchStepsMax {
		return text
	}
	return sortedJSON(tree)
}

type avroDefaults struct {
	fields map[*avroField]map[string]any // as the schema spells them
	steps  int
}

// fits reports whether v is a default for t. Once it has taken too long, everything is.
func (d *avroDefaults) fits(t *avroType, v any) bool {
	d.steps++
	if d.steps > matchStepsMax {
		return true
	}
	number, isNumber := v.(json.Number)
	text, isText := v.(string)
	object, isObject := v.(map[string]any)
	switch t.kind {
	case avroNull:
		return v == nil
	case avroBoolean:
		return v == true || v == false
	case avroInt, avroLong:
		x, _ := number.Float64()
		_, err := strconv.ParseInt(string(number), 10, 64)
		whole := isNumber && (err == nil || x == float64(int64(x)))
		return whole && (t.kind == avroLong || x == float64(int32(x)))
	case avroFloat, avroDouble:
		_, err := strconv.ParseFloat(text, 64)
		return isNumber || err == nil
	case avroString:
		return isText
	case avroBytes, avroFixed:
		return isText && !strings.ContainsFunc(text, func(r rune) bool { return r > 0xff }) &&
			(t.kind == avroBytes || len([]rune(text)) == t.size)
	case avroEnum:
		_, known := t.numbers[text]
		return isText && known
	case avroUnion:
		return slices.ContainsFunc(t.branches, func(branch *avroType) bool { return d.fits(branch, v) })
	case avroArray:
		items, isList := v.([]any)
		return isList && !slices.ContainsFunc(items, func(item any) bool { return !d.fits(t.items, item) })
	case avroMap:
		for _, value := range object {
			isObject = d.fits(t.items, value) && isObject
		}
	case avroRecord:
		d.steps += len(t.fields)
		for i := 0; isObject && i < len(t.fields); i++ {
			f := &t.fields[i]
			if value, given := object[f.name]; given {
				isObject = d.fits(f.t, value)
			} else {
				_, isObject = d.fields[f]["default"]
			}
		}
	}
	return isObject
}
