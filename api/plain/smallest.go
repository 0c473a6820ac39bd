package plain

import (
	"slices"

	"ayder/broker"
)

// smallest keeps the first few of any number of values, in bounded memory.
type smallest[T any] struct {
	most    int
	compare func(a, b T) int
	pace    *broker.Pacer
	kept    []T
	total   int // of values added
}

// add reports whether v was kept.
func (s *smallest[T]) add(v T) bool {
	s.pace.Step()
	trimmed := s.total > len(s.kept)
	s.total++
	if trimmed && s.compare(s.kept[s.most-1], v) < 0 {
		return false
	}
	if s.kept = append(s.kept, v); len(s.kept) == 2*s.most {
		s.kept = s.sorted()
	}
	return true
}

func (s *smallest[T]) sorted() []T {
	slices.SortFunc(s.kept, func(a, b T) int {
		s.pace.Step()
		return s.compare(a, b)
	})
	return s.kept[:min(len(s.kept), s.most)]
}
