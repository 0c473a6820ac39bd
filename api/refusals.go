package api

import (
	"errors"
	"strings"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/auth"
	"ayder/internal/warn"
)

// turnsAway reports whether err, answered as e, is about the client's token, its HTTP or a limit. Other errors belong
// to the ordinary work of a program, such as a key that does not exist.
func turnsAway(err error, e *wire.Error) bool {
	switch e.Code {
	case wire.ErrUnauthorized.Code, wire.ErrRateLimited.Code, wire.ErrHeadTimeout.Code, wire.ErrAbandoned.Code:
		return true
	}
	_, malformed := errors.AsType[*httpparse.Error](err)
	return malformed || problem.TurnsAway(e.Code)
}

const turnedAway = "HTTP client turned away"

// warn logs why a client was turned away. It names the route and not the target, which may hold a ticket.
func (l *loop) warn(c *conn, m *meta, e *wire.Error) {
	reason := e.Error()
	if int(m.route) != routeOther {
		reason = routeNames[m.route] + ": " + reason
	}
	l.logLimited(c, m.token, turnedAway, e.Code, reason)
}

// logLimited logs about a client, unless it was logged for that kind of reason within the minute.
func (l *loop) logLimited(c *conn, token *auth.Scope, message, kind, reason string) {
	s := l.server
	l.at(c.loop, func() {
		s.refusals.LogToken(s.broker.Options().Logger, message, c.net.RemoteAddr(), token.Name(), kind, reason)
	})
}

// warnOfProduce logs a warning of a produce's response, which its sender may show to nobody.
func (l *loop) warnOfProduce(x *exchange, warning string) {
	l.logLimited(x.conn, x.token, "a produce has a warning", "warning", x.route.nameFor(x.args.topic)+": "+warning)
}

// produces reports whether r appends messages to the topic in its path.
func (r *route) produces() bool {
	return r != nil && r.access == broker.LeaderOnly && r.params.has(pKey)
}

func (r *route) nameFor(topic []byte) string {
	return strings.Replace(routeNames[r.id], "{topic}", string(topic), 1)
}

// RefusedWrites is where the server counts the refused writes to each topic. Other protocols add theirs.
func (s *Server) RefusedWrites() *warn.Topics { return &s.plain.RefusedWrites }

// countProduce is called once for each request that its token allows.
func (l *loop) countProduce(x *exchange) {
	if x.route.produces() {
		x.flags |= produceCounted
		warn.Count(l.server.RefusedWrites(), x.args.topic)
	}
}

// producedTopic returns the route and the topic of a produce, or nils. It may have been refused before it was decoded.
func (x *exchange) producedTopic() (*route, []byte) {
	if x.req == nil { // its connection's loop has checked it
		return x.route, x.args.topic
	}
	var vars [pathVarsMax][]byte
	n, _ := find(x.req.Path, &vars)
	if n == nil || !n.byMethod[x.req.Method].produces() {
		return nil, nil
	}
	topic, err := httpparse.UnescapePath(nil, vars[0])
	if err != nil || !engine.ValidName(topic) {
		topic = nil
	}
	return n.byMethod[x.req.Method], topic
}

// noteRefusedProduce tells the operator why x is refused, if it is a produce. A log shipper or a webhook shows the
// response to nobody. It comes before finishError, whose line without the topic is then one too many for the minute.
func (l *loop) noteRefusedProduce(x *exchange, err error) {
	r, topic := x.producedTopic()
	if !r.produces() {
		return
	}
	e := wire.From(err)
	if e.Status < 400 || problem.WriterExpects(e.Code) {
		return
	}
	if e.Code == wire.ErrEmptyNDJSON.Code && len(x.body) == 0 && x.args.has(pRoute) {
		return // This is how ayder produce asks whether a server knows route=key.
	}
	if topic == nil {
		l.logLimited(x.conn, x.token, turnedAway, e.Code, routeNames[r.id]+": "+e.Error())
		return
	}
	l.logLimited(x.conn, x.token, turnedAway, e.Code, r.nameFor(topic)+": "+e.Error())
	exists := l.engine.Topic(topic) != nil
	if !exists && (x.Scope == nil || x.CheckTopic(topic) != nil) { // or a stranger could put any name into the list
		return
	}
	if x.flags&produceCounted == 0 {
		warn.Count(l.server.RefusedWrites(), topic)
	}
	_, at := l.server.broker.Options().Clock.Read()
	l.server.RefusedWrites().Refuse(string(topic), exists, e.Error(), at)
}

// noteUnread is noteRefusedProduce for a request that is not read to its end. Its head may be incomplete.
func (c *conn) noteUnread(req *httpparse.Request, err error) {
	if len(req.Path) > 0 {
		c.loop.noteRefusedProduce(&exchange{conn: c, req: req}, err)
	}
}
