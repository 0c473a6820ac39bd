package auth

import (
	"fmt"
	"slices"
	"strings"
)

// changesListedMax is how many tokens a log line names as added, and as removed.
const changesListedMax = 20

// ChangesSince names the tokens and rules that only one of the sets has. One whose grants have changed is in both
// lists.
func (t *Tokens) ChangesSince(old *Tokens) (added, removed string) {
	now, before := t.byRights(), old.byRights()
	return namesOfOthers(now, before), namesOfOthers(before, now)
}

// byRights has the scopes by who gets them and what they grant, wherever their lines stand.
func (t *Tokens) byRights() map[string]*Scope {
	all := map[string]*Scope{}
	for id, s := range t.byTicketID {
		all[id+s.String()] = s
	}
	for _, r := range t.rules {
		all[r.id+r.scope.String()] = &r.scope
	}
	return all
}

// namesOfOthers lists admins first, so that a long list does not hide them.
func namesOfOthers(all, except map[string]*Scope) string {
	var admins, others []string
	for key, s := range all {
		name := strings.ReplaceAll(s.name, subjectMark, subjectText)
		switch {
		case except[key] != nil:
		case s.grants.AllowsSome(Admin):
			admins = append(admins, name)
		default:
			others = append(others, name)
		}
	}
	slices.Sort(admins)
	slices.Sort(others)
	names := slices.Concat(admins, others)
	if more := len(names) - changesListedMax; more > 0 {
		names = append(names[:changesListedMax], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, " ")
}
