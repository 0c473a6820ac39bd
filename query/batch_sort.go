package query

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"ayder/internal/codec"
)

// sortEntry is a group in its low half. The high half has four bytes of its key, in a form that sorts as an integer.
type sortEntry uint64

func (e sortEntry) id() int32 { return int32(e) }

const (
	comparedGroupsMax = 6  // so few are sorted by comparing their keys
	sortWordsMax      = 32 // of one value; values that begin alike for longer are compared too
)

// groupSort puts the groups without a window in the order of keyBefore.
//
// Comparing two keys takes four cache misses, and a million groups take twenty comparisons each. So it sorts by the
// first four bytes of the values, then each run of equal ones by the next four, and so on.
type groupSort struct {
	*aggregation
	pause func()
	work  int // since the last pause
}

func (s *groupSort) spend(items int) {
	s.work += items
	if s.work >= pacedItems {
		s.work = 0
		s.pause()
	}
}

// sort takes groups whose keys have the same bytes before at, and whose values there agree in so many words.
func (s *groupSort) sort(groups []sortEntry, at, words int) {
	for len(groups) > comparedGroupsMax && words < sortWordsMax {
		sameBytes, differ, ended := s.setWords(groups, at, words)
		if differ {
			s.sortRuns(groups, at, words)
			return
		} else if sameBytes > 0 {
			at, words = at+sameBytes, 0
		} else if ended {
			break
		} else {
			words++
		}
	}
	slices.SortFunc(groups, func(a, b sortEntry) int {
		s.spend(1)
		return s.comparePlain(a.id(), b.id())
	})
}

// setWords gives each group the next word of its value. If all have the same value, sameBytes is its size. ended says
// that none has a further word.
func (s *groupSort) setWords(groups []sortEntry, at, words int) (sameBytes int, differ, ended bool) {
	var first []byte
	ended = true
	for part := range slices.Chunk(groups, warmGroups) {
		s.warmKeys(part)
		s.spend(len(part))
		for i, e := range part {
			key := s.keys.get(*s.plain.at(e.id()))[at:]
			r := codec.NewReader(key)
			word, last := sortWord(readValue(&r), words)
			part[i] = sortEntry(word)<<32 | sortEntry(e.id())
			if first == nil {
				first = key[:len(key)-r.Len()]
				sameBytes = len(first)
			} else if sameBytes > 0 && !bytes.HasPrefix(key, first) {
				sameBytes = 0
			}
			differ, ended = differ || part[i]>>32 != groups[0]>>32, ended && last
		}
	}
	return sameBytes, differ, ended
}

// sortRuns sorts groups by their words, and then those with the same word.
func (s *groupSort) sortRuns(groups []sortEntry, at, words int) {
	s.sortIntegers(groups)
	for len(groups) > 0 {
		n := 1
		for n < len(groups) && groups[n]>>32 == groups[0]>>32 {
			n++
		}
		if n > 1 {
			s.sort(groups[:n], at, words+1)
		}
		groups = groups[n:]
	}
}

// sortIntegers is a radix sort in place (McIlroy's American flag), which unlike slices.Sort can pause.
func (s *groupSort) sortIntegers(entries []sortEntry) {
	const buckets = 256
	if len(entries) <= buckets/4 {
		slices.Sort(entries)
		return
	}
	var differing sortEntry
	for _, e := range entries {
		differing |= e ^ entries[0]
	}
	if differing>>32 == 0 {
		return
	}
	shift := bits.Len64(uint64(differing)) - 8
	var next, end [buckets]int
	for _, e := range entries {
		end[byte(e>>shift)]++
	}
	for b := 1; b < buckets; b++ {
		next[b], end[b] = end[b-1], end[b-1]+end[b]
	}
	from := 0
	for b := range buckets {
		for ; next[b] < end[b]; next[b]++ {
			e := entries[next[b]]
			for to := byte(e >> shift); int(to) != b; to = byte(e >> shift) {
				e, entries[next[to]] = entries[next[to]], e
				next[to]++
				s.spend(1)
			}
			entries[next[b]] = e
		}
		s.sortIntegers(entries[from:end[b]])
		from = end[b]
	}
}

// sortWord returns the n-th four bytes of a string that never orders two values against Value.Order: the nature, and
// then the text, or a number as a float. Different values may have the same string.
func sortWord(v Value, n int) (word uint32, last bool) {
	var buf [timeBytesMax]byte
	var text []byte
	switch {
	case v.isNumber():
		text = appendSortable(buf[:0], v.Float())
	case v.kind == Time:
		text = appendSortable(buf[:0], float64(v.Int())+float64(v.nanos)/1e9)
	case v.kind == Bool:
		text = append(buf[:0], byte(v.bits))
	case v.kind == String || v.kind == Bytes || v.kind == JSON:
		text = v.text
	}
	if v.kind == String && mayBeTime(text) {
		if t, ok := parseTime(text); ok {
			text = t.sortable(buf[:0])
		}
	}
	four := [4]byte{}
	if n == 0 {
		four[0] = natures[v.kind]
		copy(four[1:], text)
	} else {
		copy(four[:], text[min(len(text), 4*n-1):])
	}
	return binary.BigEndian.Uint32(four[:]), len(text) <= 4*n+3
}

func appendSortable(b []byte, f float64) []byte {
	if f < 0 {
		return binary.BigEndian.AppendUint64(b, ^math.Float64bits(f))
	}
	return binary.BigEndian.AppendUint64(b, math.Float64bits(f)|1<<63)
}
