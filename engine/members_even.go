package engine

import (
	"cmp"
	"math"
	"slices"
)

// In a group with patterns, the members that handle a topic get shares of it that are at most one apart, so that they
// all work on a busy one. Which of them get the larger shares evens out their totals.
//
// Only commands that say so are applied like this, since a log must replay to the same owners.

// spreads reports whether a command about old is to ask for that.
func (g *Memberships) spreads(old *Membership, c *membersCommand) bool {
	return c.pattern != nil || (old != nil && old.HasPatterns()) ||
		(c.kind == membersMerge && g.Get([]byte(c.members[0])).HasPatterns())
}

// evenAssignment goes through the topics one by one.
type evenAssignment struct {
	assignment
	inTopic []int // partitions of the current topic, by member
}

// assignEvenly is assign with even shares of each topic, or with onlyNew it is assignNew.
func (m *Membership) assignEvenly(onlyNew bool) {
	a := evenAssignment{
		assignment{m: m, handles: m.subscribers(), load: make([]int, len(m.members))}, make([]int, len(m.members)),
	}
	a.keep()
	a.eachTopic(func(t int) {
		a.fillTopic(t)
		for !onlyNew && a.evenOut(t) {
			continue
		}
	})
	if !onlyNew {
		a.evenTotals()
	}
	m.updateOwners()
}

// eachTopic calls visit with inTopic set. It costs nothing for the members that have no part of a topic.
func (a *evenAssignment) eachTopic(visit func(topic int)) {
	for t := range a.m.topics {
		shares := a.m.topics[t].shares
		for _, s := range shares {
			if s.target != nobody {
				a.inTopic[s.target]++
			}
		}
		visit(t)
		for _, s := range shares {
			if s.target != nobody {
				a.inTopic[s.target] = 0
			}
		}
	}
}

func (a *evenAssignment) move(topic int, s *share, to int32) {
	if s.target != nobody {
		a.inTopic[s.target]--
	}
	a.inTopic[to]++
	a.give(topic, s, to)
}

// hasLess compares members by their part of the topic, and then by their totals.
func (a *evenAssignment) hasLess(x, y int32) bool {
	return a.inTopic[x] < a.inTopic[y] || (a.inTopic[x] == a.inTopic[y] && a.load[x] < a.load[y])
}

// neediest is the member that should get a topic's next partition, the first of several.
func (a *evenAssignment) neediest(topic int) int32 {
	best := nobody
	for _, m := range a.handles[topic] {
		if best == nobody || a.hasLess(m, best) {
			best = m
		}
	}
	return best
}

func (a *evenAssignment) fillTopic(topic int) {
	shares := a.m.topics[topic].shares
	for i := range shares {
		if s := &shares[i]; s.target == nobody && s.owner != nobody && a.mayHandle(topic, s.owner) {
			a.move(topic, s, s.owner)
		}
	}
	for i := range shares {
		if s := &shares[i]; s.target == nobody {
			a.move(topic, s, a.neediest(topic))
		}
	}
}

// evenOut moves one partition of a topic, unless its shares are even.
func (a *evenAssignment) evenOut(topic int) (moved bool) {
	from := nobody
	for _, s := range a.m.topics[topic].shares {
		if from == nobody || a.hasLess(from, s.target) {
			from = s.target
		}
	}
	if from == nobody || a.inTopic[from] < 2 {
		return false
	}
	to := a.neediest(topic)
	if a.inTopic[to]+2 > a.inTopic[from] {
		return false
	}
	a.move(topic, a.cheapest(topic, from, to), to)
	return true
}

// evenTotals is spread with only the moves that keep a topic even: from a larger share to a smaller one.
func (a *evenAssignment) evenTotals() {
	average := a.m.size() / len(a.load)
	for _, above := range [...]int{average + 1, average, 0} {
		for a.shedLarger(above, false) || a.shedLarger(above, true) {
			continue
		}
	}
}

// shedLarger is shed for those moves. Unless above is 0, it gives only to members below that, who give up nothing.
func (a *evenAssignment) shedLarger(above int, received bool) (moved bool) {
	below := cmp.Or(above, math.MaxInt)
	above = max(above, slices.Min(a.load)+1)
	if slices.Max(a.load) <= above {
		return false
	}
	a.eachTopic(func(t int) {
		shares := a.m.topics[t].shares
		for i := range shares {
			s := &shares[i]
			if a.load[s.target] <= above || (s.owner == s.target) != received {
				continue
			}
			to := a.neediest(t)
			if a.inTopic[to] < a.inTopic[s.target] && a.load[to] < min(below, a.load[s.target]-1) {
				a.move(t, a.cheapest(t, s.target, to), to)
				moved = true
			}
		}
	})
	return moved
}
