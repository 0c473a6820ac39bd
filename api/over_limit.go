package api

import (
	"ayder/api/proxy"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/auth"
)

// ConnsReserve is the server's netpoll.Options.ConnsReserve. A connection beyond the limit gets one answer: that of a
// probe, or a refusal.
const ConnsReserve = 128

var errConnLimit = problem.Overloaded.With(proxy.ConnLimitMessage)

// isProbe reports whether req only asks how this node is, as health checks, scrapes and the doctor do. None of these
// calls waits for long or streams, and without a body they take no memory for uploads.
func isProbe(req *httpparse.Request) bool {
	var vars [pathVarsMax][]byte
	n, _ := find(req.Path, &vars)
	if n == nil || req.Chunked || req.ContentLength > 0 {
		return false
	}
	r := n.byMethod[req.Method]
	if r == nil || r.method != httpparse.GET || r.access != broker.Anywhere {
		return false
	}
	return r.role == auth.Read || r.path == "/health" || r.path == "/ready" || r.path == "/leader"
}

// refuseOverLimit gives a request for an event stream no answer at all, because an EventSource reconnects after that,
// but never after a 503.
func (c *conn) refuseOverLimit(req *httpparse.Request, have int) int {
	c.net.NoteRefusal()
	if wire.Preferred(req.Accept) != wire.EventsType {
		return c.refuse(errConnLimit, req.Method == httpparse.HEAD, have)
	}
	c.closing = true
	c.net.CloseWhenSent()
	return have
}
