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

// streamFollower sends a durable stream to one client as server-sent events. The connection's loop asks for one piece
// at a time, whenever the client has room. The loop that owns the streams waits for data and renders the piece.
type streamFollower struct {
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
	f := &streamFollower{
		home: x.conn.loop, owner: l, cursor: durable.NextCursor(x.args.read.Cursor), wait: *x.waited.durable,
	}
	f.next = f.wait.at
	x.Consistent = true // a node that has ceased to lead would let the stream expire under its reader
	r := reply{contentType: wire.EventsType, header: durable.EventsHeader(contentType)}
	k := l.keep(x)
	l.at(f.home, func() { f.home.beginStreamWith(k.exchange, r, f) })
	return reply{later: true}
}

// more implements streamSource.
func (f *streamFollower) more(l *loop, s *eventStream) {
	if f.stream == nil {
		f.stream = s
		l.broker.SetTimer(&f.timer, l.net.Now()+int64(eventsLast), func(int64) { s.end() })
		l.at(f.owner, func() {
			f.wait.streams.Subscribe(&f.subscription, f.wait.path, f.notify)
			f.wait.keepAlive(f.owner.broker)
		})
	}
	if f.asked || s.full() {
		return
	}
	f.asked = true
	from, greeted := f.next, f.greeted
	l.at(f.owner, func() {
		f.wait.at = from
		if f.waiting = greeted && !f.wait.ready(); !f.waiting {
			f.read()
		}
	})
}

// gone implements streamSource.
func (f *streamFollower) gone(l *loop) {
	l.broker.StopTimer(&f.timer)
	l.at(f.owner, func() {
		f.wait.leave(f.owner.broker)
		f.owner.broker.Unsubscribe(&f.subscription)
	})
}

func (f *streamFollower) notify() {
	if f.waiting && f.wait.ready() {
		f.waiting = false
		f.read()
	}
}

// read makes the next piece. If the stream is gone the events end, and the client's next request learns why.
func (f *streamFollower) read() {
	l, w := f.owner, &f.wait
	s := w.streams.Peek(w.path)
	if s == nil || s.Deleted || s.ID != w.id {
		f.send(streamPiece{})
		return
	}
	p, _ := w.streams.Page(s, w.at) // the offset is this stream's own
	body := durable.NewBody(l.body, s.ContentType(), streamPieceBytes)
	if p.Read(l.broker.Reader(), false, body.Add) == nil {
		f.send(f.render(p, body))
		return
	}
	body.Detach()
	var piece streamPiece
	read := func(r broker.Reader) error {
		err := p.Read(r, true, body.Add)
		if err == nil {
			piece = f.render(p, body)
		}
		return err
	}
	done := func(err error) {
		if !w.streams.Outdated(w.path, p) {
			piece.err = err
		}
		f.send(piece)
	}
	if l.unread.offload(streamPieceBytes, read, done) != nil {
		l.at(f.home, f.retry)
	}
}

func (f *streamFollower) render(p *broker.StreamPage, body *durable.Body) streamPiece {
	const controlBytes = 192
	data := body.Finish()
	piece := streamPiece{
		events: make([]byte, 0, len(data)+controlBytes), end: p.End, appends: body.Appends, bytes: len(data),
		last: durable.Ended(p),
	}
	if body.Appends > 0 {
		piece.events = durable.AppendDataEvent(piece.events, data, p.Stream.ContentType())
	}
	piece.events = durable.AppendControlEvent(piece.events, p, f.cursor)
	return piece
}

// send takes a piece from the owner to the client.
func (f *streamFollower) send(piece streamPiece) {
	f.owner.at(f.home, func() {
		l, s := f.home, f.stream
		if !l.unread.mayKeep(len(piece.events)) {
			f.retry()
			return
		}
		l.consumed(piece.appends, piece.bytes)
		if s.write(piece.events); piece.err != nil {
			s.fail(piece.err)
		} else if piece.events == nil || piece.last {
			s.end()
		}
		f.asked, f.greeted, f.next = false, true, piece.end
		f.more(l, s)
	})
}

// retry tries again after a delay, when there was no room to build or buffer a piece.
func (f *streamFollower) retry() {
	if f.asked = false; !f.stream.over {
		f.stream.retryLater()
	}
}
