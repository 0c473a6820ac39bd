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
	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/auth"
)

// ticketMsDefault is how long a ticket lasts unless the client says otherwise.
const ticketMsDefault = 600_000

// takesTickets reports whether the URL alone determines what a request can access. A body could name any topic.
func (r *route) takesTickets() bool {
	return r.role == auth.Read && r.method == httpparse.GET || r.role == auth.Write && r.is(pipelined)
}

// splitTicket removes the ticket from the query. It signs everything before it, and anything after it makes it invalid.
func (x *exchange) splitTicket() (query, ticket []byte) {
	if !x.route.takesTickets() {
		return x.req.Query, nil
	}
	if x.route.is(durableStreams) { // it signs no query there: clients add their offsets to a stream's URL
		it := httpparse.Query(x.req.Query)
		for name, value, ok := it.Next(); ok; name, value, ok = it.Next() {
			if string(name) == "ticket" {
				return nil, value
			}
		}
		return nil, nil
	}
	if ticket, alone := bytes.CutPrefix(x.req.Query, []byte("ticket=")); alone {
		return nil, ticket
	}
	query, ticket, _ = bytes.Cut(x.req.Query, []byte("&ticket="))
	return query, ticket
}

// signed is what a ticket for x covers.
func (x *exchange) signed(query []byte) string {
	return fmt.Sprintf("%s %s?%s", x.route.method, x.req.Path, query)
}

// checkTicket checks the expiry only when a request arrives, so a stream or a long poll can outlast its ticket.
func (x *exchange) checkTicket(tokens *auth.Tokens, query, ticket []byte, now time.Time) (*auth.Scope, error) {
	scope, expiresMs, err := tokens.CheckTicket(ticket, x.signed(query))
	if expiresMs != 0 && !x.owned && uint64(now.UnixMilli()) >= expiresMs {
		return nil, errors.New("the ticket has expired")
	}
	return scope, err
}

// plainURL matches a path and query that clients will send unchanged, so that the signature stays valid.
var plainURL = regexp.MustCompile(`^/[-\w.~%!$&()*+,;=:@/?]*$`)

// issueTicket signs a URL for a client that cannot send a token: a browser's EventSource, or a webhook. It is served
// here and not in the plain lane, because it puts the URL through the router.
func issueTicket(l *loop, x *exchange) (reply, error) {
	var q struct {
		URL    string  `json:"url"`
		Method string  `json:"method"`
		TTLMs  *uint64 `json:"ttl_ms"`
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
		return reply{}, problem.BadJSON.With("method must be GET, POST, PUT or DELETE")
	case ttlMs > ttlMsMax:
		return reply{}, problem.BadJSON.With("ttl_ms must be at most %d; 0 means no expiry", ttlMsMax)
	}
	path, query, _ := strings.Cut(q.URL, "?")
	wanted := &exchange{conn: x.conn, req: &httpparse.Request{
		Method: method, Path: []byte(path), Query: []byte(query), Authorization: x.req.Authorization,
	}}
	if err := l.checkTicketURL(wanted); err != nil {
		return reply{}, err
	}
	expiresMs, expires := uint64(0), "null"
	if ttlMs > 0 {
		expiresMs = uint64(l.server.broker.Options().Clock.Now().UnixMilli()) + ttlMs
		expires = strconv.FormatUint(expiresMs, 10)
	}
	signed, _ := wanted.splitTicket()
	if query != "" {
		query += "&"
	}
	l.body = fmt.Appendf(l.body[:0], `{"ok":true,"url":"%s?%sticket=%s","expires_ms":%s}`,
		path, query, x.Scope.Ticket(wanted.signed(signed), expiresMs), expires)
	return reply{status: 200, body: l.body}, nil
}

// checkTicketURL rejects up front a URL that would fail later for the ticket's holder, where nobody sees the error.
func (l *loop) checkTicketURL(x *exchange) error {
	switch err := l.resolve(x); {
	case x.route == nil || !x.route.takesTickets():
		return problem.BadJSON.With("%s %s does not accept a ticket: tickets cover GET reads, "+
			"message and key writes, and stream appends", x.req.Method, x.req.Path)
	case err != nil || x.route.is(durableStreams):
		return err
	}
	return l.parseQuery(&x.args, x.req.Query, x.route.params)
}
