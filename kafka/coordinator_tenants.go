package kafka

import (
	"slices"
	"time"

	"ayder/broker"
)

// Tenants may use the same name, and a group's leader sees and decides what all its members read. So a name stands for
// several groups here, no two of which read the same topic. A token may use those all of whose topics it reaches.

// tenant is what the coordinator knows of a token.
type tenant struct {
	prefix string // see broker.Request.Tenant

	// The log does not have this. A member that was loaded from it waits for no answer until it has asked again.
	reach broker.Reach
}

func (c *call) tenant() tenant { return tenant{c.Tenant(), c.Reach()} }

// tenantIn is tenant for one of the groups of a list. False: the token may use it with no topic.
func (c *call) tenantIn(group string) (tenant, bool) {
	r := c.InGroup([]byte(group))
	return tenant{r.Tenant(), r.Reach()}, r.HasRole()
}

// accessibleTo reports whether a token may use g.
func (g *group) accessibleTo(t tenant) bool {
	if len(g.members) == 0 {
		return g.creatorPrefix == t.prefix
	}
	return !slices.ContainsFunc(g.members, func(m *member) bool { return !m.client.within(t) })
}

// within reports whether a token can access all of the client's topics.
func (c *client) within(t tenant) bool { return t.reach.Has(c.jointName, c.topics) }

// belongsTo reports whether only tokens of this tenant use g.
func (g *group) belongsTo(t tenant) bool {
	return g.accessibleTo(t) && !slices.ContainsFunc(g.members, func(m *member) bool { return m.prefix != t.prefix })
}

// reads reports whether a member reads one of the topics, which are sorted.
func (g *group) reads(topics []string) bool {
	return slices.ContainsFunc(g.members, func(m *member) bool {
		return slices.ContainsFunc(m.client.topics, func(topic string) bool {
			_, has := slices.BinarySearch(topics, topic)
			return has
		})
	})
}

// groupOf returns the group that knows who, or nil. Clients choose their instance ids, so one counts only among the
// tokens of one prefix, or for an operator who names nothing else.
func (co *coordinator) groupOf(name string, who identity, byOperator bool) (found *group) {
	for _, g := range co.groups[name] {
		_, promised := g.pendingMembers[who.id]
		switch i := g.index(who); {
		case i < 0 && !promised, !g.accessibleTo(who.tenant):
		case promised || g.members[i].id == who.id || g.members[i].prefix == who.prefix:
			return g
		case byOperator:
			found = g
		}
	}
	return found
}

// overlappingGroups returns a member's current group, if any, and the others of that name that read one of the topics.
// If there are none, it returns the tenant's own group, or a new one.
func (co *coordinator) overlappingGroups(name string, t tenant, current *group, topics []string) []*group {
	all := co.groups[name]
	found := slices.DeleteFunc(slices.Clone(all), func(g *group) bool { return g != current && !g.reads(topics) })
	if len(found) > 0 {
		return found
	}
	if i := slices.IndexFunc(all, func(g *group) bool { return g.belongsTo(t) }); i >= 0 {
		return []*group{all[i]}
	}
	return []*group{co.newGroup(name, t.prefix)}
}

// checkMerge checks that m may be in one group with the members of all groups that its topics overlap.
func checkMerge(overlapping []*group, m *member, protocolType string) error {
	var all group
	for _, part := range overlapping {
		all.members = append(all.members, part.members...)
		switch {
		case !part.accessibleTo(m.tenant):
			return errGroupAccess
		case !part.isClassic():
			return errConsumerGroup
		case len(part.members) > 0 && part.protocolType != protocolType:
			return errProtocol
		}
	}
	switch {
	case !all.accepts(m, protocolType):
		return errProtocol
	case len(all.members) > groupMembersMax:
		return errGroupsFull
	}
	return nil
}

// mergeGroups moves other's members to g, because a partition must not get two owners. Classic ones have to join
// again, even those who wait: their tokens may not reach what the others read.
func (co *coordinator) mergeGroups(g, other *group, now time.Time) {
	for _, m := range other.members {
		m.dirty = true
	}
	g.members, g.generation = append(g.members, other.members...), max(g.generation, other.generation)
	other.members, other.state = nil, stateEmpty
	if !g.isClassic() {
		g.assignments.merge(other.assignments)
		g.bumpGroupEpoch(now)
	} else {
		g.restart(errRebalance, now)
	}
	co.updateGroup(other)
}

// withinLimits reports whether a token may add groups and bytes. What a tenant uses counts twice, so it gets at most
// half of what the others have left, and cannot shut them out.
func (co *coordinator) withinLimits(prefix string, groups, bytes int) bool {
	count := co.count + groups
	used := co.bytes + bytes
	most := co.bytesMax
	if prefix != "" && (count > groupsMax/2 || used > most/2) {
		own := func(m *member) bool { return m.prefix == prefix }
		for g := range co.each {
			if g.creatorPrefix == prefix || slices.ContainsFunc(g.members, own) {
				count, used = count+1, used+g.countedBytes
			}
		}
	}
	return (groups == 0 || count <= groupsMax) && (bytes <= 0 || used <= most)
}
