package auth

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// A plain word without grants, beside a real secret, is a user's name or a heading. As a token it would give all roles
// to whoever guesses it, so it is ignored and reported, like a fragment.

const (
	// wordBytesMax spares generated passwords, whose spelling cannot be told from that of a long name.
	wordBytesMax = 15
	// passphraseBytesMin is the length from which a secret is real however it is spelled.
	passphraseBytesMin = 20
	// ignoredListedMax keeps a warning short.
	ignoredListedMax = 20
)

// namePart is a part of a name, as in alice, API, k8s, user1001 or billingService.
const namePart = `([A-Z]{1,15}|[a-z]\d{1,2}[a-z]|[A-Z]?[a-z]{0,15}\d{0,4}|[A-Z]?[a-z]{2,15}([A-Z][a-z]{2,15}){1,2})`

// wordSpelling is that of a name, a role, a prefix or a heading, with punctuation around it.
var wordSpelling = regexp.MustCompile(`^\W*` + namePart + `([._+/=,;-]` + namePart + `){0,2}\W*$`)

// divider is a line that people draw between the parts of a file.
var divider = regexp.MustCompile(`^[-=_*~.+/]+$`)

// word is a plain word without grants.
type word struct {
	text []byte
	*entry
}

// holdWord reports whether a token, of which text is the whole, must wait for settleWords.
func (c *tokenChecks) holdWord(text, secret []byte, e *entry) bool {
	size, hasGrants := len(secret), len(secret) < len(text)
	spelled := wordSpelling.Match(secret)
	if !hasGrants && divider.Match(secret) { // Its length makes it no harder to guess.
		size, spelled = 0, true
	}
	if !placeholder.Match(secret) && !filePath.Match(secret) {
		long := size >= passphraseBytesMin
		c.secret = c.secret || !spelled || (long && hasGrants)
		c.passphrase = c.passphrase || long
	}
	if !spelled || hasGrants {
		return false
	}
	if size > wordBytesMax {
		c.longName = cmp.Or(c.longName, &e.scope)
		return false
	}
	c.words = append(c.words, word{text, e})
	return true
}

// settleWords ends the parsing of a set.
func (t *Tokens) settleWords() (*Tokens, error) {
	const advice = "; remove it, or add @read+write+admin if it is meant"
	c, words := &t.checks, t.checks.words
	c.words = nil
	closed := c.secret || len(t.rules) > 0 // something is meant to keep strangers out
	if closed && c.longName != nil {
		c.warn(c.longName, Guessable, "a token is spelled like a name, and has all roles"+advice)
	}
	if closed || c.passphrase {
		for _, w := range words {
			c.ignored = append(c.ignored, w.scope.position)
		}
		if len(words) > 0 {
			c.warn(&words[0].scope, Ineffective, "a plain word without grants is ignored"+likewise(c.ignored[1:])+
				", because anybody could guess it"+advice)
		}
		return t, nil
	}

	// Where all tokens are words, somebody is trying things out, and no secret is undermined.
	unit := "token"
	if c.inFile {
		unit = "line"
	}
	for _, w := range words {
		c.check(w.text, w.text, &w.scope)
		if err := t.insert(w.entry); err != nil {
			return nil, fmt.Errorf("%s %d: %w", unit, w.scope.position, err)
		}
	}
	if len(words) > 0 && !c.inFile && t.size() > 1 {
		c.warn(&words[0].scope, Harmless, "a plain word is a token with all roles, because a colon separates tokens, "+
			"not a name from a password"+advice)
	}
	return t, nil
}

// likewise names further words that are ignored.
func likewise(positions []int) string {
	if len(positions) == 0 {
		return ""
	}
	listed := strings.Trim(fmt.Sprint(positions[:min(len(positions), ignoredListedMax)]), "[]")
	if len(positions) > ignoredListedMax {
		listed += " ..."
	}
	return " (also at " + strings.ReplaceAll(listed, " ", ", ") + ")"
}

// IgnoredWords returns the positions of the plain words that are no tokens.
func (t *Tokens) IgnoredWords() []int { return t.checks.ignored }
