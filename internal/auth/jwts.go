package auth

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"ayder/internal/jwt"
)

// What entries of memory take, roughly.
const (
	scopeBytes      = 512
	grantBytes      = 48
	bucketsBytes    = 192
	claimBytesRatio = 4 // of decoded claims to the JWT
)

// memory is what a server remembers about JWTs. Only verified ones get into it, so bad ones push nothing out.
type memory struct {
	scopes  recent[[sha256.Size]byte, *Scope] // by the digest of the JWT
	buckets recent[ruleSubject, *buckets]     // so a new JWT does not reset its subject's limits
}

type ruleSubject struct{ rule, subject string }

// proof is what is kept of a verified JWT.
type proof struct {
	digest [sha256.Size]byte
	bytes  int
	claims *jwt.Claims
}

// Remembered returns the scope of a JWT that has been verified and has not expired, or nil. It does not block.
func (t *Tokens) Remembered(token []byte, now time.Time) *Scope {
	if len(token) > jwt.BytesMax {
		return nil
	}
	if scope := t.recall(sha256.Sum256(token)); !scope.Expired(now) {
		return scope
	}
	return nil
}

func (t *Tokens) recall(digest [sha256.Size]byte) *Scope {
	if scope := t.memory.scopes.get(digest); scope != nil && scope.set == t {
		return scope
	}
	return nil
}

// Renew returns what a verified JWT may do with this set's rules and keys. It does not block, and does not look at the
// time.
func (t *Tokens) Renew(s *Scope) (*Scope, error) {
	if s.set == t {
		return s, nil
	}
	if s.proof == nil || !t.HasIssuers() {
		return nil, errUnknown
	}
	if scope := t.recall(s.proof.digest); scope != nil {
		return scope, nil
	}
	return t.admit(s.proof)
}

// admit finds the rule for a verified JWT, and remembers the scope.
func (t *Tokens) admit(p *proof) (*Scope, error) {
	from, err := t.issuerOf(p.claims.Issuer, p.claims.Audience, p.claims.Text)
	if err != nil {
		return nil, err
	}
	if !from.keys.HaveSigned(p.claims) {
		if known, _ := from.keys.Err(); !known { // a reload has named another place for them
			return nil, jwt.ErrUnavailable
		}
		return nil, fmt.Errorf("%w: it has been withdrawn", jwt.ErrUnknownKey)
	}
	r, subject, err := t.ruleFor(from, p.claims)
	if err != nil {
		return nil, err
	}
	expiresMs := min(p.claims.Expires.Unix(), lastSecond) * 1000
	scope, err := t.scopeFor(r, subject, uint64(expiresMs))
	if err == nil {
		scope.proof = p
		t.memory.scopes.put(p.digest, scope, scope.size()+claimBytesRatio*p.bytes)
	}
	return scope, err
}

// ruleFor finds the first rule that matches a JWT. With several audiences, it tries the issuer's lines in their order.
func (t *Tokens) ruleFor(from *issuer, c *jwt.Claims) (r *rule, subject string, err error) {
	for _, line := range t.issuers {
		if !line.isSame(from) || !line.accepts(c.Audience, c.Text) {
			continue
		}
		if i := slices.IndexFunc(t.rules, func(r *rule) bool { return r.issuer == line && r.matches(c) }); i >= 0 {
			r, from = t.rules[i], line
			break
		}
	}
	switch claim, value, err := c.Subject(from.subFallback); {
	case err != nil:
		return nil, "", err
	case r == nil:
		return nil, "", fmt.Errorf("%w: its subject is %q", errNoRule, value)
	case claim == "sub":
		return r, value, nil
	case r.scope.grants.haveSubject(): // a service would get the names of the user who has its name
		return nil, "", fmt.Errorf("%w: it has no sub, which its rule needs for {sub}", jwt.ErrSubject)
	default:
		return r, claim + "=" + value, nil
	}
}

// lastSecond is the end of the year 9999. A later expiry could overflow.
const lastSecond = 253402300799

// scopeFor makes what a rule gives to a subject.
func (t *Tokens) scopeFor(r *rule, subject string, expiresMs uint64) (*Scope, error) {
	s := r.scope
	s.rule, s.subject = r, subject
	s.set, s.key = t, t.ticketSecret
	s.grants, s.expiresMs = s.grants.with(escapeSubject(subject)), Earlier(s.expiresMs, expiresMs)
	if slices.ContainsFunc(s.grants, func(g Grant) bool { return len(g.Name) > prefixBytesMax }) {
		return nil, fmt.Errorf("%w: it makes a prefix longer than %d bytes", jwt.ErrSubject, prefixBytesMax)
	}
	s.name = fmt.Sprintf("%s(%s)@%s", s.shortName(), subject, s.grants)
	if s.limit != nil {
		s.limit = new(*s.limit)
		s.limit.state = t.memory.buckets.getOrPut(ruleSubject{r.id, subject}, new(buckets), bucketsBytes+len(subject))
	}
	return &s, nil
}

// size counts the grants' names twice, since they are in the scope's name too.
func (s *Scope) size() int { return scopeBytes + grantBytes*len(s.grants) + 2*len(s.name) }
