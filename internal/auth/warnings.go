package auth

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"
	"time"
)

// Warning is something about a token that is allowed, but probably not meant. It holds nothing of the secret.
type Warning struct {
	Position int    // of the first such token in the list, or its line in the file
	Token    string // that number, and its name if it has one
	Reason   string // with what to do
	Harm     Harm
}

// Harm is what makes a warning a problem of the server. It ends a sentence about the token.
type Harm string

// The kinds of harm.
const (
	Harmless    Harm = ""
	Guessable   Harm = "can be guessed" // and that opens what was meant to be closed
	Ineffective Harm = "does not work as written"
)

var (
	// placeholder is what a shell or a template should have replaced, or has made of a value that was missing.
	placeholder = regexp.MustCompile(
		`^(\$[{(](.*[})]|[\w.]*)|\$[A-Z_][A-Z0-9_]*|\{\{.*\}\}|%\w+%|<[\w-]+>|` +
			`(?i:true|false|off|none|null|nil|undefined))$`)
	// filePath has no capitals, unlike base64 that begins with a slash.
	filePath = regexp.MustCompile(`^(\.{0,2}|~)(/[a-z0-9._-]+)+$`)
	// misjoinedRoles are joined by something other than a plus, so that one is read as a secret's end or as a prefix.
	misjoinedRoles = regexp.MustCompile(`@(read|write|admin)([@/](read|write|admin))+($|[/;+])`)
	assignment     = regexp.MustCompile(`^(AYDER|RF)_\w+=`)
	// joinedLines is the secret that results if NewLine's text is appended to a token without a line break.
	joinedLines = regexp.MustCompile(`@` + rolePattern + `.*[A-Z2-7]{26}$`)
)

// tokenChecks gathers the warnings about a set while its tokens are added.
type tokenChecks struct {
	inFile   bool
	warnings []Warning // one for each reason, however many tokens there are
	skipped  int       // fragments
	indented bool      // the present line is, further than the last that was no fragment

	words      []word // they wait for the end of the set
	ignored    []int  // their positions, if they are no tokens
	longName   *Scope // the first token without grants that is spelled like a word, but too long for one
	secret     bool   // some secret cannot be a name: it looks random, or is long and has grants
	passphrase bool   // some secret is long
}

func (c *tokenChecks) warn(scope *Scope, harm Harm, reason string) {
	if !slices.ContainsFunc(c.warnings, func(w Warning) bool { return w.Reason == reason }) {
		c.warnings = append(c.warnings, Warning{scope.position, scope.whence(), reason, harm})
	}
}

// check looks at a token, of which text is the whole.
func (c *tokenChecks) check(text, secret []byte, scope *Scope) {
	warn := func(harm Harm, reason string) { c.warn(scope, harm, reason) }
	switch {
	case placeholder.Match(secret):
		warn(Guessable, "a token looks like a placeholder, and is taken as it stands; put the secret in its place")
	case filePath.Match(secret):
		warn(Guessable, "a token looks like a path, and is taken as it stands; name a file in AYDER_BEARER_TOKENS_FILE")
	case joinedLines.Match(secret):
		warn(Ineffective, "two tokens are joined, and count as one; the second begins 26 characters before the last @")
	case assignment.Match(secret):
		warn(Harmless, "a token begins with the name of a variable, which counts as part of it; remove the name")
	case misjoinedRoles.Match(text):
		warn(Harmless, "a role is read as a prefix or as part of a secret; join roles with +, as in @read+write")
	case bytes.ContainsAny(secret, ",;:"):
		// It stays one, because the pieces of a generated password would be short tokens that may do everything.
		separator := "colons"
		if c.inFile {
			separator = "line breaks"
		}
		warn(Harmless, "a token looks like a list but counts as one token; separate tokens with "+separator)
	}
}

// Warnings lists what the operator should look at.
func (t *Tokens) Warnings() []Warning { return t.checks.warnings }

// exampleSecrets are those of the manual and the deployment files.
var exampleSecrets = []string{"dev", "change-me", "secret", "root-secret", "shop-secret"}

// Examples names the tokens, as in a Warning, whose secrets anybody can read in our examples.
func (t *Tokens) Examples() (found []string) {
	for _, secret := range exampleSecrets {
		if scope := t.find([]byte(secret)); scope != nil {
			found = append(found, scope.whence())
		}
	}
	return found
}

// ExpiryNotice is how long before a token expires it is a problem.
const ExpiryNotice = 14 * 24 * time.Hour

// Expiry is when a token or a rule expires.
type Expiry struct {
	Token string // as in a Warning
	At    time.Time
}

// ExpiringBefore lists the tokens and rules that expire before a time, the earliest first.
func (t *Tokens) ExpiringBefore(limit time.Time) (found []Expiry) {
	for s := range t.scopes {
		if s.Expired(limit) {
			found = append(found, Expiry{s.whence(), time.UnixMilli(int64(s.expiresMs))})
		}
	}
	slices.SortFunc(found, func(a, b Expiry) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Token, b.Token)) })
	return found
}
