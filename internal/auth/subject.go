package auth

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A rule's grant may have the JWT's subject in its name, so that each user has names of their own. Three things keep a
// subject out of another's: it is escaped so that no two look alike, it stands between separators that it cannot
// contain, and the text before it belongs to one issuer (checkHeads).

const (
	subjectText = "{sub}"
	subjectMark = "\x00" // stands for it in a Grant; no name has a control character
	separators  = "./"
)

var errNoSubject = errors.New("{sub} works only in a rule for JWTs")

// escapeSubject keeps letters, digits and hyphens, and writes every other byte as an underscore and two hex digits.
// The result is valid in all kinds of names.
func escapeSubject(subject string) string {
	var escaped []byte
	for _, c := range []byte(subject) {
		if isNameByte(c) && c != '.' && c != '_' {
			escaped = append(escaped, c)
		} else {
			escaped = fmt.Appendf(escaped, "_%02X", c)
		}
	}
	return string(escaped)
}

// parseSubjectNames reads a prefix or an exact name with {sub}.
func parseSubjectNames(text []byte, exact bool) (string, error) {
	before, after, _ := bytes.Cut(text, []byte(subjectText))
	head, err := parsePrefix(before)
	if err != nil {
		return "", err
	}
	tail, err := parsePrefix(append([]byte("x"), after...)) // so it has no empty segment if it begins with a slash
	if err != nil {
		return "", err
	}
	tail = tail[1:]
	switch {
	case head == "" || !strings.ContainsAny(head[len(head)-1:], separators):
		return "", errors.New("{sub} must follow a fixed text and a dot or a slash, as in user.{sub}., " +
			"or a subject could reach names that are not its own")
	case (tail == "" && !exact) || (tail != "" && !strings.ContainsAny(tail[:1], separators)):
		return "", errors.New("a dot or a slash must follow {sub}, or ann would reach the names of anna")
	}
	return head + subjectMark + tail, nil
}

func (g Grant) hasSubject() bool { return strings.Contains(g.Name, subjectMark) }

func (gs Grants) haveSubject() bool { return slices.ContainsFunc(gs, Grant.hasSubject) }

// SharedRead is a grant that lets every subject of a rule with {sub} use all groups of the same topics.
type SharedRead struct {
	Rule  string // its line, and its name if it has one
	Grant string
}

// SharedReads lists the first such grant of each rule. A name with a slash is a stream's, which has no groups.
func (t *Tokens) SharedReads() (found []SharedRead) {
	shared := func(g Grant) bool {
		return g.Roles&EveryGroup != 0 && !g.hasSubject() && !strings.Contains(g.Name, "/")
	}
	for _, r := range t.rules {
		gs := r.scope.grants
		if i := slices.IndexFunc(gs, shared); i >= 0 && gs.haveSubject() {
			found = append(found, SharedRead{r.scope.whence(), gs[i : i+1].String()})
		}
	}
	return found
}

// subjectFirst puts the grants with {sub} before the others, so that two subjects are never one Tenant where they have
// names of their own.
func (gs Grants) subjectFirst() Grants {
	fixed := func(g Grant) bool { return !g.hasSubject() }
	return append(slices.DeleteFunc(slices.Clone(gs), fixed), slices.DeleteFunc(slices.Clone(gs), Grant.hasSubject)...)
}

// with puts an escaped subject into the grants.
func (gs Grants) with(escaped string) Grants {
	if !gs.haveSubject() {
		return gs
	}
	gs = slices.Clone(gs)
	for i := range gs {
		gs[i].Name = strings.Replace(gs[i].Name, subjectMark, escaped, 1)
	}
	return gs
}

// anySubject is Scope.AnySubject for one rule. With the mark in them, its grants are those of a subject without names.
func (gs Grants) anySubject(names []string, match func(Grants) bool) bool {
	for _, g := range gs {
		head, _, has := strings.Cut(g.Name, subjectMark)
		for _, name := range names {
			if rest, within := strings.CutPrefix(name, head); has && within {
				if end := strings.IndexAny(rest+".", separators); end > 0 && match(gs.with(rest[:end])) {
					return true
				}
			}
		}
	}
	return match(gs)
}

// checkHeads refuses a new rule with which a subject could reach another's names. With user.{sub}. and user.vip.{sub}.,
// the subject vip would. And two issuers may give one subject to different people.
func checkHeads(rules []*rule, added *rule) error {
	for _, g := range added.scope.grants {
		head, _, has := strings.Cut(g.Name, subjectMark)
		if !has {
			continue
		}
		for _, other := range append(slices.Clip(rules), added) {
			if slices.ContainsFunc(other.scope.grants, func(o Grant) bool {
				theirs, _, has := strings.Cut(o.Name, subjectMark)
				nested := strings.HasPrefix(head, theirs) || strings.HasPrefix(theirs, head)
				return has && nested && (head != theirs || !other.issuer.isSame(added.issuer))
			}) {
				return fmt.Errorf("the names of %s{sub} overlap those of other subjects in line %s; "+
					"begin them with another text", head, other.scope.whence())
			}
		}
	}
	return nil
}
