package api

import (
	"bytes"
	"slices"

	"ayder/api/ndjson"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// routedLines is the splitBatch of a request with route=key, or with keys from its lines.
type routedLines struct {
	loop     *loop
	x        *exchange
	defaults *record.Record
	bytes    int
	nowMs    uint64 // when its first message was appended; the clock would be half of the work for each
	current  record.Record
}

func (r *routedLines) store() (reply, error) {
	switch a := &r.x.args; {
	case !a.envelope && !r.x.hasLineKeys():
		return reply{}, wire.ErrBadParameter.With(
			"route=key needs envelope=1 or a key_from in JSON: other lines have no keys of their own")
	case a.has(pRoute) && a.hasAny(pPartition, pExpected):
		return reply{}, wire.ErrBadParameter.With(
			"route=key writes to several partitions, so it cannot go with partition or expected_offset")
	case a.has(pDelay) && a.has(pDeliverAt):
		return reply{}, errTwoDelays
	case r.x.lines.Count > splitMessagesMax:
		return reply{}, problem.TooLarge.With("with route=key a batch is limited to %d lines", splitMessagesMax)
	}
	return splitter{loop: r.loop, x: r.x, batch: r, count: r.x.lines.Count, kind: ackNDJSON}.store()
}

func (r *routedLines) size() int { return r.bytes }

func (r *routedLines) detach(x *exchange, _ []byte) splitBatch {
	defaults := &record.Record{HasKey: r.defaults.HasKey, Key: x.args.key, Headers: bytes.Clone(r.defaults.Headers)}
	defaults.Everywhere = r.defaults.Everywhere
	return &routedLines{x: x, defaults: defaults, bytes: r.bytes}
}

func (r *routedLines) place(t *engine.Topic) ([]uint32, error) {
	if t.Compacted() {
		if err := r.x.checkKeys(t); err != nil {
			return nil, err
		}
	}
	if a := &r.x.args; a.has(pPartition) {
		if _, err := broker.PartitionOf(t, a.partition); err != nil {
			return nil, err
		}
		partitions := slices.Repeat([]uint32{a.partition}, r.x.lines.Count)
		return partitions, r.checkRepeat(t, partitions)
	}
	if r.x.dedupesLines() {
		return r.placeEach(t), nil
	}
	if n, ok := r.storedTogether(t); ok {
		return slices.Repeat([]uint32{n}, r.x.lines.Count), nil
	}
	partitions := r.x.placeByKey(r.loop, t, r.x.lines.Count, r.x.keyOf)
	return partitions, r.checkRepeat(t, partitions)
}

// placeEach places each line as a produce of that line alone would be. So a repeat finds its first attempt, whichever
// batch it comes in.
func (r *routedLines) placeEach(t *engine.Topic) []uint32 {
	partitions, b := make([]uint32, r.x.lines.Count), r.loop.server.broker
	for i := range partitions {
		m := &r.x.lines.Envelopes[i]
		switch key, hasKey := r.x.keyOf(i); {
		case hasKey && m.HasIdem:
			partitions[i] = b.PartitionOfWrite(t, key, m.Idem)
		case hasKey:
			partitions[i] = broker.PartitionOfKey(key, t.Partitions())
		case m.HasIdem:
			partitions[i] = b.PartitionOfWrite(t, m.Idem, m.Idem)
		default:
			partitions[i] = r.loop.choosePartition(r.x, t)
		}
	}
	return partitions
}

// checkRepeat refuses an idempotency key that is plainly another batch's. The response would give offsets to lines
// that were never stored.
func (r *routedLines) checkRepeat(t *engine.Topic, partitions []uint32) error {
	if !r.x.args.has(pIdem) {
		return nil
	}
	shares, nowMs := make([]int, t.Partitions()), r.loop.server.broker.NowMs()
	for _, n := range partitions {
		shares[n]++
	}
	for n, lines := range shares {
		if lines == 0 {
			continue
		}
		before := int(t.Partition(uint32(n)).CountForIdempotencyKey(r.x.args.idem, nowMs))
		if before != 0 && before != lines {
			return wire.ErrBadParameter.With("the idempotency key was used for another batch: "+
				"its count in partition %d was %d, not %d", n, before, lines)
		}
	}
	return nil
}

// storedTogether finds a first attempt that was made without route=key.
func (r *routedLines) storedTogether(t *engine.Topic) (partition uint32, ok bool) {
	a, b := &r.x.args, r.loop.server.broker
	if !a.has(pIdem) {
		return 0, false
	}
	key := a.idem
	if a.has(pKey) {
		key = a.key
	}
	n := b.PartitionOfWrite(t, key, a.idem)
	return n, int(t.Partition(n).CountForIdempotencyKey(a.idem, b.NowMs())) == r.x.lines.Count
}

// message leaves the envelope as it is. The defaults last for one run, and a duplicate may be looked up in another.
func (r *routedLines) message(i int, to broker.Appender) *record.Record {
	if r.nowMs == 0 {
		r.nowMs = to.NowMs()
	}
	r.x.args.setTimes(r.defaults, to)
	r.current = *r.x.lines.Whole(i)
	return ndjson.Complete(&r.current, r.defaults, r.nowMs, !r.x.args.has(pTime))
}

// partitionOfLines places a batch whose lines have one key. Version 0.2.0 placed it by its idempotency key, so that is
// where a retry finds a first attempt from before an upgrade.
func (x *exchange) partitionOfLines(b *broker.Broker, t *engine.Topic) uint32 {
	key, idem := x.lines.Key, x.args.idem
	if !x.args.has(pIdem) {
		return broker.PartitionOfKey(key, t.Partitions())
	}
	if n := b.PartitionOfWrite(t, idem, idem); t.Partition(n).CountForIdempotencyKey(idem, b.NowMs()) > 0 {
		return n
	}
	return b.PartitionOfWrite(t, key, idem)
}

// scattersKeys reports whether a batch for p has lines whose keys belong elsewhere, without the client asking for p.
func (x *exchange) scattersKeys(l *loop, p *engine.Partition) bool {
	if x.args.hasAny(pPartition, pRoute) || (x.lines.OneKey && !x.args.has(pKey)) {
		return false
	}
	t := l.engine.Topic(x.args.topic)
	for i := range x.lines.Envelopes {
		e := &x.lines.Envelopes[i]
		if t != nil && e.HasKey && broker.PartitionOfKey(e.Key, t.Partitions()) != p.Stream().Partition {
			return true
		}
	}
	return false
}

// checkKeys is for a compacted topic. Each message needs a key. Without partition or route, they must all
// belong in the same partition, because a message replaces only those of its own partition.
func (x *exchange) checkKeys(t *engine.Topic) error {
	a, first := &x.args, uint32(0)
	if x.lines.TextNull {
		return wire.ErrBadNDJSON.With(`in a compacted topic "value":null is ambiguous: ` +
			`add "null":true to delete the key, or send the text as "value":"null"`)
	}
	for i := range max(1, len(x.lines.Envelopes)) {
		key, has := x.keyOf(i)
		switch n := broker.PartitionOfKey(key, t.Partitions()); {
		case !has && x.lines.Envelopes != nil:
			return problem.KeyRequired.With("topic %q is compacted, and message %d has no key", t.Name(), i+1)
		case !has:
			return problem.KeyRequired.With("topic %q is compacted, so a message needs a key", t.Name())
		case i == 0:
			first = n
		case n != first && !a.hasAny(pPartition, pRoute):
			return problem.CompactionConflict.With("a batch goes to one partition, but the keys of messages 1 and %d "+
				"belong in partitions %d and %d: add route=key", i+1, first, n)
		}
	}
	return nil
}

// deletesEverywhere reports whether the tombstones of a produce get record.FlagEverywhere.
func (l *loop) deletesEverywhere(x *exchange) bool {
	t := l.engine.Topic(x.args.topic)
	return t != nil && !x.args.has(pPartition) && l.server.broker.DeletesEverywhere(t)
}

// keyOf is the key of the i-th message of a produce.
func (x *exchange) keyOf(i int) (key []byte, has bool) {
	if all := x.lines.Envelopes; i < len(all) && all[i].HasKey {
		return all[i].Key, true
	}
	return x.args.key, x.args.has(pKey)
}
