package query

import (
	"bytes"
	"fmt"
	"slices"

	"ayder/internal/jsonscan"
)

// op is what a condition or measure does.
type op uint8

const (
	opAll op = iota
	opAny
	opNot
	opEq
	opNe
	opLt
	opLe
	opGt
	opGe
	opIn
	opContains
	opExists
)

var opNames = map[string]op{
	"eq": opEq, "ne": opNe, "lt": opLt, "le": opLe, "gt": opGt, "ge": opGe, "in": opIn, "contains": opContains,
	"exists": opExists,
}

// condition is a compiled condition. Any and all have several inner conditions; not has one.
//
// A missing field matches only exists:false. `not` negates its inner result, so {"not":{…}} on a missing field matches.
// Values of different types are unequal and unordered. A string is read as a time, a duration or bytes (in base64) if
// the field holds that type, and two strings that are both times compare as times. A number is read as a time only if
// the field is known to be one: the ts_field, one of time_fields, or by its format.
type condition struct {
	op        op
	part      part
	header    []byte // the name, of partHeader
	place     int    // of the field's value
	isTime    bool   // the field is the ts_field
	value     constant
	items     []constant // of in, sorted by Order
	times     []instant  // the strings among them that are times, sorted
	floats    []Value    // the numbers among them as a Float meets them, sorted
	hasClocks bool       // among them are times of day
	exists    bool
	inner     []condition

	ignoreCase bool // the strings of value and items are folded
}

// filterCompiler knows what a whole filter shares.
type filterCompiler struct {
	fields  *fieldSet
	tsField int // place, -1 if there is none
	count   int // conditions so far
	items   int // values of lists so far
}

// compile makes conditions of what stands at path, an array.
func (c *filterCompiler) compile(list []Condition, path string) ([]condition, error) {
	compiled := make([]condition, len(list))
	for i := range list {
		var err error
		if compiled[i], err = c.one(&list[i], fmt.Sprintf("%s[%d]", path, i)); err != nil {
			return nil, err
		}
	}
	return compiled, nil
}

func (c *filterCompiler) one(from *Condition, path string) (condition, error) {
	c.count++
	if c.count > conditionsMax {
		return condition{}, badQuery(path, "is one of more than %d conditions", conditionsMax)
	}
	forms := 0
	for _, given := range []bool{
		from.Field != nil, from.Part != nil, from.Header != nil, from.Any != nil, from.All != nil, from.Not != nil,
	} {
		if given {
			forms++
		}
	}
	switch {
	case forms != 1:
		return condition{}, badQuery(path, "must have exactly one of field, any, all, not, part and header")
	case from.Field != nil, from.Part != nil, from.Header != nil:
		return c.leaf(from, path)
	case from.Op != "":
		return condition{}, badQuery(path+".op", "requires a field")
	case from.Value.given:
		return condition{}, badQuery(path+".value", "requires a field")
	case from.IgnoreCase:
		return condition{}, badQuery(path+".ignore_case", "requires a field")
	}
	return c.composite(from, path)
}

func (c *filterCompiler) composite(from *Condition, path string) (node condition, err error) {
	switch {
	case from.Any != nil:
		node.op = opAny
		node.inner, err = c.compile(from.Any, path+".any")
	case from.All != nil:
		node.op = opAll
		node.inner, err = c.compile(from.All, path+".all")
	default:
		node.op = opNot
		node.inner = make([]condition, 1)
		node.inner[0], err = c.one(from.Not, path+".not")
	}
	return node, err
}

// leaf is a condition on a field, a part or a header.
func (c *filterCompiler) leaf(from *Condition, path string) (node condition, err error) {
	var known bool
	switch node.op, known = opNames[from.Op]; {
	case from.Op == "":
		return node, badQuery(path+".op", "is missing")
	case !known:
		return node, badQuery(path+".op", "is %q: want eq, ne, lt, le, gt, ge, in, contains or exists", from.Op)
	}
	if err := c.subject(&node, from, path); err != nil {
		return node, err
	}
	node.ignoreCase = from.IgnoreCase
	return node, c.operand(&node, &from.Value, path+".value")
}

// operand checks and takes what the field is compared with.
func (c *filterCompiler) operand(node *condition, l *literal, path string) error {
	kind := l.value.value.kind
	switch {
	case node.op == opExists && (!l.given || (!l.list && kind == Bool)):
		node.exists = !l.given || l.value.value.Bool()
		return nil
	case node.op == opExists:
		return badQuery(path, "must be true or false")
	case !l.given:
		return badQuery(path, "is missing")
	case l.list != (node.op == opIn):
		if l.list {
			return badQuery(path, "can be an array only with the op in")
		}
		return badQuery(path, "must be an array")
	case kind == Null && node.op.isOrdered():
		return badQuery(path, "is null, which has no order")
	}
	c.items += len(l.items)
	if c.items > listValuesMax {
		return badQuery(path, "brings the filter's lists to more than %d values", listValuesMax)
	}
	node.value = l.value
	node.items = slices.Clone(l.items)
	if node.part != partField && (node.op == opEq || node.op == opNe || node.op == opIn) {
		node.forgetTimes()
	}
	if node.ignoreCase {
		node.foldOperands()
	}
	slices.SortFunc(node.items, func(a, b constant) int { return a.value.Order(b.value) })
	for _, item := range node.items {
		if item.isTime && item.value.kind == String {
			node.times = append(node.times, item.instant)
		}
		if _, ok := parseClock(item.value.text); ok {
			node.hasClocks = true
		}
		if item.value.isNumber() {
			node.floats = append(node.floats, item.float)
		}
	}
	slices.SortFunc(node.floats, compareNumbers)
	return nil
}

// matcher judges messages. It belongs to one goroutine.
type matcher struct {
	message *Message // at hand
	rules   *rules
	scan    jsonscan.Scanner
	expired func() bool // see Limits; may be nil
	looked  int         // bytes that were looked through since that was asked
	stopped bool        // time was up before the message was judged

	folded, unescaped []byte // for reuse
}

// all reports whether every condition holds.
func (m *matcher) all(list []condition, values []Value) bool {
	for i := range list {
		if !m.holds(&list[i], values) {
			return false
		}
	}
	return true
}

func (m *matcher) holds(c *condition, values []Value) bool {
	switch c.op {
	case opAll:
		return m.all(c.inner, values)
	case opAny:
		for i := range c.inner {
			if m.holds(&c.inner[i], values) {
				return true
			}
		}
		return false
	case opNot:
		return !m.holds(&c.inner[0], values)
	}
	var v Value
	if c.part == partField {
		v = values[c.place]
	} else {
		v = m.message.text(c.part, c.header)
	}
	if c.op == opExists {
		return c.exists == (v.kind != Missing)
	}
	return v.kind != Missing && m.compares(c, v)
}

// compares judges a field that is there.
func (m *matcher) compares(c *condition, v Value) bool {
	if c.op == opContains {
		return m.contains(c, v)
	}
	if c.ignoreCase {
		v = m.inCaseOf(c, v)
	}
	if c.mayMisread(&v) && !m.rules.former() {
		if holds, decided := c.comparesTimes(&v); decided {
			return holds
		}
	}
	switch c.op {
	case opEq:
		return c.equal(v, &c.value)
	case opNe:
		return !c.equal(v, &c.value)
	case opIn:
		return c.in(v)
	}
	order, ok := c.compare(v, &c.value)
	return ok && c.op.accepts(order)
}

// mayMisread rules out most values at once.
func (c *condition) mayMisread(v *Value) bool {
	return c.part == partField && (c.isTime || v.kind == Time ||
		(v.kind == String && (c.value.isTime || !c.value.isPlain || c.hasClocks || mayBeTime(v.text))))
}

// comparesTimes decides where compare would misread a time: in another unit, beside text that is none, or of day.
func (c *condition) comparesTimes(v *Value) (holds, decided bool) {
	w := &c.value
	switch {
	case c.op == opIn:
		if !c.hasClocks || v.kind != String {
			return false, false
		}
		nanos, ok := parseClock(v.text)
		return slices.ContainsFunc(c.items, func(w constant) bool {
			other, isClock := parseClock(w.value.text)
			return isClock && other == nanos
		}), ok
	case v.kind == String && w.value.kind == String:
		if (c.op.isOrdered() && w.isTime) || mayBeTime(v.text) || !w.isPlain {
			if _, isTime := parseTime(v.text); !isTime || !w.isTime {
				order, ok := orderSpellings(v.text, w.value.text, isTime || w.isTime, c.op.isOrdered())
				return ok && c.op.accepts(order), true
			}
		}
	case v.kind == Time || (c.isTime && v.kind == String):
		return false, w.inOtherUnit
	case c.isTime && w.isTime && w.value.kind == String:
		return false, (*rules)(nil).misreads(v, w.instant.ms >= year2000*1000)
	}
	return false, false
}

func (o op) isOrdered() bool { return o >= opLt && o <= opGe }

// accepts reports whether a comparison holds for values in that order.
func (o op) accepts(order int) bool {
	switch o {
	case opEq:
		return order == 0
	case opNe:
		return order != 0
	case opLt:
		return order < 0
	case opLe:
		return order <= 0
	case opGt:
		return order > 0
	}
	return order >= 0
}

// compare is Value.compare, and of times, durations and bytes with the text that stands for them.
func (c *condition) compare(v Value, w *constant) (order int, ok bool) {
	switch {
	case w.isTime && (c.isTime || v.kind == Time || (v.kind == String && w.value.kind == String)):
		if t, ok := instantOf(v); ok {
			return t.compare(w.instant), true
		}
		if v.kind == Time { // beyond every instant, such as the largest long for "never"
			return v.compare(TimeAt(0, 0))
		}
	case v.kind == Float:
		return v.compare(w.float)
	case v.kind == Duration:
		return v.compare(w.duration)
	case v.kind == Bytes && w.bytes != nil:
		return bytes.Compare(v.text, w.bytes), true
	}
	return v.compare(w.value)
}

func (c *condition) equal(v Value, w *constant) bool {
	if v.kind == Null || w.value.kind == Null {
		return v.kind == w.value.kind
	}
	order, ok := c.compare(v, w)
	return ok && order == 0
}

func (c *condition) in(v Value) bool {
	if c.isTime || v.kind == Time || v.kind == Duration || v.kind == Bytes { // which the list is not sorted by
		return slices.ContainsFunc(c.items, func(w constant) bool { return c.equal(v, &w) })
	}
	if v.kind == JSON {
		return false
	}
	if v.kind == Float {
		_, found := slices.BinarySearchFunc(c.floats, v, compareNumbers)
		return found
	}
	if v.kind == String && c.times != nil {
		if t, ok := instantOf(v); ok {
			_, found := slices.BinarySearchFunc(c.times, t, instant.compare)
			return found
		}
	}
	_, found := slices.BinarySearchFunc(c.items, v, func(w constant, v Value) int { return w.value.Order(v) })
	return found
}

// charge counts bytes that were looked through, and asks now and then whether time is up.
func (m *matcher) charge(bytes int) {
	m.looked += bytes
	if m.looked > expiryBytes {
		m.looked = 0
		m.stopped = m.stopped || (m.expired != nil && m.expired())
	}
}
