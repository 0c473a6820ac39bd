package broker

import (
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
)

// Buffers and caches have their shares of the budget. What clients store has none: keys, topics, delayed jobs and the
// like draw on one heap until that is full. Then whatever would add to them is refused. Plain messages add little, so
// they keep flowing until the log's index has no room either. Everything that deletes always does.

// MayGrow returns problem.MemoryFull if nothing may be stored that stays in memory. It is cheap.
func (b *Broker) MayGrow() error {
	if full := b.options.MemoryFull; full != nil && full() {
		b.wakeRetention() // which frees memory
		return b.errMemoryFull(&b.memoryRefusal)
	}
	return nil
}

// MayAddMessages returns problem.MemoryFull if the log's index has no room for messages of clients and links. Pipelines
// and dead letters do not ask: they end when their input does, and retention may be waiting for them.
func (b *Broker) MayAddMessages(p *engine.Partition) error {
	if full := b.options.FullForMessages; full != nil && full() && !p.Rocket() {
		return b.errMemoryFull(&b.messagesRefusal) // the other may be from before the index counted
	}
	return nil
}

// memoryRefusalNs is how long one explanation serves, because a full server may refuse every request.
const memoryRefusalNs = int64(time.Second)

type memoryRefusal struct {
	err   error
	until int64 // by netpoll.Now
}

// errMemoryFull is problem.MemoryFull with what holds the memory.
func (b *Broker) errMemoryFull(known *atomic.Pointer[memoryRefusal]) error {
	if b.options.ExplainMemory == nil {
		return problem.MemoryFull
	}
	last, now := known.Load(), netpoll.Now()
	if last == nil || now >= last.until {
		last = &memoryRefusal{problem.MemoryFull.With("%s", b.options.ExplainMemory()), now + memoryRefusalNs}
		known.Store(last)
	}
	return last.err
}

// What the loops keep for one of these while it is idle, together with the engine's part.
const (
	queueBytes    = 3000
	pipelineBytes = 8400
)

// QueueBytes estimates the memory of the queue groups, without their jobs and the messages that they have read ahead.
func (b *Broker) QueueBytes() int64 { return int64(b.Engine().QueueCount()) * queueBytes }

// PipelineBytes estimates the memory of the pipelines. Only the leader has their open windows.
func (b *Broker) PipelineBytes() int64 {
	e := b.Engine()
	running, _ := b.PipelineMemory()
	return int64(len(e.Pipelines()))*pipelineBytes + e.PipelineStateBytes() + running
}

// alwaysAllowedPerPartition is how many groups, and how many producers, a partition takes even while memory is full. So
// a group can make its first commit in one more partition, and a producer that has restarted goes on under its new id.
const alwaysAllowedPerPartition = 16

// mayAddGroup checks the quota and MayGrow for an offset of a group in p, on p's loop.
func (b *Broker) mayAddGroup(p *engine.Partition, group []byte, quota groupQuota) error {
	if p.HasGroup(group) {
		return nil
	}
	if err := quota.admit(p); err != nil || p.GroupCount() < alwaysAllowedPerPartition {
		return err
	}
	return b.MayGrow()
}

// batchToGrow is batchFor for a write whose effect stays in memory.
func (bs *batcher) batchToGrow(size int) (*pendingBatch, error) {
	if err := bs.loop.broker.MayGrow(); err != nil {
		return nil, err
	}
	return bs.batchFor(aof.NoData, size)
}

// openerToGrow is batchToGrow as an engine.Opener.
func (bs *batcher) openerToGrow(size int) (*record.Batch, error) {
	c, err := bs.batchToGrow(size)
	if err != nil {
		return nil, err
	}
	return c.batch, nil
}

// rocketOverdraftBytes is by how much rocket topics may exceed their limit, since each partition keeps its last chunk.
const rocketOverdraftBytes = 512 << 20

var errRocketsFull = problem.MemoryFull.With(
	"too many rocket partitions hold messages; delete some, or raise --rocket-bytes")

// mayAddToRockets refuses messages for rocket topics when dropping older ones no longer keeps them within bounds.
func (b *Broker) mayAddToRockets() error {
	if b.options.Engine.RocketBytes() > b.rocketBytesMax {
		return errRocketsFull
	}
	return nil
}

// freeMemory frees what otherwise only new writes would push out, since those may all be refused: expired
// idempotency keys, and the names of deleted keys. It returns false if there are names left.
func (r *retention) freeMemory() (done bool) {
	l := r.loop
	if l.broker.MayGrow() == nil {
		return true
	}
	l.shard.ExpireIdempotencyKeys(l.broker.clock.now())
	if !l.mayMaintain() {
		return true
	}
	next, cmd, err := l.dropSomeTombstones(r.bucket)
	if cmd.batch != nil {
		l.net.WakeAt(l.net.Now()) // the next turn submits it
	}
	r.bucket = next % engine.KVBuckets
	return err != nil || r.bucket == 0
}
