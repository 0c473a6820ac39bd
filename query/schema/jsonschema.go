package schema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// jsonKinds is a set of the kinds of JSON values.
type jsonKinds uint8

const (
	jsonNull jsonKinds = 1 << iota
	jsonBoolean
	jsonInteger
	jsonFraction
	jsonString
	jsonArray
	jsonObject

	jsonNumber = jsonInteger | jsonFraction
	jsonAll    = jsonObject<<1 - 1
)

var jsonTypes = map[string]jsonKinds{
	"null": jsonNull, "boolean": jsonBoolean, "integer": jsonInteger, "number": jsonNumber, "string": jsonString,
	"array": jsonArray, "object": jsonObject,
}

// jsonNode is a JSON Schema of any draft from 4 on, as far as it restricts values. A value must meet all its parts.
// References are resolved, so a recursive schema has cycles.
type jsonNode struct {
	kinds    jsonKinds
	literal  string              // the only value, if the node stands for one of an enum
	numbers  map[string]*big.Rat // the bounds and multipleOf, by keyword
	pattern  string
	unique   bool
	required map[string]bool
	needs    map[string][]string // the properties that a property requires

	all        []*jsonNode // allOf and $ref
	choices    []jsonChoice
	one        map[string]*jsonNode // the keywords that have one schema; "items" is for those after prefix
	prefix     []*jsonNode
	properties map[string]*jsonNode
	patterns   map[string]*jsonNode
	dependents map[string]*jsonNode

	hasDefault bool
	opaque     string // a keyword whose effect is not worked out

	// Nodes are the same if their spellings are, and their children.
	spelling []byte
	children []*jsonNode
}

// jsonChoice is an anyOf, oneOf, enum or const.
type jsonChoice struct {
	keyword  string
	branches []*jsonNode
	literals map[string]bool // of an enum or const
	fitted   *int            // of the others: the branch that a comparison has chosen last
}

var jsonAnything, jsonNothing = &jsonNode{kinds: jsonAll}, &jsonNode{}

// jsonPlace is where in which file a schema is.
type jsonPlace struct {
	file *jsonDocument
	base *url.URL
}

type jsonDocument struct {
	root    any
	draft   string         // its $schema
	targets map[string]any // what references can name, by URL
}

// jsonParser makes nodes of the objects that the main file uses. It knows an object by its address.
type jsonParser struct {
	files  []*jsonDocument
	places map[uintptr]jsonPlace
	nodes  map[uintptr]*jsonNode
	err    error // the first

	dynamic map[string]any // an allOf of all that a $dynamicRef or $recursiveRef may lead to
}

func addressOf(object map[string]any) uintptr { return reflect.ValueOf(object).Pointer() }

// parseJSONSchema reads a stored schema. It fetches nothing: a $ref must lead to the text or to a reference.
func parseJSONSchema(s Schema) (*jsonNode, error) {
	files, err := jsonFilesOf(s)
	if err != nil {
		return nil, err
	}
	p := jsonParser{places: map[uintptr]jsonPlace{}, nodes: map[uintptr]*jsonNode{}, dynamic: map[string]any{}}
	var d *jsonDocument
	for _, f := range files {
		d = &jsonDocument{targets: map[string]any{}}
		if d.root, err = jsonTree(f.Text); err != nil {
			return nil, err
		}
		top, _ := d.root.(map[string]any)
		d.draft, _ = top["$schema"].(string)
		nowhere := &url.URL{Scheme: "file", Path: "/"}
		d.targets[nowhere.String()] = d.root
		p.index(d.root, jsonPlace{d, nowhere})
		for _, name := range slices.Sorted(maps.Keys(f.Imports)) {
			if u, err := cmp.Or(p.places[addressOf(top)].base, nowhere).Parse(name); err == nil {
				d.targets[u.String()] = p.files[f.Imports[name]-1].root
			}
		}
		p.files = append(p.files, d)
	}
	p.addDynamic(d.root)
	return p.node(d.root, "the top"), p.err
}

func (p *jsonParser) addDynamic(target any) {
	others, _ := p.dynamic["allOf"].([]any)
	p.dynamic["allOf"] = append(others, target)
}

// index notes the place of every object, and the names that it has.
func (p *jsonParser) index(v any, at jsonPlace) {
	list, _ := v.([]any)
	for _, item := range list {
		p.index(item, at)
	}
	object, is := v.(map[string]any)
	if !is {
		return
	}
	id, _ := object["$id"].(string)
	if strings.Contains(at.file.draft, "draft-04") {
		id, _ = object["id"].(string)
	}
	anchor, _ := object["$anchor"].(string)
	dynamic, _ := object["$dynamicAnchor"].(string)
	if dynamic != "" || object["$recursiveAnchor"] == true {
		p.addDynamic(object)
	}
	for _, name := range []string{id, "#" + anchor, "#" + dynamic} {
		u, err := at.base.Parse(name)
		if err != nil || name == "" || name == "#" || len(u.String()) > urlBytesMax {
			continue
		}
		if at.file.targets[u.String()] == nil {
			at.file.targets[u.String()] = object
		}
		at.base, u.Fragment = u, ""
	}
	p.places[addressOf(object)] = at
	for _, name := range slices.Sorted(maps.Keys(object)) {
		p.index(object[name], at)
	}
}

// follow finds what a $ref names, or nil.
func (p *jsonParser) follow(ref string, at jsonPlace) any {
	u, err := at.base.Parse(ref)
	if err != nil {
		return nil
	}
	var pointer string
	if strings.HasPrefix(u.Fragment, "/") {
		pointer, u.Fragment = u.Fragment, ""
	}
	name := u.String()
	v := at.file.targets[name]
	for i := len(p.files) - 1; v == nil && i >= 0; i-- { // by its $id, or by the name that another file has for it
		v = p.files[i].targets[name]
	}
	if v == nil && u.Host == "json-schema.org" { // the schema of schemas, which every validator has
		return true
	}
	for _, step := range strings.Split(pointer, "/")[1:] {
		object, _ := v.(map[string]any)
		list, _ := v.([]any)
		v = object[strings.ReplaceAll(strings.ReplaceAll(step, "~1", "/"), "~0", "~")]
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(list) {
			v = list[i]
		}
	}
	return v
}

func (p *jsonParser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf("the JSON Schema: "+format, args...)
	}
}

// expect returns v as a T, and fails if it is none.
func expect[T any](p *jsonParser, v any, keyword, want string) T {
	t, is := v.(T)
	if !is {
		p.fail("%s must have %s", keyword, want)
	}
	return t
}

func (p *jsonParser) node(v any, keyword string) *jsonNode {
	switch v {
	case true:
		return jsonAnything
	case false:
		return jsonNothing
	}
	object := expect[map[string]any](p, v, keyword, "a schema, which is an object, true or false")
	if p.err != nil {
		return jsonNothing
	}
	if n := p.nodes[addressOf(object)]; n != nil {
		return n
	}
	n, at := &jsonNode{kinds: jsonAll}, p.places[addressOf(object)]
	p.nodes[addressOf(object)] = n
	_, n.hasDefault = object["default"]
	if ref, is := object["$ref"]; is && !strings.Contains(at.file.draft, "/draft/20") {
		object = map[string]any{"$ref": ref} // until the draft of 2019 nothing beside it counts
	}
	for _, keyword := range slices.Sorted(maps.Keys(object)) {
		if p.plainKeyword(n, keyword, object[keyword]) {
			n.spelling = fmt.Appendf(n.spelling, "%s=%s,", keyword, sortedJSON(object[keyword]))
		} else {
			p.schemaKeyword(n, keyword, object, at)
		}
	}
	for bound, exclusive := range map[string]string{"minimum": "exclusiveMinimum", "maximum": "exclusiveMaximum"} {
		if object[exclusive] == true && n.numbers[bound] != nil { // as draft 4 has it
			n.numbers[exclusive] = n.numbers[bound]
		}
	}
	n.evaluate("unevaluatedProperties", "additionalProperties")
	n.evaluate("unevaluatedItems", "items")
	return n
}

// evaluate replaces a keyword about what no other has looked at by its simpler relative, where both mean the same.
func (n *jsonNode) evaluate(keyword, simpler string) {
	switch {
	case n.one[keyword] == nil || n.one[keyword] == jsonAnything || n.one[simpler] != nil:
	case len(n.all)+len(n.choices)+len(n.dependents) > 0 || n.one["if"] != nil || n.one["contains"] != nil ||
		n.opaque != "":
		n.opaque = keyword
	default:
		n.one[simpler] = n.one[keyword]
	}
}

func put[V any](m *map[string]V, key string, v V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = v
}

// plainKeyword reads a keyword if it restricts values and has no schema in it.
func (p *jsonParser) plainKeyword(n *jsonNode, keyword string, v any) bool {
	switch keyword {
	case "type":
		if _, single := v.(string); single {
			v = []any{v}
		}
		n.kinds = 0
		for _, name := range p.names(v, keyword) {
			if jsonTypes[name] == 0 {
				p.fail("there is no type %.100q", name)
			}
			n.kinds |= jsonTypes[name]
		}
	case "enum", "const":
		if keyword == "const" {
			v = []any{v}
		}
		c := jsonChoice{keyword: keyword, literals: map[string]bool{}}
		for _, value := range expect[[]any](p, v, keyword, "a list") {
			l := p.literal(value)
			c.branches, c.literals[l.literal] = append(c.branches, l), true
		}
		n.choices = append(n.choices, c)
	case "required":
		if _, draft3 := v.(bool); draft3 { // generators still write it, and it says nothing in later drafts
			return false
		}
		for _, name := range p.names(v, keyword) {
			put(&n.required, name, true)
		}
	case "pattern":
		n.pattern = expect[string](p, v, keyword, "a string")
	case "uniqueItems":
		n.unique = expect[bool](p, v, keyword, "true or false")
	case "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf", "minLength", "maxLength",
		"minItems", "maxItems", "minProperties", "maxProperties", "minContains", "maxContains":
		if _, draft4 := v.(bool); draft4 && strings.HasPrefix(keyword, "exclusive") {
			break
		}
		put(&n.numbers, keyword, p.number(expect[json.Number](p, v, keyword, "a number")))
		if keyword == "multipleOf" && n.numbers[keyword].Sign() <= 0 {
			p.fail("multipleOf must be above 0")
		}
	default:
		return false
	}
	return true
}

func (p *jsonParser) names(v any, keyword string) (names []string) {
	for _, name := range expect[[]any](p, v, keyword, "a list of names") {
		names = append(names, expect[string](p, name, keyword, "a list of names"))
	}
	return names
}

func (p *jsonParser) number(text json.Number) *big.Rat {
	_, exponent, _ := strings.Cut(strings.ToLower(string(text)), "e")
	if len(text) <= numberBytesMax && len(strings.TrimLeft(exponent, "+-0")) <= exponentDigitsMax {
		if n, ok := new(big.Rat).SetString(string(text)); ok {
			return n
		}
	}
	p.fail("the number %.40s is out of range", text)
	return new(big.Rat)
}

// literal makes the schema that only v meets.
func (p *jsonParser) literal(v any) *jsonNode {
	n := &jsonNode{literal: sortedJSON(v)}
	exactly := func(kind jsonKinds, what string, size int) {
		x := big.NewRat(int64(size), 1)
		n.kinds, n.numbers = kind, map[string]*big.Rat{"min" + what: x, "max" + what: x}
	}
	switch v := v.(type) {
	case nil:
		n.kinds = jsonNull
	case bool:
		n.kinds = jsonBoolean
	case string:
		exactly(jsonString, "Length", utf8.RuneCountInString(v))
	case []any:
		exactly(jsonArray, "Items", len(v))
	case map[string]any:
		exactly(jsonObject, "Properties", len(v))
	case json.Number:
		x := p.number(v)
		n.kinds, n.literal = jsonFraction, x.RatString()
		n.numbers = map[string]*big.Rat{"minimum": x, "maximum": x, "multipleOf": x}
		if x.IsInt() {
			n.kinds = jsonInteger
		}
	}
	return n
}

// schemaKeyword reads a keyword that has schemas in it. Any other says nothing about values.
func (p *jsonParser) schemaKeyword(n *jsonNode, keyword string, object map[string]any, at jsonPlace) {
	v := object[keyword]
	child := func(name string, v any) *jsonNode {
		c := p.node(v, keyword)
		n.spelling, n.children = fmt.Appendf(n.spelling, "%s%q,", keyword, name), append(n.children, c)
		return c
	}
	list := func() (nodes []*jsonNode) {
		for _, item := range expect[[]any](p, v, keyword, "a list") {
			nodes = append(nodes, child("in a list", item))
		}
		return nodes
	}
	_, tuple := object["items"].([]any)
	switch keyword {
	case "$ref":
		target := p.follow(expect[string](p, v, keyword, "a string"), at)
		if target == nil {
			p.fail("the $ref %.200q leads neither into the schema nor to one of its references", v)
		}
		n.all = append(n.all, child("", target))
	case "$dynamicRef", "$recursiveRef":
		n.opaque = keyword
		child(sortedJSON(v), p.dynamic)
		if target := p.follow(expect[string](p, v, keyword, "a string"), at); target != nil {
			child("", target)
		}
	case "allOf":
		n.all = append(n.all, list()...)
	case "anyOf", "oneOf":
		n.choices = append(n.choices, jsonChoice{keyword: keyword, branches: list(), fitted: new(int)})
	case "prefixItems":
		n.prefix = list()
	case "items":
		if tuple {
			n.prefix = list()
		} else {
			put(&n.one, keyword, child("", v))
		}
	case "additionalItems":
		if tuple {
			put(&n.one, "items", child("", v))
		}
	case "additionalProperties", "propertyNames", "contains", "not", "if", "then", "else", "unevaluatedItems",
		"unevaluatedProperties":
		put(&n.one, keyword, child("", v))
	case "properties", "patternProperties", "dependencies", "dependentSchemas", "dependentRequired":
		members := expect[map[string]any](p, v, keyword, "an object")
		for _, name := range slices.Sorted(maps.Keys(members)) {
			switch _, isList := members[name].([]any); {
			case keyword == "properties":
				put(&n.properties, name, child(name, members[name]))
			case keyword == "patternProperties":
				put(&n.patterns, name, child(name, members[name]))
			case isList:
				put(&n.needs, name, p.names(members[name], keyword))
				n.spelling = fmt.Appendf(n.spelling, "%q%q,", name, n.needs[name])
			default:
				put(&n.dependents, name, child(name, members[name]))
			}
		}
	}
}
