package engine

import (
	"sync/atomic"

	"ayder/engine/internal/dedupe"
	"ayder/internal/record"
)

// Partition is one sequence of messages: three numbers that say which offsets exist, the groups' committed offsets and
// the idempotency keys seen recently. The messages themselves are in the log.
//
//	floor ≤ next ≤ assigned
//	|-------|---------|
//	 visible  in flight
//
// It belongs to its shard's loop, except where a method says otherwise. A thousand topics have eight thousand of these,
// nearly all idle, so rarely used state is behind a nil pointer. A topic's partitions are adjacent in memory but belong
// to different loops; a size of two cache lines prevents false sharing.
type Partition struct {
	owner    *Shard
	stream   record.Stream
	floor    atomic.Uint64 // written by the owner alone; atomic for Stats
	next     atomic.Uint64 // as floor. Invariant: floor <= next <= assigned
	bytes    atomic.Uint64 // as floor
	assigned uint64        // the offset that the next message gets

	// gone is the index of the frame that deleted its topic, or 0; written by the catalogue's shard.
	gone  atomic.Uint64
	index *sparseIndex // where bytes and times are, nil while nothing was ever written

	asOf   atomic.Uint64 // index of the last frame that changed this partition; as floor
	skipTo uint64        // asOf when the partition was created or restored: replay leaves frames up to here out
	groups map[string]*group
	window dedupe.Handle
	rocket *rocket           // nil: the messages are in the log. Set before anybody else knows the partition
	queues map[string]*Queue // the topic's queue groups; only in partition 0

	producers *producerTable // nil: it never had any

	finished atomic.Uint64 // no holder needs what is below; written by the owner, under the lock of the holds
}

// group is one consumer group's progress in one partition.
type group struct {
	committed uint64 // the next offset to read; meaningful once applied
	pending   uint64 // the highest offset in flight; meaningful while batch is set
	batch     *record.Batch
	metadata  string // of the applied commit
	applied   bool   // at least one commit was applied
}

// Stats are a partition's figures for metrics: each is exact, all together perhaps of different moments.
type Stats struct{ Floor, Next, Bytes uint64 }

// Stream is the partition's name in the log. Any goroutine may ask.
func (p *Partition) Stream() record.Stream { return p.stream }

// Shard is the number of the shard that owns the partition. Any goroutine may ask.
func (p *Partition) Shard() int { return p.owner.number }

// DeletedAt is the index of the frame that deleted the partition's topic, 0 while it exists. What was written in a
// later frame is nowhere. Any goroutine may ask.
func (p *Partition) DeletedAt() uint64 { return p.gone.Load() }

// ChangedAt is the index of the last frame that has changed the partition, or is changing it. Any goroutine may ask.
func (p *Partition) ChangedAt() uint64 { return p.asOf.Load() }

// Floor is the first offset that is kept.
func (p *Partition) Floor() uint64 { return p.floor.Load() }

// Next is the end of what may be read: one above the last applied offset.
func (p *Partition) Next() uint64 { return p.next.Load() }

// Assigned is the offset that the next message gets.
func (p *Partition) Assigned() uint64 { return p.assigned }

// Bytes is the size of what may be read, as encoded in the log.
func (p *Partition) Bytes() uint64 { return p.bytes.Load() }

// Stats may be called from any goroutine.
func (p *Partition) Stats() Stats {
	floor := p.floor.Load() // before next, which only grows, so that floor <= next holds in what is seen
	return Stats{Floor: floor, Next: p.next.Load(), Bytes: p.bytes.Load()}
}

// Committed returns a group's committed offset, the next one to read, and whether it has any.
// It does not allocate.
func (p *Partition) Committed(name []byte) (uint64, bool) {
	g := p.groups[string(name)]
	if g == nil || !g.applied {
		return 0, false
	}
	return g.committed, true
}

// group returns the named group, made if need be.
func (p *Partition) group(name []byte) *group {
	g := p.groups[string(name)]
	if g == nil {
		if p.groups == nil {
			p.groups = make(map[string]*group)
		}
		g = &group{}
		p.groups[string(name)] = g
		p.owner.engine.offsetMemory.add(p, offsetBytes+len(name))
	}
	return g
}

// dropGroup forgets a group that the partition has.
func (p *Partition) dropGroup(name string) {
	p.owner.engine.offsetMemory.add(p, -offsetBytes-len(name)-len(p.groups[name].metadata))
	delete(p.groups, name)
}
