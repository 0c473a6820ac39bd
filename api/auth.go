package api

import (
	"bytes"
	"time"

	"ayder/api/plain"
	"ayder/api/routing"
	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/auth"
)

// gate decides which of a loop's requests the tokens allow.
type gate struct {
	loop   *loop
	tokens *auth.Tokens   // that long polls and streams were last checked against
	routes *routing.Table // likewise
}

// authorize checks the request's token or ticket against the route, and sets x.Scope. It returns the caller's
// scope if the token is valid, also where that does not allow the request.
func (g *gate) authorize(x *exchange, r *route) (*auth.Scope, error) {
	x.Scope, x.endsMs = nil, 0
	if r.role == 0 && !r.is(anyToken) {
		return nil, nil
	}
	if r.is(durableStreams) && g.loop.server.options.OpenStreams && x.req.Authorization == nil {
		return nil, nil
	}
	x.Engine = g.loop.server.broker.Engine()
	scope, err := g.authenticate(x)
	if !x.owned {
		x.token = scope
	}
	if err == nil && !x.owned && g.expired(scope) { // what has come in time is finished, but endsMs ends its waits
		err = auth.ErrExpired
	}
	x.SetToken(scope, r.role)
	if !r.is(plainLane) { // Its only stream is the progress of a call, which would lose its result.
		x.endsMs = auth.Earlier(x.endsMs, scope.ExpiresMs())
	}
	if err != nil {
		scope, err = nil, unauthorized(x.req, err)
	} else if err = x.CheckRole(); err == nil && r.is(global) {
		err = x.CheckNoPrefix()
	} else if err == nil && r.is(anyTopic) {
		err = x.CheckSomeTopic()
	}
	if err != nil {
		x.Scope = nil
		g.loop.counters.AuthFailures.Add(1)
	}
	return scope, err
}

func (g *gate) expired(scope *auth.Scope) bool {
	return scope.ExpiresMs() != 0 && scope.Expired(g.loop.server.broker.Options().Clock.Now())
}

// unauthorized is the answer to a request whose token is not accepted.
func unauthorized(req *httpparse.Request, why error) error {
	if auth.IsTemporary(why) { // clients give up after a 401
		return problem.Overloaded.With("%v; try again", why)
	}
	e := wire.ErrUnauthorized.With("%v", why)
	if !fromBrowser(req) { // wget and Java send a password only when asked; a browser would open a dialog
		e.Header += "WWW-Authenticate: Basic realm=\"ayder\"\r\n"
	}
	return e
}

// authenticate finds the scope of the request's ticket or token. A JWT has been verified by now: see
// awaitsVerification.
func (g *gate) authenticate(x *exchange) (scope *auth.Scope, err error) {
	l := g.loop
	tokens := l.server.options.Tokens.Load()
	field := x.req.Authorization
	if query, ticket := x.splitTicket(); ticket != nil {
		return x.checkTicket(tokens, query, ticket, l.server.broker.Options().Clock.Now())
	}
	switch n := &x.conn.login; {
	case x.owned && x.token.IsJWT(): // its connection may be another loop's, and may have gone on to another token
		return tokens.Renew(x.token)
	case x.owned:
		return tokens.Check(field)
	case !n.is(field):
	case n.refusal != nil, n.tokens == tokens && n.scope != nil:
		return n.scope, n.refusal
	case n.scope.IsJWT():
		scope, err = tokens.Renew(n.scope)
		n.set(field, tokens, scope)
		return scope, err
	}
	if scope, err = tokens.Check(field); err == nil {
		x.conn.login.set(field, tokens, scope)
	}
	return scope, err
}

// waitEnd is when the wait of x is over, by now: when it has asked, or when its credential ends.
func (g *gate) waitEnd(x *exchange) int64 {
	if x.endsMs == 0 {
		return x.wait.until
	}
	at := now()
	return at + min(x.wait.until-at, int64(auth.TimeLeft(x.endsMs, g.loop.server.broker.Options().Clock)))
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

// revoked reports whether the current tokens would refuse the stream's request. If not, it ends when they say.
func (s *eventStream) revoked() bool {
	x, err := s.conn.resolveAgain([]byte(s.head))
	if sub, ok := s.source.(*patternSubscriber); ok && err == nil && !sub.keepsRights(x) {
		return true
	}
	if err == nil && (x.endsMs != 0 || s.endsMs != 0) {
		s.endsMs = x.endsMs
		s.setHeartbeat()
	}
	return err != nil || s.lifeLeft() <= 0
}

// recheck holds a request that has waited against the current tokens, and against the time.
func (c *conn) recheck(head []byte) error {
	x, err := c.resolveAgain(head)
	if err == nil && c.loop.gate.expired(x.Scope) {
		return unauthorized(x.req, auth.ErrExpired)
	}
	return err
}

// resolveAgain is for the connection's last request.
func (c *conn) resolveAgain(head []byte) (*exchange, error) {
	x := &exchange{meta: meta{token: c.memory.token}, conn: c, head: head, owned: true}
	x.statement = new(plain.Statement) // of SQL, only a query waits or streams
	c.loop.decode(x)
	return x, c.loop.resolve(x)
}
