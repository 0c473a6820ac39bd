package auth

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
)

// principalBytes of a digest are enough that nobody finds a subject with another's principal.
const principalBytes = 16

// Principal stands for whoever has the token, and outlasts a change of its grants. It is made of nothing secret, so it
// can be logged. It is empty if nothing would be left of the token after such a change.
func (s *Scope) Principal() string {
	if s == nil || s.knownBy() == (knownBy{}) {
		return ""
	}
	by := s.knownBy()
	sum := sha256.Sum256([]byte(by.issuer + "\n" + by.label + "\n" + by.tenant + "\n" + by.subject))
	return hex.EncodeToString(sum[:principalBytes])
}

// knownBy has no line number, since another token may move there. Nor has it a JWT's rule, since a renewed one may
// match another.
type knownBy struct{ issuer, subject, label, tenant string }

func (s *Scope) knownBy() knownBy {
	switch {
	case s.IsJWT():
		return knownBy{issuer: s.rule.issuer.url, subject: s.subject}
	case s.label != "":
		return knownBy{label: s.label}
	}
	return knownBy{tenant: s.grants.Tenant(Read)}
}

// IsPrincipal reports whether that is the token's Principal, and no reader with other grants has it too.
func (s *Scope) IsPrincipal(principal string) bool {
	if s == nil || s.Principal() != principal {
		return false
	}
	if s.IsJWT() {
		return true
	}
	by := s.knownBy()
	for _, other := range s.set.byTicketID {
		if other.knownBy() == by && other.grants.AllowsSome(Read) && !slices.Equal(other.grants, s.grants) {
			return false
		}
	}
	return true
}
