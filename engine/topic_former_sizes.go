package engine

import (
	"iter"
	"slices"

	"ayder/engine/internal/dedupe"
)

// formerSize is an earlier partition count of a topic, and the latest time at which it applied.
type formerSize struct {
	partitions uint32
	untilMs    uint64
}

// growthSlackMs allows for writes that were given their partition before a growth and committed after it.
const growthSlackMs = 60_000

// Grown reports whether FormerSizes may yield anything.
func (t *Topic) Grown() bool { return len(t.former) > 0 }

// FormerSizes yields the numbers of partitions that t has had within the idempotency window, or the life of a session
// if there are any, the latest first. Any goroutine may ask.
func (e *Engine) FormerSizes(t *Topic, nowMs uint64) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		windowMs := e.config.IdemWindowMs
		if e.sessions.Len() > 0 {
			windowMs = max(windowMs, dedupe.SessionMs)
		}
		for _, f := range slices.Backward(t.former) {
			if dedupe.Expired(f.untilMs+growthSlackMs, nowMs, windowMs) || !yield(f.partitions) {
				return
			}
		}
	}
}

// formerPartsMax bounds what former sizes add to a checkpoint, because each part lists all topics.
const formerPartsMax = 8

// formerParts are parts of a checkpoint that hold only the topics, as they were before their recent growths, oldest
// first. Restore sees them grow from part to part. So does an older version, which would refuse a new extension.
func (c *Capture) formerParts() (parts []*Capture) {
	for t := range c.topics.all {
		sizes := slices.Collect(c.engine.FormerSizes(t, c.timeMs))
		for len(parts) < min(len(sizes), formerPartsMax) {
			parts = append(parts, &Capture{engine: c.engine, timeMs: c.timeMs, topics: c.topics, undo: len(parts) + 1})
		}
	}
	slices.Reverse(parts)
	return parts
}

// specOf is t as the capture lists it.
func (c *Capture) specOf(t *Topic) TopicSpec {
	spec, sizes := t.spec, slices.Collect(c.engine.FormerSizes(t, c.timeMs))
	if n := min(c.undo, len(sizes)); n > 0 {
		spec.Partitions = sizes[n-1]
	}
	return spec
}
