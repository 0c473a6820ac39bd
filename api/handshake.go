package api

import (
	"ayder/api/wire"
	"ayder/httpparse"
)

// Before some senders deliver webhooks, they post or get a challenge, which the receiver has to return.

const (
	challengeBytesMax = 1024

	// Whoever has the URL chooses the text, so a browser must neither run it nor keep it.
	challengeHeader = "X-Content-Type-Options: nosniff\r\nContent-Security-Policy: sandbox; default-src 'none'\r\n" +
		"Cache-Control: no-store\r\n"
)

// challenge returns the text that x wants back, or nothing if x is no handshake. A request with a body is a delivery,
// whatever fields it has, unless echo_if says otherwise.
func (x *exchange) challenge() []byte {
	s := x.args.sender
	switch {
	case !x.args.has(pEcho) || x.req == nil: // its connection's loop has looked
		return nil
	case len(x.body) > inlineLinesBytes:
		return nil
	case x.args.has(pEchoIf) && string(s.echoIf.find(x.req, x.body)) != s.echoIfValue:
		return nil
	case !x.args.has(pEchoIf) && len(x.body) > 0:
		return nil
	}
	return s.echo.find(x.req, x.body)
}

// answerHandshake stores nothing, so any node may answer.
func answerHandshake(l *loop, x *exchange) (reply, error) {
	challenge := x.challenge()
	if len(challenge) > challengeBytesMax {
		return reply{}, wire.ErrBadParameter.With("the challenge in %s has %d bytes, and at most %d are returned",
			x.args.sender.echo, len(challenge), challengeBytesMax)
	}
	l.body = append(l.body[:0], challenge...)
	return reply{status: 200, contentType: "text/plain", header: challengeHeader, body: l.body, tentative: true}, nil
}

// answerURLTest serves a GET or a HEAD. One that brings data is a delivery, which must not get 200 without being
// stored.
func answerURLTest(l *loop, x *exchange) (reply, error) {
	switch {
	case len(x.challenge()) > 0:
	case len(x.body) > 0:
		return reply{}, refuseDelivery("send the body by POST")
	case x.req.Method == httpparse.GET && x.hasIgnoredParams():
		return reply{}, refuseDelivery(
			"this one adds parameters but is no handshake: send events in the body of a POST")
	}
	return answerHandshake(l, x)
}

func refuseDelivery(advice string) error {
	e := *wire.ErrMethod.With("a GET only tests the URL, and stores nothing; %s", advice)
	e.Header = "Allow: POST\r\n"
	return &e
}

// allowDelivery returns the headers that answer the handshake of CloudEvents' webhooks, which is an OPTIONS. That keeps
// strangers from directing a sender at this server, so only a valid ticket or a token that writes gets them.
func (g *gate) allowDelivery(x *exchange, post *route) string {
	origin := x.req.Lookup("webhook-request-origin")
	if len(origin) == 0 || post == nil || !post.takesTickets() {
		return ""
	}
	if _, err := g.authorize(&exchange{conn: x.conn, req: x.req, route: post}, post); err != nil {
		return ""
	}
	if !isToken(origin) {
		origin = []byte("*")
	}
	return "WebHook-Allowed-Origin: " + string(origin) + "\r\nWebHook-Allowed-Rate: *\r\n"
}
