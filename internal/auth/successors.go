package auth

import (
	"strings"
	"time"
)

// What a token has set up may outlive it. A token has no identity that lasts, since its secret is rotated and its line
// moves. So it is recognised by its name, and failing that by the names that it administers.

// Identity is the token's name without its grants: "billing", "#3" if it has none, or "users(ann)" for a JWT.
func (s *Scope) Identity() string {
	if s.IsJWT() {
		return s.shortName() + "(" + s.subject + ")"
	}
	return s.shortName()
}

// Successors finds the tokens that stand for an earlier one.
type Successors struct {
	byLabel  map[string][]*Scope
	byTenant map[string][]*Scope
	subjects []*Scope // rules whose tenant depends on the subject
}

// Successors indexes the server's tokens and rules that have not expired.
func (s *Scope) Successors(now time.Time) Successors {
	all := Successors{byLabel: map[string][]*Scope{}, byTenant: map[string][]*Scope{}}
	for other := range s.set.scopes {
		if other.Expired(now) {
			continue
		}
		if other.label != "" {
			all.byLabel[other.label] = append(all.byLabel[other.label], other)
		}
		switch tenant := other.grants.Tenant(Admin); {
		case !other.grants.AllowsSome(Admin):
		case strings.Contains(tenant, subjectMark):
			all.subjects = append(all.subjects, other)
		default:
			all.byTenant[tenant] = append(all.byTenant[tenant], other)
		}
	}
	return all
}

// Of returns the grants of those that stand for a token with this Identity, whose Tenant for Admin was tenant. A JWT's
// claims are not kept, so it is assumed to match its rule still.
func (all Successors) Of(identity, tenant string) (found []Grants) {
	label, subject, isJWT := strings.Cut(identity, "(")
	subject = escapeSubject(strings.TrimSuffix(subject, ")"))
	named := all.byLabel[label]
	if named == nil {
		named = all.byTenant[tenant]
	}
	for _, s := range named {
		found = append(found, s.grants.with(subject))
	}
	if !isJWT || all.byLabel[label] != nil {
		return found
	}
	for _, s := range all.subjects {
		if gs := s.grants.with(subject); gs.Tenant(Admin) == tenant {
			found = append(found, gs)
		}
	}
	return found
}
