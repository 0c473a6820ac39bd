package api

import (
	"bytes"
	"time"

	"ayder/api/durable"
	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
)

// eventsLast is how long one event stream lasts. The client then reconnects, as the protocol requires, so its ticket is
// checked again.
const eventsLast = time.Minute

// durableSubscriber sends a durable stream to one client as server-sent events. The connection's loop asks for one
// piece at a time, whenever the client has room. The loop that owns the streams waits for data and finds the piece.
type durableSubscriber struct {
	home, owner *loop
	cursor      uint64

	// Of the connection's loop.
	stream  *eventStream
	timer   broker.Timer
	next    engine.StreamOffset // what the client has
	greeted bool                // it has had a control event
	seam    durable.Seam        // at next

	// Of the owner.
	wait         durableWait
	subscription broker.Subscription
	waiting      bool // for data, to make the piece that was asked for
	lookBack     bool // the seam at the start is not known yet
}

// streamPiece is a data event, if there was data, and a control event.
type streamPiece struct {
	events         []byte // nil: there are none, and will be none
	end            engine.StreamOffset
	seam           durable.Seam
	err            error
	appends, bytes int
	last           bool
	lacking        *broker.StreamPage // instead of all that: its next append has no room
}

// followStream starts the events for x at the position in x.waited. It runs on the loop that owns the streams.
func (l *loop) followStream(x *exchange, contentType string) reply {
	sub := &durableSubscriber{
		home: x.conn.loop, owner: l, cursor: durable.NextCursor(x.args.read.Cursor), wait: *x.waited.durable,
	}
	sub.next, sub.lookBack = sub.wait.at, durable.HasSeams(contentType) && sub.wait.at.Position > 0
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
	if !s.ready() {
		return
	}
	s.busy = true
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
	w := &sub.wait
	s := w.streams.Peek(w.path)
	if s == nil || s.Deleted || s.ID != w.id {
		sub.send(streamPiece{})
		return
	}
	if sub.lookBack {
		sub.findSeam(w.streams.PageBefore(s, w.at.Position, durable.SeamBytesMax))
		return
	}
	p, _ := w.streams.Page(s, w.at) // the offset is this stream's own
	sub.owner.at(sub.home, func() { sub.make(p) })
}

// findSeam reads the appends before the client's offset, and then the first piece. If they are damaged, that costs one
// character at most, which is no reason to withhold the rest.
func (sub *durableSubscriber) findSeam(before *broker.StreamPage) {
	var seam durable.Seam
	sub.owner.broker.OffloadAnyway(func(r broker.Reader) error {
		return before.Read(r, true, func(m *record.Record, cut uint64) bool {
			data, _ := durable.Cut(m.Value, false, cut)
			seam = seam.After(data)
			return true
		})
	}, func(error) {
		sub.owner.at(sub.home, func() { sub.seam = seam })
		sub.lookBack = false
		sub.read()
	})
}

// make renders a piece on the connection's loop, or off it if the disk is needed.
func (sub *durableSubscriber) make(p *broker.StreamPage) {
	l := sub.home
	room, body := sub.stream.conn.room.beginPiece(), sub.seam.NewBody(l.body, p.Stream.ContentType(), streamPieceBytes)
	p.Fits = func(size int) bool { return room.Fits(page.Estimate(len(body.Out) + size)) }
	if p.Read(l.broker.Reader(), false, body.Add) == nil {
		sub.take(sub.render(p, body))
		return
	}
	body.Out = bytes.Clone(body.Out)
	var piece streamPiece
	l.broker.OffloadAnyway(func(r broker.Reader) error {
		err := p.Read(r, true, body.Add)
		if err == nil {
			piece = sub.render(p, body)
		}
		return err
	}, func(err error) {
		if err != nil {
			l.at(sub.owner, func() { sub.send(sub.failure(p, err)) })
		} else {
			sub.take(piece)
		}
	})
}

// failure is the piece for a page that could not be read.
func (sub *durableSubscriber) failure(p *broker.StreamPage, err error) streamPiece {
	if sub.wait.streams.Outdated(sub.wait.path, p) {
		return streamPiece{}
	}
	return streamPiece{err: err}
}

func (sub *durableSubscriber) render(p *broker.StreamPage, body *durable.Body) streamPiece {
	if body.Appends == 0 && sub.stream.conn.room.need > 0 {
		return streamPiece{lacking: p}
	}
	const controlBytes = 192
	data := body.Finish()
	events, seam := make([]byte, 0, len(data)+controlBytes), sub.seam
	if body.Appends > 0 {
		events, seam = seam.AppendEvent(events, data, p.Stream.ContentType())
	}
	return sub.control(p, streamPiece{events: events, seam: seam, appends: body.Appends, bytes: len(data)})
}

// control ends a piece where p stands.
func (sub *durableSubscriber) control(p *broker.StreamPage, piece streamPiece) streamPiece {
	piece.end, piece.last = p.End, durable.Ended(p)
	if piece.last {
		piece.events = piece.seam.AppendRest(piece.events, p.Stream.ContentType())
	}
	piece.events = durable.AppendControlEvent(piece.events, p, sub.cursor)
	return piece
}

// send takes a piece from the owner to the client.
func (sub *durableSubscriber) send(piece streamPiece) {
	sub.owner.at(sub.home, func() { sub.take(piece) })
}

func (sub *durableSubscriber) take(piece streamPiece) {
	s := sub.stream
	s.busy = false
	if piece.lacking == nil || s.over {
		sub.write(piece)
	} else if !s.awaitRoom() {
		sub.sendLarge(piece.lacking)
	}
	s.resume()
}

func (sub *durableSubscriber) write(piece streamPiece) {
	s := sub.stream
	sub.home.consumed(piece.appends, piece.bytes)
	s.write(piece.events)
	if piece.err != nil {
		s.fail(piece.err)
	} else if piece.events == nil || piece.last {
		s.end()
	}
	sub.greeted, sub.next, sub.seam = true, piece.end, piece.seam
}

// sendLarge sends the next append of p as a shared piece.
func (sub *durableSubscriber) sendLarge(p *broker.StreamPage) {
	after, contentType, seam := *p, p.Stream.ContentType(), sub.seam
	after.Skip()
	key := pieceKey{stream: engine.StreamLog, id: p.Stream.ID, offset: p.End.Position}
	sub.stream.share(key, func(shared *piece, r broker.Reader) error {
		body := seam.NewBody(nil, contentType, 0)
		p.Fits = nil
		err := p.Read(r, true, body.Add)
		data := body.Finish()
		shared.text, shared.seam = seam.AppendEvent(page.Grow(nil, page.Estimate(len(data))), data, contentType)
		shared.payload = len(data)
		return err
	}, func(shared *piece) {
		if shared.err == nil {
			sub.write(sub.control(&after, streamPiece{seam: shared.seam, appends: 1, bytes: shared.payload}))
			return
		}
		sub.stream.busy = true
		sub.home.at(sub.owner, func() { sub.send(sub.failure(&after, shared.err)) })
	})
}
