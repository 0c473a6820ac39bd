package api

import (
	"bytes"
	"cmp"

	"ayder/api/durable"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/httpparse"
)

// durableWait is the position of a reader of a durable stream.
type durableWait struct {
	streams *broker.Streams
	path    []byte
	id      uint64 // of the stream
	at      engine.StreamOffset
	renewal broker.Timer
}

// ready reports whether there is anything to send to the reader. It must run on the loop that owns the streams.
func (w *durableWait) ready() bool {
	s := w.streams.Peek(w.path)
	return s == nil || s.ID != w.id || s.Deleted || s.Closed || s.Length > w.at.Position
}

// keepAlive renews a stream with a sliding expiry until leave is called. Both run on that loop, too.
func (w *durableWait) keepAlive(l *broker.Loop) {
	const renewalsPerTTL, pauseMsMax = 10, 3_600_000
	if s := w.streams.Peek(w.path); s != nil && s.TTLMs > 0 {
		l.SetTimer(&w.renewal, now()+int64(min(s.TTLMs/renewalsPerTTL, pauseMsMax))*1e6, func(int64) {
			w.streams.Renew(w.path)
			w.keepAlive(l)
		})
	}
}

func (w *durableWait) leave(l *broker.Loop) {
	l.StopTimer(&w.renewal)
	w.streams.Renew(w.path)
}

// parseDurableQuery replaces parseQuery for the protocol's calls.
func (l *loop) parseDurableQuery(x *exchange) (err error) {
	if x.req.Method == httpparse.GET {
		if x.args.read, err = durable.ParseQuery(x.req.Query); x.args.read.Live == durable.LongPoll {
			x.args.waitMs = l.server.options.StreamPollNs / 1e6
		}
	}
	return err
}

// readStream serves GET and HEAD.
func readStream(l *loop, x *exchange) (reply, error) {
	streams, err := l.broker.Streams(&x.Request)
	if err != nil {
		return reply{}, err
	}
	s, err := streams.Open(x.args.stream, x.flags&isHead == 0)
	if err != nil {
		return reply{}, err
	}
	q, waited := &x.args.read, x.wait.read.durable
	from := q.Offset.StreamOffset
	switch {
	case x.flags&isHead != 0:
		tail := streams.Tail(x.args.stream, s)
		tail.History = x.given(tail.History)
		return reply{status: 200, contentType: s.ContentType(), header: durable.Described(s, tail)}, nil
	case waited != nil && waited.id != s.ID:
		return reply{}, problem.UnknownStream.With("the stream was deleted")
	case waited != nil:
		from = waited.at
	case q.Now:
		from = s.Tail()
	}
	if err := streams.CheckHistory(x.args.stream, s, q.Offset); err != nil {
		return reply{}, err
	}
	p, err := streams.Page(x.args.stream, s, from)
	if err != nil {
		return reply{}, err
	}
	p.Bare = x.flags&routedByOlder != 0
	if q.Live == durable.Events || (p.AtTail() && !s.Closed && l.longPolls.mayWait(x)) {
		x.wait.read.durable = &durableWait{streams: streams, path: bytes.Clone(x.args.stream), id: s.ID, at: p.End}
		if q.Live == durable.Events {
			return l.followStream(x, s.ContentType()), nil
		}
		x.wait.read.durable.keepAlive(l.broker)
		return l.longPolls.begin(x, cursor{stream: l.engine.StreamFeed(x.args.stream)}), nil
	}
	path, query := bytes.Clone(x.args.stream), *q
	failed := func(k detachedRequest, err error) { // on this loop, where a wait for memory must also renew the stream
		if streams.Outdated(path, p) {
			l.rerun(k)
		} else {
			l.refuseDetached(k, err)
		}
	}
	return l.onConnLoop(x, func(connLoop *loop, x *exchange) (reply, error) {
		return connLoop.makeStreamPage(x, p, &query, func(k detachedRequest, err error) {
			connLoop.at(l, func() { failed(k, err) })
		})
	})
}

// makeStreamPage reads a page on the loop if it is small and in memory, as it is for readers that keep up.
func (l *loop) makeStreamPage(
	x *exchange, p *broker.StreamPage, q *durable.Query, failed func(detachedRequest, error),
) (reply, error) {
	memory, body := x.conn.memory.begin(l), &durable.Body{Out: l.body}
	p.Fits = func(size int) bool { return memory.Fits(len(body.Out) + size) }
	start := *p
	read := func(r broker.Reader, block bool) error {
		*p, *body = start, *durable.NewBody(body.Out, p.Stream.ContentType(), wire.PageBytes)
		return p.Read(r, block, body.Add)
	}
	err := read(l.broker.Reader(), false)
	l.body, err = body.Out, memory.check(body.Appends, err)
	switch err {
	case nil:
		return l.streamPageReply(p, q, x.req.IfNoneMatch, body.Finish(), body.Appends), nil
	case errNoMemory:
		failed(l.detach(x), err)
		return reply{later: true}, nil
	}
	k, known := l.detach(x), bytes.Clone(x.req.IfNoneMatch)
	text := renderJob{&body.Out, wire.PageBytes, start.ReadCost(l.server.broker), read}
	return reply{later: true}, memory.offload(l, text, func(err error) {
		if err = cmp.Or(err, memory.check(body.Appends, nil)); err != nil {
			failed(k, err)
		} else {
			l.finishRendered(k, l.streamPageReply(p, q, known, body.Finish(), body.Appends))
		}
	})
}

func (l *loop) streamPageReply(p *broker.StreamPage, q *durable.Query, known, body []byte, appends int) reply {
	r := reply{contentType: p.Stream.ContentType(), exact: true}
	if r.status, r.header = durable.Read(p, q, known); r.status == 200 {
		r.body = body
		l.consumed(appends, len(body))
	}
	return r
}
