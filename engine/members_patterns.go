package engine

import (
	"slices"
	"strings"
)

// A member with a pattern handles those of its group's topics that match. The leader looks for new ones, and logs them
// like any other change of a group's topics (docs/decisions/0050-patterns.md).

// patternScan is how far this node has compared the catalogue with a membership's patterns. It is only a cache.
type patternScan struct {
	upTo                uint32 // the membership has every matching topic up to this id
	generation, changes uint64 // of membership and catalogue when there was last nothing to do
	full                bool   // some topics are left out
}

// PatternsInUse reports whether a member has ever had a pattern. Any goroutine may ask.
func (e *Engine) PatternsInUse() bool { return e.memberships.hadPatterns.Load() }

// patterns returns those of the members, each once.
func (m *Membership) patterns() (all []*Pattern) {
	for i := range m.members {
		if p := m.members[i].Pattern; p != nil && !slices.ContainsFunc(all, p.Equal) {
			all = append(all, p)
		}
	}
	return all
}

// HasPatterns reports whether a member has one.
func (m *Membership) HasPatterns() bool {
	return slices.ContainsFunc(m.members, func(a Member) bool { return a.Pattern != nil })
}

// gains reports whether p is a pattern that no member has.
func (m *Membership) gains(p *Pattern) bool {
	return p != nil && !slices.ContainsFunc(m.patterns(), p.Equal)
}

// changesRights reports whether c joins a member again with the principal and the glob that it has.
func (m *Membership) changesRights(c *membersCommand) bool {
	_, have := m.Member([]byte(c.members[0]))
	return have != nil && c.principal != "" && have.Principal == c.principal && have.Pattern.Glob == c.pattern.Glob
}

// releaseUnmatched takes from a member the topics that its token has lost. There is no hand-over, since it can commit
// nothing there, and must not be told their names.
func (m *Membership) releaseUnmatched(member int32, p *Pattern) {
	for _, t := range m.topics {
		for i := range t.shares {
			if s := &t.shares[i]; s.owner == member && !p.Matches(t.name) {
				*s = share{owner: nobody, target: s.target}
			}
		}
	}
}

// Matching returns the names of the group's topics that exist and match, sorted.
func (m *Membership) Matching(p *Pattern) (names []string) {
	for i := range m.topics {
		if t := &m.topics[i]; t.id != 0 && p.Matches(t.name) {
			names = append(names, t.name)
		}
	}
	return names
}

// addMatchers adds the members with patterns to the subscribers of each topic. Topics that match the same patterns
// share one list.
func (m *Membership) addMatchers(subscribers [][]int32) {
	patterns := m.patterns()
	if len(patterns) == 0 {
		return
	}
	lists := map[uint64][]int32{0: nil}
	for t := range m.topics {
		topic, matched := &m.topics[t], uint64(0)
		for i, p := range patterns {
			if topic.id != 0 && p.Matches(topic.name) {
				matched |= 1 << i
			}
		}
		list, known := lists[matched]
		for i := 0; !known && i < len(m.members); i++ {
			if m.members[i].Pattern.Matches(topic.name) {
				list = append(list, int32(i))
				lists[matched] = list
			}
		}
		if subscribers[t] != nil {
			list = append(subscribers[t], list...)
			slices.Sort(list)
		}
		subscribers[t] = list
	}
}

// A set of a group's patterns fits into 64 bits.
const _ uint = 64 - groupPatternsMax

// addTopics resizes those of the sorted topics that the group has, and inserts the others.
func (m *Membership) addTopics(sizes []topicSize) {
	rest, all := m.topics, make([]sharedTopic, 0, len(m.topics)+len(sizes))
	for i := range sizes {
		for len(rest) > 0 && rest[0].name <= sizes[i].name {
			all, rest = append(all, rest[0]), rest[1:]
		}
		if len(all) == 0 || all[len(all)-1].name != sizes[i].name {
			all = append(all, sharedTopic{name: sizes[i].name})
		}
		all[len(all)-1].resize(&sizes[i])
	}
	m.topics = append(all, rest...)
}

// unmatched returns the topics after an id that match a pattern of m, and that m lacks.
func (g *Memberships) unmatched(m *Membership, after uint32) (found []*Topic) {
	patterns := m.patterns()
	for t := range g.engine.TopicsAfter(after) {
		g.looked++
		if slices.ContainsFunc(patterns, func(p *Pattern) bool { return p.Matches(t.Name()) }) {
			if _, has := m.topic(t.Name()); !has {
				found = append(found, t)
			}
		}
	}
	return found
}

// admitMatches checks that a group has room for all that its patterns match, and returns how many more partitions it
// will get.
func (g *Memberships) admitMatches(m *Membership) (more int, _ error) {
	found := g.unmatched(m, 0)
	for _, t := range found {
		more += len(t.partitions)
	}
	switch {
	case len(m.topics)+len(found) > PatternTopicsMax:
		return 0, exceeds("a group reads at most %d topics, and the pattern matches too many", PatternTopicsMax)
	case m.size()+more > PatternPartitionsMax:
		return 0, exceeds("a group reads at most %d partitions, and the pattern matches too many", PatternPartitionsMax)
	case more > 0 && g.partitions+more > sharesFew && g.engine.memoryFull():
		return 0, exceeds("while memory is full, a new pattern must leave all groups within %d partitions", sharesFew)
	}
	return more, nil
}

// Match is Refresh for a group with patterns. It also adds the topics that match and are ready, oldest first. more says
// that the command has no space for all changes.
func (g *Memberships) Match(open Opener, m *Membership, ready func(*Topic) bool) (_ Change, more bool, _ error) {
	if p := g.pending[m.name].batch; p != nil {
		return Change{Pending: p}, false, nil
	}
	scan := g.scans[m.name]
	if scan.generation == m.generation && scan.changes == g.engine.TopicChanges() {
		return Change{}, false, nil
	}
	g.looked += len(m.topics)
	found := g.unmatched(m, scan.upTo)
	scan = patternScan{upTo: g.engine.catalogue.topics().last}
	if len(found) > 0 {
		scan.upTo = found[0].id - 1
	}
	resized := g.resized(m)
	for _, t := range resized { // Until its id is logged, a listed topic leaves with the member that lists it.
		if t.id != 0 {
			scan.upTo = min(scan.upTo, t.id-1)
		}
	}
	found = slices.DeleteFunc(found, func(t *Topic) bool { return !ready(t) })
	added := g.fitting(m, found)
	changed := append(resized, added...)
	if scan.full = len(added) < len(found); len(changed) == 0 && !scan.full {
		scan.generation, scan.changes = m.generation, g.engine.TopicChanges()
	}
	g.scans[m.name] = scan
	if len(changed) == 0 {
		return Change{}, false, nil
	}
	c := membersCommand{kind: membersMatched, group: m.name, topics: changed[:min(len(changed), matchedPerCommand)]}
	slices.SortFunc(c.topics, func(a, b topicSize) int { return strings.Compare(a.name, b.name) })
	change, err := g.change(open, m, &c)
	return change, len(changed) > len(c.topics), err
}

// fitting returns those of the topics that m can have within its limits and the server's.
func (g *Memberships) fitting(m *Membership, topics []*Topic) (sizes []topicSize) {
	if len(topics) == 0 {
		return nil
	}
	_, _, used := g.usedFor(m.name)
	room := min(PatternPartitionsMax-m.size(), sharesTotalMax-used)
	if g.engine.memoryFull() {
		room = min(room, sharesFew-g.partitions)
	}
	for _, t := range topics {
		if len(m.topics)+len(sizes) < PatternTopicsMax && len(t.partitions) <= room {
			sizes, room = append(sizes, topicSize{t.Name(), t.id, t.Partitions()}), room-len(t.partitions)
		}
	}
	return sizes
}

// Full reports whether the last Match has left out topics for lack of room.
func (g *Memberships) Full(m *Membership) bool { return g.scans[m.name].full }

// Looked counts the topics that were looked at for patterns, so that a caller can limit its work.
func (g *Memberships) Looked() int { return g.looked }
