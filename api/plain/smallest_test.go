package plain

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"ayder/broker"
)

func TestSmallestAgainstSorting(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for name, value := range map[string]func(i int) int{
		"rising":   func(i int) int { return i },
		"falling":  func(i int) int { return -i },
		"random":   func(int) int { return rng.Int() },
		"repeated": func(int) int { return rng.IntN(3) },
	} {
		for _, most := range []int{1, 2, 7} {
			for n := range 60 {
				s := smallest[int]{most: most, compare: cmp.Compare[int], pace: new(broker.Pacer)}
				all := make([]int, n)
				for i := range all {
					all[i] = value(i)
					s.add(all[i])
					if len(s.kept) > 2*most {
						t.Fatalf("%s: %d are kept to find %d", name, len(s.kept), most)
					}
				}
				slices.Sort(all)
				if got := s.sorted(); !slices.Equal(got, all[:min(n, most)]) || s.total != n {
					t.Fatalf("%s: the first %d of %v are %v, of %d", name, most, all, got, s.total)
				}
			}
		}
	}
}
