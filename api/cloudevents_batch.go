package api

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/cloudevent"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// eventWriter stores the CloudEvents of a loop's requests. The next request reuses its memory.
type eventWriter struct {
	loop   *loop
	reader *cloudevent.Reader
	key    []byte // the idempotency key of the event being appended
}

// eventOffsets records where a request's events are stored, and where the remaining ones will go.
type eventOffsets struct {
	topic      uint32         // its number: another one of that name is not meant
	partitions []uint32       // of each event
	offsets    []uint64       // of each event, or unplaced
	left       int            // how many are not appended yet
	known      int            // how many were there before
	outcome    broker.Outcome // of those that are appended
}

// unplaced is the offset of an event that is not appended yet.
const unplaced = 1<<64 - 1

// store appends this loop's remaining events in one batch. Once that is durable, the request moves to the next
// loop. If it fails in between, some events are stored, and resending it stores the rest.
func (w *eventWriter) store(x *exchange, call *cloudCall) (_ reply, err error) {
	l := w.loop
	t, at := l.engine.Topic(x.args.topic), x.stored
	switch {
	case at != nil && (t == nil || t.ID() != at.topic):
		return reply{}, problem.UnknownTopic.With("the topic was deleted before all events were written")
	case at != nil:
	case t == nil:
		return reply{}, l.autoCreate(x, x.eventBytes(call.events, l.server.broker.Options().DefaultPartitions))
	default:
		if at, err = w.place(x, t, call.events); err != nil {
			return reply{}, err
		}
	}
	partitions, events := at.share(t, l.index)
	if len(partitions) == 0 {
		return reply{}, l.broker.Route(&x.Request, at.nextStream())
	}
	to, err := w.reserve(x, call, t, partitions)
	if err != nil {
		return reply{}, err
	}
	if x.stored != nil { // the client's time is for all of it
		x.args.timeoutMs = max(0, x.args.timeoutMs-(x.started-x.complete)/1e6)
	}
	x.stored = at
	known, flags, a := at.known, x.flags, ack{kind: ackProduce, stored: at}
	got := w.append(x, call, to, partitions, events)
	if at.left > 0 {
		x.flags |= inParts
		a.rest = l.keep(x)
	}
	switch {
	case call.batch && (at.apart() || at.known > 0 && x.args.dedupes()):
		a.kind = ackEvents
	case call.batch:
		a.kind = ackNDJSON
	}
	found := at.known - known // the next loop may go on with at as soon as this one has answered
	r, err := l.appended(x, partitions[0], to, got, &a)
	if err != nil { // all were there before, and are looked up again
		x.flags = flags
		at.forget(slices.Concat(events...))
	} else if a.kind == ackEvents {
		l.counters.Duplicates.Add(uint64(found))
	}
	return r, err
}

// reserve asks for enough room for all events, including those of other loops, so a request that cannot fit is
// refused before anything is stored.
func (w *eventWriter) reserve(
	x *exchange, call *cloudCall, t *engine.Topic, partitions []*engine.Partition,
) (to broker.Appender, err error) {
	for _, p := range partitions {
		if err := w.loop.routeWrite(x, p); err != nil {
			return to, err
		}
	}
	if x.stored == nil && (x.args.dedupes() || x.args.has(pIdem)) {
		if err := w.loop.server.broker.MayGrow(); err != nil {
			return to, err
		}
	}
	return w.loop.broker.Reserve(len(call.events), x.eventBytes(call.events, t.Partitions()), partitions...)
}

// nextStream is the partition of the first event that is left.
func (at *eventOffsets) nextStream() record.Stream {
	return record.Stream{Topic: at.topic, Partition: at.partitions[slices.Index(at.offsets, unplaced)]}
}

// share returns one loop's remaining work: its partitions, in order, and the event indexes for each.
func (at *eventOffsets) share(t *engine.Topic, loop int) (partitions []*engine.Partition, events [][]int) {
	var left []int
	for i, offset := range at.offsets {
		if offset == unplaced && t.Partition(at.partitions[i]).Shard() == loop {
			left = append(left, i)
		}
	}
	slices.SortFunc(left, func(i, j int) int { return cmp.Or(cmp.Compare(at.partitions[i], at.partitions[j]), i-j) })
	for len(left) > 0 {
		p, n := at.partitions[left[0]], 1
		for n < len(left) && at.partitions[left[n]] == p {
			n++
		}
		partitions, events, left = append(partitions, t.Partition(p)), append(events, left[:n]), left[n:]
	}
	return partitions, events
}

// dedupes reports whether events that are already stored are to be skipped.
func (a *args) dedupes() bool { return !a.has(pIdem) && (!a.has(pDedupe) || a.dedupe) }

// place decides where each event goes.
//
// With partition= or key=, all events go to that partition. Otherwise each is routed by its partitionkey, or by its
// source and id. Source and id are also its idempotency key, which only that partition knows, so an event is stored
// once however the sender rebatches a retry. With dedupe=0 or an idempotency_key, events without a key stay together.
func (w *eventWriter) place(x *exchange, t *engine.Topic, events []cloudevent.Event) (*eventOffsets, error) {
	a, n := &x.args, t.Partitions()
	keyless := slices.IndexFunc(events, func(e cloudevent.Event) bool { return !e.HasKey })
	if t.Compacted() && !a.has(pKey) && keyless >= 0 {
		return nil, problem.KeyRequired.With(
			"topic %q is compacted, and event %d has no partitionkey", t.Name(), keyless)
	}
	led := !a.has(pPartition | pKey)
	together := uint32(0) // where those go that nothing of their own leads
	if first := slices.IndexFunc(events, func(e cloudevent.Event) bool { return e.HasKey }); led && first >= 0 {
		if a.has(pIdem) && t.Grown() {
			n = w.loop.server.broker.SizeAtFirstTry(t, partitionKeys(events, events[first].Key), a.idem)
		}
		together = broker.PartitionOfKey(events[first].Key, n)
	} else if !led || !a.dedupes() {
		together = w.loop.choosePartition(x, t)
		if _, err := broker.PartitionOf(t, together); err != nil {
			return nil, err
		}
	}
	at := &eventOffsets{
		topic: t.ID(), left: len(events), outcome: alreadyDurable,
		partitions: make([]uint32, len(events)), offsets: make([]uint64, len(events)),
	}
	for i := range events {
		e := &events[i]
		at.offsets[i], at.partitions[i] = unplaced, together
		switch {
		case a.dedupes() && !a.has(pPartition):
			at.partitions[i] = w.partitionOf(a, t, e)
		case led && e.HasKey:
			at.partitions[i] = broker.PartitionOfKey(e.Key, n)
		}
	}
	return at, nil
}

// partitionOf places an event whose source and id are its idempotency key.
func (w *eventWriter) partitionOf(a *args, t *engine.Topic, e *cloudevent.Event) uint32 {
	w.key = appendEventKey(w.key[:0], e)
	key := w.key
	if a.has(pKey) {
		key = a.key
	} else if e.HasKey {
		key = e.Key
	}
	return w.loop.server.broker.PartitionOfWrite(t, key, w.key)
}

// partitionKeys lists the keys of events, with fallback for those that have none.
func partitionKeys(events []cloudevent.Event, fallback []byte) [][]byte {
	keys := make([][]byte, len(events))
	for i := range events {
		if keys[i] = fallback; events[i].HasKey {
			keys[i] = events[i].Key
		}
	}
	return keys
}

// apart reports whether the events are in several partitions.
func (at *eventOffsets) apart() bool {
	return slices.ContainsFunc(at.partitions, func(n uint32) bool { return n != at.partitions[0] })
}

// eventBytes is the most space that the events take in a batch, if their topic has the given number of partitions.
func (x *exchange) eventBytes(events []cloudevent.Event, partitions uint32) int {
	a := &x.args
	size := min(len(events), int(partitions)) * (2*record.SectionHeaderBytes + len(a.idem))
	for i := range events {
		e := &events[i]
		size += record.RecordHeaderBytes + len(e.Headers) + len(e.Value) + len(e.Key) + len(a.key)
		if a.dedupes() {
			size += eventKeyMore + len(e.Source) + len(e.ID)
		}
	}
	return max(size, len(x.body)) + len(x.head)
}

// eventKeyMore is the size of an event's idempotency key in the log, apart from its source and id. It includes a count
// (engine/produce.go).
const eventKeyMore = len("ce\x00\x00") + 4

// appendEventKey appends the idempotency key derived from an event's source and id.
func appendEventKey(b []byte, e *cloudevent.Event) []byte {
	from := len(b)
	b = append(append(b, "ce\x00"...), e.Source...)
	b = append(append(b, 0), e.ID...)
	if len(b)-from <= idemBytesMax {
		return b
	}
	sum := sha256.Sum256(b[from:])
	return hex.AppendEncode(append(b[:from], "ce\x00#"...), sum[:])
}

// append appends the events of this loop, and notes where they are.
func (w *eventWriter) append(
	x *exchange, call *cloudCall, to broker.Appender, partitions []*engine.Partition, events [][]int,
) engine.Append {
	all := engine.Append{Duplicate: true}
	note := func(events []int, got engine.Append, err error) {
		if err != nil { // and others of the request are appended already
			panic("bug: events that were checked cannot be appended: " + err.Error())
		}
		for n, i := range events {
			x.stored.put(i, got.Offset+uint64(n), got.Duplicate)
		}
		all.Duplicate, all.Pending = all.Duplicate && got.Duplicate, cmp.Or(got.Pending, all.Pending)
		all.Count += got.Count
	}
	for i, p := range partitions {
		mine := events[i]
		message := func(n int) *record.Record { return w.loop.eventRecord(x, to, &call.events[mine[n]]) }
		if p.Rocket() || !x.args.dedupes() {
			got, err := to.AppendAll(p, len(mine), x.args.idem, engine.ProduceOptions{}, message)
			note(mine, got, err)
			continue
		}
		for n := range mine {
			m := message(n)
			w.key = appendEventKey(w.key[:0], &call.events[mine[n]])
			m.HasIdem, m.Idem = true, w.key
			got, err := to.Append(p, m, engine.ProduceOptions{})
			note(mine[n:n+1], got, err)
		}
	}
	if all.Offset = x.stored.offsets[0]; call.batch && all.Pending != nil {
		all.Pending = w.loop.broker.LastBatch() // the first tries may be in several
	}
	return all
}

// eventRecord is an event as a message; it is valid until the next call.
func (s *scratch) eventRecord(x *exchange, to broker.Appender, e *cloudevent.Event) *record.Record {
	m := &s.message
	*m = record.Record{Headers: e.Headers, Value: e.Value, HasKey: e.HasKey, Key: e.Key}
	if x.args.has(pKey) {
		m.HasKey, m.Key = true, x.args.key
	}
	if m.TimeMs = e.TimeMs; !e.HasTime {
		m.TimeMs = x.args.eventTime(to)
	}
	return m
}

// put notes where an event is.
func (at *eventOffsets) put(event int, offset uint64, known bool) {
	at.offsets[event] = offset
	at.left--
	if known {
		at.known++
	}
}

// forget undoes put for events that were known.
func (at *eventOffsets) forget(events []int) {
	for _, i := range events {
		at.offsets[i] = unplaced
	}
	at.left, at.known = at.left+len(events), at.known-len(events)
}

// allPlaced adds the outcome of one loop's events. If none are left it returns true, and a and o cover them all;
// otherwise the request continues on the next loop.
func (a *ack) allPlaced(o *broker.Outcome) bool {
	at, all := a.stored, &a.stored.outcome
	all.Index, all.Rocket = max(all.Index, o.Index), o.Rocket
	all.Durable, all.Synced = all.Durable && o.Durable, all.Synced && o.Synced
	if all.Acked == 0 || o.Acked > 0 && o.Acked < all.Acked {
		all.Acked = o.Acked
	}
	if at.left > 0 {
		x, there := a.rest, a.loop.server.loops[a.loop.engine.ShardOf(at.nextStream())]
		there.net.Post(func() { there.rerun(x) })
		return false
	}
	*o, a.duplicate = *all, at.known == len(at.offsets)
	a.partition, a.offset, a.count = at.partitions[0], at.offsets[0], uint32(len(at.offsets))
	return true
}

// appendTo renders where each event is.
func (at *eventOffsets) appendTo(b []byte) []byte {
	if at.known > 0 {
		b = jsonscan.AppendUintMember(b, "duplicates", uint64(at.known))
	}
	b = appendNumbers(append(b, `,"offsets":`...), at.offsets)
	if at.apart() {
		b = appendNumbers(append(b, `,"partitions":`...), at.partitions)
	}
	return b
}

func appendNumbers[T uint32 | uint64](b []byte, all []T) []byte {
	b = append(b, '[')
	for i, n := range all {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(b, uint64(n), 10)
	}
	return append(b, ']')
}
