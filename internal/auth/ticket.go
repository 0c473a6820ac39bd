package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
)

// A ticket is the id of a token, the time at which it expires, and a signature, in base64.
const (
	ticketIDBytes     = 8
	ticketSignedBytes = ticketIDBytes + 8
	ticketBytes       = ticketSignedBytes + 16
)

var errBadTicket = errors.New("the ticket does not match this method and URL, or its token was removed")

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

// Ticket returns what stands in for the scope's token in one request, until expiresMs; 0: as long as the token lasts.
func (s *Scope) Ticket(request string, expiresMs uint64) string {
	signed := binary.BigEndian.AppendUint64([]byte(s.key.id()), expiresMs)
	signature := s.key.sum(slices.Concat(signed, []byte(request)))
	return base64.RawURLEncoding.EncodeToString(append(signed, signature...)[:ticketBytes])
}

// CheckTicket returns the scope of the token that made a ticket for this request. The caller looks at the time.
func (t *Tokens) CheckTicket(ticket []byte, request string) (scope *Scope, expiresMs uint64, err error) {
	raw, err := base64.RawURLEncoding.AppendDecode(nil, ticket)
	if t == nil || err != nil || len(raw) != ticketBytes {
		return nil, 0, errBadTicket
	}
	scope, expiresMs = t.byTicketID[string(raw[:ticketIDBytes])], binary.BigEndian.Uint64(raw[ticketIDBytes:])
	if scope == nil || !hmac.Equal(ticket, []byte(scope.Ticket(request, expiresMs))) {
		return nil, 0, errBadTicket
	}
	return scope, expiresMs, nil
}
