package api

import (
	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/keywatch"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// streamRead is what the streams of a partition, a topic and a pattern have in common: how they begin and end, and how
// a chunk is made elsewhere. They differ in their ids, and in how they choose the messages of a chunk.
type streamRead struct {
	page.Source
	stream  *eventStream
	id      func(b []byte) []byte // appends the id that resumes the stream where it is
	keys    *keywatch.Watch       // if it filters by key
	opening string                // what the stream begins with, until it is sent
	since   uint64                // as in page.Page
	left    int                   // messages until the stream ends; -1: it does not
	behind  int                   // bytes sent since it was last at the end

	untilEnd bool              // it ends where its partitions did when it began
	ends     map[uint32]uint64 // by partition, if it has one topic
	pins     exportPins
}

// limitTo takes the limits from x.
func (sr *streamRead) limitTo(x *exchange, source page.Source) {
	*sr = streamRead{Source: source, left: -1, untilEnd: x.args.has(pUntil)}
	if x.args.has(pLimit) {
		sr.left = x.args.streamLimit
	}
}

// span notes where an export ends in a partition, and returns where the stream begins in it.
func (sr *streamRead) span(l *loop, x *exchange, s record.Stream, first, end uint64) uint64 {
	if !sr.untilEnd {
		return first
	}
	if sr.ends == nil {
		sr.ends = map[uint32]uint64{}
	}
	sr.ends[s.Partition] = end
	return sr.pins.add(l.engine, l.engine.Partition(s), first, end, x.namesPosition())
}

// caughtUp notes that the stream has sent all that there is.
func (sr *streamRead) caughtUp() {
	sr.behind = 0
	if sr.untilEnd {
		sr.stream.complete()
	}
}

// prepare takes the limits from x. If the stream does not begin where the client left off, resets say why. A gap that
// lies ahead is announced with the chunk that passes it, because more may come while the stream is open.
func (sr *streamRead) prepare(x *exchange, pg *page.Page, id func([]byte) []byte, resets []problem.Reset) {
	a := &x.args
	sr.limitTo(x, pg.Source)
	sr.id, sr.since = id, pg.Since
	// An id lets a client resume if it is disconnected before its first message. But it would also end a search by
	// time, which needs no id as long as it restarts at the same place, and has no resets yet.
	if sr.Form == page.Events && (sr.since == 0 || a.start == startLatest) {
		sr.opening = string(id(resetEvent(resets)))
	}
}

func (sr *streamRead) begin(s *eventStream) {
	sr.stream = s
	s.write([]byte(sr.opening))
	sr.opening = ""
}

// announce tells an EventSource of the gaps that the next chunk passes. It must come before that, or a client could
// resume beyond a gap that it was never told of. Without an id, it would make the libraries start over.
func (sr *streamRead) announce(gaps []problem.Reset) {
	if sr.stream.sse && len(gaps) > 0 {
		sr.stream.write(sr.id(resetEvent(gaps)))
	}
}

// watchKeys lets a stream that filters by key sleep through other messages. Any message may end a search by time, so
// until then it wants them all.
func (sr *streamRead) watchKeys(l *loop, first record.Stream, group string) {
	keys := keysOf(sr.Filter)
	if keys == nil || sr.untilEnd {
		return
	}
	if sr.since != 0 {
		keys = allKeys
	}
	sr.keys = l.keyWatches.Watch(first, keys, group, sr.stream.notify)
}

// endSearch notes that the stream has come to the time that it was to begin at.
func (sr *streamRead) endSearch() {
	if sr.since != 0 && sr.keys != nil {
		sr.keys.SetKeys(keysOf(sr.Filter))
	}
	sr.since = 0
}

// unread returns what the stream has to read of p, in which it is at an offset. It may go on at first.
func (sr *streamRead) unread(p *engine.Partition, offset uint64) (first, end uint64) {
	if sr.untilEnd {
		return offset, sr.ends[p.Stream().Partition]
	}
	if sr.keys == nil {
		return offset, p.Next()
	}
	return sr.keys.Unread(p.Stream().Partition, offset)
}

// filteredID is the result of filteringSource.skippedTo.
func (sr *streamRead) filteredID() []byte {
	if sr.Filter == nil || sr.since != 0 {
		return nil
	}
	return sr.id(nil)
}

// limit is how many messages the next chunk may have.
func (sr *streamRead) limit(most int) int {
	if sr.left < 0 {
		return most
	}
	return min(sr.left, most)
}

// offload has a chunk rendered off the loop; warm says that it may be in memory. A trip to a worker is dear, and a read
// of the disk may take in more than it needs, so the chunk grows with what the client has shown that it takes.
func (sr *streamRead) offload(r pageRead, warm bool, done func(error)) {
	pg, memory := r.target(), sr.stream.conn.memory.beginChunk()
	pg.Limiter, pg.Bytes = memory, min(max(sr.behind, pg.Bytes), wire.PageBytes)
	memory.chunkBytes, memory.offLoop = pg.Bytes+streamChunkBytes, warm
	job := renderJobOf(r, sr.stream.conn.loop.server.broker)
	job.read = func(reader broker.Reader, block bool) error { return r.read(sr.readerFrom(reader), block) }
	sr.stream.offload(job, done)
}

// readerFrom has an export wait out a short failure of the tier store, because its client would have to begin again.
func (sr *streamRead) readerFrom(r broker.Reader) broker.Reader {
	if !sr.untilEnd {
		return r
	}
	return broker.Patiently(r, func() bool { return true })
}

// sendLarge sends the one message of pg as a chunk that all streams of that style share. Then it calls sent.
func (sr *streamRead) sendLarge(pg *page.Page, style string, fail func(error), sent func(payload int)) {
	if sr.untilEnd { // no other stream should wait as long
		style += " export"
	}
	key := sharedChunkKey{stream: pg.Stream, offset: pg.First, style: style}
	sr.stream.share(key, func(p *sharedChunk, r broker.Reader) error {
		err := pg.Read(sr.readerFrom(r), true)
		if pg.Count > 0 { // or it has gone meanwhile, and the next read finds out why
			p.text, p.payload = pg.Out, pg.Payload
		}
		return err
	}, func(p *sharedChunk) {
		if p.err != nil {
			fail(broker.ReadProblem(p.err))
		} else if len(p.text) > 0 {
			sent(p.payload)
		}
	})
}

// count notes that messages were written, with all that belongs to them.
func (sr *streamRead) count(l *loop, messages, payload int) {
	l.consumed(messages, payload)
	if sr.left > 0 {
		sr.left -= messages
	}
	if sr.left == 0 {
		sr.stream.complete()
	}
}
