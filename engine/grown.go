package engine

import (
	"iter"
	"slices"
)

// formerSize is how many partitions a topic had until some time. Every node learns it from the log, but checkpoints do
// not hold it.
type formerSize struct {
	partitions uint32
	untilMs    uint64
}

// growthSlackMs allows for writes that were given their partition before a growth and committed after it.
const growthSlackMs = 60_000

// Grown tells whether FormerSizes may yield anything.
func (t *Topic) Grown() bool { return len(t.former) > 0 }

// FormerSizes yields the numbers of partitions that t has had within the idempotency window, the latest first.
// Any goroutine may ask.
func (e *Engine) FormerSizes(t *Topic, nowMs uint64) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for _, f := range slices.Backward(t.former) {
			if expired(f.untilMs+growthSlackMs, nowMs, e.config.IdemWindowMs) || !yield(f.partitions) {
				return
			}
		}
	}
}

// Remembered is how many messages the partition has, or has in flight, under an idempotency key.
// Any goroutine may ask.
func (p *Partition) Remembered(key []byte, nowMs uint64) uint32 {
	s, h := p.owner, hashKey(key)
	s.keysMu.Lock()
	defer s.keysMu.Unlock()
	first, _ := s.findDuplicate(p, h, nowMs)
	return first.Count
}
