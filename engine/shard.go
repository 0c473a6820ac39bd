package engine

import (
	"sync/atomic"

	"ayder/engine/internal/dedupe"
	"ayder/internal/invariant"
	"ayder/internal/record"
)

// Shard is the part of the engine that one loop owns: the partitions that ShardOf assigns to it, and their changes in
// flight. It is not safe for concurrent use.
//
// A change is in flight once it is encoded into a batch, until Apply applies that batch or Rollback undoes all batches.
// Each feature has a type of its own, such as KV or Queues, which belongs to the same loop as its shard.
type Shard struct {
	Work invariant.Work // of its loop's turn

	engine  *Engine
	number  int
	timeMs  uint64        // highest time of an applied frame
	applied atomic.Uint64 // index of the last applied frame; written by the owner, read by metrics too

	deletionsSeen uint64     // the engine's count of deletions when dropDeleted last ran
	needsCleanup  bool       // something of a deleted topic was applied or skipped since then
	captures      []*Capture // those that are not complete yet

	keys      idempotencyKeys
	offsets   Offsets
	floors    Floors
	rockets   Rockets
	producers producers
	writers   map[*Partition]*writerTable
	queues    Queues
	steps     Steps
	kv        KV

	losses []GroupIn // see TakeLosses
}

func newShard(e *Engine, number int) *Shard {
	s := &Shard{engine: e, number: number}
	s.keys = idempotencyKeys{shard: s, pending: map[pendingKey]pendingProduce{}, windows: e.keyBudget.Set(number)}
	s.offsets = Offsets{shard: s, pending: map[*group]pendingCommit{}}
	s.floors = Floors{shard: s, pending: map[*Partition]pendingFloor{}, excesses: map[*Partition]excess{}}
	s.rockets = Rockets{shard: s, open: map[*Partition]struct{}{}}
	s.queues = Queues{shard: s, hosts: map[*Partition]struct{}{}}
	s.steps = Steps{shard: s, pipelines: map[uint32]*pipelineState{}}
	s.kv = KV{shard: s, pending: map[dedupe.Hash]kvPendingChange{}}
	return s
}

// LastApplied returns the index of the last frame that this shard applied. Any goroutine may ask.
func (s *Shard) LastApplied() uint64 { return s.applied.Load() }

// TimeMs returns the highest time of a frame that this shard applied. A follower judges expiry by it.
func (s *Shard) TimeMs() uint64 { return s.timeMs }

func (s *Shard) mustBeCatalogue() {
	if s.number != CatalogueShard {
		panic("bug: the catalogue is used by a shard that does not own it")
	}
}

// mustOwn stops a loop that reaches into another one's partition before it can do harm.
func (s *Shard) mustOwn(p *Partition) {
	if p.owner != s {
		panic("bug: partition used by a shard that does not own it")
	}
}

// mustOwnSealed is mustOwn for what goes into the log: a rocket topic's messages never do.
func (s *Shard) mustOwnSealed(p *Partition) {
	s.mustOwn(p)
	if p.rocket != nil {
		panic("bug: message of a rocket topic for the log")
	}
}

// now is the time by which a request that goes into b judges the age of keys. It never exceeds the
// time that b's frame will carry, so what has expired now has expired when the frame is applied.
func (s *Shard) now(b *record.Batch) uint64 { return max(b.TimeMs, s.timeMs) }
