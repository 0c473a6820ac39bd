package jsonscan

import (
	"slices"
	"strconv"
)

// Limits of a Layout, which keep it small and quick if the names of members are data.
const (
	layoutStepsMax  = 1024
	layoutOthersMax = 16  // steps that may follow one value
	layoutNameMax   = 128 // bytes of a member's name
	layoutBytesMax  = 1 << 20
)

// place is where in a message a value is. It determines what may follow the value, and which field it is.
type place struct {
	parent int32  // see Layout.places
	name   string // a member's, with its quotes; an index; or "" for all elements of an array without wanted fields
}

// lesson is a message that is being learned.
type lesson struct {
	*Layout
	scan *Scanner
	b    []byte

	from   int    // where the current text begins
	after  int32  // the first of the steps that may be there
	enters uint64 // of the current text
	full   bool
}

// Learn adds the texts of a valid message. If they exceed a limit, the layout forgets all that it has learned.
func (l *Layout) Learn(s *Scanner, b []byte) {
	if len(b) > layoutBytesMax {
		return
	}
	if len(l.steps) == 0 {
		l.steps, l.spans = make([]step, 1+firstStep), make([]Span, 1)
		l.places, l.bits = map[place]int32{}, map[Field]uint64{}
	}
	x := lesson{Layout: l, scan: s, b: b, after: firstStep}
	x.value(SkipSpace(b, 0), x.placeOf(0, nil), l.root, 0)
	x.addText(len(b), step{kind: endFollows})
	if x.full {
		*l = Layout{root: l.root}
	}
}

// value learns the value at i, and returns the index behind it. f is nil if no path leads there.
func (x *lesson) value(i int, at int32, f Field, depth int) int {
	st := step{kind: scalarFollows, next: at, depth: uint16(depth)}
	if f != nil && f.Wanted() {
		st.kind, st.slot = valueFollows, x.slotOf(f)
	} else {
		x.enters |= x.bitOf(f)
		if x.b[i] == '{' || x.b[i] == '[' {
			return x.container(i, at, f, depth+1)
		}
	}
	x.addText(i, st)
	x.from, x.after = x.scan.Skip(x.b, i), at
	return x.from
}

// container is value for an array or object; depth is that of what is inside.
func (x *lesson) container(i int, at int32, f Field, depth int) int {
	b, isObject := x.b, x.b[i] == '{'
	i = SkipSpace(b, i+1)
	for index := 0; !x.full && b[i] != '}' && b[i] != ']'; index++ {
		var written []byte
		var child Field
		if isObject {
			written = b[i:skipString(b, i+1)]
			i = skipName(b, i)
			if f != nil {
				child = f.Member(AppendText(nil, written[1:len(written)-1]))
			}
		} else if f != nil {
			written, child = strconv.AppendInt(nil, int64(index), 10), f.Element(index)
		}
		if i = SkipSpace(b, x.value(i, x.placeOf(at, written), child, depth)); !x.full && b[i] == ',' {
			i = SkipSpace(b, i+1)
		}
	}
	return i + 1
}

func (x *lesson) placeOf(parent int32, name []byte) int32 {
	p := place{parent, string(name)}
	if x.places[p] == 0 {
		x.places[p] = x.newStep()
		x.full = x.full || len(name) > layoutNameMax
	}
	return x.places[p]
}

func (x *lesson) slotOf(f Field) int32 {
	if !slices.Contains(x.fields, f) {
		x.fields, x.spans = append(x.fields, f), append(x.spans, Span{})
	}
	return int32(1 + slices.Index(x.fields, f))
}

// bitOf returns f's bit in step.enters. If fields share a bit, messages with both merely do not match.
func (x *lesson) bitOf(f Field) uint64 {
	if f != nil && x.bits[f] == 0 {
		x.bits[f] = 1 << (len(x.bits) % 64)
	}
	return x.bits[f]
}

// addText adds the steps for the current text, which ends at to. The last of them is like st.
func (x *lesson) addText(to int, st step) {
	for ; !x.full && to-x.from >= stepTextBytes; x.from += stepTextBytes {
		n := x.addStep(x.b[x.from:x.from+stepTextBytes], step{kind: textFollows})
		if x.after = x.steps[n].next; x.after == 0 {
			x.after = x.newStep()
			x.steps[n].next = x.after
		}
	}
	if !x.full {
		st.enters, x.enters = x.enters, 0
		x.addStep(x.b[x.from:to], st)
	}
}

// addStep returns the step with this text among those that may come now. It adds st if there is none.
func (x *lesson) addStep(text []byte, st step) int32 {
	st.size, st.mask = uint8(copy(st.text[:], text)), uint32(uint64(1)<<len(text)-1)
	n := x.after
	for others := 1; x.steps[n] != (step{}); others++ {
		if known := &x.steps[n]; known.text == st.text && known.kind == st.kind {
			return n
		}
		if x.steps[n].other == 0 {
			other := x.newStep()
			x.steps[n].other = other
			x.full = x.full || others == layoutOthersMax
		}
		n = x.steps[n].other
	}
	x.steps[n] = st
	return n
}

// newStep returns an empty step. By the end of the lesson, Match cannot reach any that is still empty.
func (x *lesson) newStep() int32 {
	x.full = x.full || len(x.steps) == layoutStepsMax
	x.steps = append(x.steps, step{})
	return int32(len(x.steps) - 1)
}
