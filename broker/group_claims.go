package broker

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"ayder/broker/problem"
	"ayder/engine"
)

// GroupClaim is a group's use of some topics by one of Kafka's clients. It covers what the log does not know: a commit,
// and a member before its first generation.
//
// A group's use of a topic belongs to Kafka's clients or to HTTP members, never to both. The catalogue's loop admits
// both, so they cannot race.
type GroupClaim struct {
	claims   *claims
	group    string
	topics   []string // sorted
	isMember bool     // if not, it lasts for one commit
	member   atomic.Pointer[GroupMember]
}

// claims are those of this node's clients. Any goroutine may use them.
type claims struct {
	mu      sync.RWMutex
	byGroup map[string][]*GroupClaim // a list is replaced, never changed, so it may be read without the lock
}

func (cs *claims) of(group string) []*GroupClaim {
	cs.mu.RLock()
	defer cs.mu.RUnlock()
	return cs.byGroup[group]
}

func (cs *claims) all() map[string][]*GroupClaim {
	cs.mu.RLock()
	defer cs.mu.RUnlock()
	return maps.Clone(cs.byGroup)
}

// ClaimGroup fails with GroupActive if HTTP members read one of the topics, which must be sorted. Otherwise it keeps
// them out until Release. A member's claim also keeps out resets, deletions and the commits of other protocols.
func (c *Call) ClaimGroup(group string, topics []string, isMember bool) (*GroupClaim, error) {
	cs := &c.broker.claims
	claim := &GroupClaim{claims: cs, group: group, topics: topics, isMember: isMember}
	return claim, c.write(Catalogue, func(l *Loop) (command, error) {
		return command{applied: func() {
			cs.mu.Lock()
			defer cs.mu.Unlock()
			cs.byGroup[group] = append(slices.Clip(cs.byGroup[group]), claim)
		}}, l.members.checkNotSubscribed(group, engine.SetOf(topics...))
	})
}

func hasTopic(sorted []string, topic string) bool {
	_, has := slices.BinarySearch(sorted, topic)
	return has
}

// usedByKafka reports whether the sorted topics of one of a group's Kafka members match, or those of a commit under
// way.
func (b *Broker) usedByKafka(group string, orCommit bool, matches func(topics []string) bool) bool {
	if slices.ContainsFunc(b.claims.of(group), func(c *GroupClaim) bool {
		return (c.isMember || orCommit) && matches(c.topics)
	}) {
		return true
	}
	return slices.ContainsFunc(b.Engine().KafkaGroups().Of(group), func(g *engine.KafkaGroup) bool {
		return slices.ContainsFunc(g.Members, func(m *engine.KafkaMember) bool { return matches(m.Topics) })
	})
}

// Show has GroupMembers list the claim's owner as m from now on.
func (c *GroupClaim) Show(m GroupMember) { c.member.Store(&m) }

// Release ends the claim.
func (c *GroupClaim) Release() {
	c.claims.mu.Lock()
	defer c.claims.mu.Unlock()
	all := c.claims.byGroup
	all[c.group] = slices.DeleteFunc(slices.Clone(all[c.group]), func(other *GroupClaim) bool { return other == c })
	if len(all[c.group]) == 0 {
		delete(all, c.group)
	}
}

var errClaimed = problem.GroupActive.With("Kafka clients read the topic in this group: they must leave first")

// CheckUnclaimed refuses a commit in a topic that the group's Kafka members read.
func (b *Broker) CheckUnclaimed(group, topic string) error {
	if b.usedByKafka(group, false, func(read []string) bool { return hasTopic(read, topic) }) {
		return errClaimed
	}
	return nil
}

// checkNotSubscribed fails if HTTP members read a topic of a set.
func (ms *Members) checkNotSubscribed(group string, topics engine.TopicSet) error {
	reading, pending := ms.loop.shard.Memberships().Reading(group, topics)
	if pending == nil && len(reading) > 0 {
		return problem.GroupActive.With("the group has live members: they must leave first")
	}
	return waitFor(pending)
}

// checkNoMembers guards changes to a group's offsets in a set of topics, as Kafka does: a member would continue
// from its own position, and its next commit would undo the change. It does not prevent members from joining
// afterwards.
func (c *Call) checkNoMembers(group string, topics engine.TopicSet) error {
	err := c.write(Catalogue, func(l *Loop) (command, error) {
		return command{}, l.members.checkNotSubscribed(group, topics)
	})
	if err == nil && c.broker.usedByKafka(group, false, topics.HasAny) {
		return errClaimed
	}
	return err
}

// GroupMember is a member of either protocol, as lists and descriptions show it.
type GroupMember struct {
	Group, ID   string
	SessionMs   uint32
	Topics      []string // sorted; a name that is not valid only says who may see the member
	Matched     bool     // a pattern has matched Topics
	Pattern     string   // only for a token that can access all that it may match
	Generation  uint64
	Rebalancing bool // it and those that it shares partitions with are rebalancing

	// Shares visits its partitions. It is to give up those that are not kept.
	Shares func(visit func(topic string, partition uint32, kept bool))
}

// describeMember keeps in matched what each pattern of the membership matches, since most members have the same.
func (c *Call) describeMember(a Assignment, matched map[string][]string) *GroupMember {
	m := &GroupMember{
		Group: a.Group.Name(), ID: a.Member.Name(), SessionMs: a.Member.SessionMs, Topics: a.Member.Topics,
		Generation: a.Group.Generation(), Rebalancing: a.Group.Rebalancing(), Shares: a.Shares,
	}
	if p := a.Member.Pattern; p != nil {
		key := fmt.Sprint(*p)
		if matched[key] == nil {
			matched[key] = a.Group.Matching(p)
		}
		m.Topics, m.Matched = matched[key], true
		if c.InGroup([]byte(m.Group)).CanSpeakFor(a.Member) {
			m.Pattern = p.Glob
		}
	}
	return m
}

// GroupMembers visits the members that read a topic which the token can access: those in the memberships that Positions
// has returned for group, and Kafka's. They may read other topics too.
func (c *Call) GroupMembers(group string, memberships []*engine.Membership, visit func(GroupMember)) {
	show := func(m *GroupMember) {
		if m.Pattern != "" || slices.ContainsFunc(m.Topics, c.InGroup([]byte(m.Group)).CanAccess) {
			visit(*m)
		}
	}
	for _, m := range memberships {
		matched := map[string][]string{}
		for i, member := range m.Members() {
			show(c.describeMember(Assignment{m, i, &member}, matched))
		}
	}
	b := c.broker
	claimed, logged := map[string][]*GroupClaim{group: b.claims.of(group)}, b.Engine().KafkaGroups().Of(group)
	if group == "" {
		claimed, logged = b.claims.all(), b.Engine().KafkaGroups().All()
	}
	seen := map[string]bool{} // a claim is ahead of the log
	for _, list := range claimed {
		for _, claim := range list {
			if m := claim.member.Load(); m != nil {
				seen[m.ID] = true
				show(m)
			}
		}
	}
	for _, g := range logged {
		for _, m := range g.Members {
			if !seen[m.ID] && b.coordinator != nil {
				show(new(b.coordinator.Show(&g.KafkaHead, m)))
			}
		}
	}
}
