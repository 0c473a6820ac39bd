package broker

import (
	"cmp"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/binarypage"
	"ayder/internal/record"
	"ayder/raftlog"
)

// PartitionOfKey returns which of n partitions gets the messages with this key.
func PartitionOfKey(key []byte, n uint32) uint32 { return binarypage.PartitionOfKey(key, n) }

// StickyPartition, modulo the partition count, selects the partition for keyless messages. It changes with each batch,
// because spreading messages within a batch would only shrink its sections and every consumer's page. Each loop starts
// at its own index. One that has no batches goes by its turns, because it hands a turn's writes over together.
func (l *Loop) StickyPartition() uint32 {
	bs := &l.batches
	if now := l.net.Now(); (bs.open == nil || bs.open.hasOnlyProgress()) && (l.OwnsShard() || now != bs.begunAt) {
		bs.begun, bs.begunAt = bs.begun+1, now
	}
	return bs.begun - 1 + uint32(l.index)
}

// Appender is space in a batch for one request's messages. It is valid until the loop's next operation.
type Appender struct {
	loop    *Loop
	pending *pendingBatch // nil: the topic is a rocket topic

	compressed *record.Compressed // see Compressed
}

// Appender finds space for count messages totalling size bytes, in partitions of one topic that this loop owns.
//
// A rocket topic keeps its messages in memory and needs no batch. Only a partition's first message after a start or a
// change of leader waits for a commit, while the shard claims a range of offsets through the log.
func (l *Loop) Appender(count, size int, partitions ...*engine.Partition) (Appender, error) {
	if !partitions[0].Rocket() {
		if err := l.checkOpen(partitions[0]); err != nil {
			return Appender{}, err
		}
		c, err := l.batches.batchFor(aof.NoData, size)
		return Appender{loop: l, pending: c}, err
	}
	if err := l.broker.mayAddToRockets(); err != nil {
		return Appender{}, err
	}
	var last *record.Batch
	for _, p := range partitions {
		if p.RocketReady(count) {
			continue
		}
		c, err := l.batches.batchFor(aof.NoCommits, 2*record.SectionHeaderBytes)
		if err != nil {
			return Appender{}, err
		}
		last = l.shard.Rockets().TakeRange(c.batch, p)
	}
	return Appender{loop: l}, waitFor(last)
}

// Batch is the batch to Park on for the appended messages, or nil if they are in memory and already visible.
func (a Appender) Batch() *record.Batch {
	if a.pending == nil {
		return nil
	}
	return a.pending.batch
}

// TimeMs is the time for messages that bring none.
func (a Appender) TimeMs() uint64 {
	if a.pending == nil {
		return a.loop.broker.clock.wall()
	}
	return a.pending.wallMs
}

// Stamp gives m the server's time. The log records that, because only then does the server's clock tell a pipeline
// that no older message will come.
func (a Appender) Stamp(m *record.Record) { m.TimeMs, m.Stamps = a.TimeMs(), record.ServerStamps }

// NowMs is the time from which a delay counts. It is later than TimeMs if the batch has been open for a while, but
// not by a step of the clock meanwhile, which would become part of the delay.
func (a Appender) NowMs() uint64 {
	ms := a.loop.broker.clock.wall()
	if p := a.pending; p != nil {
		openMs := uint64(a.loop.net.Now()-p.opened) / 1e6
		return min(max(ms, p.wallMs), p.wallMs+openMs+jumpMsMin)
	}
	return ms
}

// Append copies one message to the end of p, unless its idempotency key is known there.
func (a Appender) Append(p *engine.Partition, m *record.Record, o engine.ProduceOptions) (engine.Append, error) {
	var got engine.Append
	var err error
	if a.pending == nil {
		got, err = a.loop.shard.Rockets().Produce(p, m, o, a.loop.broker.clock.tick())
	} else {
		got, err = a.loop.shard.Produce(a.pending.batch, p, stampedByProducer(m), o)
	}
	return got, a.appended(p, &got, err)
}

// AppendAll copies count messages to the end of p, all or none, under one idempotency key if idem is not empty.
// It calls message for each in turn, unless they are refused or a duplicate.
func (a Appender) AppendAll(
	p *engine.Partition, count int, idem []byte, o engine.ProduceOptions, message func(i int) *record.Record,
) (got engine.Append, err error) {
	var all engine.BatchProduce
	if a.pending == nil {
		all, err = a.loop.shard.Rockets().Begin(p, uint32(count), o, a.loop.broker.clock.tick())
	} else {
		o.OneSection = a.loop.broker.Require(raftlog.VersionSmallSections) != nil
		all, got, err = a.loop.shard.BeginProduce(a.pending.batch, p, uint32(count), idem, len(idem) > 0, o)
	}
	switch c := a.compressed; {
	case err != nil || got.Duplicate:
	case c != nil:
		c.Stamps = cmp.Or(c.Stamps, record.OwnStamps)
		all.AddCompressed(*c)
		got = all.End()
		a.loop.counters.CompressedBytes.Add(uint64(c.Size()))
		a.loop.counters.CompressedPlainBytes.Add(uint64(c.RecordBytes))
	default:
		for i := range count {
			all.Add(stampedByProducer(message(i)))
		}
		got = all.End()
	}
	return got, a.appended(p, &got, err)
}

// stampedByProducer marks a message whose time is not from Stamp.
func stampedByProducer(m *record.Record) *record.Record {
	m.Stamps = cmp.Or(m.Stamps, record.OwnStamps)
	return m
}

func (a Appender) appended(p *engine.Partition, got *engine.Append, err error) error {
	switch {
	case err == engine.ErrOffset:
		return problem.UnexpectedOffset.WithOffsets(p.Floor(), p.Assigned())
	case err != nil || got.Duplicate:
		return err
	case a.pending == nil:
		a.loop.notifier.changed(p.Stream())
	default:
		a.pending.messages += int(got.Count)
	}
	a.loop.counters.MessagesAppended.Add(uint64(got.Count))
	a.loop.counters.BytesAppended.Add(got.Bytes)
	return nil
}
