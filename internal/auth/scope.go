package auth

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"regexp"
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
	Read  Role = 1 << iota // consume, read keys, see metrics
	Write                  // produce, commit, change keys
	Admin                  // create and delete topics, retention, membership, reset

	allRoles = Read | Write | Admin
)

// roleNames is the one list of role names, in the order in which they are printed.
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

// Scope says what the bearer of a token may do. It never changes and may be read by any goroutine.
type Scope struct {
	roles  Role
	prefix string
	limit  *Limit
	key    ticketKey
	set    *Tokens // that it is one of
	name   string
}

// Name tells the operator which token it is, such as "#3@write/team-": its place in the list or its line in the file
// stands for the secret. A hash would let its readers test guesses. The name is empty if there is no scope.
func (s *Scope) Name() string {
	if s == nil {
		return ""
	}
	return s.name
}

// Limit is how much the bearer may do. It is nil if there is no limit, or no scope.
func (s *Scope) Limit() *Limit {
	if s == nil {
		return nil
	}
	return s.limit
}

// Allows reports whether the scope contains every role of the set.
func (s *Scope) Allows(role Role) bool { return s.roles&role == role }

// AllowsName reports whether the scope reaches this name, or this path of a stream. It does not allocate.
func (s *Scope) AllowsName(name []byte) bool {
	return len(name) >= len(s.prefix) && string(name[:len(s.prefix)]) == s.prefix
}

// AnyToken reports whether match holds for the scope of some token of the server, this one included.
func (s *Scope) AnyToken(match func(*Scope) bool) bool {
	for _, scope := range s.set.byTicketID {
		if match(scope) {
			return true
		}
	}
	return false
}

// Narrow returns the prefix of the names that begin with prefix and that the scope reaches, if there are any.
func (s *Scope) Narrow(prefix string) (string, bool) {
	if strings.HasPrefix(s.prefix, prefix) {
		return s.prefix, true
	}
	return prefix, strings.HasPrefix(prefix, s.prefix)
}

// Restricted reports whether the scope reaches only names with a prefix, so that lists must be
// filtered.
func (s *Scope) Restricted() bool { return s.prefix != "" }

// String returns the scope as it is configured: roles and prefix. It contains nothing secret.
func (s *Scope) String() string {
	if s.prefix == "" {
		return s.roles.String()
	}
	return s.roles.String() + "/" + s.prefix
}

// parseScope reads role[+role…][/prefix][;limit…].
func parseScope(text []byte) (Scope, error) {
	text, limits, limited := bytes.Cut(text, []byte(";"))
	var limit *Limit
	if limited {
		var err error
		if limit, err = parseLimit(limits); err != nil {
			return Scope{}, err
		}
	}
	roles, prefix, restricted := bytes.Cut(text, []byte("/"))
	if restricted && len(prefix) == 0 {
		return Scope{}, errors.New("the prefix after the slash is empty; without a slash every name is allowed")
	}
	decoded, err := parsePrefix(prefix)
	if err != nil {
		return Scope{}, err
	}
	scope := Scope{prefix: decoded, limit: limit}
	for name := range bytes.SplitSeq(roles, []byte("+")) {
		role, err := parseRole(name)
		if err != nil {
			return Scope{}, err
		}
		scope.roles |= role
	}
	return scope, nil
}

func parseRole(name []byte) (Role, error) {
	for _, n := range roleNames {
		if string(name) == n.name {
			return n.role, nil
		}
	}
	return 0, fmt.Errorf("unknown role %s (the roles are read, write and admin)", printable(name))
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
