package budget

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
)

const mib = 1 << 20

func mustBeEmpty(t *testing.T, r *Semaphore) {
	t.Helper()
	if s := r.Stats(); s.Used != 0 || s.Waiting != 0 || len(r.accounts) != 0 || len(r.queued) != 0 {
		t.Errorf("%+v, %d accounts, of which %d wait", s, len(r.accounts), len(r.queued))
	}
}

func TestSmallThingsTakeNoLock(t *testing.T) {
	r := NewSemaphore(0)
	c := r.Claim("a")
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := testing.AllocsPerRun(10, func() {
		if !c.Reserve(SmallBytes-1, nil) || c.Wait(context.Background(), SmallBytes-1) != nil {
			t.Error("refused")
		}
		c.Resize(SmallBytes - 1)
		c.Release()
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestLoneRequestFits(t *testing.T) {
	r := NewSemaphore(mib)
	a, b := r.Claim("a"), r.Claim("b")
	if !a.Reserve(2*mib, nil) || !a.Reserve(8*mib, nil) || b.Reserve(mib, nil) {
		t.Errorf("%+v", r.Stats())
	}
	a.Release()
	mustBeEmpty(t, r)
}

func TestOwnerLeavesMemoryForOthersAndForItsOwnPages(t *testing.T) {
	r := NewSemaphore(32 * mib)
	for range 1000 {
		r.Claim("slow").Reserve(8*mib, func() {})
	}
	if s := r.Stats(); s.Used != 16*mib || s.Waiting != 998 {
		t.Errorf("%+v", s)
	}
	if !r.Claim("slow").Reserve(largeBytes-1, nil) || !r.Claim("other").Reserve(8*mib, nil) {
		t.Errorf("shut out: %+v", r.Stats())
	}
}

func TestFreedMemoryWakesOnlyThoseThatFitInTheirTurn(t *testing.T) {
	r := NewSemaphore(4 * mib)
	all := r.Claim("x")
	all.Resize(4 * mib)
	var woken []string
	claims := map[string]*Claim{}
	for _, name := range []string{"a1", "a2", "a3", "a4", "b1", "b2", "c1"} {
		claims[name] = r.Claim(name[:1])
		claims[name].Reserve(mib, func() { woken = append(woken, name) })
	}
	expect := func(want ...string) {
		t.Helper()
		if !slices.Equal(woken, want) {
			t.Errorf("woken: %v, want %v", woken, want)
		}
		woken = nil
	}
	claims["b2"].Release()
	expect()
	all.Resize(2 * mib)
	expect("a1", "c1")
	claims["a1"].Release()
	expect("b1")
	all.Release()
	expect("a2")
	if r.Claim("a").Reserve(largeBytes, nil) {
		t.Error("a newcomer has passed the queue")
	}
	for _, c := range claims {
		c.Release()
	}
	mustBeEmpty(t, r)
}

func TestThoseThatGrowDoNotDeadlock(t *testing.T) {
	r := NewSemaphore(2 * mib)
	a, b := r.Claim("a"), r.Claim("b")
	a.Resize(2 * mib)
	b.Resize(2 * mib)
	if a.Reserve(3*mib, nil) || a.Bytes() != 2*mib {
		t.Errorf("a try has left %d bytes", a.Bytes())
	}
	woken := false
	if a.Reserve(3*mib, func() { woken = true }) || a.Bytes() != 0 || !b.Reserve(3*mib, nil) {
		t.Errorf("a waiter holds %d bytes", a.Bytes())
	}
	b.Release()
	if !woken || a.Bytes() != 3*mib {
		t.Errorf("woken: %v, with %d bytes", woken, a.Bytes())
	}
}

func TestWaitEndsWithItsContext(t *testing.T) {
	r := NewSemaphore(mib)
	a, b := r.Claim("a"), r.Claim("b")
	a.Resize(mib)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := b.Wait(ctx, mib); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	a.Release()
	mustBeEmpty(t, r)
}

func TestManyGoroutinesStayWithinTheLimit(t *testing.T) {
	const limit, most = 4 * mib, 2 * mib
	r := NewSemaphore(limit)
	var wg sync.WaitGroup
	for i := range 12 {
		wg.Go(func() {
			c, random := r.Claim(i%3), rand.New(rand.NewPCG(1, uint64(i)))
			for range 500 {
				n := random.IntN(most)
				if c.Wait(t.Context(), n/2) != nil || c.Wait(t.Context(), n) != nil || r.Stats().Used > limit+most {
					t.Errorf("%+v", r.Stats())
				}
				c.Resize(random.IntN(n + 1))
				c.Release()
			}
		})
	}
	wg.Wait()
	mustBeEmpty(t, r)
}
