package auth

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"ayder/internal/jwt"
	"ayder/internal/remote"
	"ayder/internal/textfile"
)

// rule gives a scope to the JWTs of an issuer that meet its conditions.
type rule struct {
	id         string // the same on every node, wherever its line stands and whatever it grants
	issuer     *issuer
	conditions []condition
	scope      Scope // from which those of the JWTs are made
}

// condition is that a claim has a value, or with isPrefix begins with it.
type condition struct {
	claim, value string
	isPrefix     bool
}

func (c condition) matches(value string) bool {
	return value == c.value || (c.isPrefix && strings.HasPrefix(value, c.value))
}

func (r *rule) matches(claims *jwt.Claims) bool {
	return !slices.ContainsFunc(r.conditions, func(c condition) bool { return !claims.Has(c.claim, c.matches) })
}

// directive returns the first word of a line for JWTs, and "" for any other. In "jwt @read" it is a secret.
func directive(words []string) string {
	if len(words) > 1 && words[1][0] != '@' && slices.Contains([]string{"issuer", "jwt", "ticket-secret"}, words[0]) {
		return words[0]
	}
	return ""
}

// addLine adds a line of a file.
func (t *Tokens) addLine(files textfile.Files, line []byte, number int) error {
	for _, words := range remote.Lines(string(Unquote(line))) {
		switch directive(words) {
		case "issuer":
			return t.addIssuer(files, words[1:])
		case "jwt":
			return t.addRule(words[1:], number)
		case "ticket-secret":
			return t.setTicketSecret(words[1:])
		}
		// A comment may follow grants. After a bare secret it might hide them, as in SECRET #@read.
		if len(words) == 1 && strings.Contains(words[0], "@") && bytes.HasPrefix(line, []byte(words[0])) {
			line = line[:len(words[0])]
		}
	}
	return t.add(line, number)
}

func unquoted(word string) string { return string(Unquote([]byte(word))) }

var errRuleForm = errors.New("want jwt ISSUER CLAIM=VALUE GRANTS, with no space in the grants; " +
	"sub=* matches everybody who can get a JWT from the issuer")

func (t *Tokens) addRule(words []string, number int) (err error) {
	at, last := slices.IndexFunc(t.issuers, func(i *issuer) bool { return i.name == words[0] }), len(words)-1
	switch {
	case len(words) < 3:
		return errRuleForm
	case at < 0:
		return fmt.Errorf("no line before it has the issuer %.64q", words[0])
	case len(t.rules) == rulesMax:
		return fmt.Errorf("more than %d rules", rulesMax)
	}
	r := &rule{issuer: t.issuers[at]}
	for _, word := range words[1:last] {
		c, err := parseCondition(word)
		if err != nil {
			return err
		}
		r.conditions = append(r.conditions, c)
	}
	if r.scope, err = parseScope(Unquote([]byte(words[last]))); err != nil {
		return err
	}
	r.scope.grants = r.scope.grants.subjectFirst()
	r.scope.place(t, number)
	for _, word := range words[1:last] {
		t.checks.checkCondition(word, &r.scope)
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", r.issuer.url, r.issuer.audience, words[1:last]))
	r.id = string(sum[:ticketIDBytes])
	if i := slices.IndexFunc(t.rules, r.isHiddenBy); i >= 0 {
		return fmt.Errorf("it would never count, because line %s matches the same JWTs first",
			t.rules[i].scope.whence())
	}
	if err := checkHeads(t.rules, r); err != nil {
		return err
	}
	t.rules = append(t.rules, r)
	return nil
}

// isHiddenBy reports whether every JWT that r matches also matches an earlier rule.
func (r *rule) isHiddenBy(earlier *rule) bool {
	implied := func(e condition) bool {
		always := e == condition{"sub", "", true} && r.issuer.subFallback == ""
		return always || slices.ContainsFunc(r.conditions, func(c condition) bool {
			return c.claim == e.claim && e.matches(c.value) && (e.isPrefix || !c.isPrefix)
		})
	}
	return r.issuer == earlier.issuer && !slices.ContainsFunc(earlier.conditions, func(e condition) bool {
		return !implied(e)
	})
}

func parseCondition(word string) (c condition, err error) {
	claim, value, _ := strings.Cut(word, "=")
	value = unquoted(value)
	if claim == "" || value == "" || strings.ContainsAny(word[len(word)-1:], ",;") { // a space among the grants
		return c, errRuleForm
	}
	c.claim = claim
	value, c.isPrefix = strings.CutSuffix(value, "*")
	if c.value, err = url.PathUnescape(value); err != nil || strings.ContainsAny(value, `*"'`) {
		return c, fmt.Errorf("the value of %.64q may end in *; percent-encode spaces, quotes, %% and other *", claim)
	}
	return c, nil
}

var errTicketSecretForm = fmt.Errorf("ticket-secret must be followed by at least %d random characters",
	ticketSecretBytesMin)

// checkBareDirective refuses the line that an empty variable leaves of a ticket-secret. It would be a token that
// anybody knows, and that may do everything. A file without issuers keeps that meaning.
func (t *Tokens) checkBareDirective() error {
	for _, w := range t.checks.words {
		if string(w.text) == "ticket-secret" && t.HasIssuers() {
			return fmt.Errorf("line %d: %w", w.scope.position, errTicketSecretForm)
		}
	}
	return nil
}

func (t *Tokens) setTicketSecret(words []string) error {
	secret := []byte(unquoted(words[0]))
	switch {
	case t.ticketSecret != nil:
		return errors.New("ticket-secret occurs twice")
	case len(words) > 1 || len(secret) < ticketSecretBytesMin || placeholder.Match(secret) || filePath.Match(secret):
		return errTicketSecretForm
	}
	t.ticketSecret = ticketKey(secret).sum([]byte("ayder ticket key for JWTs"))
	return nil
}
