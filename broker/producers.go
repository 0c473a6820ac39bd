package broker

import (
	"math/rand/v2"
	"slices"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
)

// Refusals of an idempotent producer's batch.
var (
	ErrSequence   = sequenceError("out_of_sequence", engine.ErrSequence)
	ErrNoProducer = sequenceError("unknown_producer", engine.ErrNoProducer)
	ErrStaleEpoch = sequenceError("stale_epoch", engine.ErrStaleEpoch)
)

var sequenceErrors = map[error]error{
	engine.ErrSequence: ErrSequence, engine.ErrNoProducer: ErrNoProducer, engine.ErrStaleEpoch: ErrStaleEpoch,
}

func sequenceError(code string, err error) *problem.Error {
	return &problem.Error{Code: code, Message: err.Error(), FromState: true}
}

// SequenceBytes is the batch space that AppendSequenced and Compressed take together, besides the messages.
const SequenceBytes = 5 * record.SectionHeaderBytes

// producerEpochMs is where the time in producers' ids begins: 2025. Its 41 bits last until 2094.
const producerEpochMs = 1_735_689_600_000

// NewProducerID returns an id for an idempotent producer. Any node can issue ids without coordination, so an id is made
// of the time (41 bits), the node's place among the members (6) and a counter (16). The counter restarts at a random
// number each millisecond, in case the clock is earlier after a restart.
func (b *Broker) NewProducerID() uint64 {
	const counterBits, nodeBits = 16, 6
	st := b.Status()
	node := slices.IndexFunc(st.Members, func(m raftlog.MemberStatus) bool { return m.ID == st.NodeID })
	for {
		last := b.lastProducerID.Load()
		ms := (max(b.NowMs(), producerEpochMs) - producerEpochMs) % (1 << 41) // the log's time may be far ahead
		next := last + 1
		if ms > last>>counterBits {
			next = ms<<counterBits | rand.Uint64N(1<<counterBits)
		}
		if b.lastProducerID.CompareAndSwap(last, next) {
			return (next>>counterBits<<nodeBits|uint64(node)%(1<<nodeBits))<<counterBits | next%(1<<counterBits)
		}
	}
}

// AppendSequenced is AppendAll for a batch of an idempotent producer, to a sealed topic.
func (a Appender) AppendSequenced(
	p *engine.Partition, q engine.Sequence, message func(i int) *record.Record,
) (engine.Append, error) {
	switch dup, err := p.CheckSequence(q); {
	case err != nil:
		return dup, sequenceErrors[err]
	case dup.Duplicate:
		a.loop.counters.Duplicates.Add(1)
		return dup, nil
	}
	if p.AddsProducer(q.Producer, alwaysAllowedPerPartition) {
		if err := a.loop.broker.MayGrow(); err != nil {
			return engine.Append{}, err
		}
	}
	got, err := a.AppendAll(p, int(q.Count), nil, engine.ProduceOptions{}, message)
	if err == nil {
		p.NoteSequence(a.pending.batch, q)
	}
	return got, err
}
