package kafka

import (
	"bytes"
	"errors"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/auth"
)

// Either mechanism takes any kind of token.
const plain, oauthBearer = "PLAIN", "OAUTHBEARER"

var (
	errNoToken  = errors.New("the password must be one of the server's tokens")
	errNoBearer = errors.New("the bearer token is none of the server's tokens, and no JWT that it could verify")
)

// login is the identity of a connection's client.
type login struct {
	step     loginStep
	trusted  bool         // it need not log in
	password []byte       // its own, or its listener's anonymous token; nil: none
	scope    *auth.Scope  // of the password
	tokens   *auth.Tokens // that it was found in

	mechanism string // of the last handshake
	mayRenew  bool   // it was told that its token expires, and will log in again before then (KIP-368)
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
	switch tokens := c.loop.server.options.Tokens.Load(); {
	case tokens == c.tokens:
	case c.scope.IsJWT():
		c.tokens = tokens
		c.scope, _ = tokens.Renew(c.scope)
	default:
		c.tokens, c.scope = tokens, tokens.Find(c.password)
	}
	return c.scope != nil
}

// lifeLeft is how long the token is valid.
func (c *conn) lifeLeft() time.Duration {
	return auth.TimeLeft(c.scope.ExpiresMs(), c.loop.server.broker.Options().Clock)
}

// anonymousBytesMax is the largest request of a client that is not logged in.
func (c *conn) anonymousBytesMax() int {
	if c.step != awaitingHandshake && c.loop.server.options.Tokens.Load().HasIssuers() {
		return loginBytesMax
	}
	return anonymousBytesMax
}

func (c *conn) handshake(h header, req *kmsg.SASLHandshakeRequest) {
	resp := &kmsg.SASLHandshakeResponse{Version: h.version, SupportedMechanisms: []string{plain, oauthBearer}}
	switch {
	case c.step != awaitingHandshake && (c.step != loggedIn || !c.mayRenew):
		resp.ErrorCode = illegalSASLState
	case req.Mechanism != plain && req.Mechanism != oauthBearer:
		resp.ErrorCode = unsupportedSASLMechanism
	case h.version == 0:
		c.step, c.mechanism = awaitingBareToken, req.Mechanism
	default:
		c.step, c.mechanism = awaitingToken, req.Mechanism
	}
	c.answer(h, resp)
	if resp.ErrorCode != 0 {
		c.disconnect("its SASL handshake for %q was refused: use PLAIN, once, with a token as the password, "+
			"or OAUTHBEARER", req.Mechanism)
	}
}

func (c *conn) authenticate(h header, req *kmsg.SASLAuthenticateRequest) {
	resp := &kmsg.SASLAuthenticateResponse{Version: h.version}
	refuse := func(code int16, message string) {
		resp.ErrorCode, resp.ErrorMessage = code, &message
		c.answer(h, resp)
		c.disconnect("%s", message)
	}
	if c.step != awaitingToken {
		refuse(illegalSASLState, "SaslAuthenticate must follow SaslHandshake")
		return
	}
	c.logIn(req.SASLAuthBytes, func(err error) {
		switch {
		case auth.IsTemporary(err): // clients give up after a refusal, but not if they are disconnected
			c.disconnect("its login has to wait: %v", err)
		case err != nil:
			refuse(saslAuthenticationFailed, "Authentication failed: "+err.Error())
		default:
			if c.mayRenew = c.scope.ExpiresMs() != 0; c.mayRenew {
				resp.SessionLifetimeMillis = max(min(c.lifeLeft(), sessionLifetimeMax).Milliseconds(), 1)
			}
			c.answer(h, resp)
		}
	})
}

// sessionLifetimeMax keeps clients from overflowing when they convert it to nanoseconds.
const sessionLifetimeMax = 24 * time.Hour

// bareToken takes the message of so many bytes at the start of buf. Its answer is an empty one.
func (c *conn) bareToken(buf []byte, size int) (used int) {
	if used = sizeBytes + size; len(buf) < used {
		return c.await(used)
	}
	c.arrival = arrivalTimes{}
	c.logIn(buf[sizeBytes:used], func(err error) {
		if err != nil {
			c.disconnect("its password is not a valid token")
		} else {
			c.net.Write(make([]byte, sizeBytes))
		}
	})
	return used
}

// logIn takes the client's SASL message, and calls then on the loop. For a JWT that has to be verified, that is later.
func (c *conn) logIn(message []byte, then func(error)) {
	l, holder := c.loop, c.loop.server.options.Tokens
	password, tokens := bytes.Clone(tokenIn(c.mechanism, message)), holder.Load()
	finish := func(scope *auth.Scope, err error) {
		if err == nil && scope.Expired(l.server.broker.Options().Clock.Now()) {
			err = auth.ErrExpired
			c.warnAs(scope, "expired", err.Error())
		}
		if err == nil {
			c.step, c.password = loggedIn, password
			c.scope, c.tokens = scope, nil // they may have changed meanwhile
			c.setIdle()
		} else {
			l.broker.Counters().AuthFailures.Add(1)
		}
		then(err)
	}
	switch scope := tokens.Find(password); {
	case scope != nil:
		finish(scope, nil)
	case !tokens.IsJWT(password) && c.mechanism == plain:
		finish(nil, errNoToken)
	case !tokens.IsJWT(password):
		finish(nil, errNoBearer)
	default:
		if scope = tokens.Remembered(password, l.server.broker.Options().Clock.Now()); scope != nil {
			finish(scope, nil)
			return
		}
		c.begin()
		holder.Verify(password, c.net.RemoteAddr(), func(scope *auth.Scope, err error) {
			l.net.Post(func() {
				finish(scope, err)
				c.finish()
			})
		})
	}
}

// tokenIn returns the token in a SASL message, or nil. That of PLAIN has two names, which may be any, and the password
// (RFC 4616). That of OAUTHBEARER has a header, and then pairs of keys and values (RFC 7628).
func tokenIn(mechanism string, message []byte) []byte {
	if mechanism == plain {
		if fields := bytes.Split(message, []byte{0}); len(fields) == 3 {
			return fields[2]
		}
		return nil
	}
	_, rest, _ := bytes.Cut(message, []byte("\x01auth="))
	field, _, _ := bytes.Cut(rest, []byte{1})
	if scheme, token, _ := bytes.Cut(field, []byte(" ")); bytes.EqualFold(scheme, []byte("bearer")) {
		return bytes.TrimSpace(token)
	}
	return nil
}

// checkTopic reports whether r may use a topic in its role.
func checkTopic(r *broker.Request, topic string) error {
	if err := r.CheckRole(); err != nil {
		return err
	}
	if engine.ValidName(topic) && r.CanAccess(topic) {
		return nil
	}
	return r.CheckTopic([]byte(topic))
}
