package testkit

import (
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

const seedVariable = "AYDER_TEST_SEED"

// seeds holds, for each test that has called Random, the source of its generators' seeds.
var seeds = struct {
	sync.Mutex
	of map[testing.TB]*rand.PCG
}{of: map[testing.TB]*rand.PCG{}}

// Random returns a new generator, which any goroutine may use. All those of one test follow from one seed, which is
// logged, and which AYDER_TEST_SEED sets. That repeats the test's choices, but not its timing.
func Random(tb testing.TB) *rand.Rand {
	tb.Helper()
	seeds.Lock()
	defer seeds.Unlock()
	if seeds.of[tb] == nil {
		seeds.of[tb] = rand.NewPCG(chooseSeed(tb), 0)
		tb.Cleanup(func() {
			seeds.Lock()
			defer seeds.Unlock()
			delete(seeds.of, tb)
		})
	}
	return rand.New(&lockedSource{source: rand.NewPCG(seeds.of[tb].Uint64(), 0)})
}

func chooseSeed(tb testing.TB) uint64 {
	tb.Helper()
	seed := rand.Uint64()
	if text := os.Getenv(seedVariable); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			tb.Fatalf("%s: %v", seedVariable, err)
		}
	}
	tb.Logf("%s=%d", seedVariable, seed)
	return seed
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
