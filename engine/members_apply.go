package engine

import (
	"fmt"
	"slices"
	"strings"

	"ayder/internal/record"
)

// applyMembers applies a command about a group's members.
//
// A command carries everything that its effect depends on besides the group itself: the members, the topics and their
// sizes. It also names the generation that it was based on, so a group's commands form a chain, and a frame that breaks
// the chain is rejected before it changes anything.
func (e *Engine) applyMembers(sec section) error {
	g := &e.memberships
	if sec.alreadyRestored(g.skipTo) {
		return nil
	}
	c, err := readMembers(sec.Body)
	if err != nil {
		return fmt.Errorf("members of a group: %w: %w", err, ErrDiverged)
	}
	old, generation := g.Get([]byte(c.group)), uint64(0)
	if old != nil {
		generation = old.generation
	}
	if generation != sec.Base || generation >= sec.index || sec.Stream != (record.Stream{}) {
		return fmt.Errorf("group %q at generation %d has a command for %d: %w",
			c.group, generation, sec.Base, ErrDiverged)
	}
	next := &Membership{name: c.group}
	if old != nil {
		next = old.clone()
	}
	next.generation, next.rebalanced = sec.index, 0
	if c.kind == membersMatched && old != nil {
		next.rebalanced = old.Rebalanced()
	}
	if c.kind == membersMerge {
		err = g.merge(next, c.members[0])
	} else {
		err = next.apply(&c)
	}
	if err != nil {
		return fmt.Errorf("group %q: %w: %w", c.group, err, ErrDiverged)
	}
	switch onlyNew := c.kind == membersMatched; { // A topic that comes or goes must not move the others.
	case c.even && next.HasPatterns():
		next.assignEvenly(onlyNew)
	case onlyNew:
		next.assignNew()
	default:
		next.assign()
	}
	g.put(next)
	g.asOf = sec.index
	delete(g.pending, c.group)
	return nil
}

// merge moves the membership with a key into m.
func (g *Memberships) merge(m *Membership, key string) error {
	other := g.Get([]byte(key))
	if other == nil || other.Name() != m.Name() {
		return fmt.Errorf("merging %q: %w", key, ErrNoMember)
	}
	if err := m.absorb(other); err != nil {
		return err
	}
	g.put(&Membership{name: key})
	delete(g.pending, key)
	return nil
}

// absorb adds other's members and topics. Every partition keeps its owner.
func (m *Membership) absorb(other *Membership) error {
	other = other.clone()
	both := Membership{members: slices.Concat(m.members, other.members)}
	slices.SortFunc(both.members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	for _, part := range []*Membership{m, other} {
		part.renumber(func(i int32) int32 {
			if i == nobody {
				return nobody
			}
			at, _ := both.Member([]byte(part.members[i].ID))
			return int32(at)
		})
	}
	m.members, m.topics = both.members, append(m.topics, other.topics...)
	m.generation = max(m.generation, other.generation)
	slices.SortFunc(m.topics, func(a, b sharedTopic) int { return strings.Compare(a.name, b.name) })
	if len(m.members) > groupMembersMax || m.check() != nil {
		return exceeds("those who read these topics do not fit into one group of %d members", groupMembersMax)
	}
	if len(m.topics) > PatternTopicsMax+GroupTopicsMax {
		return exceeds("those who read these topics do not fit into one group of %d topics", PatternTopicsMax)
	}
	return m.checkSubscriptions()
}

// apply changes members and topics; who handles what is another matter.
func (m *Membership) apply(c *membersCommand) error {
	switch c.kind {
	case membersJoin, membersJoinPattern, membersJoinHeld:
		if err := m.join(c); err != nil {
			return err
		}
	case membersLeave:
		for _, id := range c.members {
			if !m.leave(id) {
				return fmt.Errorf("%q leaves: %w", id, ErrNoMember)
			}
		}
	case membersAcknowledge:
		i, member := m.Member([]byte(c.members[0]))
		if member == nil {
			return fmt.Errorf("%q acknowledges: %w", c.members[0], ErrNoMember)
		}
		m.release(int32(i), c.acknowledged)
	case membersMatched:
		m.addTopics(c.topics)
		m.pruneAmong(c.topics)
		return nil
	case membersTopics:
		for i := range c.topics {
			at, ok := m.topic(c.topics[i].name)
			if !ok {
				return fmt.Errorf("nobody handles topic %q", c.topics[i].name)
			}
			m.topics[at].resize(&c.topics[i])
		}
	}
	m.prune()
	return nil
}

// prune drops topics that nobody handles.
func (m *Membership) prune() {
	handlers, kept := m.subscribers(), m.topics[:0]
	for i := range m.topics {
		if len(handlers[i]) > 0 {
			kept = append(kept, m.topics[i])
		}
	}
	clear(m.topics[len(kept):])
	m.topics = kept
}

// pruneAmong is prune for a command that has changed only these topics, and no member.
func (m *Membership) pruneAmong(changed []topicSize) {
	unhandled := map[string]bool{}
	for _, t := range changed {
		handles := func(a Member) bool {
			return slices.Contains(a.Topics, t.name) || (t.id != 0 && a.Pattern.Matches(t.name))
		}
		if !slices.ContainsFunc(m.members, handles) {
			unhandled[t.name] = true
		}
	}
	if len(unhandled) > 0 {
		m.topics = slices.DeleteFunc(m.topics, func(t sharedTopic) bool { return unhandled[t.name] })
	}
}

func (m *Membership) join(c *membersCommand) error {
	member := Member{ID: c.members[0], SessionMs: c.sessionMs, Pattern: c.pattern, Principal: c.principal}
	for _, t := range c.topics {
		member.Topics = append(member.Topics, t.name)
	}
	m.addTopics(c.topics)
	if i, have := m.Member([]byte(member.ID)); have != nil {
		if m.changesRights(c) {
			m.releaseUnmatched(int32(i), c.pattern)
		}
		m.members[i] = member
		return nil
	}
	if len(m.members) >= groupMembersMax {
		return ErrMemberLimit
	}
	at, _ := slices.BinarySearchFunc(m.members, member.ID, func(a Member, id string) int {
		if a.ID < id {
			return -1
		}
		return 1
	})
	m.members = slices.Insert(m.members, at, member)
	m.renumber(func(i int32) int32 {
		if i >= int32(at) {
			return i + 1
		}
		return i
	})
	return nil
}

// leave takes a member out; what it had has no owner any more.
func (m *Membership) leave(id string) bool {
	at, have := m.Member([]byte(id))
	if have == nil {
		return false
	}
	m.members = slices.Delete(m.members, at, at+1)
	m.renumber(func(i int32) int32 {
		switch {
		case i == int32(at):
			return nobody
		case i > int32(at):
			return i - 1
		}
		return i
	})
	return true
}

func (m *Membership) renumber(number func(int32) int32) {
	for t := range m.topics {
		shares := m.topics[t].shares
		for i := range shares {
			s := &shares[i]
			s.target = number(s.target)
			if s.owner = number(s.owner); s.owner == nobody {
				s.since, s.moved = 0, 0
			}
		}
	}
}

// release takes from a member what it lost up to a generation.
func (m *Membership) release(member int32, generation uint64) {
	for t := range m.topics {
		shares := m.topics[t].shares
		for i := range shares {
			if s := &shares[i]; s.owner == member && s.moved != 0 && s.moved <= generation {
				s.owner = nobody
				s.since = 0
				s.moved = 0
			}
		}
	}
}

// resize notes how many partitions a topic has. Another topic of the same name has nothing to do with the former.
func (t *sharedTopic) resize(size *topicSize) {
	if t.id != size.id {
		t.id, t.shares = size.id, nil
	}
	if n := int(size.partitions); n < len(t.shares) {
		t.shares = t.shares[:n]
	}
	for len(t.shares) < int(size.partitions) {
		t.shares = append(t.shares, share{owner: nobody, target: nobody})
	}
}
