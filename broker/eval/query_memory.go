package eval

import (
	"sync/atomic"

	"ayder/broker/problem"
)

// QueryMemory is the budget that running queries, joins and searches share. Any goroutine may use it.
//
// Nothing waits for it: a query takes what it needs as it goes, and stops if that is not free. So of several that grow,
// the first to stop makes room for the others. The last eighth is kept for small ones.
type QueryMemory struct {
	limit func() int64 // it shrinks as clients store more
	used  atomic.Int64
}

// NewQueryMemory returns a budget of as many bytes as limit returns, which must not block. Nil stands for a large
// machine of unknown size.
func NewQueryMemory(limit func() int64) *QueryMemory {
	if limit == nil {
		limit = func() int64 { return queryMemoryDefault }
	}
	return &QueryMemory{limit: limit}
}

// Used is what the running queries hold, with the indexes of tables that no pipeline has.
func (m *QueryMemory) Used() int64 { return m.used.Load() }

func (m *QueryMemory) exceeded() bool { return m.Used() > m.limit() }

// most is what one query can have if it is alone.
func (m *QueryMemory) most() int { return int(m.limit() / 8 * 7) }

// queryClaim is what one task has reserved.
type queryClaim struct {
	budget *QueryMemory
	bytes  int
	others int // bytes that they held at the last refusal

	overdrawn bool // see checkBudget
}

// resize reports whether the claim now has at least n bytes. It asks the budget only if that has changed much.
func (c *queryClaim) resize(n int) bool {
	if c.overdrawn {
		return false
	}
	if n <= c.bytes && c.bytes-n <= c.bytes/4+queryMemoryStep {
		return true
	}
	n = (n + queryMemoryStep - 1) / queryMemoryStep * queryMemoryStep
	most := int64(c.budget.most())
	if n <= queryMemorySmall {
		most = c.budget.limit()
	}
	for {
		used := c.budget.used.Load()
		others := used - int64(c.bytes)
		if n > c.bytes && others+int64(n) > most {
			c.others = int(others)
			return false
		}
		if c.budget.used.CompareAndSwap(used, others+int64(n)) {
			c.bytes = n
			return true
		}
	}
}

// checkBudget stops a large query, even if it has ceased to grow, when clients have stored so much that the budget is
// exceeded.
func (c *queryClaim) checkBudget() {
	c.overdrawn = c.bytes > queryMemorySmall && c.budget.exceeded()
}

func (c *queryClaim) release() {
	c.budget.used.Add(-int64(c.bytes))
	c.bytes = 0
}

// crowded reports whether the last refusal was due to other queries, so that trying again may help. The query needs
// indexBytes besides its claim.
func (c *queryClaim) crowded(indexBytes int) bool { return c.others-indexBytes > c.budget.most()/4 }

// refusedAtMiB is what the claim could have had at the last refusal.
func (c *queryClaim) refusedAtMiB() int { return (c.budget.most() - c.others) >> 20 }

var errQueriesHoldMemory = problem.Overloaded.With(
	"other queries hold the memory that this one needs; try again, or give the server more memory (--memory-limit)")

// holdMemory reports whether the task may hold so many bytes, besides those that it has reserved.
func (t *Task) holdMemory(bytes int) bool {
	for i := range t.worker.pages {
		bytes += cap(t.worker.pages[i].bytes)
	}
	for _, table := range t.tables {
		bytes += table.MemoryBytes()
	}
	if !t.resize(t.reserved + bytes) {
		return false
	}
	t.heldBytes = bytes
	return true
}

// spareBytes is what one part of a query may hold only to save time.
func (t *Task) spareBytes() int { return t.env.QueryMemory.most() / 8 }

// reserve takes memory that the task keeps until it ends.
func (t *Task) reserve(bytes int) bool {
	t.reserved += bytes
	return t.resize(t.reserved + t.heldBytes)
}

func (t *Task) resize(bytes int) bool {
	return t.env.Tables.makeRoom(func() bool {
		return t.memory.resize(bytes) || (t.ahead.shed() && t.memory.resize(bytes))
	})
}

// memoryRefusal is the error of a task that has run out of memory. tooLarge is that of one that was alone.
func (t *Task) memoryRefusal(tooLarge error) error {
	if t.memory.crowded(t.env.Tables.paidByQueries(t.indexes)) {
		return errQueriesHoldMemory
	}
	return tooLarge
}
