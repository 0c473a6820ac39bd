package api

import (
	"fmt"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// topicSubscriber streams all partitions of a topic to one client. Each chunk is a page.Merge of the partitions that
// have news, so quiet ones are not looked at. Between chunks it holds only positions.
type topicSubscriber struct {
	page.Source
	stream  *eventStream
	group   string
	cursor  page.TopicCursor // a worker may read it while the stream is busy
	watches []*partitionWatch
	due     []uint32        // partitions that may have messages, in the order of their turns
	resets  []problem.Reset // why the stream does not begin where the client left off

	// As in subscriber.
	since        uint64
	left, behind int
	fromEnd      bool
}

type partitionWatch struct {
	broker.Subscription
	due bool
}

// followTopic starts a stream at m's positions.
func (l *loop) followTopic(x *exchange, m *merge, pg *page.Page) reply {
	sub := &topicSubscriber{
		Source: pg.Source, group: string(x.args.group), cursor: m.cursor(),

		since: pg.Since, left: -1, fromEnd: x.args.start == startLatest,
	}
	sub.resets = append(m.resets, m.skipped(l, func(i int) uint64 { return m.positions[i].end })...)
	if x.args.has(pLimit) {
		sub.left = x.args.streamLimit
	}
	return l.beginStream(x, sub.Form == page.Events, sub)
}

// begin sends the first id, under the same condition as follow.
func (sub *topicSubscriber) begin(s *eventStream) {
	sub.stream = s
	if s.sse && (sub.since == 0 || sub.fromEnd) {
		s.write(sub.cursor.AppendEventID(resetEvent(sub.resets)))
	}
	sub.resets = nil
}

// more implements streamSource.
func (sub *topicSubscriber) more(l *loop, s *eventStream) {
	if sub.stream == nil {
		sub.begin(s)
	}
	for s.ready() {
		switch t := l.engine.TopicByID(sub.cursor.Topic); {
		case t == nil:
			s.fail(problem.UnknownTopic.With("the topic was deleted"))
		case len(sub.watches) < int(t.Partitions()):
			sub.watchNext(l, t)
		case len(sub.due) == 0:
			sub.behind = 0
			return
		default:
			if parts, err := sub.takeDue(l, t); err != nil {
				s.fail(err)
			} else if len(parts) > 0 {
				sub.render(l, parts)
			}
		}
	}
}

// gone implements streamSource.
func (sub *topicSubscriber) gone(l *loop) {
	for _, w := range sub.watches {
		l.broker.Unsubscribe(&w.Subscription)
	}
}

// heartbeat implements lineSource.
func (sub *topicSubscriber) heartbeat(*loop) { sub.stream.pad() }

// skippedTo implements filteringSource.
func (sub *topicSubscriber) skippedTo() []byte {
	if sub.Filter == nil || sub.since != 0 {
		return nil
	}
	return sub.cursor.AppendEventID(nil)
}

// watchNext subscribes to one more partition.
func (sub *topicSubscriber) watchNext(l *loop, t *engine.Topic) {
	n, w := uint32(len(sub.watches)), new(partitionWatch)
	sub.watches = append(sub.watches, w)
	if n == 0 {
		w.Group = sub.group
	}
	if len(sub.cursor.Offsets) < len(sub.watches) { // the topic has grown
		sub.cursor.Offsets = append(sub.cursor.Offsets, 0)
	}
	l.broker.Subscribe(&w.Subscription, t.Partition(n).Stream(), func() {
		sub.markDue(n)
		sub.stream.notify()
	})
	sub.markDue(n)
}

func (sub *topicSubscriber) markDue(n uint32) {
	if w := sub.watches[n]; !w.due {
		w.due, sub.due = true, append(sub.due, n)
	}
}

// takeDue returns the partitions for the next chunk. A search by time takes them all, because the first id ends it.
func (sub *topicSubscriber) takeDue(l *loop, t *engine.Topic) (parts []page.Part, err error) {
	for len(sub.due) > 0 && (len(parts) < streamPartsMax || sub.since != 0) {
		n := sub.due[0]
		sub.due, sub.watches[n].due = sub.due[1:], false
		p, first := t.Partition(n), sub.cursor.Offsets[n]
		if first < p.Floor() {
			return nil, l.server.broker.WhyMissing(p.Stream(), first)
		}
		if first = l.engine.SkipGaps(p.Stream(), first); first < p.Next() {
			parts = append(parts, page.Part{Stream: p.Stream(), First: first, End: p.Next()})
		}
		sub.cursor.Offsets[n] = first
		sub.cursor.History = sub.cursor.History.OrLater(l.server.broker.HistoryOf(p))
	}
	return parts, nil
}

// render makes a chunk and sends it: at once if it is in memory and the client keeps up, or else like
// subscriber.sendOffLoop.
func (sub *topicSubscriber) render(l *loop, parts []page.Part) {
	s, warm := sub.stream, sub.behind >= streamBehindMin
	memory := s.conn.memory.beginChunk()
	mp := &page.Merge{Parts: parts, From: sub.cursor, Page: page.Page{
		Source: sub.Source, Since: sub.since, Limit: consumeLimitMax, Bytes: streamChunkBytes,
		Limiter: memory, Out: l.body,
	}}
	pg := &mp.Page
	if sub.left > 0 {
		pg.Limit = min(pg.Limit, sub.left)
	}
	read := func(r broker.Reader, block bool) error { return mp.Read(l.server.broker.Buffers(), r, block) }
	if !warm {
		err := read(l.broker.Reader(), false)
		l.body = pg.Out
		if err == nil {
			sub.send(l, mp, nil, s.write)
			return
		}
	}
	pg.Bytes = min(max(sub.behind, pg.Bytes), wire.PageBytes)
	memory.chunkBytes, memory.offLoop = pg.Bytes+streamChunkBytes, warm
	s.offload(renderJob{&pg.Out, pg.Bytes, read}, func(err error) { sub.send(l, mp, err, s.writePooled) })
}

// send writes a chunk whose read ended with err.
func (sub *topicSubscriber) send(l *loop, mp *page.Merge, err error, write func([]byte)) {
	s, pg := sub.stream, &mp.Page
	if err = s.conn.memory.check(pg.Count, err); mp.Lost != nil && (err == nil || err == errNoMemory) {
		err = l.server.broker.WhyMissing(mp.Lost.Stream, mp.Lost.First)
	}
	if err != nil && err != errNoMemory {
		s.fail(err)
		return
	}
	var gaps []problem.Reset
	for _, p := range mp.Parts {
		if pg.Since != 0 {
			gaps = l.server.broker.AppendSkipped(gaps, p.Stream, p.Found, 0, p.End)
		}
		sub.cursor.Offsets[p.Stream.Partition] = p.Next
		sub.markDue(p.Stream.Partition)
		if pg.Count > 0 || p.Next < p.End {
			sub.since = 0
		}
	}
	s.announceGaps(gaps)
	if err == nil {
		sub.behind += len(pg.Out)
		write(pg.Out)
		sub.sent(l, pg.Count, pg.Payload)
	} else if !s.awaitMemory() {
		sub.sendLarge(l, mp.Unfit)
	}
}

// sendLarge sends the next message of part as a shared chunk. Only the id that follows it is this client's own.
func (sub *topicSubscriber) sendLarge(l *loop, part *page.Part) {
	s, pg := sub.stream, &page.Page{First: part.Next, End: part.Next + 1, Limit: 1}
	pg.Stream = part.Stream
	pg.Form = page.Lines
	pg.Base64 = sub.Base64
	pg.Reset(nil)
	if s.sse {
		pg.Out = append(pg.Out, "data: "...)
	}
	key := sharedChunkKey{stream: pg.Stream, offset: pg.First, style: fmt.Sprint("topic", sub.Style)}
	s.share(key, func(p *sharedChunk, r broker.Reader) error {
		err := pg.Read(r, true)
		if pg.Count > 0 { // or it has gone meanwhile, and the next read finds out why
			p.text, p.payload = pg.Out, pg.Payload
		}
		return err
	}, func(p *sharedChunk) {
		if p.err != nil {
			s.fail(problem.Damaged.With("%v", p.err))
		} else if len(p.text) > 0 {
			sub.cursor.Offsets[key.stream.Partition]++
			if s.sse {
				s.write(sub.cursor.AppendEventID(nil))
			}
			sub.sent(l, 1, p.payload)
		}
	})
}

func (sub *topicSubscriber) sent(l *loop, count, payload int) {
	l.consumed(count, payload)
	if sub.left > 0 {
		sub.left -= count
	}
	if sub.left == 0 {
		sub.stream.end()
	}
}
