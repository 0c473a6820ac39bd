package linear

import (
	"math/rand/v2"
	"sync"
)

// turns hands out partitions or keys. A few are active, and each is replaced by a fresh one after its share of
// operations. So each history stays short, while clients still contend. Any goroutine may use it.
type turns struct {
	all   int
	share int64

	mu     sync.Mutex
	active [activeMax]int
	worked [activeMax]int64
	fresh  int
}

func (t *turns) begin(all int, share int64) {
	t.all, t.share = all, share
	for ; t.fresh < activeMax; t.fresh++ {
		t.active[t.fresh] = t.fresh
	}
}

// pick chooses one for an operation.
func (t *turns) pick(random *rand.Rand) int {
	t.mu.Lock()
	chosen := t.active[random.IntN(activeMax)]
	t.mu.Unlock()
	t.count(chosen, 1)
	return chosen
}

// count adds operations to one, if it is still active.
func (t *turns) count(chosen int, operations int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.active {
		if t.active[i] != chosen {
			continue
		}
		t.worked[i] += operations
		if t.worked[i] >= t.share && t.fresh < t.all {
			t.active[i], t.worked[i] = t.fresh, 0
			t.fresh++
		}
	}
}

// used is how many have been active.
func (t *turns) used() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.fresh
}
