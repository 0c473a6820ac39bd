package schema

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"
	"strings"

	"ayder/internal/jsonscan"
)

// lenient adapts a schema for the library. Text that is not JSON is passed through for the library to report.
//
// It removes what the Avro specification allows but the library rejects: an invalid decimal, which must be ignored, and
// an alias that duplicates a name or alias in its record. The registry keeps the original text.
func lenient(text string) string {
	tree, err := jsonTree(text)
	if err != nil || !relax(tree) {
		return text
	}
	relaxed, _ := json.Marshal(tree) // it came from JSON
	return string(relaxed)
}

// WithoutComments blanks out the comments of an Avro schema, which Java's parser allows. All else keeps its line and
// column.
func WithoutComments(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		size := 1
		switch {
		case text[0] == '"':
			size, _ = jsonscan.String(text, 0)
		case bytes.HasPrefix(text, []byte("//")):
			if size = bytes.IndexAny(text, "\r\n"); size < 0 {
				size = len(text)
			}
		case bytes.HasPrefix(text, []byte("/*")):
			if size = bytes.Index(text[2:], []byte("*/")); size >= 0 {
				size += len("/**/")
			}
		}
		if size < 0 { // the parser says what is wrong
			return append(out, text...)
		}
		token := text[:size]
		if token[0] == '/' && size > 1 {
			token = bytes.Map(blank, token)
		}
		out, text = append(out, token...), text[size:]
	}
	return out
}

func blank(r rune) rune {
	if r == '\n' {
		return r
	}
	return ' '
}

// jsonTree parses one JSON value and keeps its numbers as they are written.
func jsonTree(text string) (tree any, err error) {
	if err := jsonscan.Explain([]byte(text)); err != nil {
		return nil, err
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	err = d.Decode(&tree)
	return tree, err
}

// relax goes through a type, a field, or a list of either.
func relax(v any) (changed bool) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			changed = relax(item) || changed
		}
	case map[string]any:
		fields, _ := v["fields"].([]any)
		changed = dropRepeatedAliases(fields)
		if v["logicalType"] == "decimal" && !possibleDecimal(v) {
			delete(v, "logicalType")
			changed = true
		}
		for _, inside := range []string{"type", "fields", "items", "values"} {
			changed = relax(v[inside]) || changed
		}
	}
	return changed
}

func possibleDecimal(t map[string]any) bool {
	number := func(name string) float64 {
		text, _ := t[name].(json.Number)
		n, err := text.Int64()
		if err != nil && t[name] != nil {
			return -1
		}
		return float64(n)
	}
	precision := number("precision")
	scale := number("scale")
	size := number("size")
	if t["type"] == "fixed" && size >= 0 && precision > (8*size-1)*math.Log10(2) {
		return false
	}
	return precision > 0 && scale >= 0 && scale <= precision
}

func dropRepeatedAliases(fields []any) (changed bool) {
	taken := map[string]bool{}
	repeated := func(v any) bool {
		name, is := v.(string)
		was := taken[name]
		taken[name] = true
		return is && was
	}
	for _, f := range fields {
		field, _ := f.(map[string]any)
		repeated(field["name"])
	}
	for _, f := range fields {
		field, _ := f.(map[string]any)
		aliases, _ := field["aliases"].([]any)
		if kept := slices.DeleteFunc(aliases, repeated); len(kept) < len(aliases) {
			field["aliases"], changed = kept, true
		}
	}
	return changed
}
