package tier

import (
	"slices"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/clock"
)

func TestPlan(t *testing.T) {
	const nowMs = 1_000_000
	of := func(bytes, ageMs uint64) waiting {
		return waiting{end: engine.Mark{Offset: 1, Bytes: bytes}, storedMs: nowMs - ageMs}
	}
	for name, c := range map[string]struct {
		backlog backlog
		policy  engine.Policy
		dueIn   time.Duration
		order   []int
	}{
		"nothing":       {backlog: backlog{{}}, dueIn: never},
		"the oldest":    {backlog{of(1, 4000), of(2, 1000)}, engine.Policy{}, 6 * time.Second, []int{1, 0}},
		"enough":        {backlog{of(100, 9), {}, of(300, 0)}, engine.Policy{}, 0, []int{2, 0}},
		"overdue":       {backlog{of(900, 0), of(2, 10_000), of(1, 11_000)}, engine.Policy{}, 0, []int{2, 1, 0}},
		"half its ttl":  {backlog{of(1, 1000)}, engine.Policy{TTLMs: 8000}, 3 * time.Second, []int{0}},
		"half its size": {backlog{of(1, 9), of(50, 0)}, engine.Policy{MaxBytes: 100}, 0, []int{1, 0}},
		"a huge ttl":    {backlog{of(1, 0)}, engine.Policy{TTLMs: 1 << 63}, 10 * time.Second, []int{0}},
	} {
		p := plan{
			backlog: c.backlog, uploadMs: 10_000, fileBytes: 100,
			retention: func(int) engine.Policy { return c.policy },
			ages:      clock.Trusted(func() time.Time { return time.UnixMilli(nowMs) }),
		}
		if p.dueIn() != c.dueIn || !slices.Equal(p.order(), c.order) {
			t.Errorf("%s: due in %v, in the order %v", name, p.dueIn(), p.order())
		}
	}
}
