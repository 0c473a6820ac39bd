package plain

import "slices"

// smallest keeps the first few of any number of values, in bounded memory.
type smallest[T any] struct {
	most    int
	compare func(a, b T) int
	kept    []T
	total   int // of values added
}

func (s *smallest[T]) add(v T) {
	trimmed := s.total > len(s.kept)
	if s.total++; trimmed && s.compare(s.kept[s.most-1], v) < 0 {
		return
	}
	if s.kept = append(s.kept, v); len(s.kept) == 2*s.most {
		s.kept = s.sorted()
	}
}

func (s *smallest[T]) sorted() []T {
	slices.SortFunc(s.kept, s.compare)
	return s.kept[:min(len(s.kept), s.most)]
}
