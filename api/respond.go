package api

import (
	"strconv"
	"time"

	"ayder/api/durable"
	"ayder/api/wire"
	"ayder/internal/slow"
	"ayder/internal/timing"
)

// reply is a handler's result: a response, or the promise of a later one.
type reply struct {
	status      int
	contentType string // empty: application/json
	header      string // further lines, each with CRLF
	body        []byte // may alias the loop's scratch
	batch       uint64 // for Ayder-Batch-Id; 0: all that this node has applied; unknownBatch: none
	owned       bool   // body is not scratch, and nobody changes it again
	exact       bool   // the body gets no ending
	endless     bool   // the head of a stream (eventstream.go)
	tentative   bool   // it says that the write is not durable, which any node may say
	later       bool   // an ack, another goroutine or another loop will respond
	unrendered  bool   // the forwardedRequest has its ack, which the connection's loop renders
}

// ending follows the body. JSON ends with a newline, so that the shell prompt starts on a new line.
func (r *reply) ending() string {
	json := r.contentType == "" || r.contentType == cloudBatchType ||
		(r.status >= 400 && r.contentType == wire.RegistryType)
	if n := len(r.body); json && !r.exact && n > 0 && r.body[n-1] != '\n' {
		return "\n"
	}
	return ""
}

// responder renders a loop's responses, records their timings and sends them.
type responder struct {
	loop     *loop
	recorder *timing.Recorder
	date     []byte // "Date: …\r\n"
	dateAt   int64
	sending  slow.Request // see awaitingSend
}

// finish sends a response, or takes it to the loop that owns the connection.
// durable is when its batch became durable, 0 if it waited for none.
func (w *responder) finish(c *conn, m *meta, durable int64, r *reply) {
	if m.audit != nil && !r.endless {
		w.loop.endAudit(m.audit, nil)
	}
	if m.forwarded != nil {
		m.forwarded.answer(w.loop, m, durable, r)
		return
	}
	// The broker completes writes in their order, so whatever else is pending then came later.
	w.send(c, m, durable, r, c.loop == w.loop && m.appended != 0)
}

// send is finish for a request that was not forwarded. inOrder says that no earlier response is pending.
func (w *responder) send(c *conn, m *meta, durable int64, r *reply, inOrder bool) {
	closes, size := m.flags&wantsClose != 0, m.sentBytes(r)
	if r.owned && len(r.body) >= lendBytesMin && m.flags&isHead == 0 { // a copy takes a millisecond per megabyte
		parts := [][]byte{w.renderHead(nil, m, durable, r), r.body, []byte(r.ending())}
		t := rendered{*m, durable, size}
		w.loop.at(c.loop, func() { c.deliver(t, inOrder, nil, parts...) })
		return
	}
	if c.loop == w.loop {
		if c.gone() {
			w.clientLeft(m, durable)
			c.pending--
			return
		}
		if c.pending > 1 && !inOrder { // Earlier responses are pending, so keep it until they are out.
			c.heldResponse = w.render(c.heldResponse, m, durable, r)
			c.holdResponse(closes)
			w.unsent(w.awaitingSend(m, durable, size))
			return
		}
		c.endIdleWait()
		c.net.SetBuffer(w.render(c.net.Reserve(headBytesTypical+len(r.body)), m, durable, r))
		c.memory.queued(len(r.body), w.awaitingSend(m, durable, size))
		c.answered(closes)
		return
	}
	out := w.render(make([]byte, 0, headBytesTypical+len(r.body)), m, durable, r)
	t := rendered{*m, durable, size}
	c.loop.net.Post(func() { c.deliver(t, false, nil, out) })
}

// finishError is finish for an error.
func (w *responder) finishError(c *conn, m *meta, err error) {
	l := w.loop
	if m.flags&midStream != 0 { // The client's next request is told.
		l.at(c.loop, c.endChunks)
		return
	}
	e := wire.From(err)
	l.endAudit(m.audit, e)
	if turnsAway(err, e) {
		l.warn(c, m, e)
	}
	w.noteRefusal(c, m, err, e.Code, e.Message)
	if m.flags&likeC != 0 {
		e = errorLikeC(e, m)
	}
	if m.flags&inParts != 0 && routes[m.route].params.has(pRoute) {
		e = e.Partly("Some lines may have been stored; resending the batch creates no duplicates " +
			"if it has an idempotency_key")
	} else if m.flags&inParts != 0 {
		e = e.Partly("Some events may have been stored; resending the batch creates no duplicates, " +
			"except with dedupe=0 or in a rocket topic")
	}
	if e.Number == 0 && int(m.route) != routeOther && routes[m.route].is(registry) {
		e = e.Numbered(e.Status*100 + 1)
	}
	l.body = e.AppendJSON(l.body[:0])
	r := reply{status: e.Status, header: e.Header, body: l.body}
	if e.Number != 0 {
		r.contentType = wire.RegistryType
	}
	if int(m.route) != routeOther && routes[m.route].is(durableStreams) {
		r.header += durable.Safety
	}
	if e.RetryAfter > 0 {
		r.header += "Retry-After: " + strconv.Itoa(e.RetryAfter) + "\r\n"
	}
	w.finish(c, m, 0, &r)
}

// NotTLS is the whole response to plain HTTP at the port for TLS, which no loop gets to see.
func NotTLS() string {
	e := wire.ErrNeedsTLS
	body := string(e.AppendJSON(nil))
	return statusLine(e.Status) + "Content-Type: application/json\r\nContent-Length: " + strconv.Itoa(len(body)) +
		"\r\nConnection: close\r\n\r\n" + body
}

// render appends the whole HTTP response to dst.
func (w *responder) render(dst []byte, m *meta, durable int64, r *reply) []byte {
	dst = w.renderHead(dst, m, durable, r)
	if m.flags&isHead == 0 {
		dst = append(append(dst, r.body...), r.ending()...)
	}
	return dst
}

// renderHead appends the status line and headers, and counts the response.
func (w *responder) renderHead(dst []byte, m *meta, durable int64, r *reply) []byte {
	w.refreshDate()
	at := now()
	dst = append(dst, statusLine(r.status)...)
	dst = append(dst, w.date...)
	switch {
	case r.endless:
		dst = appendEndless(dst, m, r)
	case r.status != 204 && r.status != 304: // which have neither (RFC 9110 section 8.6)
		dst = appendContent(dst, r)
	}
	dst = w.appendTimings(dst, m, durable, at, m.sentBytes(r))
	dst = append(dst, w.loop.server.cors.header(m.origin)...)
	dst = append(dst, r.header...)
	if m.audit != nil {
		dst = m.audit.appendField(dst)
	}
	if m.flags&hasBatch != 0 {
		dst = w.appendBatch(dst, m, r)
	}
	if m.age != 0 && m.flags&relayed == 0 && r.status != 307 {
		dst = m.age.appendHeader(dst)
	}
	switch {
	case m.flags&wantsClose != 0:
		dst = append(dst, "Connection: close\r\n"...)
	case m.flags&isHTTP10 != 0:
		dst = append(dst, "Connection: keep-alive\r\n"...)
	}
	dst = append(dst, '\r', '\n')
	w.loop.counters.CountRequest(int(m.route), r.status)
	return dst
}

// refreshDate renews the Date field when it may have gone stale.
func (w *responder) refreshDate() {
	t := w.loop.net.Now()
	if t-w.dateAt < dateEvery && len(w.date) > 0 {
		return
	}
	w.dateAt = t
	w.date = append(w.date[:0], "Date: "...)
	w.date = time.Now().UTC().AppendFormat(w.date, "Mon, 02 Jan 2006 15:04:05 GMT\r\n")
}

// appendContent appends the fields that describe the body.
func appendContent(dst []byte, r *reply) []byte {
	if r.contentType == "" {
		dst = append(dst, "Content-Type: application/json\r\nContent-Length: "...)
	} else {
		dst = append(dst, "Content-Type: "...)
		dst = append(dst, r.contentType...)
		dst = append(dst, "\r\nContent-Length: "...)
	}
	dst = strconv.AppendInt(dst, int64(len(r.body)+len(r.ending())), 10)
	return append(dst, '\r', '\n')
}

// appendEndless is appendContent for a stream. Proxies must neither cache nor buffer it.
func appendEndless(dst []byte, m *meta, r *reply) []byte {
	dst = append(dst, "Content-Type: "...)
	dst = append(dst, r.contentType...)
	dst = append(dst, "\r\nCache-Control: no-store\r\nX-Accel-Buffering: no\r\n"...)
	if m.flags&isHTTP10 == 0 {
		dst = append(dst, "Transfer-Encoding: chunked\r\n"...)
	}
	return dst
}

// statusLine is the first line of a response, with its CRLF.
func statusLine(status int) string {
	switch status {
	case 200:
		return "HTTP/1.1 200 OK\r\n"
	case 201:
		return "HTTP/1.1 201 Created\r\n"
	case 204:
		return "HTTP/1.1 204 No Content\r\n"
	case 304:
		return "HTTP/1.1 304 Not Modified\r\n"
	}
	if text, ok := statusTexts[status]; ok {
		return text
	}
	return statusTexts[500]
}

var statusTexts = map[int]string{
	307: "HTTP/1.1 307 Temporary Redirect\r\n",
	400: "HTTP/1.1 400 Bad Request\r\n",
	401: "HTTP/1.1 401 Unauthorized\r\n",
	403: "HTTP/1.1 403 Forbidden\r\n",
	404: "HTTP/1.1 404 Not Found\r\n",
	405: "HTTP/1.1 405 Method Not Allowed\r\n",
	408: "HTTP/1.1 408 Request Timeout\r\n",
	409: "HTTP/1.1 409 Conflict\r\n",
	410: "HTTP/1.1 410 Gone\r\n",
	412: "HTTP/1.1 412 Precondition Failed\r\n",
	413: "HTTP/1.1 413 Content Too Large\r\n",
	414: "HTTP/1.1 414 URI Too Long\r\n",
	415: "HTTP/1.1 415 Unsupported Media Type\r\n",
	416: "HTTP/1.1 416 Range Not Satisfiable\r\n",
	417: "HTTP/1.1 417 Expectation Failed\r\n",
	422: "HTTP/1.1 422 Unprocessable Content\r\n",
	429: "HTTP/1.1 429 Too Many Requests\r\n",
	431: "HTTP/1.1 431 Request Header Fields Too Large\r\n",
	500: "HTTP/1.1 500 Internal Server Error\r\n",
	501: "HTTP/1.1 501 Not Implemented\r\n",
	503: "HTTP/1.1 503 Service Unavailable\r\n",
	504: "HTTP/1.1 504 Gateway Timeout\r\n",
	505: "HTTP/1.1 505 HTTP Version Not Supported\r\n",
	507: "HTTP/1.1 507 Insufficient Storage\r\n",
}
