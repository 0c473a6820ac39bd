package query

import "ayder/internal/jsonscan"

// learnEvery is how many messages that do not match are parsed for each that is learned, which takes several times
// as long. So messages without a common layout cost little more, and a decoder that sees only a few has no layout.
const learnEvery = 128

// layoutField is a PathTree as a jsonscan.Field.
type layoutField PathTree

func (f *layoutField) Wanted() bool { return f.Here != nil }

func (f *layoutField) Member(name []byte) jsonscan.Field { return asField((*PathTree)(f).Member(name)) }

func (f *layoutField) Element(i int) jsonscan.Field { return asField((*PathTree)(f).Element(i)) }

func asField(n *PathTree) jsonscan.Field {
	if n == nil {
		return nil
	}
	return (*layoutField)(n)
}

// match decodes a message if it has the layout of earlier ones. The usual values are made in place, because copying
// a Value takes about as long as making it.
func (d *jsonDecoder) match(b []byte, dst []Value) bool {
	spans, ok := d.layout.Match(&d.scan, b)
	fields := d.layout.Fields()
	for i := range spans {
		at, n := &spans[i], (*PathTree)(fields[i].(*layoutField))
		switch v := &dst[n.Here[0]]; {
		case at.To == 0:
		case n.Children != nil || len(n.Here) > 1:
			d.value(b, at.From, n, 0)
		case at.Escaped:
			v.kind, v.text = String, d.unescape(b[at.From+1:at.To-1])
		case b[at.From] == '"':
			v.kind, v.text = String, b[at.From+1:at.To-1]
		case b[at.From] > '9' || !v.setShortNumber(b[:at.To], at.From):
			*v = jsonValue(b[at.From:at.To])
		}
	}
	return ok
}

// learn is given the valid messages that do not match. If the whole message is wanted, matching would save nothing.
func (d *jsonDecoder) learn(b []byte) {
	d.unmatched++
	if d.unmatched%learnEvery == 0 && d.root.Here == nil {
		d.layout.Learn(&d.scan, b)
	}
}
