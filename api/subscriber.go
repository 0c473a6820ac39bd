package api

import (
	"bytes"
	"errors"
	"fmt"

	"ayder/api/page"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// subscriber streams one partition to one client. When there are new messages, or its connection has drained, it
// takes the next chunk: from a tail that it shares with others, or rendered separately if it is behind them.
type subscriber struct {
	streamRead
	subscription broker.Subscription
	next         uint64      // offset
	feed         *feedStream // nil in any other dialect
}

// feedStream is what ends the stream of a feed.
type feedStream struct {
	token      []byte
	durationMs int64
	timer      broker.Timer
}

// follow starts a stream at pg's position, on the connection's loop. If that is not where the client left off, resets
// say why.
func (l *loop) follow(x *exchange, pg *page.Page, resets []problem.Reset) reply {
	sub := &subscriber{next: pg.First}
	if pg.Dialect == page.Feed {
		sub.feed = &feedStream{token: bytes.Clone(x.args.token), durationMs: x.args.streamMs}
	}
	sub.subscription.Group = string(x.args.group)
	id := func(b []byte) []byte { return sub.AppendEventID(b, sub.next) }
	sub.prepare(x, pg, id, append(resets, l.skipped(pg, pg.First)...))
	sub.next = sub.span(l, x, pg.Stream, pg.First, pg.End)
	connLoop := x.conn.loop
	if connLoop == l {
		return l.beginStream(x, sub.Form == page.Events, sub)
	}
	k := l.detach(x)
	connLoop.net.Post(func() { connLoop.beginStream(k.exchange, sub.Form == page.Events, sub) })
	return reply{later: true}
}

func (sub *subscriber) subscribe(l *loop, s *eventStream) {
	sub.begin(s)
	sub.watchKeys(l, sub.Stream, sub.subscription.Group)
	if sub.keys != nil {
		sub.keys.AddPartition(sub.next)
	} else {
		l.broker.Subscribe(&sub.subscription, sub.Stream, s.notify)
	}
	sub.checkpoint(l) // for a client that began with _first or _last
	if f := sub.feed; f != nil && f.durationMs != streamEndless {
		l.broker.SetTimer(&f.timer, l.net.Now()+f.durationMs*1e6, func(int64) { s.end() })
	}
}

// more implements streamSource.
func (sub *subscriber) more(l *loop, s *eventStream) {
	if sub.stream == nil {
		sub.subscribe(l, s)
	}
	if sub.feed != nil && !isTokenOf(sub.feed.token, l.engine.TopicByID(sub.Stream.Topic)) {
		s.end()
	}
	for s.ready() && sub.left != 0 {
		p := l.engine.Partition(sub.Stream)
		if p == nil {
			sub.fail(l.server.broker.WhyMissing(sub.Stream, sub.next))
			return
		}
		switch end := sub.skipToUnread(l, p); {
		case sub.next >= end:
			sub.caughtUp()
			return
		case sub.next < p.Floor():
			sub.fail(l.server.broker.WhyMissing(sub.Stream, sub.next))
		case sub.behind >= streamBehindMin:
			sub.sendOffLoop(l, sub.newChunk(nil, end), true)
		case !sub.sendTail(l, end):
			sub.sendOwn(l, end)
		}
	}
	if sub.left == 0 {
		s.complete()
	}
}

// skipToUnread passes the messages of other keys, and returns where those end that the stream has to read.
func (sub *subscriber) skipToUnread(l *loop, p *engine.Partition) (end uint64) {
	sub.next, end = sub.unread(p, sub.next)
	sub.pins.move(sub.Stream, sub.next)
	sub.History = sub.History.OrLater(l.server.broker.HistoryOf(p))
	return end
}

// skippedTo implements filteringSource.
func (sub *subscriber) skippedTo(l *loop) []byte {
	if p := l.engine.Partition(sub.Stream); p != nil && sub.stream.ready() {
		sub.skipToUnread(l, p)
	}
	return sub.filteredID()
}

// gone implements streamSource.
func (sub *subscriber) gone(l *loop) {
	sub.keys.Stop()
	sub.pins.release()
	l.broker.Unsubscribe(&sub.subscription)
	if sub.feed != nil {
		l.broker.StopTimer(&sub.feed.timer)
	}
}

// heartbeat implements lineSource. A feed may repeat its cursor at any time.
func (sub *subscriber) heartbeat(l *loop) {
	if sub.Dialect == page.Feed {
		sub.checkpoint(l)
	} else {
		sub.stream.pad()
	}
}

// fail tells the client why the stream is ending. A feed's client would mistake that for an event, so it finds out from
// its next request instead.
func (sub *subscriber) fail(err error) {
	if sub.Dialect == page.Feed {
		sub.stream.end()
	} else {
		sub.stream.fail(err)
	}
}

// newChunk is an empty page at the subscriber's offset.
func (sub *subscriber) newChunk(buf []byte, end uint64) *page.Page {
	pg := &page.Page{
		Source: sub.Source, First: sub.next, End: end, Since: sub.since, Bytes: streamChunkBytes,
		Reached: sub.next, Limit: sub.limit(streamChunkBytes), Restores: sub.stream.conn.loop.server.broker,
	}
	pg.Reset(buf)
	return pg
}

// sendOwn renders a chunk for sub alone, now or later.
func (sub *subscriber) sendOwn(l *loop, end uint64) {
	pg := sub.newChunk(l.body, end)
	memory := sub.stream.conn.memory.beginChunk()
	pg.Limiter = memory
	err := pg.Read(l.broker.Reader(), false)
	l.body = pg.Out
	if errors.Is(err, broker.ErrCold) {
		err = nil
	}
	if err != nil || pg.Next != sub.next || memory.need > 0 {
		sub.send(l, pg, err, sub.stream.write)
	} else {
		sub.sendOffLoop(l, pg, false)
	}
}

func (sub *subscriber) sendOffLoop(l *loop, pg *page.Page, warm bool) {
	r := &partitionRead{Page: pg, memory: &sub.stream.conn.memory}
	sub.offload(r, warm, func(err error) { sub.send(l, pg, err, sub.stream.writePooled) })
}

// send writes a chunk whose read ended with err.
func (sub *subscriber) send(l *loop, pg *page.Page, err error, write func([]byte)) {
	if sub.since != 0 && pg.Since == 0 {
		sub.endSearch()
	}
	switch err = sub.stream.conn.memory.check(pg.Count, err); {
	case err == errNoMemory:
		sub.announceGaps(l, pg)
		sub.next = pg.Next
		if !sub.stream.awaitMemory() {
			sub.sendLarge(sub.newChunk(nil, sub.next+1), fmt.Sprint(sub.Style, sub.Headers), sub.fail,
				func(payload int) { sub.sent(l, sub.next+1, 1, payload) })
		}
	case err != nil:
		sub.fail(err)
	case pg.Next == sub.next:
		sub.fail(l.server.broker.WhyMissing(sub.Stream, sub.next))
	default:
		sub.announceGaps(l, pg)
		write(pg.Out)
		sub.sent(l, pg.Next, pg.Count, pg.Payload)
	}
}

// announceGaps leaves out those that a search by time passes, since the client has not asked for their messages.
func (sub *subscriber) announceGaps(l *loop, pg *page.Page) {
	if pg.Since == 0 && pg.Next > pg.Reached+uint64(pg.Count) {
		sub.next = pg.Reached
		sub.announce(l.skipped(pg, pg.Next))
	}
}

// sent notes that count messages were written, which end before next.
func (sub *subscriber) sent(l *loop, next uint64, count, payload int) {
	sub.behind += payload
	sub.next = next
	sub.checkpoint(l)
	sub.count(l, count, payload)
}

// checkpoint tells a feed's client where it is.
func (sub *subscriber) checkpoint(l *loop) {
	if sub.Dialect == page.Feed {
		l.body = sub.AppendCheckpoint(l.body[:0], sub.next)
		sub.stream.write(l.body)
	}
}

// sendTail updates the shared tail and sends sub its part. It returns false if there was nothing for sub.
func (sub *subscriber) sendTail(l *loop, end uint64) bool {
	if sub.left >= 0 || sub.untilEnd || sub.since != 0 || sub.Headers != nil || sub.Filter != nil {
		return false
	}
	tail := l.tails.of(sub)
	if sub.next < tail.First {
		return false
	}
	if tail.Next < end {
		tail.End, tail.History = end, sub.History
		_ = tail.Read(l.broker.Reader(), false) // what cannot be had here is left to sendOwn
	}
	if sub.next >= tail.Next {
		return false
	}
	var from page.Mark
	if n := sub.next - tail.First; n > 0 {
		from = tail.Ends[n-1]
	}
	if !sub.stream.conn.memory.beginChunk().Fits(len(tail.Out) - from.End) {
		return false
	}
	sub.stream.write(tail.Out[from.End:])
	sub.sent(l, tail.Next, int(tail.Next-sub.next), tail.Payload-from.Payload)
	return true
}

// tails are the newest messages of partitions, rendered once for all subscribers on a loop that want the same style.
// With a thousand subscribers a message costs one rendering and a thousand copies, and a slow subscriber delays no
// other.
type tails struct {
	active map[tailKey]*page.Page
	idle   []*page.Page // for their memory
}

type tailKey struct {
	stream record.Stream
	style  page.Style
}

// Fits implements page.Limiter. A tail lasts a few turns at most, so it needs no memory but for the copies that are
// sent.
func (*tails) Fits(size int) bool { return size <= ownChunkBytesMax }

// of returns the tail for sub. The tail restarts at sub's offset if sub is past it, or at the end of a long one.
func (ts *tails) of(sub *subscriber) *page.Page {
	key := tailKey{sub.Stream, sub.Style}
	old := ts.active[key]
	switch n := len(ts.idle) - 1; {
	case old == nil && n < 0:
		old = new(page.Page)
	case old == nil:
		old, ts.idle = ts.idle[n], ts.idle[:n]
	case sub.next < old.Next, sub.next == old.Next && len(old.Out) < streamChunkBytes/2:
		return old
	}
	tail := sub.newChunk(old.Out, sub.next)
	tail.Ends = old.Ends[:0]
	tail.Marked = true
	tail.Limiter = ts
	ts.active[key] = tail
	return tail
}

// release drops the tails whose subscribers have all been notified.
func (ts *tails) release(b *broker.Loop) {
	if len(ts.active) == 0 {
		return
	}
	for key, tail := range ts.active {
		if b.Notifying(key.stream) {
			continue
		}
		delete(ts.active, key)
		if len(ts.idle) < tailsKept && cap(tail.Out) <= 2*streamChunkBytes {
			ts.idle = append(ts.idle, tail)
		}
	}
}
