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
// chunk at a time, as the client takes them. The loop that owns the streams waits for data and finds the chunk.
type durableSubscriber struct {
	connLoop, owner *loop
	cursor          uint64
	bare            bool // its offsets get no history

	// Of the connection's loop.
	stream  *eventStream
	timer   broker.Timer
	next    engine.StreamOffset // what the client has
	greeted bool                // it has had a control event
	pending durable.PendingText // at next

	// Of the owner.
	wait         durableWait
	subscription broker.Subscription
	waiting      bool // for data, to make the chunk that was asked for
	lookBack     bool // the pending text at the start is not known yet
}

// durableChunk is a data event, if there was data, and a control event.
type durableChunk struct {
	events         []byte // nil: there are none, and will be none
	end            engine.StreamOffset
	pending        durable.PendingText
	err            error
	appends, bytes int
	last           bool
	awaitsMemory   *broker.StreamPage // instead of all that: its next append has no memory
}

// followStream starts the events for x at the position in x.wait.read. It runs on the loop that owns the streams.
func (l *loop) followStream(x *exchange, contentType string) reply {
	sub := &durableSubscriber{
		connLoop: x.conn.loop, owner: l, cursor: durable.NextCursor(x.args.read.Cursor), wait: *x.wait.read.durable,
		bare: x.flags&routedByOlder != 0,
	}
	sub.next, sub.lookBack = sub.wait.at, durable.HasPendingText(contentType) && sub.wait.at.Position > 0
	x.Consistent = true // a node that has ceased to lead would let the stream expire under its reader
	r := reply{contentType: wire.EventsType, header: durable.EventsHeader(contentType)}
	k := l.detach(x)
	l.at(sub.connLoop, func() { sub.connLoop.beginStreamWith(k.exchange, r, sub) })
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

// read makes the next chunk. If the stream is gone the events end, and the client's next request learns why.
func (sub *durableSubscriber) read() {
	w := &sub.wait
	s := w.streams.Peek(w.path)
	if s == nil || s.Deleted || s.ID != w.id {
		sub.send(durableChunk{})
		return
	}
	if sub.lookBack {
		sub.findPendingText(w.streams.PageBefore(w.path, s, w.at.Position, durable.PendingTextBytesMax))
		return
	}
	p, _ := w.streams.Page(w.path, s, w.at) // the offset is this stream's own
	p.Bare = sub.bare
	sub.owner.at(sub.connLoop, func() { sub.make(p) })
}

// findPendingText reads the appends before the client's offset, and then the first chunk. If they are damaged, that
// costs one character at most, which is no reason to withhold the rest.
func (sub *durableSubscriber) findPendingText(before *broker.StreamPage) {
	var pending durable.PendingText
	sub.owner.broker.OffloadAnyway(before.ReadCost(sub.owner.server.broker), func(r broker.Reader) error {
		return before.Read(r, true, func(m *record.Record, cut uint64) bool {
			data, _ := durable.Cut(m.Value, false, cut)
			pending = pending.After(data)
			return true
		})
	}, func(error) {
		sub.owner.at(sub.connLoop, func() { sub.pending = pending })
		sub.lookBack = false
		sub.read()
	})
}

// make renders a chunk on the connection's loop, or off it if the disk is needed.
func (sub *durableSubscriber) make(p *broker.StreamPage) {
	l := sub.connLoop
	memory := sub.stream.conn.memory.beginChunk()
	body := sub.pending.NewBody(l.body, p.Stream.ContentType(), streamChunkBytes)
	p.Fits = func(size int) bool { return memory.Fits(page.Estimate(len(body.Out) + size)) }
	if p.Read(l.broker.Reader(), false, body.Add) == nil {
		sub.take(sub.render(p, body))
		return
	}
	body.Out = bytes.Clone(body.Out)
	var chunk durableChunk
	l.broker.OffloadAnyway(p.ReadCost(l.server.broker), func(r broker.Reader) error {
		err := p.Read(r, true, body.Add)
		if err == nil {
			chunk = sub.render(p, body)
		}
		return err
	}, func(err error) {
		if err != nil {
			l.at(sub.owner, func() { sub.send(sub.failure(p, err)) })
		} else {
			sub.take(chunk)
		}
	})
}

// failure is the chunk for a page that could not be read.
func (sub *durableSubscriber) failure(p *broker.StreamPage, err error) durableChunk {
	if sub.wait.streams.Outdated(sub.wait.path, p) {
		return durableChunk{}
	}
	return durableChunk{err: err}
}

func (sub *durableSubscriber) render(p *broker.StreamPage, body *durable.Body) durableChunk {
	if body.Appends == 0 && sub.stream.conn.memory.need > 0 {
		return durableChunk{awaitsMemory: p}
	}
	const controlBytes = 192 + broker.HistoryBytesMax
	data := body.Finish()
	events, pending := make([]byte, 0, len(data)+controlBytes), sub.pending
	if body.Appends > 0 {
		events, pending = pending.AppendEvent(events, data, p.Stream.ContentType())
	}
	return sub.control(p, durableChunk{events: events, pending: pending, appends: body.Appends, bytes: len(data)})
}

// control ends a chunk where p stands.
func (sub *durableSubscriber) control(p *broker.StreamPage, chunk durableChunk) durableChunk {
	chunk.end, chunk.last = p.End, durable.Ended(p)
	if chunk.last {
		chunk.events = chunk.pending.AppendRest(chunk.events, p.Stream.ContentType())
	}
	chunk.events = durable.AppendControlEvent(chunk.events, p, sub.cursor)
	return chunk
}

// send takes a chunk from the owner to the client.
func (sub *durableSubscriber) send(chunk durableChunk) {
	sub.owner.at(sub.connLoop, func() { sub.take(chunk) })
}

func (sub *durableSubscriber) take(chunk durableChunk) {
	s := sub.stream
	s.busy = false
	if chunk.awaitsMemory == nil || s.over {
		sub.write(chunk)
	} else if !s.awaitMemory() {
		sub.sendLarge(chunk.awaitsMemory)
	}
	s.resume()
}

func (sub *durableSubscriber) write(chunk durableChunk) {
	s := sub.stream
	sub.connLoop.consumed(chunk.appends, chunk.bytes)
	s.write(chunk.events)
	if chunk.err != nil {
		s.fail(chunk.err)
	} else if chunk.events == nil || chunk.last {
		s.end()
	}
	sub.greeted = true
	sub.next = chunk.end
	sub.pending = chunk.pending
}

// sendLarge sends the next append of p as a shared chunk.
func (sub *durableSubscriber) sendLarge(p *broker.StreamPage) {
	after := *p
	contentType := p.Stream.ContentType()
	pending := sub.pending
	after.Skip()
	key := sharedChunkKey{stream: engine.StreamLog, id: p.Stream.ID, offset: p.End.Position}
	sub.stream.share(key, func(shared *sharedChunk, r broker.Reader) error {
		body := pending.NewBody(nil, contentType, 0)
		p.Fits = nil
		err := p.Read(r, true, body.Add)
		data := body.Finish()
		shared.text, shared.pending = pending.AppendEvent(page.Grow(nil, page.Estimate(len(data))), data, contentType)
		shared.payload = len(data)
		return err
	}, func(shared *sharedChunk) {
		if shared.err == nil {
			sub.write(sub.control(&after, durableChunk{pending: shared.pending, appends: 1, bytes: shared.payload}))
			return
		}
		sub.stream.busy = true
		sub.connLoop.at(sub.owner, func() { sub.send(sub.failure(&after, shared.err)) })
	})
}
