package auth

import "strings"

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
	UntilMs uint64  // when the next of them expires; 0: never
	sinceMs uint64  // when the last one did, which a clock that is set back undoes
	tokens  *Tokens // that it was made from

	byLabel  map[string][]*Scope
	byTenant map[string][]*Scope
	subjects []*Scope // rules whose tenant depends on the subject
}

// Successors indexes the tokens and rules that have not expired by a clock of Unix milliseconds.
func (t *Tokens) Successors(nowMs func() uint64) *Successors {
	all := &Successors{tokens: t, byLabel: map[string][]*Scope{}, byTenant: map[string][]*Scope{}}
	for other := range t.scopes {
		if other.expiresMs != 0 && other.expiresMs <= nowMs() {
			all.sinceMs = max(all.sinceMs, other.expiresMs)
			continue
		}
		all.UntilMs = Earlier(all.UntilMs, other.expiresMs)
		if other.label != "" {
			all.byLabel[other.label] = append(all.byLabel[other.label], other)
		}
		tenant := other.grants.Tenant(Admin)
		if tenant != "" && other.grants.AllowsPrefix(Admin, "") { // an operator whose own names come first
			all.byTenant[""] = append(all.byTenant[""], other)
		}
		switch {
		case !other.grants.AllowsSome(Admin):
		case strings.Contains(tenant, subjectMark):
			all.subjects = append(all.subjects, other)
		default:
			all.byTenant[tenant] = append(all.byTenant[tenant], other)
		}
	}
	return all
}

// IsCurrent reports whether t.Successors would return the same. It reads the clock only if some token has an expiry.
func (all *Successors) IsCurrent(t *Tokens, nowMs func() uint64) bool {
	return all.tokens == t &&
		(all.UntilMs == 0 || nowMs() < all.UntilMs) && (all.sinceMs == 0 || nowMs() >= all.sinceMs)
}

// Of returns the scopes of those that stand for a token with this Identity, whose Tenant for Admin was tenant. A JWT's
// claims are not kept, so it is assumed to match its rule still.
func (all *Successors) Of(identity, tenant string) (found []*Scope) {
	label, subject, isJWT := strings.Cut(identity, "(")
	subject = escapeSubject(strings.TrimSuffix(subject, ")"))
	named := all.byLabel[label]
	if named == nil {
		named = all.byTenant[tenant]
	}
	for _, s := range named {
		found = append(found, &Scope{grants: s.grants.with(subject), set: s.set})
	}
	if !isJWT || all.byLabel[label] != nil {
		return found
	}
	for _, s := range all.subjects {
		if gs := s.grants.with(subject); gs.Tenant(Admin) == tenant {
			found = append(found, &Scope{grants: gs, set: s.set})
		}
	}
	return found
}
