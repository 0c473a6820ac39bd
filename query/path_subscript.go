package query

import (
	"slices"
	"strconv"
)

// subscriptMark before a name of digits in a Path makes it a subscript of SQL, which counts from 1: it leads to the
// element with that index, but to the member or key that is one higher. The mark does not occur in UTF-8.
const subscriptMark = "\xff"

// cutSubscript returns the member and the index, or -1, that a name in a Path leads to.
func cutSubscript(name string) (member string, index int) {
	if len(name) > 1 && name[:1] == subscriptMark {
		if index = arrayIndex(name[1:]); index >= 0 {
			return strconv.Itoa(index + 1), index
		}
	}
	return name, arrayIndex(name)
}

// markSubscripts notes those of a column in its path, and in the paths of its aliases, which end alike.
func (l *tableLayout) markSubscripts(leaf *Expr, place int) {
	if leaf.Subscripts == 0 {
		return
	}
	if l.marked == nil {
		l.marked = map[int]Path{}
	}
	places, own := []int{place}, l.fields.paths[place]
	for _, a := range l.fields.resolved {
		if a.place == place {
			places = append(places, a.others...)
		}
	}
	for _, place := range places {
		path := slices.Clone(l.fields.paths[place])
		for i, name := range own {
			if at := i + len(path) - len(own); leaf.Subscripts>>i&1 == 1 && at >= 0 && path[at] == name {
				path[at] = subscriptMark + name
			}
		}
		l.marked[place] = path
	}
}

func (l *tableLayout) newDecoder() Decoder {
	if l.marked == nil {
		return l.format.NewDecoder(l.fields.paths)
	}
	paths := slices.Clone(l.fields.paths)
	for place, path := range l.marked {
		paths[place] = path
	}
	if l.fields.rules.former() {
		return &formerDecoder{l.format.NewDecoder(l.fields.paths), l, paths}
	}
	return l.format.NewDecoder(paths)
}

// formerDecoder takes a subscript for the name that is one lower, as 0.8.0 did, until the rules change.
type formerDecoder struct {
	Decoder
	layout *tableLayout
	marked []Path // nil once they are in use
}

// Decode implements Decoder.
func (d *formerDecoder) Decode(b []byte, dst []Value) error {
	if d.marked != nil && !d.layout.fields.rules.former() {
		d.Decoder, d.marked = d.layout.format.NewDecoder(d.marked), nil
	}
	return d.Decoder.Decode(b, dst)
}
