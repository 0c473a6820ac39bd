package query

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ayder/internal/jsonscan"
)

// rankClass is a set of values that have an order among themselves. Where min, max, arg_min, arg_max or ORDER BY meet
// several classes, they go by the highest, and the values of the others are unusable.
type rankClass uint8

const (
	noClass rankClass = iota
	objectClass
	arrayClass
	boolClass
	textClass
	intervalClass
	timeClass // also text that is one
	numberClass
)

// classLetters has each class as in argumentTypes.
var classLetters = [...]byte{
	objectClass: 'o', arrayClass: 'j', boolClass: 'b', textClass: 's',
	intervalClass: 'd', timeClass: 't', numberClass: 'n',
}

var classesOfKinds = [...]rankClass{
	Bool: boolClass, Int: numberClass, Uint: numberClass, Float: numberClass, Decimal: numberClass, Time: timeClass,
	String: textClass, Bytes: textClass, JSON: objectClass, Duration: intervalClass, Months: intervalClass,
}

func classOf(v *Value) rankClass {
	switch {
	case v.kind == String && mayBeTime(v.text):
		if _, ok := parseTime(v.text); ok {
			return timeClass
		}
	case v.isArray():
		return arrayClass
	}
	return classesOfKinds[v.kind]
}

// classify also returns the time of a value of timeClass.
func classify(v *Value) (rankClass, Value) {
	if v.kind != String {
		return classOf(v), *v
	}
	if t, ok := parseTime(v.text); ok {
		return timeClass, t
	}
	return textClass, *v
}

// areSpeltAlike reports whether two texts are in the order of time, if they are times.
func areSpeltAlike(a, b []byte) bool {
	n := len(a)
	return n >= len("2024-03-10T08:00:00Z") && n == len(b) && a[n-1] == 'Z' && b[n-1] == 'Z' &&
		a[10] == b[10] && a[13] == ':' && b[13] == ':' && a[19] == b[19]
}

// prefers is positive if v wins over w, of which neither is null. sign is 1 if the larger wins, and -1 if the smaller.
// asText takes no text for a time.
func (r *rules) prefers(sign int, v, w *Value, asText bool) int {
	switch {
	case v.kind == Int && w.kind == Int:
		return sign * cmp.Compare(v.Int(), w.Int())
	case v.isNumber() && w.isNumber():
		return sign * compareNumbers(*v, *w)
	case v.kind == Time && w.kind == Time:
		return sign * cmp.Or(cmp.Compare(v.Int(), w.Int()), cmp.Compare(v.nanos, w.nanos))
	case r.former():
		return sign * v.Order(*w)
	case v.kind != String || w.kind != String:
	case asText, !mayBeTime(v.text) && !mayBeTime(w.text):
		return sign * orderWords(v.text, w.text)
	case areSpeltAlike(v.text, w.text): // it is enough that the winner is a time
		order, winner := sign*bytes.Compare(v.text, w.text), w
		if order > 0 {
			winner = v
		}
		if classOf(winner) == timeClass {
			return order
		}
	}
	class, s := classify(v)
	other, t := classify(w)
	switch {
	case class != other:
		return cmp.Compare(class, other)
	case class == textClass:
		return sign * orderWords(v.text, w.text)
	case v.kind == JSON:
		return sign * orderJSON(v.text, w.text)
	}
	order, _ := s.compare(t)
	if order == 0 { // two spellings of one time
		order = bytes.Compare(v.text, w.text)
	}
	return sign * order
}

// compare is negative if v comes before w, of which neither is null.
func (k *SortKey) compare(v, w *Value) int {
	if k.ByInstant && !k.asText && (v.kind == String || w.kind == String) && !areSpeltAlike(v.text, w.text) {
		class, s := classify(v)
		if other, t := classify(w); class == timeClass && other == timeClass {
			v, w = &s, &t
		}
	}
	if k.Descending {
		return -k.rules.prefers(1, v, w, k.asText)
	}
	return -k.rules.prefers(-1, v, w, k.asText)
}

// orderWords goes by bytes, except that a time of day such as 8:00 stands where 08:00 would.
func orderWords(a, b []byte) int {
	if (len(a) < 2 || a[1] != ':') && (len(b) < 2 || b[1] != ':') {
		return bytes.Compare(a, b)
	}
	var bufs [2][clockBytesMax + 1]byte
	padded := func(text, buf []byte) []byte {
		if len(text) > 1 && text[1] == ':' {
			if _, ok := parseClock(text); ok {
				return append(append(buf, '0'), text...)
			}
		}
		return text
	}
	if order := bytes.Compare(padded(a, bufs[0][:0]), padded(b, bufs[1][:0])); order != 0 {
		return order
	}
	return cmp.Compare(len(a), len(b))
}

// orderJSON compares two arrays or objects by their first elements or members that differ. One that ends there is less,
// and null is above everything, as in DuckDB. It reads no further than that.
func orderJSON(a, b []byte) int {
	const places = `]},:0ft"[{n` // of tokens, by their first bytes; 0 stands for numbers
	place := func(c byte) int {
		if c == '-' || c-'0' <= 9 {
			c = '0'
		}
		return bytes.IndexByte([]byte(places), c)
	}
	var scan jsonscan.Scanner
	for i, j := 0, 0; ; {
		if i, j = jsonscan.SkipSpace(a, i), jsonscan.SkipSpace(b, j); i >= len(a) || j >= len(b) {
			return 0
		}
		if order := cmp.Compare(place(a[i]), place(b[j])); order != 0 {
			return order
		}
		if bytes.IndexByte([]byte("[]{},:"), a[i]) >= 0 {
			i, j = i+1, j+1
			continue
		}
		endA, endB := scan.Skip(a, i), scan.Skip(b, j)
		v, w := scalarValue(a[i:endA]), scalarValue(b[j:endB])
		order, ok := v.compare(w)
		if !ok { // null, or a number that is too large
			order = v.Order(w)
		}
		if order != 0 {
			return order
		}
		i, j = endA, endB
	}
}

// rankCounts count the values that one expression gives to be ranked.
type rankCounts struct {
	expr    *Expr
	isField bool // else the statement has made its text, and means text

	asText     bool // times in text count as other text
	breaksTies bool // it is a later term of ORDER BY, where whole numbers in quotes are ids
	byGroup    bool // of a pipeline's aggregate, which counts its unusable values itself

	misrank string // the reason for the first of those

	top       rankClass
	leading   int // values of that class
	outranked int

	all      [numberClass + 1]int
	examples [numberClass + 1]Value

	// Of the texts:
	numerals, likeDates, otherDates int
	empty                           int // which is how CSV and forms leave a field out
	numeral, likeDate, otherDate    Value
	wholeDigits                     int      // of the first numeral
	misordered                      bool     // numerals differ in that, or have a sign
	fractions                       bool     // some numerals are not just digits
	words                           []string // the first that differ, of the rest
}

const (
	markersMax     = 3 // different words such as "pending" that may stand for no value in a column
	phoneDigitsMin = 7
)

func (c *rankCounts) note(v *Value) {
	class := classesOfKinds[v.kind]
	if (v.kind == String && !c.asText) || v.kind == JSON {
		class = classOf(v)
	}
	switch {
	case class == noClass:
		return
	case class == c.top:
		c.leading++
	case class < c.top:
		c.outranked++
	default:
		c.outranked += c.leading
		c.top, c.leading = class, 1
	}
	noteExample(&c.all[class], &c.examples[class], v)
	if class == textClass && v.kind == String {
		c.noteText(v)
	}
}

// noteExample counts v, and keeps the beginning of the first.
func noteExample(count *int, first, v *Value) {
	*count++
	if *count == 1 {
		first.setShort(v)
	}
}

func (v *Value) setShort(to *Value) {
	*v = *to
	v.text = bytes.Clone(to.text[:min(len(to.text), timeBytesMax)])
	if to.kind == Decimal && len(to.text) > timeBytesMax {
		*v = FloatValue(to.Float())
	}
}

func (c *rankCounts) noteText(v *Value) {
	switch {
	case len(v.text) > timeBytesMax:
		c.noteWord(v.text[:timeBytesMax])
		return
	case meansEmpty(v.text):
		c.empty++
	case v.text[0] <= '9' && numeral(v.text):
		noteExample(&c.numerals, &c.numeral, v)
		digits, isNumber := wholeDigits(v.text)
		if !isNumber {
			break
		}
		c.fractions = c.fractions || digits < len(v.text)
		c.wholeDigits = cmp.Or(c.wholeDigits, digits)
		c.misordered = c.misordered || digits != c.wholeDigits || digits == 0
	case isOtherDate(v.text):
		noteExample(&c.otherDates, &c.otherDate, v)
	case isLikeDate(v.text):
		noteExample(&c.likeDates, &c.likeDate, v)
	default:
		c.noteWord(v.text)
	}
}

func meansEmpty(text []byte) bool {
	switch string(text) {
	case "", "-", "N/A", "n/a", "NA", "NaN", "null", "NULL", "None":
		return true
	}
	return false
}

// wholeDigits counts those that a numeral begins with. It is no number if it is a phone number or a code.
func wholeDigits(text []byte) (n int, isNumber bool) {
	n = (&timeReader{left: text}).digits()
	switch {
	case len(text) == 0 || text[0] > '9':
		return 0, false
	case text[0] == '+':
		return 0, len(text) <= phoneDigitsMin || bytes.IndexByte(text, '.') >= 0
	}
	return n, text[0] != '0' || n == 1 || n < len(text)
}

// isLikeDate reports whether text may be a time in a spelling that nothing here knows.
func isLikeDate(text []byte) bool {
	if n := (&timeReader{left: text}).digits(); n > 0 {
		return n < len(text) && strings.IndexByte("-/.:T", text[n]) >= 0
	}
	return text[len(text)-1] < 'a' && beginsLikeMonthOrDay(text) && hasDigit(text)
}

func (c *rankCounts) noteWord(text []byte) {
	if len(c.words) > markersMax {
		return
	}
	for _, word := range c.words {
		if word == string(text) {
			return
		}
	}
	c.words = append(c.words, string(text))
}

// misspelt is how many of the texts may be times that lack a conversion.
func (c *rankCounts) misspelt() int { return c.numerals + c.otherDates + c.likeDates }

// isProse reports whether times in text have outranked a column that is mostly other text, and not just markers.
func (c *rankCounts) isProse() bool {
	others := c.all[timeClass] + c.misspelt()
	return c.top == timeClass && c.examples[timeClass].kind == String &&
		c.all[timeClass]+c.all[textClass]-c.empty > 2*others && !c.hasOnlyMarkers()
}

// hasOnlyMarkers reports whether the texts that are like no number and no date may all stand for no value.
func (c *rankCounts) hasOnlyMarkers() bool {
	isMarker := func(word string) bool { return !hasDigit([]byte(word)) }
	return len(c.words) <= markersMax && slices.ContainsFunc(c.words, isMarker)
}

// restart lets another class lead, since each window of a pipeline is sorted by itself.
func (c *rankCounts) restart() { c.top, c.leading = noClass, 0 }

// unusable is how many values were outranked, unless each group counts its own.
func (c *rankCounts) unusable() int {
	if c.byGroup {
		return 0
	}
	return c.outranked
}

// reason is for the values that were outranked, of which it also returns how many lack only a conversion.
func (c *rankCounts) reason() (text string, convertible int) {
	top, next := c.classes()
	switch {
	case top == numberClass && c.numerals > 0:
		return explain(c.expr, &c.numeral, 'n'), c.numerals
	case top == numberClass && next == timeClass:
		return fmt.Sprintf("%s is a time among numbers: write CAST(%s AS TIMESTAMP)",
			example(&c.examples[next]), c.expr.Text), c.all[next]
	case top == timeClass && c.misspelt() > 0:
		v := &c.numeral
		if c.otherDates > 0 {
			v = &c.otherDate
		} else if c.likeDates > 0 {
			v = &c.likeDate
		}
		return explain(c.expr, v, 't'), c.misspelt()
	}
	return fmt.Sprintf("%s cannot be ranked with %s", example(&c.examples[next]), example(&c.examples[top])), 0
}

// classes are the highest two that have had values.
func (c *rankCounts) classes() (top, next rankClass) {
	for class, n := range c.all {
		if n > 0 {
			top, next = rankClass(class), top
		}
	}
	return top, next
}

// check returns an *ExprError if the ranks are wrong for more than a few odd values.
func (c *rankCounts) check() error {
	name, all := c.expr.Text, c.outranked+c.leading
	others := c.outranked - c.empty
	if c.outranked == 0 {
		return c.checkSpelling()
	}
	switch reason, convertible := c.reason(); {
	case others > oddValuesMax && c.leading < (others+c.leading)/oddValuesMax: // it is the highest class that is odd
		return exprError(c.expr, "%d of %d values of %s are unusable: %s; write CAST(%[3]s AS VARCHAR) to rank them "+
			"all as text, or TRY_CAST to leave the others out", c.outranked, all, name, reason)
	case areMany(convertible, all-c.empty):
		return exprError(c.expr, "%d of %d values of %s are unusable: %s", c.outranked, all, name, reason)
	}
	return c.checkSpelling()
}

// checkSpelling finds a field of dates or numbers in text whose bytes have another order.
func (c *rankCounts) checkSpelling() error {
	top, _ := c.classes()
	switch half := (c.all[textClass] - c.empty) / 2; {
	case !c.isField || top != textClass:
	case c.otherDates > half:
		return exprError(c.expr, "%s would be ranked by its bytes: %s", c.expr.Text, explain(c.expr, &c.otherDate, 't'))
	case c.numerals > half && c.misordered && (c.fractions || !c.breaksTies):
		return exprError(c.expr, "%s has numbers in quotes, such as %s, and as text \"9\" is above \"10\": "+
			"write CAST(%[1]s AS DOUBLE), or CAST(%[1]s AS VARCHAR) if it is text", c.expr.Text, example(&c.numeral))
	}
	return nil
}
