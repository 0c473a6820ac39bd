package query

import (
	"fmt"

	"ayder/internal/invariant"
	"ayder/internal/jsonscan"
	"ayder/internal/textfile"
)

// JSONFormat is the format of messages that are JSON texts.
func JSONFormat() Format { return jsonFormat{} }

type jsonFormat struct{}

func (jsonFormat) NewDecoder(paths []Path) Decoder {
	root := NewPathTree(paths)
	return &jsonDecoder{root: root, layout: jsonscan.NewLayout((*layoutField)(root))}
}

func (jsonFormat) MemoryBytes() int { return 0 }

// jsonDecoder is the hottest code of a query: one pass validates the whole message, accepting what encoding/json
// accepts, and extracts the values at the requested paths.
//
// The paths are a tree of names. Where a member's name is in the tree, the walk descends with that node; any other
// value is only validated. Nothing is built and, once the buffers have grown, nothing is allocated: strings without
// escapes are slices of the message, others are decoded into one buffer, numbers are parsed in place.
//
//	paths a.b, a.c, tags.0      (root) ── a ─┬─ b → 0
//	                                   │     └─ c → 1
//	                                   └─ tags ─ 0 → 2
//
// If a member occurs twice, the last one wins, as in encoding/json (see Finds). Invalid UTF-8 is compared as stored,
// and rendered as U+FFFD.
//
// Most messages of a topic are alike but for their values. Those are not parsed, but compared with a jsonscan.Layout.
//
// Rejected, by measurement (docs/decisions/0013-json-on-the-query-path.md): libraries that look for one path at a time,
// that build a tree first, or that do not validate what they skip.
type jsonDecoder struct {
	root    *PathTree
	scan    jsonscan.Scanner
	message []byte
	finds   Finds
	text    []byte // strings that had escapes

	layout    *jsonscan.Layout
	unmatched uint // valid messages
}

// Decode implements Decoder.
func (d *jsonDecoder) Decode(b []byte, dst []Value) error {
	invariant.Spoil(d.text)
	b = textfile.TrimBOM(b)
	d.message, d.text = b, d.text[:0]
	d.finds.Begin(dst)
	if d.match(b, dst) {
		return nil
	}
	i := d.value(b, jsonscan.SkipSpace(b, 0), d.root, 0)
	if i = jsonscan.SkipSpace(b, i); i != len(b) {
		if textfile.LooksWide(b) {
			return fmt.Errorf("%w: it %s", ErrUndecodable, textfile.WideAdvice)
		}
		return fmt.Errorf("%w: not one JSON value", ErrUndecodable)
	}
	d.learn(b)
	return nil
}

// AppendJSON implements Decoder.
func (d *jsonDecoder) AppendJSON(dst []byte, _ int) []byte { return appendText(dst, d.message) }

// Work implements Decoder.
func (d *jsonDecoder) Work() int { return 0 }

// MemoryBytes implements Decoder.
func (d *jsonDecoder) MemoryBytes() int { return cap(d.text) }

// value reads the value at i, inside of so many arrays and objects; n, if not nil, is what is wanted of it. It returns
// the index behind it, -1 if it is malformed. It calls itself no deeper than the paths are long.
func (d *jsonDecoder) value(b []byte, i int, n *PathTree, depth int) int {
	if n == nil || i < 0 || i >= len(b) {
		return d.scan.SkipInside(b, i, depth)
	}
	if n.Children != nil {
		d.finds.Enter(n)
	}
	end := -1
	switch c := b[i]; {
	case c == '"':
		return d.string(b, i, n)
	case c == '{' && n.Children != nil:
		end = d.object(b, i, n, depth+1)
		d.finds.Leave(n)
	case c == '[' && n.Children != nil:
		end = d.array(b, i, n, depth+1)
		d.finds.Leave(n)
	default:
		end = d.scan.SkipInside(b, i, depth)
	}
	if end > 0 && n.Here != nil {
		d.finds.Set(n, jsonValue(b[i:end]))
	}
	return end
}

// object reads an object; depth is that of what is inside.
func (d *jsonDecoder) object(b []byte, i int, n *PathTree, depth int) int {
	i = jsonscan.SkipSpace(b, i+1)
	if i < len(b) && b[i] == '}' {
		return i + 1
	}
	for {
		var member *PathTree
		if member, i = d.name(b, i, n); i < 0 {
			return -1
		}
		i = jsonscan.SkipSpace(b, d.value(b, i, member, depth))
		switch {
		case i < 0 || i >= len(b) || (b[i] != ',' && b[i] != '}'):
			return -1
		case b[i] == '}':
			return i + 1
		}
		i = jsonscan.SkipSpace(b, i+1)
	}
}

// array reads an array; depth is that of what is inside.
func (d *jsonDecoder) array(b []byte, i int, n *PathTree, depth int) int {
	i = jsonscan.SkipSpace(b, i+1)
	if i < len(b) && b[i] == ']' {
		return i + 1
	}
	for index := 0; ; index++ {
		i = jsonscan.SkipSpace(b, d.value(b, i, n.Element(index), depth))
		switch {
		case i < 0 || i >= len(b) || (b[i] != ',' && b[i] != ']'):
			return -1
		case b[i] == ']':
			return i + 1
		}
		i = jsonscan.SkipSpace(b, i+1)
	}
}

// name reads a member's name and colon; i is where its value starts, -1 if something is malformed.
func (d *jsonDecoder) name(b []byte, i int, n *PathTree) (*PathTree, int) {
	end, plain := jsonscan.String(b, i)
	if end < 0 {
		return nil, -1
	}
	name := b[i+1 : end-1]
	if !plain {
		start := len(d.text)
		d.text = jsonscan.AppendText(d.text, name)
		name, d.text = d.text[start:], d.text[:start]
	}
	i = jsonscan.SkipSpace(b, end)
	if i >= len(b) || b[i] != ':' {
		return nil, -1
	}
	return n.Member(name), jsonscan.SkipSpace(b, i+1)
}

// string reads a string that is wanted, or from which a path would lead on in vain.
func (d *jsonDecoder) string(b []byte, i int, n *PathTree) int {
	end, plain := jsonscan.String(b, i)
	if end < 0 || n.Here == nil {
		return end
	}
	text := b[i+1 : end-1]
	if !plain {
		text = d.unescape(text)
	}
	d.finds.Set(n, StringValue(text))
	return end
}

// unescape returns what the content of a string stands for.
func (d *jsonDecoder) unescape(text []byte) []byte {
	start := len(d.text)
	d.text = jsonscan.AppendText(d.text, text)
	return d.text[start:]
}

// jsonValue is what a well-formed value other than a string says.
func jsonValue(b []byte) Value {
	switch b[0] {
	case '{', '[':
		return JSONValue(b)
	case 't', 'f':
		return BoolValue(b[0] == 't')
	case 'n':
		return NullValue()
	}
	return NumberValue(b)
}
