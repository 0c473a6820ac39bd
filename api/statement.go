package api

import (
	"bytes"

	"ayder/api/plain"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/httpparse"
	"ayder/internal/auth"
)

// A call of SQL is a query, or creates or drops a pipeline, and only its body says which. So it first needs just a
// valid token. Its statement is then parsed off the loop, and it runs again with the rules of the call that it stands
// for.

// statementRoutes are the forms of the route besides the one in the table, which is that of a query.
var statementRoutes struct{ unread, creates, drops route }

func compileStatementRoutes(routes []route) {
	byName := map[string]*route{}
	for i := range routes {
		byName[routeNames[i]] = &routes[i]
	}
	query := byName["POST /broker/sql"]
	like := func(name string) route {
		r := *query
		r.role, r.access = byName[name].role, byName[name].access
		r.flags = r.flags&^safe | audited
		return r
	}
	s := &statementRoutes
	s.creates, s.drops = like("POST /broker/pipelines"), like("DELETE /broker/pipelines/{pipeline}")
	s.unread = *query
	s.unread.role, s.unread.flags = auth.Role(0), query.flags|anyToken
}

// statementRoute returns the form of the route for x.
func (x *exchange) statementRoute(query *route) *route {
	switch s := x.statement; {
	case s == nil:
		return &statementRoutes.unread
	case s.Creates():
		return &statementRoutes.creates
	case s.Drops():
		return &statementRoutes.drops
	}
	return query
}

// readStatement returns errLater while it parses the body of x. After that, it checks what depends on the statement.
func (l *loop) readStatement(x *exchange) error {
	switch {
	case len(x.body) > wire.TextBytesMax:
		return wire.TextTooLarge(len(x.body))
	case x.statement == nil:
		b := l.server.broker
		byCurl := bytes.HasPrefix(x.req.Lookup("content-type"), []byte("application/x-www-form-urlencoded")) ||
			bytes.HasPrefix(x.req.Lookup("user-agent"), []byte("curl/"))
		_, err := l.prepareSQL(x, func(k detachedRequest) error {
			k.statement = plain.ReadStatement(k.body, byCurl, int64(b.Options().Clock.Now().UnixMilli()))
			k.named = newBodyNames(k.statement.Names())
			return nil
		})
		if err != nil {
			return err
		}
		return errLater
	case x.Access != broker.LeaderOnly:
	case x.req.Method == httpparse.QUERY:
		e := wire.ErrMethod.With("QUERY is only for statements that change nothing; use POST")
		e.Header = "Allow: POST\r\n"
		return e
	case x.abandoned(now()):
		return wire.ErrAbandoned
	}
	return nil
}
