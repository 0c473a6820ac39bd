package api

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"ayder/api/internal/cloudevent"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// eventWriter is the splitBatch of the CloudEvents that a loop is storing. The next request reuses its memory.
type eventWriter struct {
	loop   *loop
	reader *cloudevent.Reader
	key    []byte        // the idempotency key of the event being appended
	record record.Record // and its message

	x      *exchange
	events []cloudevent.Event
}

func (w *eventWriter) store(x *exchange, call *cloudCall) (reply, error) {
	w.x, w.events = x, call.events
	defer func() {
		w.x = nil
		w.events = nil
		w.record = record.Record{}
	}()
	s := splitter{loop: w.loop, x: x, batch: w, count: len(call.events), kind: ackProduce}
	if call.batch {
		s.kind = ackNDJSON
	}
	return s.store()
}

func (w *eventWriter) detach(x *exchange, body []byte) splitBatch {
	call := x.cloud
	if call == nil { // the events are in the loop's reader, which has found nothing wrong with them
		call, _ = readBody(new(cloudevent.Reader), cloudMode([]byte(cloudBatchType)), body)
	}
	return &eventWriter{x: x, events: call.events}
}

// dedupes reports whether x has events or lines, of which those that are already stored are to be skipped.
func (x *exchange) dedupes() bool {
	return x.dedupesLines() ||
		(x.route.params.has(pDedupe) && !x.args.has(pIdem) && (!x.args.has(pDedupe) || x.args.dedupe))
}

// place decides where each event goes.
//
// With partition= or key=, all events go to that partition. Otherwise each is routed by its partitionkey, or by its
// source and id. Source and id are also its idempotency key, which only that partition knows, so an event is stored
// once however the sender rebatches a retry. With dedupe=0 or an idempotency_key, events without a key stay together.
func (w *eventWriter) place(t *engine.Topic) ([]uint32, error) {
	x := w.x
	a := &w.x.args
	events := w.events
	keyless := slices.IndexFunc(events, func(e cloudevent.Event) bool { return !e.HasKey })
	if t.Compacted() && !a.has(pKey) && keyless >= 0 {
		return nil, problem.KeyRequired.With(
			"topic %q is compacted, and event %d has no partitionkey", t.Name(), keyless)
	}
	switch {
	case x.dedupes() && !a.has(pPartition):
		partitions := make([]uint32, len(events))
		for i := range events {
			partitions[i] = w.partitionOf(a, t, &events[i])
		}
		return partitions, nil
	case a.hasAny(pPartition, pKey):
		n := w.loop.choosePartition(x, t)
		_, err := broker.PartitionOf(t, n)
		return slices.Repeat([]uint32{n}, len(events)), err
	}
	keyOf := func(i int) ([]byte, bool) { return events[i].Key, events[i].HasKey }
	return x.placeByKey(w.loop, t, len(events), keyOf), nil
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

func (w *eventWriter) size() (size int) {
	for i := range w.events {
		e := &w.events[i]
		size += record.RecordHeaderBytes + len(e.Headers) + len(e.Value) + len(e.Key) + len(w.x.args.key)
		if w.x.dedupes() {
			size += eventKeyMore + len(e.Source) + len(e.ID)
		}
	}
	return size
}

// eventKeyMore is the size of an event's idempotency key in the log, apart from its source and id. It includes a count
// (engine/produce.go).
const eventKeyMore = len("ce\x00\x00") + 4

// appendEventKey appends the idempotency key derived from an event's source and id.
func appendEventKey(b []byte, e *cloudevent.Event) []byte {
	from := len(b)
	b = append(append(b, "ce\x00"...), e.Source...)
	b = append(append(b, 0), e.ID...)
	if len(b)-from <= wire.IdemBytesMax {
		return b
	}
	sum := sha256.Sum256(b[from:])
	return hex.AppendEncode(append(b[:from], "ce\x00#"...), sum[:])
}

func (w *eventWriter) message(i int, to broker.Appender) *record.Record {
	x := w.x
	e := &w.events[i]
	m := &w.record
	*m = record.Record{Headers: e.Headers, Value: e.Value, HasKey: e.HasKey, Key: e.Key}
	if x.args.has(pKey) {
		m.HasKey, m.Key = true, x.args.key
	}
	m.TimeMs = e.TimeMs
	if !e.HasTime {
		x.args.stamp(m, to)
	}
	if x.dedupes() {
		w.key = appendEventKey(w.key[:0], e)
		m.HasIdem, m.Idem = true, w.key
	}
	return m
}
