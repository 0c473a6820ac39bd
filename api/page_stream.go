package api

import (
	"encoding/binary"
	"errors"
	"slices"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/httpparse"
	"ayder/internal/auth"
	"ayder/internal/record"
)

// pageStream is a response that goes on after its first page (docs/decisions/0042-one-member.md).
//
// Each further page is the answer to the request that the client would have sent next. The server runs that request
// itself, so every check of a read applies to every page. Whatever would refuse it only ends the response, and the
// client's own next request meets the same refusal.
//
// No page is made until the kernel has taken the last one, or while the socket is backed up. So a client
// that has stopped reading holds no more memory than it does without a stream.
//
// It belongs to whichever loop has the request.
type pageStream struct {
	lines        bool  // the pages are JSON; else they are binary, and each has a head
	undelivered  int   // bytes of pages that the socket holds at most
	limit, bytes int   // that the remaining pages may have together
	count, size  int   // that the pages so far have had
	lastsMs      int64 // from the first page on
	began        int64 // when the first page was sent
	until        int64 // when the last one is

	// Where the next page begins: a poll has the first, and the read of a partition the others.
	after   []byte
	stream  record.Stream
	offset  uint64
	history broker.History

	poll    *pollPage      // the last one, whose memory and style the next takes over
	request *streamRequest // nil before the second page
}

// streamRequest is a stream's request, decoded and authenticated. That costs more than a small page does, so it is
// repeated only when the tokens change or the credential ends.
type streamRequest struct {
	tokens *auth.Tokens
	endsMs uint64
	req    httpparse.Request
	vars   [pathVarsMax][]byte
	args   args
	scope  *auth.Scope

	run exchange // of each page
}

// newExchange returns memory for the next run of a request that has waited. s may be nil.
func (s *pageStream) newExchange() *exchange {
	if s == nil || s.request == nil {
		return new(exchange)
	}
	return &s.request.run
}

// streamedRead is a pageRead that a pageStream can continue.
type streamedRead interface {
	// continueIn notes where the page after this one begins. It returns false if the client has to ask for that itself.
	continueIn(s *pageStream) bool
	// awaitNext has x run again for that page, once this one is queued. It is called on the connection's loop.
	awaitNext(l *loop, x *exchange)
}

var errPageUnsent = errors.New("the client has not taken the last page")

// allowStream notes that the response to x may go on for some time after its first page.
func (x *exchange) allowStream(ms int64) {
	a := &x.args
	if x.wait.stream == nil && ms > 0 && x.flags&isHead == 0 {
		x.wait.stream = &pageStream{
			lines: !x.wantsBinary(), limit: max(a.limit, a.streamLimit), bytes: a.maxBytes, lastsMs: ms,
			until: x.wait.since + (a.waitMs+ms)*1e6, // A follower that stops says that all this time has passed.
		}
	}
}

// readRequest is that of the loop. It checks the path's names each time, because a topic may get another owner.
func (s *pageStream) readRequest(l *loop, x *exchange) error {
	r, tokens := s.request, l.server.options.Tokens.Load()
	if r != nil && r.tokens == tokens && auth.TimeLeft(r.endsMs, l.server.broker.Options().Clock) > 0 {
		x.req, x.args = &r.req, r.args
		x.route, x.endsMs = &routes[x.meta.route], r.endsMs
		x.Access, x.Engine = x.route.access, l.engine
		x.SetToken(r.scope, x.route.role)
		l.unescaped = l.unescaped[:0]
		return l.decodePath(x, r.vars[:len(x.route.vars)])
	}
	if err := l.readRequest(x); err != nil {
		return err
	}
	s.request = &streamRequest{tokens: tokens, endsMs: x.endsMs, req: *x.req, args: x.args, scope: x.Scope}
	s.request.req.Fields = slices.Clone(x.req.Fields)
	find(x.req.Path, &s.request.vars)
	l.unescaped = nil // The args keep it.
	return nil
}

// nextRequest makes x the request for the stream's next page.
func (s *pageStream) nextRequest(l *loop, x *exchange) error {
	if err := s.readRequest(l, x); err != nil {
		return err
	}
	a := &x.args
	a.limit, a.streamLimit = min(s.limit, consumeLimitMax), s.limit
	a.maxBytes, a.waitMs = s.bytes, s.lastsMs
	a.after = s.after
	a.start, a.offset = startOffset, s.offset
	a.history, a.sinceMs = s.history, 0
	a.set.remove(pSince)
	return nil
}

// backedUp reports that the socket might not take another page, which would then keep memory from other readers. It
// runs on the connection's loop, and seldom needs a system call.
func (s *pageStream) backedUp(c *conn) bool {
	if s.undelivered >= pagesUndeliveredMax {
		s.undelivered = c.net.Undelivered()
	}
	return s.undelivered >= pagesUndeliveredMax
}

// streamPage runs on the connection's loop. It sends a page as part of a stream and returns true, unless the page is to
// be an ordinary response. So a reader that is idle, or far behind, gets no stream.
func (l *loop) streamPage(x *exchange, r pageRead, page *finishedPage, write func([]byte)) bool {
	s, c := x.wait.stream, x.conn
	at, first := now(), x.flags&midStream == 0
	if c.gone() || page.status != 200 {
		return !first
	}
	if first {
		s.began, s.until = at, min(s.until, at+s.lastsMs*1e6)
	}
	count := r.target().Count
	goesOn := s.spend(count, page.plainBytes, r.target().Saved()) && at < s.until && !x.wait.finished && !l.draining &&
		r.(streamedRead).continueIn(s) && x.Scope.Limit().Take(at, 0) == 0
	if first && !goesOn {
		return false
	}
	c.endIdleWait()
	if first {
		c.beginChunks(&x.meta, reply{contentType: s.contentType()})
	}
	s.write(c, page, at, write)
	l.counters.PagesStreamed.Add(1)
	if goesOn {
		x.flags |= midStream
		x.wait.until = s.until
		r.(streamedRead).awaitNext(l, x)
	} else {
		c.endChunks()
	}
	return true
}

// spend counts a page against the limits, and reports whether another may follow. With compressed batches a stream ends
// at half of them, because a batch that exceeds the rest would be divided and sent plain.
func (s *pageStream) spend(count, size, saved int) bool {
	s.limit, s.count = s.limit-count, s.count+count
	s.bytes, s.size = s.bytes-size-saved, s.size+size+saved
	if saved > 0 {
		return s.limit > s.count && s.bytes > s.size
	}
	return count > 0 && s.limit > 0 && s.bytes > 0
}

// awaitPageSent runs the request for the next page once the last is sent. It waits as a long poll, so that the end of
// its time, a stop and a disconnect end this wait like any other.
func (l *loop) awaitPageSent(x *exchange) {
	s := x.wait.stream
	lp := l.longPolls.add(x, cursor{s.stream, s.offset}, true)
	x.conn.net.AfterSent(func() { l.net.Post(func() { lp.wake(false) }) })
}

func (s *pageStream) contentType() string {
	if s.lines {
		return wire.LinesType
	}
	return wire.PagesType
}

func (s *pageStream) write(c *conn, p *finishedPage, at int64, write func([]byte)) {
	page := p.body
	if s.lines {
		c.writeChunk(nil, append(page, '\n'), write)
	} else {
		var head [wire.PageHeadBytes]byte
		binary.LittleEndian.PutUint32(head[:], uint32(len(page)))
		binary.LittleEndian.PutUint32(head[4:], uint32((at-s.began)/1e6))
		head[7] = byte(p.codec)
		c.writeChunk(head[:], page, write)
	}
	s.undelivered += len(page)
	c.memory.queued(len(page), nil)
}
