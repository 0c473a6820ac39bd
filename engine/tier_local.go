package engine

import (
	"errors"
	"fmt"
	"slices"

	"ayder/internal/record"
)

// ErrEvicted is wrapped by the refusal to end the tiering of a topic whose files are the only copy of some messages.
var ErrEvicted = errors.New("has evicted messages to the tier store, so it must stay tiered")

// LocalFloor is the offset below which a stream's messages are only in the files of its manifest. It only rises. It
// belongs to the catalogue's shard, so on a follower it may be above the partition's Next for a moment. Any goroutine
// may ask; it does not allocate.
func (e *Engine) LocalFloor(s record.Stream) uint64 { return e.localMark(s).Offset }

func (e *Engine) localMark(s record.Stream) Mark { return e.Manifest(s.Topic).local(int(s.Partition)) }

func (m *Manifest) local(partition int) Mark {
	if m == nil {
		return Mark{}
	}
	return markOf(m.Local, partition)
}

func markOf(marks []Mark, partition int) Mark {
	if partition >= len(marks) {
		return Mark{}
	}
	return marks[partition]
}

// LocalFrom is the first offset that the log must hold: NeededFrom, or the local floor if that is higher. It does not
// pass what the partition has applied.
func (e *Engine) LocalFrom(s record.Stream) (offset uint64, kept bool) {
	offset, kept = e.NeededFrom(s)
	return max(offset, e.appliedLocalFloor(s)), kept
}

// LocalFloorOf is LocalFrom without the deleted messages that pipelines hold.
func (e *Engine) LocalFloorOf(s record.Stream) (offset uint64, kept bool) {
	offset, kept = e.FloorOf(s)
	return max(offset, e.appliedLocalFloor(s)), kept
}

func (e *Engine) appliedLocalFloor(s record.Stream) uint64 {
	if floor := e.LocalFloor(s); floor > 0 {
		if p := e.catalogue.partition(s); p != nil {
			return min(floor, p.Next())
		}
	}
	return 0
}

// FirstLocal is the first kept offset that is in the log, between Floor and Next. Any goroutine may ask.
func (p *Partition) FirstLocal() uint64 {
	return max(p.Floor(), min(p.owner.engine.LocalFloor(p.stream), p.Next()))
}

// LocalBytes is the part of Bytes that is not evicted.
func (p *Partition) LocalBytes() uint64 {
	at := p.owner.engine.localMark(p.stream)
	if p.index == nil || at.Offset <= p.Floor() {
		return p.Bytes()
	}
	return min(p.index.total-min(at.Bytes, p.index.total), p.Bytes())
}

// HasEvicted reports whether a local floor has ever moved. m may be nil.
func (m *Manifest) HasEvicted() bool {
	return m != nil && slices.ContainsFunc(m.Local, func(at Mark) bool { return at.Offset > 0 })
}

func (m *Manifest) localOffsets() (offsets []uint64) {
	for _, at := range m.Local {
		offsets = append(offsets, at.Offset)
	}
	return offsets
}

// evictedSince is about how many bytes the local floors have passed since old, and 0 only if none has moved. Either
// head may be nil.
func (m *Manifest) evictedSince(old *Manifest) (bytes uint64) {
	for i := 0; m != nil && i < len(m.Local); i++ {
		if at, before := m.Local[i], old.local(i); at.Offset > before.Offset {
			bytes += max(at.Bytes-min(before.Bytes, at.Bytes), 1)
		}
	}
	return bytes
}

// hasEvicted includes an eviction in flight.
func (e *Engine) hasEvicted(t *Topic) bool {
	coming := e.tiers.pending.head
	return e.Manifest(t.id).HasEvicted() || (coming.HasEvicted() && coming.Topic == t.id)
}

// admitEviction refuses to move a local floor of a topic whose tiering has ended since the evictor looked.
func (c *Catalogue) admitEviction(t *Topic) error {
	if why := c.whyUntierable(t); why != "" {
		return untierable(t, why)
	}
	if r, found := c.engine.TierRuleOf(t); !found || r.Off {
		return fmt.Errorf("%w: topic %q is not tiered, so it evicts nothing", ErrManifestChanged, t.Name())
	}
	return nil
}

// admitPatternRemoval refuses to leave a topic that has evicted without a rule.
func (e *Engine) admitPatternRemoval(glob string) error {
	for m := range e.Manifests() {
		if t := e.TopicByID(m.Topic); t != nil && t.tier == nil && e.hasEvicted(t) && e.onlyTierPattern(t) == glob {
			return fmt.Errorf("topic %q %w: first give it a rule of its own", t.Name(), ErrEvicted)
		}
	}
	return nil
}

// onlyTierPattern returns "" unless exactly one pattern matches the topic.
func (e *Engine) onlyTierPattern(t *Topic) (glob string) {
	for r := range e.tiers.patterns.Load().matching(t.Name()) {
		if glob != "" {
			return ""
		}
		glob = r.Glob
	}
	return glob
}
