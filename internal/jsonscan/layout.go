package jsonscan

import "bytes"

// Layout is what the messages of a stream have in common: the text between their values.
//
//	{"id": 7 ,"tags":[ "a" , "b" ],"user":{"name": "Ann" }}
//	------   ---------     -     -----------------       --
//
// A message that has the same texts as valid ones, with any strings, numbers or words between them, is valid too, and
// has its fields in the same places. So Match compares each text at once, and neither tracks the nesting nor looks up a
// name. The texts are steps in a graph, which branches where a member is optional and loops through an array.
//
// Match never accepts an invalid message, but it fails for a valid one with a text that Learn has not seen there. A
// Layout belongs to one goroutine.
type Layout struct {
	steps  []step // steps[0] stands for none
	spans  []Span // by slot; spans[0] takes the values that nobody wants
	fields []Field

	// For Learn.
	root   Field
	places map[place]int32 // the first of the steps that may follow a value there
	bits   map[Field]uint64
}

// Field is a node in a tree of paths. It is comparable.
type Field interface {
	// Member and Element return nil if no path leads there.
	Member(name []byte) Field
	Element(index int) Field
	// Wanted reports whether a path ends here. Match then finds the whole value, and not what is inside.
	Wanted() bool
}

// Span is where a message has a value. To is 0 if it has none.
type Span struct {
	From, To int
	Escaped  bool // it is a string with escapes
}

// step is a text and what follows it. It fills one cache line.
type step struct {
	text [stepTextBytes]byte
	mask uint32 // a bit for each byte of the text
	size uint8  // of the text
	kind stepKind

	depth uint16 // of the arrays and objects around the value
	slot  int32  // for the value's span
	next  int32  // the first step that may follow
	other int32  // the step to try if this one does not match

	// enters has a bit for each member in the text that leads to wanted fields. If a message has such a member twice,
	// the first does not count, which is left to the caller's parser.
	enters uint64
}

type stepKind uint8

const (
	scalarFollows stepKind = iota // a string, number or word
	valueFollows                  // any value
	textFollows                   // the next step has more of the same text
	endFollows
)

const (
	stepTextBytes = 32
	firstStep     = 1
)

// NewLayout returns a layout that matches nothing yet.
func NewLayout(root Field) *Layout { return &Layout{root: root} }

// Fields are the wanted fields that Learn has come across.
func (l *Layout) Fields() []Field { return l.fields }

// cursor is how far a message has matched.
type cursor struct {
	at      int
	step    int32
	entered uint64
}

// Match reports whether b is valid JSON of this layout, and returns a span for each of Fields. They are valid until the
// next call.
func (l *Layout) Match(s *Scanner, b []byte) (spans []Span, ok bool) {
	if len(l.steps) == 0 {
		return nil, false
	}
	for i := range l.spans { // for so few, clear would take longer
		l.spans[i].To = 0
	}
	for c := (cursor{step: firstStep}); c.step != 0; {
		if l.takeUsualSteps(b, &c) {
			break
		}
		if !l.takeStep(s, b, &c) {
			return nil, false
		}
	}
	return l.spans[1:], true
}

// takeStep takes the first step that matches at c.
func (l *Layout) takeStep(s *Scanner, b []byte, c *cursor) bool {
	for n := c.step; n != 0; n = l.steps[n].other {
		st := &l.steps[n]
		if !bytes.HasPrefix(b[c.at:], st.text[:st.size]) {
			continue
		}
		if value, ok := st.skipValue(s, b, c.at+int(st.size)); ok {
			once := c.entered&st.enters == 0
			l.spans[st.slot] = value
			*c = cursor{value.To, st.next, c.entered | st.enters}
			return once
		}
	}
	return false
}

// skipValue reads what follows the step's text, which ends at i.
func (st *step) skipValue(s *Scanner, b []byte, i int) (value Span, ok bool) {
	value = Span{From: i, To: i}
	switch {
	case st.kind == textFollows:
		return value, true
	case st.kind == endFollows || i == len(b):
		return value, st.kind == endFollows && i == len(b)
	}
	switch c := b[i]; {
	case c == '"':
		end, plain := String(b, i)
		value.To, value.Escaped = end, !plain
	case c == '-' || c-'0' < 10:
		value.To = skipNumber(b, i)
	case st.kind == valueFollows:
		value.To = s.SkipInside(b, i, int(st.depth))
	default:
		value.To = skipWord(b, i)
	}
	return value, value.To >= 0
}
