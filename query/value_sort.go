package query

import (
	"encoding/binary"
	"math"
)

// sortWords returns a number for the first key of each row, such that a row with a lower number comes first. Rows with
// the same number must be compared. Comparing keys takes cache misses, and for times in text, parsing them.
//
// All numbers are 0 unless the keys that are not null are of one class.
func (k *SortKey) sortWords(rows []rankedRow, pause func()) []uint64 {
	words, maker := make([]uint64, len(rows)), wordMaker{key: k}
	for i := 0; i < len(rows) && !maker.mixed; i++ {
		if i%pacedItems == pacedItems-1 {
			pause()
		}
		words[i] = maker.wordOf(&rows[i].keys[0])
	}
	if maker.mixed {
		clear(words)
	}
	return words
}

// wordMaker makes those numbers one at a time.
type wordMaker struct {
	key    *SortKey
	common rankClass
	mixed  bool // so all its words are void, also the earlier ones
}

func (m *wordMaker) wordOf(v *Value) uint64 {
	switch {
	case m.mixed, v.kind <= Null && m.key.NullsFirst:
		return 0
	case v.kind <= Null:
		return math.MaxUint64
	}
	word, class := m.key.sortWord(v)
	m.mixed = class == noClass || (m.common != noClass && class != m.common)
	m.common = class
	if m.key.Descending {
		return ^word
	}
	return word
}

// sortWord never orders two values of a class against compare. It gives noClass for one that has no such word.
func (k *SortKey) sortWord(v *Value) (uint64, rankClass) {
	var word [8]byte
	class, t := classify(v)
	switch {
	case class == numberClass:
		appendSortable(word[:0], v.nearestFloat())
	case k.rules.former():
		return 0, noClass
	case class == timeClass && !k.asText:
		appendSortable(word[:0], float64(t.Int())+float64(t.nanos)/1e9)
	case class == textClass && v.kind == String && (len(v.text) < 2 || v.text[1] != ':'): // see orderWords
		copy(word[:], v.text)
	default:
		return 0, noClass
	}
	return binary.BigEndian.Uint64(word[:]), class
}
