package api

import (
	"time"

	"ayder/api/durable"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
)

// eventsLast is how long one event stream lasts. The client then reconnects, as the protocol requires, so its ticket is
// checked again.
const eventsLast = time.Minute

// durableSubscriber sends a durable stream to one client as server-sent events. The connection's loop asks for one
// piece at a time, whenever the client has room. The loop that owns the streams waits for data and renders the piece.
type durableSubscriber struct {
	home, owner *loop
	cursor      uint64

	// Of the connection's loop.
	stream  *eventStream
	timer   broker.Timer
	next    engine.StreamOffset // what the client has
	asked   bool
	greeted bool // it has had a control event

	// Of the owner.
	wait         durableWait
	subscription broker.Subscription
	waiting      bool // for data, to make the piece that was asked for
}

// streamPiece is a data event, if there was data, and a control event.
type streamPiece struct {
	events         []byte // nil: there are none, and will be none
	end            engine.StreamOffset
	err            error
	appends, bytes int
	last           bool
}

// followStream starts the events for x at the position in x.waited. It runs on the loop that owns the streams.
func (l *loop) followStream(x *exchange, contentType string) reply {
	sub := &durableSubscriber{
		home: x.conn.loop, owner: l, cursor: durable.NextCursor(x.args.read.Cursor), wait: *x.waited.durable,
	}
	sub.next = sub.wait.at
	x.Consistent = true // a node that has ceased to lead would let the stream expire under its reader
	r := reply{contentType: wire.EventsType, header: durable.EventsHeader(contentType)}
	k := l.keep(x)
	l.at(sub.home, func() { sub.home.beginStreamWith(k.exchange, r, sub) })
	return reply{later: true}
}

// more implements streamSource.
func (sub *durableSubscriber) more(l *loop, s *eventStream) {
	if sub.stream == nil {
		sub.stream = s
		l.broker.SetTimer(&sub.timer, l.net.Now()+int64(eventsLast), func(int64) { s.end() })
		l.at(sub.owner, func() {
			sub.wait.streams.Subscribe(&sub.subscription, sub.wait.path, sub.notify)
			sub.wait.keepAlive(sub.owner.broker)
		})
	}
	if sub.asked || s.full() {
		return
	}
	sub.asked = true
	from, greeted := sub.next, sub.greeted
	l.at(sub.owner, func() {
		sub.wait.at = from
		if sub.waiting = greeted && !sub.wait.ready(); !sub.waiting {
			sub.read()
		}
	})
}

// gone implements streamSource.
func (sub *durableSubscriber) gone(l *loop) {
	l.broker.StopTimer(&sub.timer)
	l.at(sub.owner, func() {
		sub.wait.leave(sub.owner.broker)
		sub.owner.broker.Unsubscribe(&sub.subscription)
	})
}

func (sub *durableSubscriber) notify() {
	if sub.waiting && sub.wait.ready() {
		sub.waiting = false
		sub.read()
	}
}

// read makes the next piece. If the stream is gone the events end, and the client's next request learns why.
func (sub *durableSubscriber) read() {
	l, w := sub.owner, &sub.wait
	s := w.streams.Peek(w.path)
	if s == nil || s.Deleted || s.ID != w.id {
		sub.send(streamPiece{})
		return
	}
	p, _ := w.streams.Page(s, w.at) // the offset is this stream's own
	body := durable.NewBody(l.body, s.ContentType(), streamPieceBytes)
	if p.Read(l.broker.Reader(), false, body.Add) == nil {
		sub.send(sub.render(p, body))
		return
	}
	body.Detach()
	var piece streamPiece
	read := func(r broker.Reader) error {
		err := p.Read(r, true, body.Add)
		if err == nil {
			piece = sub.render(p, body)
		}
		return err
	}
	done := func(err error) {
		if !w.streams.Outdated(w.path, p) {
			piece.err = err
		}
		sub.send(piece)
	}
	if l.unread.offload(streamPieceBytes, read, done) != nil {
		l.at(sub.home, sub.retry)
	}
}

func (sub *durableSubscriber) render(p *broker.StreamPage, body *durable.Body) streamPiece {
	const controlBytes = 192
	data := body.Finish()
	piece := streamPiece{
		events: make([]byte, 0, len(data)+controlBytes), end: p.End, appends: body.Appends, bytes: len(data),
		last: durable.Ended(p),
	}
	if body.Appends > 0 {
		piece.events = durable.AppendDataEvent(piece.events, data, p.Stream.ContentType())
	}
	piece.events = durable.AppendControlEvent(piece.events, p, sub.cursor)
	return piece
}

// send takes a piece from the owner to the client.
func (sub *durableSubscriber) send(piece streamPiece) {
	sub.owner.at(sub.home, func() {
		l, s := sub.home, sub.stream
		if !l.unread.mayKeep(len(piece.events)) {
			sub.retry()
			return
		}
		l.consumed(piece.appends, piece.bytes)
		if s.write(piece.events); piece.err != nil {
			s.fail(piece.err)
		} else if piece.events == nil || piece.last {
			s.end()
		}
		sub.asked, sub.greeted, sub.next = false, true, piece.end
		sub.more(l, s)
	})
}

// retry tries again after a delay, when there was no room to build or buffer a piece.
func (sub *durableSubscriber) retry() {
	if sub.asked = false; !sub.stream.over {
		sub.stream.retryLater()
	}
}
