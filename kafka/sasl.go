package kafka

import (
	"bytes"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/auth"
)

const mechanism = "PLAIN"

// login is the identity of a connection's client.
type login struct {
	step     loginStep
	trusted  bool         // it need not log in
	password []byte       // its own, or its listener's anonymous token; nil: none
	scope    *auth.Scope  // of the password
	tokens   *auth.Tokens // that it was found in
}

type loginStep uint8

const (
	awaitingHandshake loginStep = iota
	awaitingToken
	awaitingBareToken // after version 0 of the handshake it comes without a header
	loggedIn
	rejected // the connection is closing
)

func isLoopback(addr string) bool {
	a, err := netip.ParseAddrPort(addr)
	return err == nil && a.Addr().Unmap().IsLoopback()
}

func isLogin(key kmsg.Key) bool {
	return key == kmsg.ApiVersions || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate
}

// admit decides what a new client may do unless it logs in.
func (c *conn) admit() {
	o := &c.loop.server.options
	if token := c.listener.settings(o).Anonymous; len(token) > 0 && o.Tokens.Load().Find(token) != nil {
		c.trusted, c.password = true, token
	} else {
		c.trusted = o.TrustLoopback && isLoopback(c.net.RemoteAddr())
	}
}

func (c *conn) authenticated() bool {
	return c.step == loggedIn || (c.step == awaitingHandshake && c.trusted)
}

// checkToken looks the password up again when the tokens have changed. False: it is gone.
func (c *conn) checkToken() bool {
	if c.password == nil {
		return true
	}
	if tokens := c.loop.server.options.Tokens.Load(); tokens != c.tokens {
		c.tokens, c.scope = tokens, tokens.Find(c.password)
	}
	return c.scope != nil
}

func (c *conn) handshake(h header, req *kmsg.SASLHandshakeRequest) {
	resp := &kmsg.SASLHandshakeResponse{Version: h.version, SupportedMechanisms: []string{mechanism}}
	switch {
	case c.step != awaitingHandshake:
		resp.ErrorCode = illegalSASLState
	case req.Mechanism != mechanism:
		resp.ErrorCode = unsupportedSASLMechanism
	case h.version == 0:
		c.step = awaitingBareToken
	default:
		c.step = awaitingToken
	}
	c.answer(h, resp)
	if resp.ErrorCode != 0 {
		c.disconnect("its SASL handshake for %q was refused: use PLAIN, once, with a token as the password",
			req.Mechanism)
	}
}

func (c *conn) authenticate(h header, req *kmsg.SASLAuthenticateRequest) {
	resp := &kmsg.SASLAuthenticateResponse{Version: h.version}
	switch {
	case c.step != awaitingToken:
		resp.ErrorCode, resp.ErrorMessage = illegalSASLState, new("SaslAuthenticate must follow SaslHandshake")
	case !c.logIn(req.SASLAuthBytes):
		resp.ErrorCode = saslAuthenticationFailed
		resp.ErrorMessage = new("Authentication failed: the password must be one of the server's tokens")
	}
	c.answer(h, resp)
	if resp.ErrorCode != 0 {
		c.disconnect("%s", *resp.ErrorMessage)
	}
}

// bareToken takes the message of so many bytes at the start of buf. Its answer is an empty one.
func (c *conn) bareToken(buf []byte, size int) (used int) {
	if used = sizeBytes + size; len(buf) < used {
		return c.await(used)
	}
	if !c.logIn(buf[sizeBytes:used]) {
		return c.disconnect("its password is not a valid token")
	}
	c.arrival = arrivalTimes{}
	c.net.Write(make([]byte, sizeBytes))
	return used
}

// logIn takes the message of SASL/PLAIN (RFC 4616): two names, which may be any, and the password.
func (c *conn) logIn(message []byte) bool {
	if fields := bytes.Split(message, []byte{0}); len(fields) == 3 {
		c.password = append([]byte{}, fields[2]...)
		c.tokens = nil
		if c.checkToken() {
			c.step = loggedIn
			c.setIdle()
			return true
		}
	}
	c.loop.broker.Counters().AuthFailures.Add(1)
	return false
}

// checkTopic reports whether r may use a topic in a role.
func checkTopic(r *broker.Request, topic string, role auth.Role) error {
	if err := r.CheckRole(role); err != nil {
		return err
	}
	if engine.ValidName(topic) && r.CanAccess(topic) {
		return nil
	}
	return r.CheckTopic([]byte(topic))
}
