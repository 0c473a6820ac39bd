package broker

import (
	"slices"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/slow"
)

// Every protocol decides what a token may do through the methods in this file, and tools/tidy lets no other file ask a
// scope. A request without a scope needs no token, and may do everything.
//
// A name is checked before it is looked up, so that a refusal does not reveal whether it exists.

// HasRole reports whether the token has every role of a set.
func (r *Request) HasRole(role auth.Role) bool { return r.Scope == nil || r.Scope.Allows(role) }

// CheckRole refuses a token that lacks a role of the set.
func (r *Request) CheckRole(role auth.Role) error {
	if r.HasRole(role) {
		return nil
	}
	return problem.Forbidden.With("the token lacks the %s role", role)
}

// HasPrefix reports whether the token can access only the names that begin with a prefix.
func (r *Request) HasPrefix() bool { return r.Scope != nil && r.Scope.Restricted() }

// Prefix is what all names that the token can access begin with.
func (r *Request) Prefix() string {
	prefix, _ := r.narrow("")
	return prefix
}

// CheckNoPrefix refuses a token with a prefix. It guards what affects the whole server.
func (r *Request) CheckNoPrefix() error {
	if r.HasPrefix() {
		return problem.Forbidden.With("the token is limited to a prefix; this call needs access to all names")
	}
	return nil
}

// CheckSomeTopic refuses a token whose prefix fits only the paths of streams. It guards what the users of topics share.
func (r *Request) CheckSomeTopic() error {
	if prefix := r.Prefix(); !engine.ValidName(prefix) && !engine.ValidName(prefix+"a") { // "." begins names
		return problem.Forbidden.With("the token reaches only streams; this call needs access to a topic")
	}
	return nil
}

// CanAccess reports whether the token can access a topic.
func (r *Request) CanAccess(topic string) bool { return r.canAccess([]byte(topic)) }

// canAccess judges a dead-letter topic whose name is derived by the topic that its letters come from.
func (r *Request) canAccess(topic []byte) bool {
	return !r.HasPrefix() || (r.Engine != nil && r.Scope.AllowsName(r.Engine.Owner(topic)))
}

// someTokenSeparates reports whether some token of the server reaches one of two names and not the other.
func (r *Request) someTokenSeparates(a, b string) bool {
	return r.Scope != nil && r.Scope.AnyToken(func(s *auth.Scope) bool {
		return s.AllowsName([]byte(a)) != s.AllowsName([]byte(b))
	})
}

// isOthersName reports whether a name lies outside the token's prefix, and in that of another token with this role.
func (r *Request) isOthersName(name []byte, role auth.Role) bool {
	return r.HasPrefix() && !r.Scope.AllowsName(name) && r.Scope.AnyToken(func(s *auth.Scope) bool {
		return s.Restricted() && s.Allows(role) && s.AllowsName(name)
	})
}

// tokenKeys returns the keys under which the server's tokens know a name.
func (r *Request) tokenKeys(name string) map[string]bool {
	keys := map[string]bool{}
	if r.Scope != nil {
		r.Scope.AnyToken(func(s *auth.Scope) bool {
			prefix, _ := s.Narrow("")
			keys[engine.KeyOf(name, prefix)] = true
			return false
		})
	}
	return keys
}

// CanAccessAll reports whether the token can access each of the topics.
func (r *Request) CanAccessAll(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !r.CanAccess(name) })
}

// CheckName refuses a name that the token cannot access. kind is what the refusal calls it, such as "topic". The
// refusal quotes the name, so it must be one that the client has sent.
func (r *Request) CheckName(kind string, name []byte) error {
	if r.Scope == nil || r.Scope.AllowsName(name) {
		return nil
	}
	return problem.Forbidden.With("the token has no access to %s %q", kind, name)
}

// CheckTopic checks that name is a valid topic name, and that the token can access it.
func (r *Request) CheckTopic(name []byte) error {
	switch {
	case len(name) == 0:
		return problem.MissingTopic
	case !engine.ValidName(name):
		return problem.BadTopic
	case !r.canAccess(name):
		return problem.Forbidden.With("the token has no access to topic %q", name)
	}
	return nil
}

// SubjectName is the stored name of what the token calls a subject. Serializers name some subjects after a record or an
// imported file, so a name outside the token's prefix is not refused, but gets the prefix.
func (r *Request) SubjectName(name string) string {
	if r.HasPrefix() && !r.Scope.AllowsName([]byte(name)) {
		return r.Prefix() + name
	}
	return name
}

// Subjects returns the subjects that the token can access, by name.
func (r *Request) Subjects() []*engine.Subject {
	foreign := func(s *engine.Subject) bool { return r.SubjectName(s.Name) != s.Name }
	return slices.DeleteFunc(slices.Clone(r.Engine.Subjects().All()), foreign)
}

// LimitSlowEntry removes what the token may not know of a slow request: the names and sizes of what it cannot access,
// and, unless it administers the whole server, who has sent it.
func (r *Request) LimitSlowEntry(e *slow.Entry) {
	if r.HasPrefix() || !r.HasRole(auth.Admin) {
		e.Token = ""
	}
	if !r.CanAccess(e.Topic) {
		e.Topic = ""
		e.RequestBytes, e.ResponseBytes = 0, 0
	}
	if !r.CanAccess(e.FilledBy.Topic) {
		e.FilledBy = slow.Fill{}
	}
}

// narrow returns the prefix of the names that begin with prefix and that the token can access, if there are any.
func (r *Request) narrow(prefix string) (string, bool) {
	if r.Scope == nil {
		return prefix, true
	}
	return r.Scope.Narrow(prefix)
}
