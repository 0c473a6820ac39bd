package api

import (
	"bytes"
	"errors"

	"ayder/api/page"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/record"
)

// follower streams one partition to one client. When there are new messages, or its connection has room again, it takes
// the next piece: from a tail that it shares with others, or rendered separately if it is behind them.
type follower struct {
	page.Source
	stream       *eventStream
	subscription broker.Subscription
	next         uint64 // offset
	since        uint64 // as in page.Page
	left         int    // messages until the stream ends; -1: it does not
	reading      bool   // a piece is being made off the loop
	opening      []byte // what the stream begins with, until it is sent

	// Of a feed.
	token      []byte
	durationMs int64
	timer      broker.Timer
}

// follow starts a stream at pg's position, on the connection's loop. If that is not where the client left off, reset
// gives the reason.
func (l *loop) follow(x *exchange, pg *page.Page, reset string) reply {
	f := &follower{
		Source: pg.Source, next: pg.First, since: pg.Since, left: -1,
		token: bytes.Clone(x.args.token), durationMs: x.args.streamMs,
	}
	f.subscription.Group = string(x.args.group)
	if x.args.has(pLimit) {
		f.left = x.args.streamLimit
	}
	if reset != "" {
		f.opening = appendReset(nil, reset)
	}
	// An id lets a client resume if it is disconnected before its first message. But it would also end a search by
	// time, which needs no id as long as it restarts at the same place.
	if f.Form == page.Events && (f.since == 0 || x.args.start == startLatest) {
		f.opening = f.AppendEventID(f.opening, f.next)
	}
	home := x.conn.loop
	if home == l {
		return l.beginStream(x, f.Form == page.Events, f)
	}
	k := l.keep(x)
	home.net.Post(func() { home.beginStream(k.exchange, f.Form == page.Events, f) })
	return reply{later: true}
}

func (f *follower) begin(l *loop, s *eventStream) {
	f.stream = s
	l.broker.Subscribe(&f.subscription, f.Stream, s.notify)
	s.write(f.opening)
	f.opening = nil
	f.checkpoint(l) // for a client that began with _first or _last
	if f.Dialect == page.Feed && f.durationMs != streamEndless {
		l.broker.SetTimer(&f.timer, l.net.Now()+f.durationMs*1e6, func(int64) { s.end() })
	}
}

// more implements streamSource.
func (f *follower) more(l *loop, s *eventStream) {
	if f.stream == nil {
		f.begin(l, s)
	}
	if f.Dialect == page.Feed && !isTokenOf(f.token, l.engine.TopicByID(f.Stream.Topic)) {
		s.end()
	}
	for !f.reading && !s.full() && f.left != 0 {
		p := l.engine.Partition(f.Stream)
		if p == nil || f.next < p.Floor() {
			f.fail(l.server.broker.WhyMissing(f.Stream, f.next))
			return
		}
		if end := p.Next(); f.next >= end || !f.sendShared(l, end) && !f.sendOwn(l, end) {
			return
		}
	}
	if f.left == 0 {
		s.end()
	}
}

// gone implements streamSource.
func (f *follower) gone(l *loop) {
	l.broker.Unsubscribe(&f.subscription)
	l.broker.StopTimer(&f.timer)
}

// heartbeat implements lineSource. A feed may repeat its cursor at any time.
func (f *follower) heartbeat(l *loop) {
	if f.Dialect == page.Feed {
		f.checkpoint(l)
	} else {
		f.stream.pad()
	}
}

// fail tells the client why the stream is ending. A feed's client would mistake that for an event, so it finds out from
// its next request instead.
func (f *follower) fail(err error) {
	if f.Dialect == page.Feed {
		f.stream.end()
	} else {
		f.stream.fail(err)
	}
}

// piece is an empty page at the follower's offset.
func (f *follower) piece(buf []byte, end uint64) *page.Page {
	pg := &page.Page{Source: f.Source, First: f.next, End: end, Since: f.since, Limit: f.left, Bytes: streamPieceBytes}
	if f.left < 0 {
		pg.Limit = streamPieceBytes
	}
	pg.Reset(buf)
	return pg
}

// sendOwn renders a piece for f alone. False: it comes later.
func (f *follower) sendOwn(l *loop, end uint64) bool {
	pg := f.piece(l.body, end)
	err := pg.Read(l.broker.Reader(), false)
	if l.body = pg.Out; errors.Is(err, broker.ErrCold) {
		err = nil
	}
	if err != nil || pg.Next != f.next {
		return f.send(l, pg, err)
	}
	pg.Reset(nil)
	err = l.unread.offload(pg.Bytes, readCold(pg), func(err error) {
		if f.reading = false; !f.stream.over && f.send(l, pg, err) {
			f.more(l, f.stream)
		}
	})
	if f.reading = err == nil; !f.reading {
		f.stream.retryLater()
	}
	return false
}

// send writes a piece whose read ended with err. It returns false if the stream has ended or there was no room.
func (f *follower) send(l *loop, pg *page.Page, err error) bool {
	switch {
	case err != nil:
		f.fail(problem.Damaged.With("%v", err))
	case pg.Next == f.next:
		f.fail(l.server.broker.WhyMissing(f.Stream, f.next))
	case !l.unread.mayKeep(len(pg.Out)):
		f.stream.retryLater()
	default:
		l.consumed(pg.Count, pg.Payload)
		f.stream.write(pg.Out)
		if f.next, f.since = pg.Next, pg.Since; f.left > 0 {
			f.left -= pg.Count
		}
		f.checkpoint(l)
		return true
	}
	return false
}

// checkpoint tells a feed's client where it is.
func (f *follower) checkpoint(l *loop) {
	if f.Dialect == page.Feed {
		l.body = f.AppendCheckpoint(l.body[:0], f.next)
		f.stream.write(l.body)
	}
}

// sendShared updates the shared tail and sends f its part. It returns false if there was nothing for f.
func (f *follower) sendShared(l *loop, end uint64) bool {
	if f.left >= 0 || f.since != 0 || f.Headers != nil || f.Filter != nil {
		return false
	}
	tail := l.tails.of(f)
	if f.next < tail.First {
		return false
	}
	if tail.Next < end {
		tail.End = end
		_ = tail.Read(l.broker.Reader(), false) // what cannot be had here is left to sendOwn
	}
	if f.next >= tail.Next || !l.unread.mayKeep(len(tail.Out)) {
		return false
	}
	var from page.Mark
	if n := f.next - tail.First; n > 0 {
		from = tail.Ends[n-1]
	}
	l.consumed(int(tail.Next-f.next), tail.Payload-from.Payload)
	f.stream.write(tail.Out[from.End:])
	f.next = tail.Next
	f.checkpoint(l)
	return true
}

// tails are the newest messages of partitions, rendered once for all followers on a loop that want the same style. With
// a thousand followers a message costs one rendering and a thousand copies, and a slow follower delays no other.
type tails struct {
	active map[tailKey]*page.Page
	idle   []*page.Page // for their memory
}

type tailKey struct {
	stream record.Stream
	style  page.Style
}

// of returns the tail for f. The tail restarts at f's offset if f is past it, or at the end of a long one.
func (ts *tails) of(f *follower) *page.Page {
	key := tailKey{f.Stream, f.Style}
	old := ts.active[key]
	switch n := len(ts.idle) - 1; {
	case old == nil && n < 0:
		old = new(page.Page)
	case old == nil:
		old, ts.idle = ts.idle[n], ts.idle[:n]
	case f.next < old.Next, f.next == old.Next && len(old.Out) < streamPieceBytes/2:
		return old
	}
	tail := f.piece(old.Out, f.next)
	tail.Ends, tail.Marked = old.Ends[:0], true
	ts.active[key] = tail
	return tail
}

// release drops the tails whose followers have all been notified.
func (ts *tails) release(b *broker.Loop) {
	if len(ts.active) == 0 {
		return
	}
	for key, tail := range ts.active {
		if b.Notifying(key.stream) {
			continue
		}
		if delete(ts.active, key); len(ts.idle) < tailsKept && cap(tail.Out) <= 2*streamPieceBytes {
			ts.idle = append(ts.idle, tail)
		}
	}
}
