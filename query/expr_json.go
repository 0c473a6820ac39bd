package query

import (
	"bytes"
	"slices"
	"strconv"

	"ayder/internal/jsonscan"
)

// JSON is no type of its own. A function that gives JSON gives the value that it says: a number, text, an array, and so
// on. A function that takes JSON parses text, and takes any other value as it is.

// extraction is a function of JSON and, if it is given one, a key or a path. result gets the item that those lead to,
// if there is one.
func extraction(takes string, result func(c *calculator, item []byte) Value) *function {
	return &function{takes: takes, prepare: func(e *Expr) (evalFunc, error) {
		parses := !e.Args[0].givesJSON()
		return func(c *calculator, args []Value) Value {
			item := c.asItem(&args[0], parses)
			if item == nil {
				return c.blame(fault{value: args[0], why: "is no JSON: json_valid tells which texts are"})
			}
			ok := true
			if len(args) > 1 {
				item, ok = c.follow(item, &args[1])
			}
			switch {
			case !ok:
				return c.blame(fault{value: args[1], why: noJSONPath})
			case item == nil:
				return nullResult
			}
			return result(c, item)
		}, checkJSONPath(e)
	}}
}

// givesJSON reports whether text that e gives is a JSON string, and so is not to be parsed again.
func (e *Expr) givesJSON() bool {
	return slices.Contains([]string{"json", "to_json", "json_extract"}, e.Op) ||
		(e.Op == "cast" && string(e.Args[1].Value.text) == "json")
}

// takesItem reports whether e gives a part of an array or object, which nothing in the statement has converted.
func (e *Expr) takesItem() bool {
	return slices.Contains([]string{
		"member", "json", "json_extract", "json_extract_string", "json_value", "list_min", "list_max",
	}, e.Op)
}

// asItem returns nil for text that is to be parsed, and is no JSON.
func (c *calculator) asItem(v *Value, parses bool) []byte {
	switch {
	case v.kind == JSON:
		return v.text
	case !parses || !v.isText():
		return v.AppendJSON(nil)
	case !c.scan.Valid(v.text):
		return nil
	}
	return bytes.TrimSpace(v.text)
}

const noJSONPath = `is no path like '$.a.b[0]' or '$."a b"': in place of a wildcard, unnest the array`

func checkJSONPath(e *Expr) error {
	if len(e.Args) > 1 && e.Args[1].Value.kind == String {
		if _, ok := new(calculator).follow(nil, &e.Args[1].Value); !ok {
			return exprError(e.Args[1], "%s %s", shownConstant(e.Args[1]), noJSONPath)
		}
	}
	return nil
}

// follow finds what a key leads to in an item, which may be nil. The key is the index of an element, a path that begins
// with $, a JSON Pointer, or else the name of a member. ok is false for a malformed path, or too much work.
func (c *calculator) follow(item []byte, key *Value) (found []byte, ok bool) {
	path, cutStep := key.text, cutPointerStep
	switch {
	case !key.isText():
		return itemAt(item, key.Int()), true
	case bytes.HasPrefix(path, []byte("$")):
		path, cutStep = path[1:], cutPathStep
	case bytes.HasPrefix(path, []byte("lax $")), bytes.HasPrefix(path, []byte("strict $")): // the standard's modes
		return nil, false
	case len(path) > 0 && path[0] != '/':
		return itemNamed(item, path), true
	}
	for len(path) > 0 {
		var step pathStep
		if step, path, ok = cutStep(path); !ok || !c.spend(len(item)) {
			return nil, false
		}
		item = step.of(item)
	}
	return item, true
}

// pathStep leads to a member, to an element, or to either.
type pathStep struct {
	name              []byte
	index             int64
	hasName, hasIndex bool
}

func (s *pathStep) of(item []byte) (found []byte) {
	if s.hasName {
		found = itemNamed(item, s.name)
	}
	if s.hasIndex && found == nil {
		found = itemAt(item, s.index)
	}
	return found
}

// cutPathStep takes .name, ."name", [0], [-1] or [#-1] off a path.
func cutPathStep(path []byte) (step pathStep, rest []byte, ok bool) {
	switch {
	case path[0] == '[':
		digits, rest, closed := bytes.Cut(path[1:], []byte("]"))
		if bytes.HasPrefix(digits, []byte("#-")) {
			digits = digits[1:]
		}
		index, err := strconv.ParseInt(string(digits), 10, 64)
		return pathStep{index: index, hasIndex: true}, rest, closed && err == nil
	case bytes.HasPrefix(path, []byte(`."`)):
		end, _ := jsonscan.String(path, 1)
		if end < 0 {
			return step, nil, false
		}
		return pathStep{name: unquoted(path[1:end]), hasName: true}, path[end:], true
	}
	name := path[1:]
	if end := bytes.IndexAny(name, ".["); end >= 0 {
		name, rest = name[:end], name[end:]
	}
	return pathStep{name: name, hasName: true}, rest, path[0] == '.' && len(name) > 0 && name[0] != '*'
}

// cutPointerStep takes /name or /0 off a JSON Pointer (RFC 6901).
func cutPointerStep(path []byte) (step pathStep, rest []byte, ok bool) {
	name := path[1:]
	if end := bytes.IndexByte(name, '/'); end >= 0 {
		name, rest = name[:end], name[end:]
	}
	if bytes.IndexByte(name, '~') >= 0 {
		name = bytes.ReplaceAll(bytes.ReplaceAll(name, []byte("~1"), []byte("/")), []byte("~0"), []byte("~"))
	}
	index := arrayIndex(string(name))
	return pathStep{name, int64(index), true, index >= 0}, rest, true
}

func isNested(item []byte) bool { return item[0] == '[' || item[0] == '{' }

// compactValueOf is valueOf without spaces.
func (c *calculator) compactValueOf(item []byte) Value {
	if isNested(item) {
		return c.json(appendCompact(c.grow(c.texts, len(item)), item))
	}
	return c.valueOf(item)
}

func (c *calculator) scalarOf(item []byte) Value {
	if isNested(item) {
		return nullResult
	}
	return c.valueOf(item)
}

// textOf gives text for everything but null. A number is as it was written.
func (c *calculator) textOf(item []byte) Value {
	if item[0] == '"' || item[0] == 'n' {
		return c.valueOf(item)
	}
	return c.text(appendCompact(c.grow(c.texts, len(item)), item))
}

func (c *calculator) keysOf(item []byte) Value {
	w := c.build()
	if item[0] == '{' {
		for name := range members(item) {
			w.addItem(name)
		}
	}
	return w.enclose("[]")
}

func (*calculator) arrayLengthOf(item []byte) Value {
	if item[0] != '[' {
		return IntValue(0)
	}
	return IntValue(countItems(item))
}

// evalToJSON does not parse text, which is a JSON string as it is.
func evalToJSON(c *calculator, args []Value) Value {
	if args[0].kind == String {
		return args[0]
	}
	return c.compactValueOf(c.asItem(&args[0], false))
}

func evalJSONValid(c *calculator, args []Value) Value {
	return BoolValue(c.asItem(&args[0], true) != nil)
}

func castToJSON(c *calculator, v *Value) Value {
	if item := c.asItem(v, true); item != nil {
		return c.valueOf(item)
	}
	return unfit
}
