package auth

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"ayder/internal/clock"
)

// Scope says who the bearer of a token is, and what it may do. It never changes and may be read by any goroutine.
type Scope struct {
	grants    Grants
	limit     *Limit
	expiresMs uint64 // 0: never
	key       ticketKey
	set       *Tokens // that it is one of
	position  int     // in the list, or its line in the file
	label     string  // from name=
	name      string  // see Name

	// Of a JWT.
	rule    *rule
	subject string
	proof   *proof // nil if a ticket or another node has vouched for it
}

// Name tells the operator which token it is, such as "billing@write/team-". Without a name, its place in the list or
// its line in the file stands for the secret, as in "#3@read". A hash would let its readers test guesses. A JWT has the
// name of its rule, and its subject: "users(ann)@read/user.ann.". The name is empty if there is no scope.
func (s *Scope) Name() string {
	if s == nil {
		return ""
	}
	return s.name
}

// place records where the scope is configured.
func (s *Scope) place(t *Tokens, position int) {
	s.set, s.position = t, position
	s.name = s.shortName() + "@" + s.String()
}

func (s *Scope) shortName() string { return cmp.Or(s.label, "#"+strconv.Itoa(s.position)) }

// whence says which line to edit.
func (s *Scope) whence() string {
	if s.label == "" {
		return strconv.Itoa(s.position)
	}
	return fmt.Sprintf("%d (%s)", s.position, s.label)
}

// Limit is how much the bearer may do. It is nil if there is no limit, or no scope.
func (s *Scope) Limit() *Limit {
	if s == nil {
		return nil
	}
	return s.limit
}

// IsJWT reports whether there is a scope, and it comes from a rule.
func (s *Scope) IsJWT() bool { return s != nil && s.rule != nil }

// IsDev reports whether there is a scope, and it is that of dev mode.
func (s *Scope) IsDev() bool { return s != nil && s.set.dev }

// IsEndUser reports whether the scope comes from a rule with {sub}, which any number of people may share.
func (s *Scope) IsEndUser() bool { return s.IsJWT() && s.rule.scope.grants.haveSubject() }

// ExpiresMs is when the token expires, in Unix milliseconds. It is 0 if it never does, or there is no scope.
func (s *Scope) ExpiresMs() uint64 {
	if s == nil {
		return 0
	}
	return s.expiresMs
}

// Expired reports whether the token has expired at a time.
func (s *Scope) Expired(now time.Time) bool {
	return s.ExpiresMs() != 0 && now.UnixMilli() >= int64(s.expiresMs)
}

// Earlier returns the earlier of two expiries, where 0 is never.
func Earlier(aMs, bMs uint64) uint64 { return min(cmp.Or(aMs, bMs), cmp.Or(bMs, aMs)) }

// TimeLeft returns how long it is until an expiry. For 0, which is never, it returns the longest duration and does not
// read the clock.
func TimeLeft(expiresMs uint64, c clock.Clock) time.Duration {
	if expiresMs == 0 {
		return math.MaxInt64
	}
	return time.UnixMilli(int64(expiresMs)).Sub(c.Now())
}

// AllGrants returns what the bearer may do. A request without a scope needs no token, and may do everything.
func (s *Scope) AllGrants() Grants {
	if s == nil {
		return Everything
	}
	return s.grants
}

// AnyToken reports whether match holds for the grants of some token of the server, this one included. JWTs count as for
// AnySubject.
func (s *Scope) AnyToken(names []string, match func(Grants) bool) bool {
	if s == nil {
		return false
	}
	for other := range s.set.scopes {
		if !other.grants.haveSubject() && match(other.grants) {
			return true
		}
	}
	return s.AnySubject(names, match)
}

// AnySubject reports whether match holds for the grants that some rule with {sub} gives. Of the subjects, it tries
// those that have one of the names, and one that has none of them.
func (s *Scope) AnySubject(names []string, match func(Grants) bool) bool {
	return s != nil && slices.ContainsFunc(s.set.rules, func(r *rule) bool {
		return r.scope.grants.haveSubject() && r.scope.grants.anySubject(names, match)
	})
}

// String returns the grants. It contains nothing secret.
func (s *Scope) String() string { return s.grants.String() }

// Description is a scope as its bearer is shown it.
type Description struct {
	Name      string           `json:"name"`
	Issuer    string           `json:"issuer,omitempty"`
	Subject   string           `json:"subject,omitempty"`
	ExpiresMs uint64           `json:"expires_ms,omitempty"`
	Limits    string           `json:"limits,omitempty"`
	Grants    []DescribedGrant `json:"grants"`
}

// DescribedGrant has either a prefix, which may be empty, or a name.
type DescribedGrant struct {
	Roles  string  `json:"roles"`
	Prefix *string `json:"prefix,omitempty"`
	Name   string  `json:"name,omitempty"`
}

// Describe returns what the bearer may know of its token.
func (s *Scope) Describe() Description {
	d := Description{Name: s.shortName(), Subject: s.subject, ExpiresMs: s.expiresMs}
	if s.rule != nil {
		d.Issuer = s.rule.issuer.url
	}
	if s.limit != nil {
		d.Limits = s.limit.text
	}
	for _, g := range s.grants {
		described := DescribedGrant{Roles: g.roleText(), Prefix: &g.Name}
		if g.Exact {
			described.Prefix, described.Name = nil, g.Name
		}
		d.Grants = append(d.Grants, described)
	}
	return d
}

// parseScope reads grants[;option…].
func parseScope(text []byte) (s Scope, err error) {
	parts := bytes.Split(text, []byte(";"))
	var limits [][]byte
	for _, option := range parts[1:] {
		switch name, value, _ := bytes.Cut(option, []byte("=")); {
		case string(name) == "name" && s.label == "":
			s.label, err = parseLabel(string(value))
		case string(name) == "expires" && s.expiresMs == 0:
			s.expiresMs, err = parseExpiry(string(value))
		case string(name) == "name", string(name) == "expires":
			err = fmt.Errorf("the option %s occurs twice", name)
		default:
			limits = append(limits, option)
		}
		if err != nil {
			return Scope{}, err
		}
	}
	if limits != nil {
		if s.limit, err = parseLimit(bytes.Join(limits, []byte(";"))); err != nil {
			return Scope{}, err
		}
	}
	s.grants, err = parseGrants(parts[0])
	return s, err
}

func parseLabel(text string) (string, error) {
	foreign := func(c byte) bool { return !isNameByte(c) }
	if text == "" || len(text) > labelBytesMax || slices.ContainsFunc([]byte(text), foreign) {
		return "", fmt.Errorf("a name must be 1 to %d characters of A-Z a-z 0-9 . _ -", labelBytesMax)
	}
	return text, nil
}

// parseExpiry takes no time without a zone, which nodes might read differently. Nor does it take the part of a time
// before its first colon, or the other parts would be tokens of a list.
func parseExpiry(text string) (uint64, error) {
	for _, layout := range []string{time.DateOnly, time.RFC3339, "2006-01-02T15:04Z07:00"} {
		if at, err := time.Parse(layout, text); err == nil && at.UnixMilli() > 0 {
			return uint64(at.UnixMilli()), nil
		}
	}
	return 0, errors.New("expires must be a date like 2030-01-31 or a time like 2030-01-31T12:00:00Z")
}
