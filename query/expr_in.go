package query

import "slices"

const (
	shortListMax = 8  // the length up to which a list of texts is searched faster than a map
	itemWork     = 16 // what comparing an item costs, in bytes that could have been read instead
)

// compileIn gives what an OR of equalities would, but counts an unusable value once.
func compileIn(c *calculator, e *Expr) func() truth {
	a := c.comparand(e.Args[0])
	items := c.comparands(e.Args[1:])
	blamed, u := culprit(e), c.uses.useOf(e, 0)
	general := func(v *Value) truth {
		c.looked += len(items) * itemWork
		result := isFalse
		var unfit *comparand
		var unfitValue *Value
		for _, item := range items {
			w := item.get()
			if w.kind <= Null {
				result = isUnknown
				continue
			}
			order, ok := c.compare(a, v, item, w, false)
			if ok && order == 0 {
				return isTrue
			}
			if !ok {
				unfit, unfitValue = item, w
			}
		}
		if unfit != nil {
			c.noteMisfit(u, blamed, a, v, unfit, unfitValue)
			return isUnknown
		}
		return result
	}
	set, left := newConstantSet(items), a.operand
	return func() truth {
		v := left.get()
		if v.kind <= Null {
			return isUnknown
		}
		u.values++
		found := false
		switch {
		case v.kind == Int && set.allInts:
			_, found = slices.BinarySearch(set.ints, int64(v.bits))
		case v.kind == String && set.allTexts && !(set.hasDigits && mayBeTime(v.text)):
			found = set.hasText(v.text)
		case set.allNumbers && v.isNumber():
			_, found = slices.BinarySearchFunc(set.numbers, *v, compareNumbers)
		default:
			return general(v)
		}
		if found {
			return isTrue
		}
		return set.otherwise
	}
}

// constantSet is the list of IN, prepared for the types that all its items have.
type constantSet struct {
	allInts, allNumbers, allTexts bool
	hasDigits                     bool  // a text may be meant as a time
	otherwise                     truth // for a value that is not in it

	ints    []int64 // sorted
	numbers []Value // sorted
	texts   []string
	byText  map[string]bool // if there are many
}

func newConstantSet(items []*comparand) *constantSet {
	s := new(constantSet)
	count := len(items)
	for _, item := range items {
		if !item.constant {
			return new(constantSet)
		}
		v := item.at
		switch {
		case v.kind <= Null:
			s.otherwise = isUnknown
			count--
		case v.kind == String && item.quoted.kind != Time && isPlainText(v.text):
			s.hasDigits = s.hasDigits || !item.isMarker
			s.texts = append(s.texts, string(v.text))
			v = &item.quoted
		}
		if v.isNumber() {
			s.numbers = append(s.numbers, *v)
		}
		if v.kind == Int {
			s.ints = append(s.ints, v.Int())
		}
	}
	s.allInts = len(s.ints) == count
	s.allNumbers = len(s.numbers) == count
	s.allTexts = len(s.texts) == count
	slices.Sort(s.ints)
	slices.SortFunc(s.numbers, compareNumbers)
	if len(s.texts) > shortListMax {
		s.byText = make(map[string]bool, len(s.texts))
		for _, text := range s.texts {
			s.byText[text] = true
		}
	}
	return s
}

func (s *constantSet) hasText(text []byte) bool {
	if s.byText != nil {
		return s.byText[string(text)]
	}
	for _, item := range s.texts {
		if item == string(text) {
			return true
		}
	}
	return false
}
