package engine

import (
	"math/rand/v2"
	"testing"

	"ayder/test/testkit"
)

// The model's logs have every kind of command. With any frames left out, a Salvager takes all records that are left
// and ends in a state that a server can start from. With none left out it is a plain replay.
func TestSalvageOfRandomLogs(t *testing.T) {
	t.Parallel()
	for seed := range testkit.BriefOrLong[uint64](15, 40) {
		m, random := run(t, seed, 600).w, rand.New(rand.NewPCG(seed, 0))
		for _, percent := range []int{0, 2, 10, 50} {
			v := NewSalvager(New(m.e.Config()))
			for index := 1; index <= len(m.frames); index++ {
				if random.IntN(100) < percent {
					continue
				}
				if err := v.Apply(m.frame(index)); err != nil {
					t.Fatalf("seed %d, %d%% missing: %v", seed, percent, err)
				}
			}
			if percent == 0 {
				sameState(t, v.Engine, m.recovered(m.e.Config(), nil, 0))
			}
			for _, topic := range v.Topics() {
				p := topic.Partition(0)
				if topic.Mode() == Sealed {
					g := Gap{p.Next(), p.Next() + 5}
					v.index = uint64(len(m.frames) + 1)
					if err := v.reserve(p.stream, g.Next); err != nil {
						t.Fatal(err)
					}
					v.addGap(p.stream, g)
				}
			}
			again := New(m.e.Config())
			if err := again.Restore(checkpointOf(v.Engine)); err != nil {
				t.Fatalf("seed %d, %d%% missing: %v", seed, percent, err)
			}
			sameState(t, again, v.Engine)
		}
	}
}
