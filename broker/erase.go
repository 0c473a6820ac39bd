package broker

import (
	"iter"

	"ayder/aof"
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/record"
)

const tombstonesPerCommit = 4096 // names of deleted keys at which a commit takes no further bucket

// The broker's share of erasing is on the leader, whichever node erases: deleted data must leave the state, and that
// takes commands. The files are the owner's affair. These methods block, and any goroutine may call them once the loops
// run.

// Purge removes from the state what it still has of deleted data: keys and streams that are due, and the names of
// deleted keys. It returns an index that covers this, and every deletion that was answered before the call.
func (b *Broker) Purge() (index uint64, err error) {
	c, cancel := b.OwnCall()
	defer cancel()
	now := b.clock.now()
	for _, l := range b.owners {
		if err := c.purge(l, now); err != nil {
			return 0, err
		}
	}
	return b.Applied(), nil
}

// purge is one loop's share, in commits that each take it a few milliseconds to apply.
func (c *Call) purge(l *Loop, nowMs uint64) (err error) {
	for again := true; again && err == nil; {
		err = c.run(l, func(l *Loop) (_ command, err error) {
			again, err = l.expireSome(nowMs)
			return command{batch: l.LastBatch(), repeatable: true}, err
		})
	}
	for bucket := uint32(0); bucket < engine.KVBuckets && err == nil; {
		from := bucket
		err = c.run(l, func(l *Loop) (cmd command, err error) {
			bucket, cmd, err = l.dropSomeTombstones(from)
			return cmd, err
		})
	}
	return err
}

// dropSomeTombstones has some of the loop's buckets forget their deleted keys, and returns the bucket to go on with.
func (l *Loop) dropSomeTombstones(bucket uint32) (next uint32, cmd command, err error) {
	kv := l.shard.KV()
	for names := 0; bucket < engine.KVBuckets && names < tombstonesPerCommit && err == nil; bucket++ {
		if l.broker.owner(engine.KVStream(bucket)) == l && kv.Deleted(bucket) > 0 {
			names += kv.Deleted(bucket)
			cmd, err = l.writeForgetKeys(func(b *record.Batch) { kv.Forget(b, bucket) })
		}
	}
	return bucket, cmd, err
}

// expireSome logs the end of some keys or streams that were due at a time, and reports whether there were any.
func (l *Loop) expireSome(nowMs uint64) (some bool, err error) {
	due := func(ms uint64) bool { return ms != 0 && ms <= nowMs }
	var c *pendingBatch
	switch {
	case due(l.shard.KV().DueMs()):
		if c, err = l.batches.batchFor(aof.NoKeyDeletes, kvExpireTurn*kvRecordsBytes); err == nil {
			c.messages += l.shard.KV().ExpireDue(c.batch, nowMs, kvExpireTurn)
		}
	case l.shard.OwnsStreams() && len(l.streams.due(nowMs, 1)) > 0:
		return true, l.streams.logExpiries(nowMs)
	default:
		return false, nil
	}
	return true, err
}

// WriteNoop writes a frame that changes nothing, and returns an index that covers it. A log must go on beyond a segment
// before that can be rewritten.
func (b *Broker) WriteNoop() (index uint64, err error) {
	c, cancel := b.OwnCall()
	defer cancel()
	err = c.write(engine.KVStream(0), func(l *Loop) (command, error) { return l.writeForgetKeys(l.shard.KV().AddNoop) })
	return b.Applied(), err
}

// writeForgetKeys has add put a record.SectionForgetKeys into a batch, for which a full disk has space.
func (l *Loop) writeForgetKeys(add func(*record.Batch)) (command, error) {
	c, err := l.batches.batchFor(aof.NoWrites, commandBytes)
	if err != nil {
		return command{}, err
	}
	add(c.batch)
	return command{batch: c.batch, repeatable: true}, nil
}

// Retained is what this node's state holds on to.
type Retained struct {
	Groups    map[string]bool  // the names of those with offsets
	Streams   iter.Seq[string] // deleted, but read by their forks
	Pipelines []string         // whose state may hold parts of deleted messages
}

// Retained may be asked on any node.
func (b *Broker) Retained() (r Retained, err error) {
	c, cancel := b.loops[0].NewCall(Request{})
	defer cancel()
	if !b.awaitLoops(b.owners...) { // they may not have applied all that was committed
		return r, errStopped
	}
	r.Groups = map[string]bool{}
	err = c.walk(c.allPartitions, func(p *engine.Partition) (steps int) {
		p.EachGroup(func(name string, _ uint64) {
			r.Groups[name] = true
			steps++
		})
		return steps
	})
	if err == nil {
		err = c.on(b.owner(engine.StreamLog), func(l *Loop) { r.Streams = l.shard.Streams().Sources() })
	}
	for _, p := range b.Engine().Pipelines() {
		spec := p.Spec()
		plan, err := eval.ReadPlan(spec.Text)
		joinsTables := err == nil && len(plan.Lookups()) > 0 // from which compaction deletes
		if !joinsTables && !b.Engine().MayHaveReadDeleted(spec) {
			continue
		}
		ofEarlierText := spec.Revision > 0 && b.Engine().HoldsState(p)
		if err != nil || plan.Remembers() || ofEarlierText || b.Engine().HoldsDeleted(p) {
			r.Pipelines = append(r.Pipelines, spec.Name)
		}
	}
	return r, err
}
