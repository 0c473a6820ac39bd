package auth

import (
	"regexp"
	"strings"
)

// A fragment is an option, a grant or a URL that stands where a token should, usually because a long line was wrapped.
// As a token it would be easy to guess and have all roles. It is skipped and reported, because refusing the file would
// keep a server from starting after an upgrade.

const rolePattern = `(view|group|read|write|admin)`

// grantRoles are the roles that begin a grant, in any case.
const grantRoles = `(?i:` + rolePattern + `(\+` + rolePattern + `)*)`

// wordPattern is a word, which may have a number as in oauth2 or k8s.
const wordPattern = `([A-Z]?[a-z]{1,15}|[A-Z]{1,15}|[A-Za-z]{1,8}\d{1,3}[a-z]?)`

// wordsPattern is up to three words, as in expires_at, notValidAfter, issuerURL or OIDCIssuer.
const wordsPattern = `(` + wordPattern + `([_-]` + wordPattern + `){0,2}|` +
	`[A-Z]{0,5}[a-z]{1,15}([A-Z][a-z]{1,15})?([A-Z][a-z]{1,15}|[A-Z]{2,4})?)`

// optionName is what somebody may take for the name of an option: words, or a typo that is too short for a secret.
// Any other text in its place is the random part of a secret, as in SECRET:2030-01-31.
const optionName = `(` + wordsPattern + `\d?|[\w-]{1,8})`

// moreOptions ends an option, or goes on to the next option, grant or topic.
const moreOptions = `(\W*$|[;,]+(` + optionName + `([=:.]|$)|` + grantRoles + `\b))`

var (
	// fragment matches no base64, which has an equals sign only at its end.
	fragment = regexp.MustCompile(`^[;,+-]*(` + strings.Join([]string{
		`(?i:name|expires|rate|burst|daily|bytes|audience|keys[-_]file|remote|sub|` + rolePattern + `)=`,
		`(aud|sub)[-_]fallback=`,
		optionName + `[=:]\d{4}-\d\d-\d\d(T[\d:.Z+-]*)?` + moreOptions, // a misspelt expiry
		optionName + `=\.{0,2}(/[a-z0-9._-]+){2,}$`,                    // a misspelt keys-file
		`(;[a-z]+|aud|prefix)?=[a-z0-9]{1,15}([._/-][a-z0-9]{0,15})*$`, // an invented option, or a grant's topic
		grantRoles + `([/=]|[+;,]$|[;,]([a-z]+=[^=]|` + grantRoles + `\b))`,
		grantRoles + `[;,]+([A-Za-z_-]{1,15}[=:][^=]|(?i:name|expires|rate|burst|daily|bytes)=?$)`,
		`([;,+]|` + grantRoles + `\+)` + grantRoles + `$`,
		`(` + optionName + `=)?(?i:[a-z]+)://`,
	}, "|") + `)`)

	// indentedFragment is a role, a rule's condition or a misspelt option. Only its indentation tells it from a secret.
	indentedFragment = regexp.MustCompile(`^[;,+]?(` + rolePattern + `|[a-z][a-z_.:-]+=[A-Z]?[^=A-Z]+)$`)

	// hexSecret is too random for an indentedFragment, although it has no capitals.
	hexSecret = regexp.MustCompile(`=[0-9a-f]{16,}$`)

	// flagClaim is a condition such as admin=true, which only happens to read as a grant.
	flagClaim = regexp.MustCompile(`=(?i:true|false|yes|no|0|1)$`)
)

// skipFragment reports whether a token without grants is a fragment, and if so warns of it.
func (c *tokenChecks) skipFragment(text []byte, scope *Scope) bool {
	if !fragment.Match(text) && !(c.indented && indentedFragment.Match(text) && !hexSecret.Match(text)) {
		return false
	}
	if !c.indented && isLabelledSecret(text) {
		c.warn(scope, Harmless, "a token begins like a grant or an option, but its value looks random, so all of it "+
			"is a secret with all roles; add @read+write+admin if that is meant")
		return false
	}
	c.skipped++
	c.warn(scope, Ineffective, "an option, a grant or a URL stands alone, and is ignored; join it to the token, "+
		"issuer or rule before it, or add @read+write+admin if it is a secret")
	return true
}

// checkCondition warns of a rule's condition that reads as a grant or an option. It stays a condition: an issuer may
// have such a claim, and without the condition the rule would admit more JWTs.
func (c *tokenChecks) checkCondition(word string, scope *Scope) {
	_, asGrant := parseScope([]byte(word))
	option, asOption := parseScope([]byte("read;" + word))
	if (asGrant == nil || (asOption == nil && option.label == "")) && !flagClaim.MatchString(word) {
		c.warn(scope, Ineffective, "a grant or an option of a rule is read as a condition; join grants with commas "+
			"and options with semicolons, or put the value in quotes if it is a claim's")
	}
}
