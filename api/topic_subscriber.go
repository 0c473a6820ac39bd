package api

import (
	"cmp"
	"fmt"
	"slices"

	"ayder/api/page"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// topicSubscriber streams all partitions of a topic to one client. Each chunk is a page.Merge of the partitions that
// have news, so quiet ones are not looked at. Between chunks it holds only positions.
type topicSubscriber struct {
	streamRead
	group         string
	cursor        page.TopicCursor       // a worker may read it while the stream is busy
	subscriptions []*broker.Subscription // unless it watches keys
	due           []uint32               // partitions that may have messages, in the order of their turns
	isDue         []bool                 // for each partition that it follows
	owesSynced    bool                   // the client wants to know when it first has all messages
}

var syncedEvent = []byte("event: synced\ndata: {}\n\n")

// followTopic starts a stream at m's positions.
func (l *loop) followTopic(x *exchange, m *merge, pg *page.Page) reply {
	sub := &topicSubscriber{group: string(x.args.group), cursor: m.cursor(), owesSynced: x.args.synced}
	id := func(b []byte) []byte { return sub.cursor.AppendEventID(b) }
	sub.prepare(x, pg, id, append(m.resets, m.skipped(l, func(i int) uint64 { return m.positions[i].first })...))
	for i, p := range m.positions {
		sub.cursor.Offsets[i] = sub.span(l, x, p.stream, p.first, p.end)
	}
	return l.beginStream(x, sub.Form == page.Events, sub)
}

// more implements streamSource.
func (sub *topicSubscriber) more(l *loop, s *eventStream) {
	if sub.stream == nil {
		sub.begin(s)
		sub.watchKeys(l, record.Stream{Topic: sub.cursor.Topic}, sub.group)
	}
	for s.ready() {
		switch t := l.engine.TopicByID(sub.cursor.Topic); {
		case t == nil:
			s.fail(problem.UnknownTopic.With("the topic was deleted"))
		case len(sub.isDue) < int(t.Partitions()):
			sub.watchNext(l, t)
		case !sub.findDue(l, t):
			if sub.owesSynced {
				sub.owesSynced = false
				s.write(syncedEvent)
			}
			sub.caughtUp()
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
	sub.keys.Stop()
	sub.pins.release()
	for _, subscription := range sub.subscriptions {
		l.broker.Unsubscribe(subscription)
	}
}

// skippedTo implements filteringSource.
func (sub *topicSubscriber) skippedTo(l *loop) []byte {
	if t := l.engine.TopicByID(sub.cursor.Topic); t != nil && sub.stream.ready() {
		sub.findDue(l, t)
	}
	return sub.filteredID()
}

// heartbeat implements lineSource.
func (sub *topicSubscriber) heartbeat(*loop) { sub.stream.pad() }

// watchNext follows one more partition.
func (sub *topicSubscriber) watchNext(l *loop, t *engine.Topic) {
	n := uint32(len(sub.isDue))
	sub.isDue = append(sub.isDue, false)
	if len(sub.cursor.Offsets) < len(sub.isDue) { // the topic has grown
		sub.cursor.Offsets = append(sub.cursor.Offsets, 0)
	}
	if sub.keys != nil {
		sub.keys.AddPartition(sub.cursor.Offsets[n])
		return
	}
	subscription := new(broker.Subscription)
	if n == 0 {
		subscription.Group = sub.group
	}
	sub.subscriptions = append(sub.subscriptions, subscription)
	l.broker.Subscribe(subscription, t.Partition(n).Stream(), func() {
		sub.markDue(n)
		sub.stream.notify()
	})
	sub.markDue(n)
}

func (sub *topicSubscriber) markDue(n uint32) {
	if !sub.isDue[n] {
		sub.isDue[n], sub.due = true, append(sub.due, n)
	}
}

// markDueAgain lets a partition keep its turn while it is at evicted messages that are fetched. If more than
// streamPartsMax took turns with a chunk each, the cache would have to hold a row group of them all. In an export
// no partition is in a hurry, so it also keeps its turn while they are on their way.
func (sub *topicSubscriber) markDueAgain(b *broker.Broker, p *page.Part) {
	n := p.Stream.Partition
	if b.IsEvicted(p.Stream, p.Next, p.End) && (sub.untilEnd || b.FetchedEnd(p.Stream, p.Next, p.Next+1) > p.Next) {
		sub.due = slices.DeleteFunc(sub.due, func(due uint32) bool { return due == n })
		sub.isDue[n], sub.due = true, slices.Insert(sub.due, 0, n)
	}
	sub.markDue(n)
}

// findDue reports whether a partition is due. A stream that watches keys first passes the messages of other keys, in
// all partitions, since each id names them all.
func (sub *topicSubscriber) findDue(l *loop, t *engine.Topic) bool {
	for n := uint32(0); sub.keys != nil && int(n) < len(sub.isDue); n++ {
		first, end := sub.keys.Unread(n, sub.cursor.Offsets[n])
		if first > sub.cursor.Offsets[n] {
			sub.moveTo(l, t.Partition(n), first)
		}
		if first < end {
			sub.markDue(n)
		}
	}
	return len(sub.due) > 0
}

// moveTo sets the cursor's offset in p, with a history that covers what the caller has seen of p.
func (sub *topicSubscriber) moveTo(l *loop, p *engine.Partition, offset uint64) {
	sub.cursor.Offsets[p.Stream().Partition] = offset
	sub.pins.move(p.Stream(), offset)
	sub.cursor.History = sub.cursor.History.OrLater(l.server.broker.HistoryOf(p))
}

// takeDue returns the partitions for the next chunk. A search by time takes them all, because the first id ends it.
// So does a compacted topic, where a partition that waited for its turn might bring a key's older message.
func (sub *topicSubscriber) takeDue(l *loop, t *engine.Topic) (parts []page.Part, err error) {
	most := streamPartsMax
	if t.Compacted() {
		most = engine.TopicPartitionsMax
	} else if t.Partitions() > streamPartsMax && l.engine.Manifest(t.ID()).HasEvicted() {
		most = evictedPartsMax
	}
	for len(sub.due) > 0 && (len(parts) < most || sub.since != 0) {
		n := sub.due[0]
		sub.due, sub.isDue[n] = sub.due[1:], false
		p := t.Partition(n)
		first, end := sub.unread(p, sub.cursor.Offsets[n])
		if first < min(end, p.Floor()) {
			return nil, l.server.broker.WhyMissing(p.Stream(), first)
		}
		if first < end {
			parts = append(parts, page.Part{Stream: p.Stream(), First: first, End: end})
		}
		sub.moveTo(l, p, first)
	}
	return parts, nil
}

// render makes a chunk and sends it: at once if it is in memory and the client keeps up, or else off the loop.
func (sub *topicSubscriber) render(l *loop, parts []page.Part) {
	s, warm := sub.stream, sub.behind >= streamBehindMin
	mp := new(topicRead)
	mp.Merge = page.Merge{Parts: parts, From: sub.cursor, Broker: l.server.broker, Page: page.Page{
		Source: sub.Source, Since: sub.since, Limit: sub.limit(consumeLimitMax), Bytes: streamChunkBytes,
		Limiter: s.conn.memory.beginChunk(), Out: l.body,
	}}
	mp.AsStored = l.engine.Compacted(record.Stream{Topic: sub.cursor.Topic})
	if !warm {
		err := mp.read(l.broker.Reader(), false)
		l.body = mp.Page.Out
		if err == nil {
			sub.send(l, mp, nil, s.write)
			return
		}
	}
	sub.offload(mp, warm, func(err error) { sub.send(l, mp, err, s.writePooled) })
}

// send writes a chunk whose read ended with err.
func (sub *topicSubscriber) send(l *loop, mp *topicRead, err error, write func([]byte)) {
	s, pg := sub.stream, &mp.Page
	if err = s.conn.memory.check(pg.Count, err); err == nil || err == errNoMemory {
		err = cmp.Or(mp.whyMissing(l.server.broker), err)
	}
	if err != nil && err != errNoMemory {
		s.fail(err)
		return
	}
	var gaps []problem.Reset
	for _, p := range mp.Parts {
		gaps = l.server.broker.AppendSkipped(gaps, p.Stream, p.Found, 0, p.Next)
		sub.cursor.Offsets[p.Stream.Partition] = p.Found
	}
	sub.announce(gaps)
	for _, p := range mp.Parts {
		sub.cursor.Offsets[p.Stream.Partition] = p.Next
		sub.markDueAgain(l.server.broker, &p)
		if p.Found < p.End {
			sub.endSearch()
		}
	}
	if err == nil {
		sub.behind += len(pg.Out)
		write(pg.Out)
		sub.count(l, pg.Count, pg.Payload)
	} else if !s.awaitMemory() {
		sub.sendNextOf(l, mp.Unfit)
	}
}

// sendNextOf sends a part's next message as a shared chunk. Only the id that follows it is this client's own.
func (sub *topicSubscriber) sendNextOf(l *loop, part *page.Part) {
	s, pg := sub.stream, &page.Page{First: part.Next, End: part.Next + 1, Limit: 1}
	pg.Stream = part.Stream
	pg.Form = page.Lines
	pg.Base64 = sub.Base64
	pg.Reset(nil)
	if s.sse {
		pg.Out = append(pg.Out, "data: "...)
	}
	sub.sendLarge(pg, fmt.Sprint("topic", sub.Style), s.fail, func(payload int) {
		sub.cursor.Offsets[pg.Stream.Partition]++
		if s.sse {
			s.write(sub.id(nil))
		}
		sub.count(l, 1, payload)
	})
}
