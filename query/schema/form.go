package schema

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Form is what a resolved schema means, however it is spelled. Clients parse a schema and print it again before they
// look it up, and each language does that in its own way.
//
// Forms are only compared, and never stored, so a later release may join more spellings without changing any id.
type Form struct {
	Digest    [sha256.Size]byte // of the normal form
	Numbering Numbering         // of Proto: schemas with one digest and different numberings cannot share an id
}

// FormOf returns the form of a result of Resolve. What cannot be parsed is like nothing but itself.
func FormOf(s Schema) Form {
	normal, numbering, err := normalForm(s)
	if err != nil {
		normal = fmt.Sprintf("%q %q", s.Text, s.DescriptorSet)
	}
	return Form{sha256.Sum256([]byte(s.Type + " " + normal)), numbering}
}

func normalForm(s Schema) (normal string, n Numbering, err error) {
	defer guard(&err)
	switch s.Type {
	case Proto:
		return normalProtoSet(s)
	case JSON:
		normal, err = normalJSONSchema(s)
		return normal, nil, err
	}
	tree, err := jsonTree(string(s.Text))
	return sortedJSON(withNumbers(normalAvro(tree, ""), asDouble)), nil, err
}

// normalAvro drops from a type what Java's parser drops, and what only repeats a default of the specification. Resolve
// has dealt with names. The docs of named types and of fields stay, because a version may be meant to change them.
func normalAvro(v any, namespace string) any {
	if branches, is := v.([]any); is {
		for i := range branches {
			branches[i] = normalAvro(branches[i], namespace)
		}
	}
	t, is := v.(map[string]any)
	if !is {
		return v
	}
	kind, _ := t["type"].(string)
	if _, builtin := avroKinds[kind]; !builtin { // a use of a named type cannot add attributes to it
		return normalAvro(t["type"], namespace)
	}
	for name, owners := range avroOwners {
		if !slices.Contains(owners, kind) {
			delete(t, name)
		}
	}
	if own, has := t["namespace"].(string); has {
		namespace = own
	}
	if !slices.Contains(avroNamed, kind) {
		delete(t, "doc")
	}
	if t["logicalType"] == "decimal" && t["scale"] == json.Number("0") {
		delete(t, "scale")
	}
	markNonInteger(t, "precision")
	markNonInteger(t, "scale")
	normalAvroNotes(t, namespace+".")
	fields, _ := t["fields"].([]any)
	for _, f := range fields {
		normalAvroField(f.(map[string]any), namespace)
	}
	for _, inside := range []string{"items", "values"} {
		if t[inside] != nil {
			t[inside] = normalAvro(t[inside], namespace)
		}
	}
	if len(t) == 1 {
		return kind
	}
	return t
}

func normalAvroField(f map[string]any, namespace string) {
	f["type"] = normalAvro(f["type"], namespace)
	normalAvroNotes(f, "")
	order, _ := f["order"].(string)
	f["order"] = cmp.Or(strings.ToLower(order), "ascending")
	if text, is := f["default"].(string); is && (f["type"] == "float" || f["type"] == "double") {
		if x, err := strconv.ParseFloat(text, 64); err == nil && x-x == 0 { // JSON has only finite numbers
			f["default"] = json.Number(strconv.FormatFloat(x, 'e', -1, 64))
		}
	}
	first := f["type"]
	if branches, _ := first.([]any); len(branches) > 0 {
		first = branches[0]
	}
	if t, is := first.(map[string]any); is {
		first = t["type"]
	}
	if first == "int" || first == "long" {
		markNonInteger(f, "default")
	}
}

// markNonInteger keeps 1.0 apart from 1 in an attribute for which Java and Python accept only the latter.
func markNonInteger(o map[string]any, name string) {
	if n, _ := o[name].(json.Number); strings.ContainsAny(string(n), ".eE") {
		o[name] = map[string]any{"double": n}
	}
}

// normalAvroNotes drops an empty doc, and makes a set of the aliases. Those without a dot get the prefix.
func normalAvroNotes(o map[string]any, prefix string) {
	if o["doc"] == nil || o["doc"] == "" {
		delete(o, "doc")
	}
	listed, _ := o["aliases"].([]any)
	var aliases []string
	for _, a := range listed {
		alias := fmt.Sprint(a)
		if !strings.Contains(alias, ".") {
			alias = prefix + alias
		}
		aliases = append(aliases, alias)
	}
	delete(o, "aliases")
	slices.Sort(aliases)
	if len(aliases) > 0 {
		o["aliases"] = slices.Compact(aliases)
	}
}

// normalJSONSchema is the same for every order of members and every spelling of numbers, in referenced schemas too.
func normalJSONSchema(s Schema) (string, error) {
	files, err := jsonFilesOf(s)
	if err != nil {
		return "", err
	}
	digests := make([]string, len(files))
	for i, f := range files {
		tree, err := jsonTree(f.Text)
		if err != nil {
			return "", err
		}
		imports := map[string]string{}
		for name, n := range f.Imports {
			imports[name] = digests[n-1]
		}
		digests[i] = fmt.Sprintf("%x", sha256.Sum256([]byte(sortedJSON([]any{withNumbers(tree, asDecimal), imports}))))
	}
	return digests[len(files)-1], nil
}

// withNumbers respells the numbers of a JSON value, in place.
func withNumbers(v any, spell func(json.Number) json.Number) any {
	switch v := v.(type) {
	case json.Number:
		return spell(v)
	case []any:
		for i := range v {
			v[i] = withNumbers(v[i], spell)
		}
	case map[string]any:
		for name := range v {
			v[name] = withNumbers(v[name], spell)
		}
	}
	return v
}

// asDouble spells a number as Avro's parsers read it: an integer exactly, and any other as the nearest double.
func asDouble(n json.Number) json.Number {
	if x, err := n.Float64(); err == nil && strings.ContainsAny(string(n), ".eE") {
		n = json.Number(strconv.FormatFloat(x, 'e', -1, 64))
	}
	return asDecimal(n)
}

// asDecimal spells a number exactly, as digits without zeros at either end and an exponent.
func asDecimal(n json.Number) json.Number {
	mantissa, power, scaled := strings.Cut(strings.ToLower(string(n)), "e")
	exponent, err := strconv.ParseInt(power, 10, 32)
	if scaled && err != nil {
		return n
	}
	unsigned := strings.TrimPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(unsigned, ".")
	digits := strings.TrimRight(whole+fraction, "0")
	exponent += int64(len(whole) - len(digits))
	if digits = strings.TrimLeft(digits, "0"); digits == "" {
		return "0"
	}
	return json.Number(fmt.Sprintf("%s%se%d", mantissa[:len(mantissa)-len(unsigned)], digits, exponent))
}
