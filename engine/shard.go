package engine

import (
	"sync"
	"sync/atomic"

	"ayder/internal/record"
)

// Shard is the part of the engine that one loop owns: the partitions that ShardOf assigns to it, and their changes in
// flight. It is not safe for concurrent use.
//
// A change is in flight once it is encoded into a batch, until Apply applies that batch or Rollback undoes all batches.
type Shard struct {
	engine  *Engine
	number  int
	timeMs  uint64        // highest time of an applied frame
	applied atomic.Uint64 // index of the last applied frame; written by the owner, read by metrics too

	// keysMu is held while the owner changes pendingKeys or a window, and while another loop looks a key up after a
	// topic has grown. Sending each such write here to ask would end pipelining for the length of the window.
	keysMu sync.Mutex

	pendingKeys   map[pendingKey]pendingProduce // idempotency keys in flight
	windows       []*Partition                  // the partitions that remember keys, in no particular order
	sweepAt       int                           // the one in windows to sweep next
	idem          [idemPrefixBytes + idemKeyBytesMax]byte
	pendingTopics pendingTopics // topics in flight; only on the catalogue's shard

	pendingCommits map[*group]pendingCommit    // groups with a commit in flight
	pendingFloors  map[*Partition]pendingFloor // partitions whose floor is on its way

	rockets map[*Partition]struct{} // partitions whose messages are in memory

	pipelines map[uint32]*pipelineState // pipelines that write into partitions of this shard, once they have

	producers producers

	queueHosts map[*Partition]struct{} // partitions that have queue groups

	deletionsSeen uint64          // the deletions that this shard has seen
	needsCleanup  bool            // it applied, or left out, something of a topic that is deleted
	retainCursor  partitionCursor // where Retain goes on
	captures      []*Capture      // those that are not complete yet

	kvPending map[keyHash]kvPendingChange // keys of the key-value store with a change in flight
	kvOrder   []kvPendingRef
	kvApplied int // of kvOrder
	kvHead    [kvHeadBytes]byte
	kvRecord  record.Record
	kvScratch []byte
}

// pendingKey names an idempotency key among all partitions of a shard.
type pendingKey struct {
	stream record.Stream
	hash   keyHash
}

// pendingProduce is where the first produce with a key is on its way.
type pendingProduce struct {
	batch *record.Batch
	first uint64
	count uint32
}

func newShard(e *Engine, number int) *Shard {
	return &Shard{
		engine:         e,
		number:         number,
		pendingKeys:    make(map[pendingKey]pendingProduce),
		pendingCommits: make(map[*group]pendingCommit),
		kvPending:      make(map[keyHash]kvPendingChange),
		pendingFloors:  make(map[*Partition]pendingFloor),
		queueHosts:     make(map[*Partition]struct{}),
		rockets:        make(map[*Partition]struct{}),
	}
}

// LastApplied returns the index of the last frame that this shard applied. Any goroutine may ask.
func (s *Shard) LastApplied() uint64 { return s.applied.Load() }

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
