package eval

import (
	"fmt"
	"sync"
)

// StateMemory is the budget that the states of all pipelines share. Any goroutine may use it.
//
// A tenant gets half of it at most. The last eighth is kept for small states, so that one pipeline that grows without
// end does not stop the others.
type StateMemory struct {
	limit int64 // 0: none

	mu       sync.Mutex
	used     int64
	byTenant map[string]int64
}

// NewStateMemory returns a budget of so many bytes, or without a limit for 0.
func NewStateMemory(limit int64) *StateMemory {
	return &StateMemory{limit: limit, byTenant: map[string]int64{}}
}

// Use returns how much is reserved, and how much there is.
func (m *StateMemory) Use() (used, limit int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used, m.limit
}

// MemoryUse is a pipeline's part in the budget.
type MemoryUse struct {
	Bytes     int64 // that its state takes now
	Wanted    int64 // not 0: it has left memory, and waits until so many bytes are free
	Room      int64 // the most that it can have while the others keep theirs
	OfTenant  bool  // Room is what is left of its tenant's share, and not of the whole budget
	NearLimit bool  // it has a large state, and four fifths of that share or budget are in use
}

// UseOf describes a pipeline of a tenant, or of "" for none, that holds and wants so many bytes.
func (m *StateMemory) UseOf(tenant string, bytes, wanted int64) MemoryUse {
	m.mu.Lock()
	defer m.mu.Unlock()
	free, of, ofTenant := m.free(tenant, max(bytes, wanted))
	return MemoryUse{
		Bytes: bytes, Wanted: wanted, Room: max(bytes+free, 0), OfTenant: ofTenant,
		NearLimit: bytes > min(stateMemorySmall, m.limit/64) && free < of/5,
	}
}

// free returns what is left for a state of that size, of how much, and whether the tenant's share limits it.
func (m *StateMemory) free(tenant string, size int64) (free, of int64, ofTenant bool) {
	if m.limit == 0 {
		return 1 << 62, 1 << 62, false
	}
	of = m.limit
	if size > stateMemorySmall {
		of -= m.limit / 8
	}
	if share := m.limit / 2; tenant != "" && share-m.byTenant[tenant] < of-m.used {
		return share - m.byTenant[tenant], share, true
	}
	return of - m.used, of, false
}

// most returns what a state of that size could have if it were the only one.
func (m *StateMemory) most(tenant string, size int64) int64 {
	free, _, _ := (&StateMemory{limit: m.limit}).free(tenant, size)
	return free
}

// memoryClaim is what one executor has reserved.
type memoryClaim struct {
	budget *StateMemory
	tenant string
	bytes  int64
}

// resize reports whether the claim now has that size. It can always shrink.
func (c *memoryClaim) resize(bytes int64) bool {
	m, more := c.budget, bytes-c.bytes
	if more == 0 {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if free, _, _ := m.free(c.tenant, bytes); more > max(free, 0) {
		return false
	}
	c.bytes = bytes
	m.used += more
	m.byTenant[c.tenant] += more
	if m.byTenant[c.tenant] == 0 {
		delete(m.byTenant, c.tenant)
	}
	return true
}

// MemoryShortage ends the executor of a pipeline that does not fit the budget. Its state is in the log.
type MemoryShortage struct {
	Bytes  int64
	Tables bool // the pipeline has lookups
}

// Error says what it waits for.
func (e *MemoryShortage) Error() string {
	text := fmt.Sprintf("it waits for %.1f MiB of the pipelines' memory", float64(e.Bytes)/(1<<20))
	if e.Tables {
		text += ", which must also hold the keys of the tables that it joins"
	}
	return text
}

// memoryBytes is what counts against the budget. A plain filter of JSON has nothing here, and never waits.
func (r *Executor) memoryBytes() (n int64) {
	n = int64(r.schemaBytes)
	if r.remembers {
		n += int64(r.op.MemoryBytes())
	}
	for i := range r.sources {
		if r.pipe.Spec().Inputs[i].Pattern != nil {
			n += int64(len(r.sources[i].cursors)) * pipeCursorBytes
		}
	}
	return n
}

// fits reserves what the state takes now, and if possible a little more, so that few messages need the lock.
func (r *Executor) fits() bool {
	n := r.memoryBytes()
	return n <= r.claim.bytes || r.claim.resize(n+n/32) || r.claim.resize(n)
}

// stillFits is fits between the messages of a step. Adding a state's memory up takes about as long as a small message
// does, so a large state is left alone for a few of those.
func (r *Executor) stillFits() bool {
	done := r.takenBytes + r.takenWork + r.entry.count*pipeMemoryCheckBytes/pipeMemoryCheckMessages
	if done < r.fitsUntil {
		return true
	}
	if r.claim.bytes > pipeStateLarge {
		r.fitsUntil = done + pipeMemoryCheckBytes
	}
	if !r.fits() {
		r.fitsUntil = 0
		return false
	}
	return true
}

// checkMemory returns a *MemoryShortage unless the state fits. That asks for room to grow, or the pipeline would come
// back for only a few messages; but for no more than half of what the budget could ever add.
func (r *Executor) checkMemory() error {
	n, tablesFit := r.chargeTables()
	if r.fits() && tablesFit {
		return nil
	}
	n += r.memoryBytes()
	growth := n / 8
	if most := r.claim.budget.most(r.claim.tenant, n+growth); most >= n {
		growth = min(growth, (most-n)/2)
	}
	return &MemoryShortage{n + growth, r.tables != nil}
}

// trimClaim returns the memory of closed windows to the budget.
func (r *Executor) trimClaim() {
	if n := r.memoryBytes(); r.claim.bytes > n+n/7 {
		r.claim.resize(n)
	}
}
