package auth

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Role is a set of permissions, one bit each.
//
// Roles are bits so that a route can require several at once. They are independent, because a hierarchy (admin above
// write above read) would give a single-purpose token rights that it does not need.
type Role uint8

// The roles. Each stands alone: an admin token that shall also read says admin+read.
const (
	Read  Role = 1 << iota // read messages and keys, see metrics; a grant with this alone is written "view"
	Write                  // produce, change keys
	Admin                  // create and delete topics, retention, membership, reset

	// Any is in every grant for topics. It is what a call needs that any role may make.
	Any

	// EveryGroup is what "read" gives beyond "view": the use of all consumer groups and queue groups of its topics.
	EveryGroup

	// Group is for the names of groups. In those, the token may consume the topics that it may view.
	Group

	allRoles = Read | EveryGroup | Write | Admin
)

// roleNames are the roles that a call can need, in the order in which they are printed.
var roleNames = []struct {
	name string
	role Role
}{{"read", Read}, {"write", Write}, {"admin", Admin}}

// String returns the roles' names joined by "+", "none" for the empty set.
func (r Role) String() string {
	var names []string
	for _, n := range roleNames {
		if r&n.role != 0 {
			names = append(names, n.name)
		}
	}
	if names == nil {
		return "none"
	}
	return strings.Join(names, "+")
}

// Grant gives roles for the names that begin with Name, or with Exact for that one name.
type Grant struct {
	Roles Role
	Name  string
	Exact bool
}

// roleText returns the roles as they are configured.
func (g Grant) roleText() string {
	text := g.Roles.String()
	if g.onlyViews() {
		text = strings.Replace(text, "read", "view", 1)
	}
	if g.Roles == Group {
		return "group"
	} else if g.namesGroups() {
		return text + "+group"
	}
	return text
}

func (g Grant) onlyViews() bool { return g.Roles&(Read|EveryGroup) == Read }

func (g Grant) namesGroups() bool { return g.Roles&Group != 0 }

// Covers reports whether the grant is about a name, or a stream's path. It does not allocate.
func (g Grant) Covers(name []byte) bool {
	if g.Exact {
		return string(name) == g.Name
	}
	return len(name) >= len(g.Name) && string(name[:len(g.Name)]) == g.Name
}

// Grants are all that a token may do. They never change. Their order is that of the token's line.
type Grants []Grant

// Everything is what a token without a scope may do.
var Everything = Grants{{Roles: allRoles | Any}}

// RolesFor returns the roles that the grants give for a name that is not a group's. It does not allocate.
func (gs Grants) RolesFor(name []byte) (roles Role) {
	for _, g := range gs {
		if g.Covers(name) {
			roles |= g.Roles
		}
	}
	return roles &^ Group
}

// GroupGrant returns the first grant that names a group. It does not allocate.
func (gs Grants) GroupGrant(group []byte) (Grant, bool) {
	for _, g := range gs {
		if g.namesGroups() && g.Covers(group) {
			return g, true
		}
	}
	return Grant{}, false
}

// AllowsName reports whether the grants give every role of a set for a name.
func (gs Grants) AllowsName(role Role, name []byte) bool { return gs.RolesFor(name)&role == role }

// AllowsPrefix reports whether the grants give every role of a set for all names that begin with prefix.
func (gs Grants) AllowsPrefix(role Role, prefix string) bool {
	var roles Role
	for _, g := range gs {
		if !g.Exact && strings.HasPrefix(prefix, g.Name) {
			roles |= g.Roles
		}
	}
	return roles&role == role
}

// AllowsSome reports whether the grants give every role of a set, each for some name.
func (gs Grants) AllowsSome(role Role) bool {
	var roles Role
	for _, g := range gs {
		roles |= g.Roles
	}
	return roles&role == role
}

// Narrow returns the parts of the grants with a role that begin with prefix, sorted by name. They may overlap.
func (gs Grants) Narrow(role Role, prefix string) (parts Grants) {
	for _, g := range gs {
		switch {
		case g.Roles&role != role:
		case strings.HasPrefix(g.Name, prefix):
			parts = append(parts, g)
		case !g.Exact && strings.HasPrefix(prefix, g.Name):
			parts = append(parts, Grant{Roles: g.Roles, Name: prefix})
		}
	}
	slices.SortFunc(parts, func(a, b Grant) int { return cmp.Compare(a.Name, b.Name) })
	return parts
}

// Tenant is the name in the first grant with a role, or else in the first of all. What tokens choose themselves, such
// as the ids of members, is stored under it. So it must not depend on the grants that are added after that one.
//
// For Read, the grants that allow groups come first. Users who view the same topic are told apart only by those.
func (gs Grants) Tenant(role Role) string {
	if len(gs) == 0 {
		return ""
	}
	allowsGroups := func(g Grant) bool { return g.Roles&EveryGroup != 0 || (g.namesGroups() && g.Name != "") }
	if i := slices.IndexFunc(gs, allowsGroups); i >= 0 && role&allRoles&^EveryGroup == Read {
		return gs[i].Name
	}
	return gs[max(0, slices.IndexFunc(gs, func(g Grant) bool { return g.Roles&role == role }))].Name
}

// String returns the grants as they are configured, but without percent-encoding.
func (gs Grants) String() string {
	var texts []string
	for _, g := range gs {
		text := g.roleText()
		switch {
		case g.Exact:
			text += "=" + g.Name
		case g.Name != "":
			text += "/" + g.Name
		case len(gs) > 1:
			text += "/" + allNames
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ",")
}

// allNames is the prefix that every name has.
const allNames = "*"

// parseGrants reads grant[,grant…].
func parseGrants(text []byte) (gs Grants, err error) {
	texts := bytes.Split(text, []byte(","))
	if len(texts) > grantsMax {
		return nil, fmt.Errorf("it has more than %d grants", grantsMax)
	}
	for _, one := range texts {
		g, err := parseGrant(one)
		if err != nil {
			return nil, err
		}
		if len(texts) > 1 && !bytes.ContainsAny(one, "/=") { // read,write/shop. would read all names
			return nil, fmt.Errorf("the grant %s has no names; join roles with +, or write %[1]s/* for all names",
				g.roleText())
		}
		gs = append(gs, g)
	}
	if slices.ContainsFunc(gs, Grant.namesGroups) && !slices.ContainsFunc(gs, Grant.onlyViews) {
		return nil, errors.New("a group grant needs a view grant, as in view=news,group=mailer; read allows all groups")
	}
	return gs, nil
}

// parseGrant reads role[+role…], and then /prefix or =name if there is one.
func parseGrant(text []byte) (g Grant, err error) {
	roles := text
	if i := bytes.IndexAny(text, "/="); i >= 0 {
		roles, g.Exact = text[:i], text[i] == '='
		if g.Name, err = parseNames(text[i+1:], g.Exact); err != nil {
			return Grant{}, err
		}
	}
	for name := range bytes.SplitSeq(roles, []byte("+")) {
		role, err := parseRole(name)
		if err != nil {
			return Grant{}, err
		}
		g.Roles |= role
	}
	return g, nil
}

// parseNames reads a prefix or an exact name.
func parseNames(text []byte, exact bool) (name string, err error) {
	switch {
	case len(text) == 0 && exact:
		return "", errors.New("the name after the equals sign is empty")
	case len(text) == 0:
		return "", errors.New("the prefix after the slash is empty; without a slash every name is allowed")
	case string(text) == allNames && !exact:
		return "", nil
	case bytes.HasSuffix(text, []byte(allNames)):
		return "", errors.New("a name has no wildcard; read/shop. gives all names with that prefix")
	case bytes.Contains(text, []byte(subjectText)):
		name, err = parseSubjectNames(text, exact)
	default:
		name, err = parsePrefix(text)
	}
	if err == nil && exact && noSegment.MatchString(name+"/") {
		return "", errors.New("the exact name is no name and no stream's path; a prefix follows a slash, as in read/a/")
	}
	return name, err
}

func parseRole(name []byte) (Role, error) {
	switch string(name) {
	case "view":
		return Any | Read, nil
	case "read":
		return Any | Read | EveryGroup, nil
	case "write":
		return Any | Write, nil
	case "admin":
		return Any | Admin, nil
	case "group":
		return Group, nil
	}
	return 0, fmt.Errorf("unknown role %s (the roles are view, group, read, write and admin)", printable(name))
}

// printable quotes a misspelt role if it can be nothing but that. What follows an "@" that was
// meant as part of the secret comes here too, and must not be printed.
func printable(role []byte) string {
	if len(role) > roleBytesMax {
		return "(not shown: it may be part of a secret)"
	}
	for _, c := range role {
		if c < 'a' || c > 'z' {
			return "(not shown: it may be part of a secret)"
		}
	}
	return strconv.Quote(string(role))
}

// noSegment matches what no stream's path begins with: an empty segment, or one of dots.
var noSegment = regexp.MustCompile(`(^|/)\.{0,2}/`)

// parsePrefix reads the beginning of a name or of a stream's path. Other bytes than a name's and the slash are
// percent-encoded, as in the stream's URL, because many of them mean something in a list of tokens. A prefix that
// could match nothing is surely not what was meant.
func parsePrefix(text []byte) (string, error) {
	for _, c := range text {
		if !isNameByte(c) && c != '/' && c != '%' {
			return "", fmt.Errorf("the prefix contains %q; percent-encode all but A-Z a-z 0-9 . _ - /", c)
		}
	}
	switch prefix, err := url.PathUnescape(string(text)); {
	case err != nil || !utf8.ValidString(prefix) || strings.ContainsFunc(prefix, unicode.IsControl):
		return "", errors.New("the prefix is not percent-encoded UTF-8 without control characters")
	case len(prefix) > prefixBytesMax:
		return "", fmt.Errorf("the prefix is longer than %d bytes", prefixBytesMax)
	case noSegment.MatchString(prefix):
		return "", errors.New(`the prefix has a segment that is empty, "." or "..", which no stream's path has`)
	default:
		return prefix, nil
	}
}

func isNameByte(c byte) bool {
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' || c == '_' ||
		c == '-'
}
