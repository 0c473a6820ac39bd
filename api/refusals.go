package api

import (
	"errors"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/httpparse"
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

// warn logs why a client was turned away. It names the route and not the target, which may hold a ticket.
func (l *loop) warn(c *conn, m *meta, e *wire.Error) {
	s, reason := l.server, e.Error()
	if int(m.route) != routeOther {
		r := &routes[m.route]
		reason = r.method.String() + " " + r.path + ": " + reason
	}
	l.at(c.loop, func() {
		s.refusals.Log(s.broker.Options().Logger, "HTTP client turned away", c.net.RemoteAddr(), e.Code, reason)
	})
}
