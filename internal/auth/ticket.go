package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
)

// A ticket is the id of a token, the time at which it expires, and a signature, in base64. That of a JWT has its rule's
// id, and goes on with the rest of its Assertion.
const (
	ticketIDBytes     = 8
	ticketSignedBytes = ticketIDBytes + 8
	ticketBytes       = ticketSignedBytes + 16
)

var (
	errBadTicket      = errors.New("the ticket does not match this method and URL, or its token was removed")
	errNoTicketSecret = errors.New("a JWT can make tickets only if the file of tokens has a line ticket-secret")
)

// ticketKey signs a token's tickets. It is derived from the secret alone, so every node that knows the token accepts
// them, even after a restart, and none does once the token is removed.
type ticketKey []byte

func newTicketKey(secret []byte) ticketKey { return ticketKey(secret).sum([]byte("ayder ticket key")) }

func (k ticketKey) id() string { return string(k.sum([]byte("id"))[:ticketIDBytes]) }

func (k ticketKey) sum(text []byte) []byte {
	mac := hmac.New(sha256.New, k)
	mac.Write(text)
	return mac.Sum(nil)
}

// TicketExpiry returns when a ticket expires that is wanted until expiresMs, or why the scope can make none. A JWT
// cannot be extended, as a token can, so its ticket expires with it.
func (s *Scope) TicketExpiry(expiresMs uint64) (uint64, error) {
	switch {
	case !s.IsJWT():
		return expiresMs, nil
	case s.key == nil:
		return 0, errNoTicketSecret
	}
	return Earlier(expiresMs, s.expiresMs), nil
}

// Ticket returns what stands in for the scope's token in one request, until expiresMs; 0: as long as the token lasts.
func (s *Scope) Ticket(request string, expiresMs uint64) string {
	if s.IsJWT() {
		return s.key.ticket(s.Assertion(), request, expiresMs)
	}
	return s.key.ticket([]byte(s.key.id()), request, expiresMs)
}

// ticket signs a request for a bearer, which is a token's id or an Assertion.
func (k ticketKey) ticket(bearer []byte, request string, expiresMs uint64) string {
	id, rest := bearer[:ticketIDBytes:ticketIDBytes], bearer[ticketIDBytes:]
	if len(rest) > 0 { // a key for each bearer, so that no bytes can be moved between it and the request
		k = k.sum(bearer)
	}
	signed := binary.BigEndian.AppendUint64(id, expiresMs)
	signature := k.sum(slices.Concat(signed, []byte(request)))
	return base64.RawURLEncoding.EncodeToString(append(append(signed, signature...)[:ticketBytes], rest...))
}

// CheckTicket returns the scope of the token that made a ticket for this request. The caller looks at the time.
func (t *Tokens) CheckTicket(ticket []byte, request string) (scope *Scope, expiresMs uint64, err error) {
	raw, err := base64.RawURLEncoding.AppendDecode(nil, ticket)
	if t == nil || err != nil || len(raw) < ticketBytes {
		return nil, 0, errBadTicket
	}
	bearer := slices.Concat(raw[:ticketIDBytes], raw[ticketBytes:])
	expiresMs = binary.BigEndian.Uint64(raw[ticketIDBytes:])
	signedWith := func(k ticketKey) bool {
		return k != nil && hmac.Equal(ticket, []byte(k.ticket(bearer, request, expiresMs)))
	}
	if len(raw) == ticketBytes {
		if s := t.byTicketID[string(bearer)]; s != nil && signedWith(s.key) {
			scope = s
		}
	} else if signedWith(t.ticketSecret) {
		scope = t.Assume(bearer)
	}
	if scope == nil {
		return nil, 0, errBadTicket
	}
	return scope, expiresMs, nil
}

// Assertion says to another node whom a verified JWT stands for: its rule's id, its expiry and its subject. It proves
// nothing, so it must be signed or come from a node of the cluster.
func (s *Scope) Assertion() []byte {
	return append(binary.BigEndian.AppendUint64([]byte(s.rule.id), s.expiresMs), s.subject...)
}

// Assume returns the scope that an Assertion stands for, or nil if the set does not have its rule.
func (t *Tokens) Assume(assertion []byte) *Scope {
	if !t.HasIssuers() || len(assertion) <= ticketSignedBytes {
		return nil
	}
	// It is remembered so that a JWT's tickets count as one token wherever memory and turns are shared.
	id := sha256.Sum256(append([]byte{0}, assertion...)) // no JWT begins like this
	if scope := t.recall(id); scope != nil {
		return scope
	}
	i := slices.IndexFunc(t.rules, func(r *rule) bool { return r.id == string(assertion[:ticketIDBytes]) })
	if i < 0 {
		return nil
	}
	subject, expiresMs := string(assertion[ticketSignedBytes:]), binary.BigEndian.Uint64(assertion[ticketIDBytes:])
	scope, err := t.scopeFor(t.rules[i], subject, expiresMs)
	if err == nil {
		t.memory.scopes.put(id, scope, scope.size())
	}
	return scope
}
