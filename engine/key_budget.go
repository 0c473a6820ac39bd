package engine

import "ayder/engine/internal/dedupe"

// IdempotencyStats are the figures of all idempotency keys, of partitions and of atomic requests.
type IdempotencyStats = dedupe.Stats

// IdempotencyStats says how many keys there are, and how far back they reach at nowMs. Any goroutine may ask.
func (e *Engine) IdempotencyStats(nowMs uint64) IdempotencyStats { return e.keyBudget.Stats(nowMs) }

// IdempotencyKeyBytes estimates the memory of all idempotency keys from their number. Any goroutine may ask.
func (e *Engine) IdempotencyKeyBytes() int64 { return e.keyBudget.Bytes() }

// LimitIdempotencyKeyBytes replaces the budget of idempotency keys, but never by more than Config.IdemBytesMax. The
// next frames drop what is too much. Any goroutine may call it.
func (e *Engine) LimitIdempotencyKeyBytes(bytes int64) { e.keyBudget.Lower(bytes) }

func newKeyBudget(c *Config) *dedupe.Budget {
	limits := dedupe.Limits{WindowMs: c.IdemWindowMs, WindowKeys: c.IdemKeysMax, Bytes: c.IdemBytesMax}
	return dedupe.NewBudget(limits, c.Shards+1) // the last is for shards that own nothing
}
