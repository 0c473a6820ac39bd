package api

import (
	"bytes"
	"time"

	"ayder/api/routing"
	"ayder/api/wire"
	"ayder/httpparse"
	"ayder/internal/auth"
)

// gate decides which of a loop's requests the tokens allow.
type gate struct {
	loop   *loop
	tokens *auth.Tokens   // that long polls and streams were last checked against
	routes *routing.Table // likewise
}

// authorize checks the request's token or ticket against the route, and sets x.Scope.
func (g *gate) authorize(x *exchange, r *route) (err error) {
	x.Scope, x.endsMs = nil, 0
	if r.role == 0 && !r.is(anyToken) {
		return nil
	}
	if r.is(durableStreams) && g.loop.server.options.OpenStreams && x.req.Authorization == nil {
		return nil
	}
	x.Engine = g.loop.server.broker.Engine()
	if x.Scope, err = g.authenticate(x); err != nil {
		e := wire.ErrUnauthorized.With("%v", err)
		if !fromBrowser(x.req) { // wget and Java send a password only when asked; a browser would open a dialog
			e.Header += "WWW-Authenticate: Basic realm=\"ayder\"\r\n"
		}
		err = e
	} else if err = x.CheckRole(r.role); err == nil && r.is(global) {
		err = x.CheckNoPrefix()
	} else if err == nil && r.is(anyTopic) {
		err = x.CheckSomeTopic()
	}
	if err != nil {
		x.Scope = nil
		g.loop.counters.AuthFailures.Add(1)
	}
	return err
}

// authenticate remembers its last result per connection: a producer sends the same token with every request.
func (g *gate) authenticate(x *exchange) (*auth.Scope, error) {
	l := g.loop
	c := x.conn
	tokens := l.server.options.Tokens.Load()
	field := x.req.Authorization
	if query, ticket := x.splitTicket(); ticket != nil {
		return x.checkTicket(tokens, query, ticket, l.server.broker.Options().Clock.Now())
	}
	if c.loop == l && c.tokens == tokens && len(field) > 0 && bytes.Equal(c.authorization, field) {
		return c.scope, nil
	}
	scope, err := tokens.Check(field)
	if err == nil && c.loop == l {
		c.tokens = tokens
		c.scope = scope
		c.authorization = append(c.authorization[:0], field...)
	}
	return scope, err
}

// fromBrowser checks several signs, because Origin is absent on same-site requests, Sec-Fetch-Site is absent on plain
// HTTP, and PowerShell also calls itself Mozilla.
func fromBrowser(req *httpparse.Request) bool {
	return req.Origin != nil || req.Lookup("sec-fetch-site") != nil ||
		(bytes.HasPrefix(req.Lookup("user-agent"), []byte("Mozilla/")) && req.Lookup("accept-language") != nil)
}

// limitRate charges a request to its token's limits, on its first run only.
func (g *gate) limitRate(x *exchange) error {
	switch limit := x.Scope.Limit(); {
	case limit == nil:
		return nil
	case x.route.is(keepsAlive):
		return g.refuseFor(limit.TakeUpkeep(x.started, len(x.body)))
	default:
		return g.refuseFor(limit.Take(x.started, len(x.body)))
	}
}

// refuseFor returns the refusal of a request that must wait for its token's limit, if it must.
func (g *gate) refuseFor(wait time.Duration) error {
	if wait == 0 {
		return nil
	}
	g.loop.counters.RateLimited.Add(1)
	e := *wire.ErrRateLimited
	e.RetryAfter = int((wait + time.Second - 1) / time.Second)
	return &e
}

// checkTokens ends whatever the reloaded tokens no longer allow. Long polls are rerun, and keep waiting if still
// allowed. Every waiter has a subscription, and while there are any the loop turns once a second.
func (g *gate) checkTokens() {
	l := g.loop
	if tokens := l.server.options.Tokens.Load(); tokens != g.tokens {
		g.tokens = tokens
		l.longPolls.wakeAll(false)
		l.endStreams((*eventStream).revoked)
	}
}

// revoked reports whether the current tokens would refuse the stream's request.
func (s *eventStream) revoked() bool { return s.conn.recheck(s.head) != nil }

// recheck holds a request that has waited against the current tokens.
func (c *conn) recheck(head []byte) error {
	x := &exchange{conn: c, head: head, owned: true}
	c.loop.decode(x)
	return c.loop.resolve(x)
}
