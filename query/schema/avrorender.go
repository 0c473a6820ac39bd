package schema

import (
	"bytes"
	"cmp"
	"slices"

	"ayder/query"
)

// avroRenderer renders Avro messages as JSON: fields in the schema's order, keys of maps sorted, values as a query sees
// them (a union's branch is not named).
//
// The walk has already validated the message, so rendering cannot fail. But the output can be long, because values that
// take no bytes are still shown with their names. Rendering stops once the text exceeds its limit, and the partial text
// is then useless. A map is rendered in stored order, and its pairs are sorted afterwards if needed. Deeply nested maps
// stay unsorted, because each level may copy everything inside it.
type avroRenderer struct {
	from, most int // the text begins at from, and has at most so many bytes

	pairs    []avroPair
	scratch  []byte // texts of scalars
	unsorted []byte
}

// avroPair is a key of a map, and where the pair was rendered to, counted from the map's start.
type avroPair struct {
	key        []byte
	start, end int
}

// full reports whether b has more than it may.
func (s *avroRenderer) full(b []byte) bool { return len(b)-s.from > s.most }

// render appends the value at pos. maps is how many maps it is inside of.
func (w *avroWalk) render(b []byte, t *avroType, maps int) []byte {
	switch t.kind {
	case avroUnion:
		i, _ := w.branch(t)
		return w.render(b, t.branches[i], maps)
	case avroRecord:
		b = append(b, '{')
		for i := range t.fields {
			if w.renderer.full(b) {
				return b
			}
			if i > 0 {
				b = append(b, ',')
			}
			b = w.render(append(b, t.fields[i].quoted...), t.fields[i].t, maps)
		}
		return append(b, '}')
	case avroArray:
		b = append(b, '[')
		for count, more := w.block(); count > 0 && more; count, more = w.block() {
			for ; count > 0; count-- {
				if b = append(w.render(b, t.items, maps), ','); w.renderer.full(b) {
					return b
				}
			}
		}
		return closed(b, ']')
	case avroMap:
		return w.renderMap(b, t, maps+1)
	}
	text := w.text
	w.text = w.renderer.scratch[:0] // v may refer to it until it is appended
	v, _ := w.read(t)
	b = v.AppendJSON(b)
	w.renderer.scratch, w.text = w.text, text
	return b
}

func (w *avroWalk) renderMap(b []byte, t *avroType, maps int) []byte {
	b = append(b, '{')
	base, first := len(b), len(w.renderer.pairs)
	for count, more := w.block(); count > 0 && more; count, more = w.block() {
		for ; count > 0; count-- {
			key, _ := w.bytes()
			start := len(b)
			b = append(query.StringValue(key).AppendJSON(b), ':')
			b = append(w.render(b, t.items, maps), ',')
			w.renderer.pairs = append(w.renderer.pairs, avroPair{key, start - base, len(b) - base})
			if w.renderer.full(b) {
				w.renderer.pairs = w.renderer.pairs[:first]
				return b
			}
		}
	}
	if maps <= sortedDepthMax {
		b = w.renderer.sort(b, base, first)
	}
	w.renderer.pairs = w.renderer.pairs[:first]
	return closed(b, '}')
}

// sort sorts the pairs from first on, which were rendered from base on; of those with one key, the last one stays.
func (s *avroRenderer) sort(b []byte, base, first int) []byte {
	pairs := s.pairs[first:]
	if slices.IsSortedFunc(pairs, func(next, p avroPair) int { return cmp.Or(bytes.Compare(next.key, p.key), -1) }) {
		return b
	}
	slices.SortStableFunc(pairs, func(x, y avroPair) int { return bytes.Compare(x.key, y.key) })
	s.unsorted = append(s.unsorted[:0], b[base:]...)
	b = b[:base]
	for i, p := range pairs {
		if i+1 == len(pairs) || !bytes.Equal(p.key, pairs[i+1].key) {
			b = append(b, s.unsorted[p.start:p.end]...)
		}
	}
	return b
}

// closed replaces the comma behind the last item by the end.
func closed(b []byte, end byte) []byte {
	if b[len(b)-1] == ',' {
		b = b[:len(b)-1]
	}
	return append(b, end)
}
