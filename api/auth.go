package api

import (
	"bytes"
	"time"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/internal/auth"
)

// authorize checks the request's token against the route. The outcome of the last check is kept
// per connection: a producer sends the same token with every request.
func (l *loop) authorize(x *exchange, r *route) (*auth.Scope, error) {
	if r.role == 0 {
		return nil, nil
	}
	c, tokens := x.conn, l.server.options.Tokens.Load()
	scope := (*auth.Scope)(nil)
	if c.loop == l && c.tokens == tokens && len(x.req.Authorization) > 0 &&
		bytes.Equal(c.authorization, x.req.Authorization) {
		scope = c.scope
	} else {
		var err error
		if scope, err = tokens.Check(x.req.Authorization); err != nil {
			l.counters.AuthFailures.Add(1)
			return nil, wire.ErrUnauthorized.With("%v", err)
		}
		if c.loop == l {
			c.tokens, c.scope = tokens, scope
			c.authorization = append(c.authorization[:0], x.req.Authorization...)
		}
	}
	if !scope.Allows(r.role) {
		l.counters.AuthFailures.Add(1)
		return nil, problem.Forbidden.With("the token has not the role %s", r.role)
	}
	if r.is(global) && scope.Restricted() {
		l.counters.AuthFailures.Add(1)
		return nil, problem.Forbidden.With("the token is for names with a prefix; this call concerns all")
	}
	return scope, nil
}

// limitRate takes the request, which is executed for the first time, off its token's limits.
func (l *loop) limitRate(x *exchange) error {
	if x.Scope == nil || x.Scope.Limit() == nil {
		return nil
	}
	wait := x.Scope.Limit().Take(x.started, len(x.body))
	if wait == 0 {
		return nil
	}
	l.counters.RateLimited.Add(1)
	e := *wire.ErrRateLimited
	e.RetryAfter = int((wait + time.Second - 1) / time.Second)
	return &e
}

// checkTokens ends what new tokens no longer allow. Long polls are rerun, and go on waiting if they may. Whoever waits
// has a subscription, and while there are any the loop turns once a second.
func (l *loop) checkTokens() {
	if tokens := l.server.options.Tokens.Load(); tokens != l.tokens {
		l.tokens = tokens
		l.wakeLongPolls(false)
		l.endStreams((*stream).revoked)
	}
}

// revoked tells whether the present tokens would refuse the stream's request.
func (s *stream) revoked() bool {
	l, x := s.conn.loop, &exchange{conn: s.conn, head: s.head}
	l.decode(x)
	return l.resolve(x) != nil
}
