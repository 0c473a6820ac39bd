package broker

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/slow"
)

// Every protocol decides what a token may do through the methods in this file, and tools/tidy lets no other file ask a
// scope. A request without a scope needs no token, and may do everything.
//
// A token may have different roles for different names. So a request has the roles that its call needs, from the
// protocol's table of calls, and every question about a name is whether the token has those roles for that name. A call
// that uses a name in another role asks As that role. No method tells about a name without a role.
//
// A call that reads in a group says so with SetGroup. Unless a grant names that group, the request then also needs
// auth.EveryGroup, so that the same questions leave out the topics that the token may only view.
//
// A name is checked before it is looked up, so that a refusal does not reveal whether it exists.

// NewRequest returns the request of a token for a call that needs a set of roles. With none, any role will do.
func NewRequest(scope *auth.Scope, role auth.Role, access Access) Request {
	return Request{Scope: scope, role: role | auth.Any, Access: access}
}

// SetToken is NewRequest for a request that exists.
func (r *Request) SetToken(scope *auth.Scope, role auth.Role) { r.Scope, r.role = scope, role|auth.Any }

// As returns a copy of r that needs other roles.
func (r Request) As(role auth.Role) *Request {
	r.role = role | auth.Any
	return &r
}

// SetGroup makes r a request in a consumer group or a queue group. It refuses a token that may use that group with no
// topic. The admin role for a topic covers all of its groups.
func (r *Request) SetGroup(group []byte) error {
	r.role = r.roleIn(group)
	if !r.HasRole() {
		return problem.Forbidden.With("the token has no access to group %q", string(group))
	}
	return nil
}

// InGroup returns a copy of r as SetGroup would leave it.
func (r Request) InGroup(group []byte) *Request {
	r.role = r.roleIn(group)
	return &r
}

func (r *Request) roleIn(group []byte) auth.Role {
	if _, named := r.grants().GroupGrant(group); named || r.role&auth.Read == 0 {
		return r.role &^ auth.EveryGroup
	}
	return r.role | auth.EveryGroup
}

// CanAccessGroup reports whether the token can see and use a group of a topic.
func (r *Request) CanAccessGroup(topic, group string) bool {
	return r.InGroup([]byte(group)).CanAccess(topic)
}

// CheckGroup is CheckTopic for a call that uses the topic in a group.
func (r Request) CheckGroup(topic, group []byte) error {
	return cmp.Or(r.SetGroup(group), r.CheckTopic(topic))
}

// groupQuota returns what limits the token's new groups in a topic. Only those of a group grant have a quota.
func (r *Request) groupQuota(topic string, group []byte) (q groupQuota) {
	g, named := r.grants().GroupGrant(group)
	if !named || r.role&auth.Admin != 0 || r.As(auth.EveryGroup).CanAccess(topic) {
		return q
	}
	if !g.Exact {
		q.prefix = g.Name
	}
	q.endUser = r.Scope.IsEndUser()
	return q
}

// checkNotReadOnly refuses a token that has only view grants.
func (r *Request) checkNotReadOnly() error {
	if !slices.ContainsFunc(r.grants(), func(g auth.Grant) bool { return g.Roles != auth.Read|auth.Any }) {
		return problem.Forbidden.With("the token may only view; this call can change something")
	}
	return nil
}

// grants has none for a token whose call has not said what it needs.
func (r *Request) grants() auth.Grants {
	if r.Scope != nil && r.role == 0 {
		return nil
	}
	return r.Scope.AllGrants()
}

func (r *Request) allows(name []byte) bool { return r.grants().AllowsName(r.role|auth.Any, name) }

// HasRole reports whether the token has the request's roles at all. That says nothing about a name.
func (r *Request) HasRole() bool { return r.grants().AllowsSome(r.role | auth.Any) }

// CheckRole refuses a token for which HasRole is false.
func (r *Request) CheckRole() error {
	if r.HasRole() {
		return nil
	}
	return problem.Forbidden.With("the token lacks the %s role", r.role)
}

// HasPrefix reports whether the token has the request's roles only for some names.
func (r *Request) HasPrefix() bool { return !r.grants().AllowsPrefix(r.role|auth.Any, "") }

// CheckNoPrefix refuses a token with a prefix. It guards what affects the whole server.
func (r *Request) CheckNoPrefix() error {
	if r.HasPrefix() {
		return problem.Forbidden.With("the token is limited to a prefix; this call needs access to all names")
	}
	return nil
}

// Tenant is the key under which what the token chooses itself is stored, such as the ids of members. Tokens with the
// same key need not have the same rights.
func (r *Request) Tenant() string { return r.grants().Tenant(r.role) }

// TokenIdentity is the key of the token's share of memory. A reload or a renewed JWT does not change it.
func (r *Request) TokenIdentity() string {
	if r.Scope == nil {
		return ""
	}
	return r.Scope.Identity()
}

// CanSeeTokens reports whether the token may learn the names of others: only if it administers the whole server.
func (r *Request) CanSeeTokens() bool { return !r.HasPrefix() && !r.As(auth.Admin).HasPrefix() }

// CheckSomeTopic refuses a token whose grants fit only the paths of streams. It guards what the users of topics share.
func (r *Request) CheckSomeTopic() error {
	if !slices.ContainsFunc(r.narrow(""), func(g auth.Grant) bool {
		return engine.ValidName(g.Name) || engine.ValidName(g.Name+"a") // "." begins names
	}) {
		return problem.Forbidden.With("the token reaches only streams; this call needs access to a topic")
	}
	return nil
}

// CanAccess reports whether the token can access a topic.
func (r *Request) CanAccess(topic string) bool { return r.canAccess([]byte(topic)) }

func (r *Request) canAccess(topic []byte) bool {
	return !r.HasPrefix() || (r.Engine != nil && allowsTopic(r.grants(), r.role|auth.Any, r.Engine, topic))
}

// allowsTopic reports whether grants give every role of a set for a topic.
func allowsTopic(gs auth.Grants, role auth.Role, e *engine.Engine, topic []byte) bool {
	judged := judgedName(e, topic)
	roles := gs.RolesFor(judged)
	switch {
	case len(judged) == len(topic):
	case bytes.HasSuffix(topic, []byte(NoTopic)): // the name is a group's, or a Tenant, which may be one of groups
		if _, named := gs.GroupGrant(judged); named {
			roles |= auth.Read | auth.EveryGroup | auth.Any
		}
	case roles&auth.EveryGroup == 0 && !gs.AllowsName(auth.Read, topic): // dead letters belong to their group
		if _, named := gs.GroupGrant(engine.GroupOfDeadTopic(topic, judged)); !named {
			roles &^= auth.Read
		}
	}
	return roles&role == role && roles != auth.Any
}

// NoTopic ends a name that no topic has. Among a member's topics, it stands for the right to the name before it.
const NoTopic = "\x00"

// judgedName judges a dead-letter topic whose name is derived by the topic that its letters come from.
func judgedName(e *engine.Engine, topic []byte) []byte {
	return bytes.TrimSuffix(e.Owner(topic), []byte(NoTopic))
}

// CanAccessAll reports whether the token can access each of the topics.
func (r *Request) CanAccessAll(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !r.CanAccess(name) })
}

// Pattern returns the part of a glob that the token can access. It refuses one of which that is nothing, whatever
// topics there are.
func (r *Request) Pattern(glob string) (*engine.Pattern, error) {
	switch included, _ := engine.CutExclusions(glob); {
	case !engine.ValidGlob(glob):
		return nil, problem.BadTopic.With("a pattern must be 1 to 249 characters of A-Z a-z 0-9 . _ - and *; " +
			"the only wildcard is *, for any run of characters, dots included, as in orders.* or orders.*,-orders.dlq")
	case engine.NamesDeadLetters(included):
		return nil, problem.BadTopic.With("no pattern matches a topic that ends in .dead; read those by name")
	}
	var within []string
	prefix, goesOn := engine.CutGlob(glob)
	for _, g := range r.narrow(prefix) {
		if !g.Exact && goesOn && engine.ValidName(g.Name+"a") {
			within = append(within, g.Name+"*")
		} else if engine.ValidName(g.Name) && engine.MatchesGlob(glob, g.Name) {
			within = append(within, g.Name)
		}
	}
	if within == nil {
		return nil, problem.Forbidden.With("the token has no access to any topic that could match %q", glob)
	}
	slices.Sort(within)
	return &engine.Pattern{Glob: glob, Within: slices.Compact(within)}, nil
}

// CanSpeakFor reports whether the token can access every topic that a member reads, or may come to read.
func (r *Request) CanSpeakFor(m *engine.Member) bool {
	if m.Pattern == nil {
		return r.CanAccessAll(m.Topics)
	}
	return allowsPattern(r.grants(), r.role|auth.Any, m.Pattern)
}

// principal is what a member with a pattern keeps of the token that joins it. It may be empty.
func (r *Request) principal() string { return r.Scope.Principal() }

// holds reports whether a member follows this token's rights. A subject may have JWTs of two tenants at once, so one
// that shares neither its Tenant nor a topic with the member has a member of its own.
func (r *Request) holds(m *engine.Member) bool {
	if m.Principal == "" || !r.Scope.IsPrincipal(m.Principal) {
		return false
	}
	return m.ID == engine.KeyOf(m.Name(), r.Tenant()) || slices.ContainsFunc(m.Pattern.Within, func(names string) bool {
		prefix, _ := engine.CutGlob(names)
		return r.CanAccessSome(prefix)
	})
}

// allowsPattern reports whether grants give every role of a set for all names that a pattern could match.
func allowsPattern(gs auth.Grants, role auth.Role, p *engine.Pattern) bool {
	return !slices.ContainsFunc(p.Within, func(names string) bool {
		if prefix, goesOn := engine.CutGlob(names); goesOn {
			return !gs.AllowsPrefix(role, prefix)
		}
		return !gs.AllowsName(role, []byte(names))
	})
}

// CoversGlob reports whether the token can access all that a glob with a star could ever match.
func (r *Request) CoversGlob(glob string) bool {
	prefix, _ := engine.CutGlob(glob)
	return r.grants().AllowsPrefix(r.role|auth.Any, prefix)
}

// CheckWholeGlob refuses an invalid glob, and one for which CoversGlob is false. It guards the settings of a pattern,
// which keep nothing of their token.
func (r *Request) CheckWholeGlob(glob string) error {
	if _, err := r.Pattern(glob); err != nil || r.CoversGlob(glob) {
		return err
	}
	return problem.Forbidden.With("the pattern %q could match topics that the token does not administer; "+
		"begin it with the token's prefix", glob)
}

// CanAccessSome reports whether the token can access some name that begins with prefix.
func (r *Request) CanAccessSome(prefix string) bool { return len(r.narrow(prefix)) > 0 }

// narrow returns the names that begin with prefix and that the token can access, sorted.
func (r *Request) narrow(prefix string) auth.Grants { return r.grants().Narrow(r.role, prefix) }

// CheckName refuses a name that the token cannot access. kind is what the refusal calls it, such as "topic". The
// refusal quotes the name, so it must be one that the client has sent.
func (r *Request) CheckName(kind string, name []byte) error {
	if r.allows(name) {
		return nil
	}
	return r.refusal(kind, string(name), r.grants().RolesFor(name))
}

// CheckTopic checks that name is a valid topic name, and that the token can access it.
func (r *Request) CheckTopic(name []byte) error {
	switch {
	case len(name) == 0:
		return problem.MissingTopic
	case !engine.ValidName(name):
		return problem.BadTopic
	case !r.canAccess(name):
		return r.refusal("topic", string(name), r.grants().RolesFor(name))
	}
	return nil
}

// refusal names the roles that are missing, if the token has others.
func (r *Request) refusal(kind, name string, has auth.Role) error {
	switch missing := r.role &^ has; {
	case missing == auth.EveryGroup:
		return problem.Forbidden.With("the token may view %s %q, but has no grant for this group", kind, name)
	case has != 0 && missing != 0:
		return problem.Forbidden.With("the token lacks the %s role for %s %q", missing, kind, name)
	}
	return problem.Forbidden.With("the token has no access to %s %q", kind, name)
}

// checkDeadTopic refuses a dead-letter topic through which the token could read or write what it otherwise cannot.
func (r *Request) checkDeadTopic(topic, dead string) error {
	from, to := r.grants().RolesFor(judgedName(r.Engine, []byte(topic))),
		r.grants().RolesFor(judgedName(r.Engine, []byte(dead)))
	if from == to || (from&auth.Read != 0 && to&auth.Write != 0) {
		return nil
	}
	return problem.Forbidden.With("dead letters copy messages, so the token needs the read role for topic %q and "+
		"the write role for topic %q", topic, dead)
}

// pipelineRoles returns r as it concerns a pipeline's inputs and its output. A pipeline belongs to its output, and
// does nothing to its inputs but read them.
func (r *Request) pipelineRoles() (inputs, output *Request) {
	if r.role&auth.Admin == 0 {
		return r, r
	}
	return r.As(r.role & auth.Read), r.As(r.role &^ auth.Read)
}

// Creator is what a pipeline or a runner keeps of the token that defines it. That of dev mode is nobody's, and to
// set up real tokens revokes nothing.
func (r *Request) Creator() Creator {
	if r.Scope == nil || r.Scope.IsDev() {
		return Creator{}
	}
	c := Creator{Token: r.Scope.Identity()}
	if admin := r.As(auth.Admin); admin.HasPrefix() {
		c.Tenant = admin.Tenant()
	}
	return c
}

// could reports whether some token that stands for the creator could make a call with these roles, as judged by may.
func (c Creator) could(e *engine.Engine, tokens *auth.Successors, role auth.Role, may func(*Request) bool) bool {
	if c.Token == "" || tokens == nil {
		return true
	}
	return slices.ContainsFunc(tokens.Of(c.Token, c.Tenant), func(s *auth.Scope) bool {
		return may(&Request{Scope: s, role: role | auth.Any, Engine: e})
	})
}

// pipelineMayRun reports whether a pipeline's creator may still read its inputs and write its outputs. It needs no
// admin role, which operators take away once all is set up.
func pipelineMayRun(e *engine.Engine, tokens *auth.Successors, p *engine.Pipeline) bool {
	return Creator(p.Spec().Creator).could(e, tokens, auth.Read|auth.Write, func(r *Request) bool {
		return !r.HasPrefix() || reachesPipeline(r.As(auth.Read), r.As(auth.Write), p)
	})
}

// runnerMayRun reports whether a runner's creator could still do its work. To reach another server takes admin.
func runnerMayRun(e *engine.Engine, tokens *auth.Successors, d *engine.Definition, c runnerClaim) bool {
	switch d.Kind {
	case ScheduleKind:
		return c.Creator.could(e, tokens, auth.Write, func(r *Request) bool { return r.canAccessRunner(d) })
	case PushKind:
		return c.Creator.could(e, tokens, auth.Read|auth.Admin, func(r *Request) bool {
			return r.canAccessRunner(d) && (c.Remote == "" || r.allows([]byte(c.Remote)))
		})
	case LinkKind: // it borrows the operator's token for its remote, so no prefix will do
		return c.Creator.could(e, tokens, auth.Read|auth.Write|auth.Admin, func(r *Request) bool {
			return !r.HasPrefix()
		})
	}
	return true
}

// canAccessRunner reports whether the token can access a definition's topic, and its name or its group.
func (r *Request) canAccessRunner(d *engine.Definition) bool {
	if group, isPush := strings.CutPrefix(d.Name, d.Topic+"/"); isPush {
		return r.CanAccessGroup(d.Topic, group)
	}
	return r.CanAccess(d.Topic) && r.allows([]byte(d.Name))
}

// AdministersPartOf reports whether the token administers a topic that a pipeline writes, reads or could come to read.
func (r *Request) AdministersPartOf(p *engine.Pipeline) bool {
	admin := r.As(auth.Admin)
	someOf := func(names string) bool {
		prefix, goesOn := engine.CutGlob(names)
		return admin.CanAccess(prefix) || (goesOn && admin.CanAccessSome(prefix))
	}
	writes, reads, _ := eval.ReadNames(p.Spec().Text)
	for i, name := range reads {
		if inputs := p.Spec().Inputs; i < len(inputs) && inputs[i].Pattern != nil {
			if slices.ContainsFunc(inputs[i].Pattern.Within, someOf) {
				return true
			}
		} else if admin.CanAccess(name) {
			return true
		}
	}
	return slices.ContainsFunc(writes, admin.CanAccess)
}

// canDeleteOrphan reports whether a pipeline has lost its rights, and the token administers the topics that it writes.
// Its creator needs that, since it may have no role for the inputs any more.
func (r *Request) canDeleteOrphan(tokens *auth.Successors, p *engine.Pipeline) bool {
	writes, _, ok := eval.ReadNames(p.Spec().Text)
	return ok && r.As(auth.Admin).CanAccessAll(writes) && !pipelineMayRun(r.Engine, tokens, p)
}

// someTokenSeparates reports whether some token of the server has other roles for one of two names than for the other.
func (r *Request) someTokenSeparates(a, b string) bool {
	return r.Scope.AnyToken([]string{a, b}, func(gs auth.Grants) bool {
		return gs.RolesFor([]byte(a)) != gs.RolesFor([]byte(b))
	})
}

// isOthersName reports whether a name lies outside the token's grants, and in those of a tenant with this role.
func (r *Request) isOthersName(name string, role auth.Role) bool {
	return !r.allows([]byte(name)) && r.Scope.AnyToken([]string{name}, func(gs auth.Grants) bool {
		return !gs.AllowsPrefix(role, "") && gs.AllowsName(role, []byte(name))
	})
}

// tokenKeys returns the keys under which the server's tokens know a name. It lacks those of most subjects of JWTs.
func (r *Request) tokenKeys(name string) map[string]bool {
	keys := map[string]bool{}
	r.Scope.AnyToken(nil, func(gs auth.Grants) bool {
		keys[engine.KeyOf(name, gs.Tenant(r.role))] = true
		return false
	})
	return keys
}

// someSubjectCanAccess reports whether some JWT with names of its own could access all of the topics.
func (r *Request) someSubjectCanAccess(topics []string) bool {
	return r.Scope.AnySubject(topics, func(gs auth.Grants) bool { return Reach{gs, r.role, r.Engine}.hasAll(topics) })
}

// Reach is which topics a request can access, in a form that may be kept. The zero Reach has them all.
type Reach struct {
	grants auth.Grants
	role   auth.Role
	engine *engine.Engine
}

// Reach returns that of r.
func (r *Request) Reach() Reach {
	if !r.HasPrefix() {
		return Reach{}
	}
	return Reach{r.grants(), r.role | auth.Any, r.Engine}
}

// Has reports whether all of the topics can be accessed. jointName is their Engine.JointName, which mostly settles it.
func (a Reach) Has(jointName string, topics []string) bool {
	return a.role == 0 || a.grants.AllowsPrefix(a.role, jointName) || a.hasAll(topics)
}

func (a Reach) hasAll(topics []string) bool {
	return !slices.ContainsFunc(topics, func(topic string) bool {
		return !allowsTopic(a.grants, a.role, a.engine, []byte(topic))
	})
}

// hasInput reports whether a pipeline's input can be accessed: all of the pattern if there is one, or else the topic.
func (a Reach) hasInput(topic string, p *engine.Pattern) bool {
	switch {
	case a.role == 0:
		return true
	case p != nil:
		return allowsPattern(a.grants, a.role, p)
	}
	return allowsTopic(a.grants, a.role, a.engine, []byte(topic))
}

// Equal reports whether both come from the same grants.
func (a Reach) Equal(b Reach) bool { return slices.Equal(a.grants, b.grants) }

// importsInfix stands between an exact name and the Protobuf files that its schemas import. No topic has a slash.
const importsInfix = "-imports/"

// subjectRoles returns the roles for a subject of the registry. An exact name has the two subjects that serializers
// name after that topic, and its imports. It does not have the subject of its own name, which may be another topic's.
func (r *Request) subjectRoles(name string) (roles auth.Role) {
	for _, g := range r.grants() {
		rest, begins := strings.CutPrefix(name, g.Name)
		if begins && (!g.Exact || rest == "-key" || rest == "-value" || strings.HasPrefix(rest, importsInfix)) {
			roles |= g.Roles &^ auth.Group
		}
	}
	return roles
}

// subjectPrefix places a subject that lies outside all of the token's grants, because serializers name some after a
// record or an imported file. It gets the token's first prefix. Without one, a Protobuf file is an import of the first
// topic that the token can serialize for. Neither depends on the call's role, or a serializer would not find what it
// has registered.
func (r *Request) subjectPrefix(name string) string {
	gs := r.grants()
	if i := slices.IndexFunc(gs, func(g auth.Grant) bool { return !g.Exact && g.Roles != auth.Group }); i >= 0 {
		return gs[i].Name
	}
	serializes := func(g auth.Grant) bool { return gs.AllowsName(auth.Read|auth.Write, []byte(g.Name)) }
	if i := slices.IndexFunc(gs, serializes); i >= 0 && strings.HasSuffix(name, ".proto") {
		return gs[i].Name + importsInfix
	}
	return ""
}

// SubjectName is the stored name of what the token calls a subject.
func (r *Request) SubjectName(name string) (string, error) {
	if r.subjectRoles(name) == 0 {
		name = r.subjectPrefix(name) + name
	}
	if has := r.subjectRoles(name); has == 0 || has&r.role != r.role {
		return "", r.refusal("subject", name, has)
	}
	return name, nil
}

// Subjects returns the subjects that the token can access, by name.
func (r *Request) Subjects() []*engine.Subject {
	role := r.role | auth.Any
	foreign := func(s *engine.Subject) bool { return r.subjectRoles(s.Name)&role != role }
	return slices.DeleteFunc(slices.Clone(r.Engine.Subjects().All()), foreign)
}

// SchemaIDs returns a test of whether a schema is a version, deleted or not, of a subject whose schemas the token may
// read. With only, the test knows no other ids than those. Any role will do, since producers fetch schemas too.
func (r *Request) SchemaIDs(only ...uint32) func(id uint32) bool {
	r = r.As(auth.Any)
	if !r.HasPrefix() {
		return func(uint32) bool { return true }
	}
	found := map[uint32]bool{}
	wanted := func(v engine.SubjectVersion) bool {
		return !found[v.SchemaID] && (only == nil || slices.Contains(only, v.SchemaID))
	}
	for _, s := range r.Engine.Subjects().All() {
		if slices.ContainsFunc(s.Versions, wanted) && r.needsSchemasOf(s.Name) {
			for _, v := range s.Versions {
				found[v.SchemaID] = true
			}
		}
	}
	return func(id uint32) bool { return found[id] }
}

// needsSchemasOf reports whether the token can access a subject, or a topic that it may describe. Serializers
// name it TOPIC-key, TOPIC-value or TOPIC-RECORD, or else after the record alone, for any topic of their tenant.
func (r *Request) needsSchemasOf(subject string) bool {
	if r.subjectRoles(subject) != 0 {
		return true
	}
	dash := strings.LastIndexByte(subject, '-')
	if strings.HasSuffix(subject, "-key") || strings.HasSuffix(subject, "-value") {
		return r.CanAccess(subject[:dash])
	}
	if topic, _, isImport := strings.Cut(subject, importsInfix); isImport {
		return r.CanAccess(topic)
	}
	// A dash within the tenant's prefix, or in the name of an imported file, ends no topic.
	tenant := r.tenantOfSubject(subject)
	if dash >= len(tenant) && !strings.HasSuffix(subject, ".proto") {
		return r.CanAccess(subject[:dash])
	}
	return tenant != "" && r.CanAccessSome(tenant)
}

// tenantOfSubject is the longest prefix under which some token could have registered a subject.
func (r *Request) tenantOfSubject(subject string) (tenant string) {
	r.Scope.AnyToken([]string{subject}, func(gs auth.Grants) bool {
		for _, g := range gs {
			if g.Roles&auth.Write != 0 && !g.Exact && len(g.Name) > len(tenant) && strings.HasPrefix(subject, g.Name) {
				tenant = g.Name
			}
		}
		return false
	})
	return tenant
}

// ownSubject is where a schema goes that a token with a prefix registers without a subject. For others it is empty.
func (r *Request) ownSubject() string {
	gs := r.grants()
	writesTopics := func(g auth.Grant) bool { return g.Roles&auth.Write != 0 && engine.ValidName(g.Name+"a") }
	i := slices.IndexFunc(gs, writesTopics)
	switch {
	case i < 0 || !r.HasPrefix():
		return ""
	case gs[i].Exact:
		return gs[i].Name + importsInfix + "schemas"
	}
	return gs[i].Name + "schemas"
}

// LimitSlowEntry removes what the token may not know of a slow request: the names and sizes of what it cannot access,
// and, unless it administers the whole server, who has sent it.
func (r *Request) LimitSlowEntry(e *slow.Entry) {
	if !r.CanSeeTokens() {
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
