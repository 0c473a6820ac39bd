package broker

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"ayder/aof"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

const (
	retentionEvery    = 2 * time.Second      // between retention checks
	retentionRest     = 15                   // times as long, while there is no policy and nothing is written
	retentionStep     = 5 * time.Millisecond // where there are so many topics that a check is taken in steps
	retentionCommands = 1000                 // floors that one step moves, besides those of one more topic
	retentionBytes    = 128 << 10            // that the commands of one step take at most
)

func (o *Options) retentionEvery() int64 { return cmp.Or(o.RetentionNs, int64(retentionEvery)) }

// retention applies the retention policies to a loop's partitions, on the leader. The next leader does the same, so a
// floor that is lost with its batch is decided again.
type retention struct {
	loop    *Loop
	timer   Timer
	bucket  uint32 // of keys, with which freeMemory goes on
	applied uint64 // the broker's index at the last check

	logsFrom int64 // before which no loss is logged
}

func (r *retention) start(l *Loop) {
	r.loop = l
	l.SetTimer(&r.timer, l.net.Now()+l.broker.options.retentionEvery(), r.retain)
}

func (r *retention) retain(now int64) {
	l := r.loop
	l.checkMembership() // this is the one timer that every loop always has
	r.logLosses(now)
	relieved, thinned := r.freeMemory(), r.thinSome()
	l.broker.clock.updateLead()
	pause := l.broker.options.retentionEvery()
	if !r.retainSome() || !relieved || !thinned {
		pause = int64(retentionStep)
	} else if r.mayRest() {
		pause *= retentionRest
	}
	if l.index == 0 {
		l.counters.RetentionWaiting.Store(int64(l.engine.RetentionWaiting()))
	}
	l.SetTimer(&r.timer, now+pause, r.retain)
}

// mayRest reports that the checks have nothing to do before the next write, which calls wakeRetention.
func (r *retention) mayRest() bool {
	b := r.loop.broker
	if b.options.Cluster != nil || b.Engine().HasRetention() || b.MayGrow() != nil {
		return false
	}
	before := r.applied
	if r.applied = b.Applied(); r.applied != before {
		return false
	}
	b.retentionRests.Store(true)
	return b.Applied() == before // a write that has not seen the flag
}

// wakeRetention is called after a frame was applied, and when memory is found full. Any goroutine may call it.
func (b *Broker) wakeRetention() {
	if b.retentionRests.Load() && b.retentionRests.Swap(false) {
		postAll(b.loops, func(l *Loop) { l.retention.start(l) })
	}
}

// retainSome moves some floors. It returns false if there are topics left to check.
func (r *retention) retainSome() (done bool) {
	l := r.loop
	if !l.engine.HasRetention() || !l.mayMaintain() {
		return true
	}
	c, err := l.batches.batchFor(aof.NoWrites, retentionBytes)
	if err != nil {
		return err != ErrStall
	}
	_, leadMs := l.broker.clock.nowAndLead()
	l.shard.Floors().SetLead(leadMs)
	l.shard.Floors().SetDiskFull(l.broker.shortage() != aof.NoShortage)
	l.shard.Floors().SetMarksStarts(l.broker.MayGrow() == nil)
	_, done = l.shard.Floors().Retain(c.batch, retentionCommands)
	l.net.WakeAt(l.net.Now()) // the next turn submits it
	return done
}

// thinSome keeps the partitions' sparse indexes within their memory. It returns false if topics are left to check.
func (r *retention) thinSome() (done bool) {
	l, limit := r.loop, r.loop.broker.options.IndexBytes
	if limit == nil || !l.mayMaintain() {
		return true
	}
	bytesMax := limit()
	if !l.engine.IndexesExceed(bytesMax) {
		return true
	}
	c, err := l.batches.batchFor(aof.NoWrites, retentionBytes)
	if err != nil {
		return err != ErrStall
	}
	l.net.WakeAt(l.net.Now()) // the next turn submits it
	return l.shard.Floors().Thin(c.batch, bytesMax, retentionCommands)
}

// SetRetention changes the policy of a partition, a topic, a pattern or all topics, and returns the resulting policy.
func (c *Call) SetRetention(u engine.RetentionUpdate) (now engine.Policy, err error) {
	err = c.write(Catalogue, func(l *Loop) (command, error) {
		if u.Scope == engine.ByPattern {
			if err := c.admitPatternPolicy(&u); err != nil {
				return command{}, err
			}
		}
		open, err := l.batches.batchFor(aof.NoWrites, commandBytes)
		if err != nil {
			return command{}, err
		}
		switch err := l.shard.Catalogue().SetRetention(open.batch, &u); {
		case errors.Is(err, engine.ErrNoPartition):
			return command{}, problem.UnknownPartition.With("topic %q has no partition %d", u.Topic, u.Partition)
		case err != nil:
			return command{}, topicError(err, string(u.Topic))
		}
		cmd := command{batch: open.batch, concern: l.CommandConcern()}
		if u.Scope == engine.OneTopic || u.Scope == engine.OnePartition {
			cmd.target = l.engine.Topic(u.Topic).Partition(u.Partition)
		}
		cmd.applied = func() { now = policyAfter(l.engine, &u, cmd.target) }
		return cmd, nil
	})
	return now, err
}

// policyAfter returns the policy at the level that u changed. p is a partition of its topic.
func policyAfter(e *engine.Engine, u *engine.RetentionUpdate, p *engine.Partition) engine.Policy {
	switch u.Scope {
	case engine.EveryTopic:
		return e.DefaultPolicy()
	case engine.ByPattern:
		return e.PolicyOfGlob(u.Glob)
	}
	switch t := e.TopicByID(p.Stream().Topic); {
	case t == nil:
		return u.Policy
	case u.Scope == engine.OnePartition:
		return t.PartitionPolicy(u.Partition)
	default:
		return t.Policy()
	}
}

// errPartitionChanged says that the topic was deleted, or the floor moved, between two steps of DeleteBefore.
var errPartitionChanged = errors.New("overtaken")

// DeleteBefore raises a partition's floor to offset, and reports how much was deleted.
func (c *Call) DeleteBefore(topic string, partition uint32, offset uint64) (messages, bytes uint64, err error) {
	err = c.destroy("deleted messages", func() (_ bool, err error) {
		messages, bytes, err = c.deleteBefore(topic, partition, offset)
		return messages > 0, err
	}, "topic", topic, "partition", partition, "before_offset", offset)
	return messages, bytes, err
}

func (c *Call) deleteBefore(topic string, partition uint32, offset uint64) (messages, bytes uint64, err error) {
	for {
		p, err := find(c, func() (*engine.Partition, error) { return c.broker.Partition([]byte(topic), partition) })
		if err != nil {
			return 0, 0, err
		}
		floor, err := c.markAt(p, offset)
		if err == nil {
			messages, bytes, err = c.moveFloor(p, floor)
		}
		if err != errPartitionChanged {
			return messages, bytes, err
		}
	}
}

// DeleteAllBefore is DeleteBefore for each partition in turn. One that ends before offset is emptied, but an offset
// past the end of all is a mistake.
func (c *Call) DeleteAllBefore(topic string, offset uint64) (messages, bytes uint64, err error) {
	t, err := c.Topic(topic)
	if err != nil {
		return 0, 0, err
	}
	ends := make([]uint64, t.Partitions())
	err = c.Visit(PartitionsOf(t), func(p *engine.Partition) { ends[p.Stream().Partition] = p.Next() })
	if last := slices.Max(ends); err == nil && offset > last {
		err = problem.OffsetOutOfRange.With("the offset is past the end of every partition; the highest is %d", last)
	}
	if err != nil {
		return 0, 0, err
	}
	err = c.destroy("deleted messages", func() (_ bool, err error) {
		for n := 0; n < len(ends) && err == nil; n++ {
			var m, b uint64
			m, b, err = c.deleteBefore(topic, uint32(n), min(offset, ends[n]))
			messages, bytes = messages+m, bytes+b
		}
		return messages > 0, err
	}, "topic", topic, "before_offset", offset)
	return messages, bytes, err
}

// markAt finds how many bytes lie below offset. A floor carries that number, so that all nodes free the same amount.
// The partition and its manifest know it for some offsets; the messages from the nearest of those are read and counted.
//
// Deleting must work without the tier store, since it is the way past a lost file. Evicted messages that cannot be read
// count as retained until the floor passes the next mark, as they do after retention.
func (c *Call) markAt(p *engine.Partition, offset uint64) (engine.Mark, error) {
	from, end := engine.Mark{Offset: offset}, engine.Mark{}
	err := c.write(p.Stream(), func(l *Loop) (command, error) {
		switch {
		case l.engine.Partition(p.Stream()) == nil:
			return command{}, errPartitionChanged
		case offset > p.Next():
			return command{}, outOfRange(p)
		case !p.Rocket():
			from, end = p.MarkBelow(offset), p.End()
		}
		return command{}, nil
	})
	at := engine.Mark{Offset: offset, Bytes: from.Bytes}
	if err != nil || offset <= from.Offset {
		return at, err
	}
	err = c.Offload(func(r Reader) error {
		if _, mark := findEvicted(c.broker.Engine(), r, p.Stream(), offset); mark.Offset > from.Offset {
			from, at.Bytes = mark, min(max(mark.Bytes, from.Bytes), end.Bytes) // A repair may have changed the sizes.
		}
		if from.Offset == offset {
			return nil
		}
		switch size, whole, err := measure(r, p.Stream(), from.Offset, offset); {
		case err != nil && c.broker.IsEvicted(p.Stream(), from.Offset, offset):
			c.broker.options.Logger.Warn("some deleted messages were not counted, so the freed bytes are too low",
				"topic_id", p.Stream().Topic, "partition", p.Stream().Partition, "before_offset", offset, "err", err)
			return nil
		case err != nil:
			return ReadProblem(err)
		case whole:
			at.Bytes = min(at.Bytes+size, end.Bytes)
			return nil
		case p.Floor() > from.Offset || p.DeletedAt() != 0:
			return errPartitionChanged
		}
		return problem.Damaged.With("messages from offset %d on are missing", from.Offset)
	})
	return at, err
}

func (c *Call) moveFloor(p *engine.Partition, to engine.Mark) (messages, bytes uint64, err error) {
	err = c.write(p.Stream(), func(l *Loop) (command, error) {
		t := l.engine.TopicByID(p.Stream().Topic)
		if t == nil {
			return command{}, errPartitionChanged
		}
		if p.Rocket() {
			return command{applied: func() {
				before := p.Bytes()
				messages = l.shard.Rockets().DropBefore(p, to.Offset)
				bytes = before - p.Bytes()
			}}, nil
		}
		size := commandBytes
		// What a move trims was deleted in the old topic, perhaps before the groups came.
		marks := to.Offset > p.Floor() && l.engine.IsRead(t) && l.broker.MayGrow() == nil &&
			!MoveOf(t.Spec().Configs).Arriving
		if marks {
			size += engine.StartsBytesMax
		}
		open, err := l.batches.batchFor(aof.NoWrites, size)
		if err != nil {
			return command{}, err
		}
		if marks {
			l.shard.Floors().MarkStarts(open.batch, t, p)
		}
		cut, err := l.shard.Floors().CutBefore(open.batch, p, to)
		if err != nil {
			return command{}, outOfRange(p)
		}
		messages, bytes = cut.Messages, cut.Bytes
		return command{batch: cut.Batch, target: p, concern: l.CommandConcern()}, nil
	})
	return messages, bytes, err
}

func outOfRange(p *engine.Partition) error {
	return problem.OffsetOutOfRange.WithOffsets(p.Floor(), p.Next())
}

// measure adds up the sizes of the messages in [from, to); whole tells that all of them were there.
func measure(r Reader, s record.Stream, from, to uint64) (size uint64, whole bool, err error) {
	at := from
	r = KeepCompressed(r, func(sec record.Section) bool { return sec.Base >= from && sec.Base+uint64(sec.Count) <= to })
	_, err = r.Read(s, from, to, true, func(sec record.Section) bool {
		if eval.IsGap(&sec) {
			at = sec.Base
		}
		if sec.Base > at {
			return false
		}
		end := sec.Base + uint64(sec.Count)
		if sec.Base == at && end <= to {
			size += uint64(sec.PlainBytes())
			at = end
			return true
		}
		it := sec.Records()
		it.Skip(int(at - sec.Base))
		for ; at < min(to, end); at++ {
			m, ok := it.Next()
			if !ok {
				return false
			}
			size += uint64(m.Size())
		}
		return true
	})
	return size, at == to, err
}
