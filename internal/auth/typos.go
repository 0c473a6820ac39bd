package auth

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ayder/internal/typo"
)

// usualClaims are those of the standards and of the common issuers.
var usualClaims = strings.Fields(`
	sub aud iss azp acr amr scope scp client_id groups roles role email email_verified name username preferred_username
	permissions appid cid oid sid tid uid upn idp typ token_use cognito:groups realm_access.roles repository`)

// LikelyTypos lists lines that are valid, but look mistyped. They are only guesses, so a server does not report them.
func (t *Tokens) LikelyTypos() (found []string) {
	add := func(format string, args ...any) { found = append(found, fmt.Sprintf(format, args...)) }
	for _, i := range t.issuers {
		if !slices.ContainsFunc(t.rules, func(r *rule) bool { return r.issuer == i }) {
			add("the issuer %s has no rule, so none of its JWTs works", i.name)
		}
		if strings.Contains(i.url, "/.well-known/") {
			add("the issuer %s has the URL of a document; write what its JWTs have in iss", i.name)
		}
	}
	for _, r := range t.rules {
		for _, c := range r.conditions {
			if reason := c.likelyTypo(); reason != "" {
				add("line %s: %s", r.scope.whence(), reason)
			}
		}
	}
	for _, s := range slices.SortedFunc(t.scopes, func(a, b *Scope) int { return a.position - b.position }) {
		for _, g := range s.grants {
			if g.Exact && strings.TrimRight(g.Name, "._-") != g.Name {
				add("line %s: a grant with = is for one name, but this ends like a prefix, which follows /", s.whence())
			}
		}
	}
	return found
}

func (c condition) likelyTypo() string {
	spelledOut := map[string]string{"subject": "sub", "audience": "aud", "issuer": "iss"}
	switch near := cmp.Or(spelledOut[c.claim], typo.Nearest(c.claim, usualClaims)); {
	case near != "" && near != c.claim:
		return fmt.Sprintf("the claim %s is unusual; did you mean %s?", c.claim, near)
	case strings.HasSuffix(c.claim, "!") || strings.HasPrefix(c.value, "="):
		return "a condition is CLAIM=VALUE; there is no != or =="
	case strings.ContainsAny(c.value, ",;"):
		return fmt.Sprintf("the value of %s is compared as a whole; "+
			"separate conditions with spaces, and give each alternative its own rule", c.claim)
	}
	return ""
}
