package api

import (
	"bytes"

	"ayder/httpparse"
	"ayder/internal/auth"
)

// login is what the last Authorization field of a connection has turned out to be. A producer sends the same token
// with every request.
type login struct {
	field  []byte
	tokens *auth.Tokens // that it was checked against
	scope  *auth.Scope

	verifying bool  // it is a JWT, and the connection is paused until that is verified
	refusal   error // of that JWT, for the request coming in only
}

func (n *login) is(field []byte) bool { return len(field) > 0 && bytes.Equal(n.field, field) }

func (n *login) set(field []byte, tokens *auth.Tokens, scope *auth.Scope) {
	*n = login{field: append(n.field[:0], field...), tokens: tokens, scope: scope}
}

// awaitsVerification reports whether the request coming in has a JWT that must be verified first. It stays in the
// connection's input meanwhile, so those behind it keep their order, and no memory is reserved for its body.
func (c *conn) awaitsVerification(req *httpparse.Request) bool {
	s, n := c.loop.server, &c.login
	tokens := s.options.Tokens.Load()
	if n.verifying || !tokens.HasIssuers() {
		return n.verifying
	}
	now := s.broker.Options().Clock.Now()
	if n.is(req.Authorization) && (n.refusal != nil || (n.scope != nil && !n.scope.Expired(now))) {
		return false
	}
	token := tokens.JWTIn(req.Authorization)
	if token == nil {
		return false
	}
	n.set(req.Authorization, tokens, tokens.Remembered(token, now))
	if n.scope == nil && c.pending == 0 { // or else it is looked at again after the earlier responses
		c.verify(token)
	}
	return n.scope == nil
}

func (c *conn) verify(token []byte) {
	l, n := c.loop, &c.login
	n.verifying = true
	c.net.Hold(1)
	l.server.options.Tokens.Verify(token, c.net.RemoteAddr(), func(scope *auth.Scope, err error) {
		l.net.Post(func() {
			n.verifying, n.tokens = false, nil // they may have changed meanwhile
			n.scope, n.refusal = scope, err
			c.paused = false
			c.net.Hold(-1)
			c.net.Resume()
		})
	})
}
