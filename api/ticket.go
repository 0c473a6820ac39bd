package api

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/auth"
)

// ticketMsDefault is how long a ticket lasts unless the client says otherwise.
const ticketMsDefault = 600_000

// takesTickets reports whether the URL alone determines what a request can access. A body could name any topic.
func (r *route) takesTickets() bool {
	return (r.role == auth.Read && r.method == httpparse.GET) || (r.role == auth.Write && r.is(pipelined))
}

// endsMark follows a ticket that ends its streams, and precedes the request that such a ticket signs. So its holder
// cannot take it away, and a node that would let the stream go on refuses the ticket.
const endsMark = "~ends"

// findSigner checks a ticket for a URL of r. The URL counts as it is spelled, too: 0.2.0 has signed it that way.
func (r *route) findSigner(
	tokens *auth.Tokens, path, query, ticket []byte,
) (scope *auth.Scope, expiresMs uint64, err error) {
	signature := bytes.TrimSuffix(ticket, []byte(endsMark))
	mark := string(ticket[len(signature):])
	for _, query := range r.issuedQueries(r.withoutIgnored(query)) {
		scope, expiresMs, err = tokens.CheckTicket(signature, mark+r.signed(string(path), string(query)))
		if err != nil {
			scope, expiresMs, err = tokens.CheckTicket(signature,
				mark+r.signed(canonicalPath(path), canonicalQuery(query)))
		}
		if err == nil {
			break
		}
	}
	return scope, expiresMs, err
}

// signed is what a ticket covers. That is no query of a stream, because clients add their offsets to its URL.
func (r *route) signed(path, query string) string {
	if r.is(durableStreams) {
		query = ""
	}
	return fmt.Sprintf("%s %s?%s", r.method, path, query)
}

// webhookTest returns the route for a HEAD or GET with a ticket to post messages, or nil. Providers send one before
// they save a webhook. It is checked like the POST, and does nothing.
func (g *gate) webhookTest(req *httpparse.Request, n *node) *route {
	if req.Method != httpparse.GET && req.Method != httpparse.HEAD {
		return nil
	}
	query, ticket := cutTicket(req.Query)
	post := n.byMethod[httpparse.POST]
	if ticket == nil || post == nil || !post.takesTickets() || post.vars[0] != "topic" {
		return nil
	}
	_, _, err := post.findSigner(g.loop.server.options.Tokens.Load(), req.Path, query, ticket)
	if err != nil && n.byMethod[httpparse.GET] != nil {
		return nil
	}
	test := *post
	test.access = broker.Anywhere
	test.handler = answerURLTest
	return &test
}

// checkTicket checks the expiry only when a request arrives, so a stream or a long poll can outlast its ticket, unless
// that has endsMark.
func (x *exchange) checkTicket(tokens *auth.Tokens, query, ticket []byte, now time.Time) (*auth.Scope, error) {
	scope, expiresMs, err := x.route.findSigner(tokens, x.req.Path, query, ticket)
	ends := bytes.HasSuffix(ticket, []byte(endsMark))
	if expiresMs != 0 && (!x.owned || ends) && uint64(now.UnixMilli()) >= expiresMs {
		return nil, errors.New("the ticket has expired")
	}
	if err != nil && len(x.route.issuedQueries(query)) > 1 {
		return nil, fmt.Errorf("%w; to go to another position, append it and leave the signed parameters alone", err)
	}
	if ends {
		x.endsMs = expiresMs
	}
	x.args.hasTicket = true
	return scope, err
}

// plainURL matches a path and query that need no further escapes, in a URL or in JSON.
var plainURL = regexp.MustCompile(`^/[-\w.~%!$&()*+,;=:@/?]*$`)

// issueTicket signs a URL for a client that cannot send a token: a browser's EventSource, or a webhook. It is served
// here and not in the plain lane, because it puts the URL through the router.
func issueTicket(l *loop, x *exchange) (reply, error) {
	var q struct {
		URL    string  `json:"url"`
		Method string  `json:"method"`
		TTLMs  *uint64 `json:"ttl_ms"`

		EndStreams bool `json:"end_streams"`
	}
	if err := wire.DecodeCommand(x.body, &q); err != nil {
		return reply{}, err
	}
	ttlMs := *cmp.Or(q.TTLMs, new(uint64(ticketMsDefault)))
	method, known := methods[cmp.Or(q.Method, "GET")]
	switch {
	case !plainURL.MatchString(q.URL):
		return reply{}, problem.BadJSON.With("url must be a percent-encoded path and query, without the host")
	case !known:
		return reply{}, problem.BadJSON.With("method must be GET, POST, PUT, PATCH or DELETE")
	case ttlMs > wire.TTLMsMax:
		return reply{}, problem.BadJSON.With("ttl_ms must be at most %d; 0 means no expiry", wire.TTLMsMax)
	case q.EndStreams && (ttlMs == 0 || method != httpparse.GET):
		return reply{}, problem.BadJSON.With("end_streams needs a ticket for a GET that expires")
	}
	path, query, _ := strings.Cut(q.URL, "?")
	wanted := &exchange{conn: x.conn, req: &httpparse.Request{
		Method: method, Path: []byte(path), Query: []byte(query), Authorization: x.req.Authorization,
	}}
	if err := l.checkTicketURL(wanted); err != nil {
		return reply{}, err
	}
	wantedMs := uint64(0)
	if ttlMs > 0 {
		wantedMs = uint64(l.server.broker.Options().Clock.Now().UnixMilli()) + ttlMs
	}
	expiresMs, err := x.Scope.TicketExpiry(wantedMs)
	if err != nil {
		return reply{}, problem.Forbidden.With("%v", err)
	}
	endMs := auth.Earlier(expiresMs, x.Scope.ExpiresMs()) // A token's expiry is not signed, since it can be extended.
	expires, warning := "null", ""
	if endMs != 0 {
		expires = strconv.FormatUint(endMs, 10)
	}
	if q.TTLMs != nil && endMs != wantedMs {
		warning = fmt.Sprintf(`,"warning":"the ticket expires with the token or JWT that has made it, at %s; `+
			`make it with a token that lasts longer"`, time.UnixMilli(int64(endMs)).UTC().Format(time.RFC3339))
	}
	path, query = canonicalPath(wanted.req.Path), canonicalQuery(wanted.req.Query)
	mark := ""
	if q.EndStreams {
		mark = endsMark
	}
	ticket := x.Scope.Ticket(mark+wanted.route.signed(path, query), expiresMs) + mark
	if query != "" {
		query += "&"
	}
	l.body = fmt.Appendf(l.body[:0], `{"ok":true,"url":"%s?%sticket=%s","expires_ms":%s%s}`,
		path, query, ticket, expires, warning)
	return reply{status: 200, body: l.body}, nil
}

// checkTicketURL rejects up front a URL that would fail later for the ticket's holder, where nobody sees the error.
func (l *loop) checkTicketURL(x *exchange) error {
	if _, ticket := cutTicket(x.req.Query); ticket != nil {
		return wire.ErrUnknownParam.With("the url has a ticket already")
	}
	switch err := l.resolve(x); {
	case x.route == nil || !x.route.takesTickets():
		return problem.BadJSON.With("%s %s does not accept a ticket: tickets cover GET reads, "+
			"message and key writes, and stream appends", x.req.Method, x.req.Path)
	case err != nil || x.route.is(durableStreams):
		return err
	}
	return l.parseQuery(&x.args, x.req.Query, x.route.params)
}
