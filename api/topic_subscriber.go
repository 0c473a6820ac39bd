package api

import (
	"cmp"
	"fmt"

	"ayder/api/page"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// topicSubscriber streams all partitions of a topic to one client. Each chunk is a page.Merge of the partitions that
// have news, so quiet ones are not looked at. Between chunks it holds only positions.
type topicSubscriber struct {
	streamRead
	group   string
	cursor  page.TopicCursor // a worker may read it while the stream is busy
	watches []*partitionWatch
	due     []uint32 // partitions that may have messages, in the order of their turns
}

type partitionWatch struct {
	broker.Subscription
	due bool
}

// followTopic starts a stream at m's positions.
func (l *loop) followTopic(x *exchange, m *merge, pg *page.Page) reply {
	sub := &topicSubscriber{group: string(x.args.group), cursor: m.cursor()}
	id := func(b []byte) []byte { return sub.cursor.AppendEventID(b) }
	sub.prepare(x, pg, id, append(m.resets, m.skipped(l, func(i int) uint64 { return m.positions[i].end })...))
	return l.beginStream(x, sub.Form == page.Events, sub)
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

// render makes a chunk and sends it: at once if it is in memory and the client keeps up, or else off the loop.
func (sub *topicSubscriber) render(l *loop, parts []page.Part) {
	s, warm := sub.stream, sub.behind >= streamBehindMin
	mp := &topicRead{buffers: l.server.broker.Buffers()}
	mp.Merge = page.Merge{Parts: parts, From: sub.cursor, Page: page.Page{
		Source: sub.Source, Since: sub.since, Limit: sub.limit(consumeLimitMax), Bytes: streamChunkBytes,
		Limiter: s.conn.memory.beginChunk(), Out: l.body,
	}}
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
