package engine

import "slices"

// assignment decides which member of a group should handle which partition.
//
// The result is sticky, balanced, and the same on every node. A partition keeps its target if that member still exists.
// Otherwise it goes back to its owner, or to the least loaded member that handles its topic. Partitions then move one
// at a time to a member that handles the topic and has at least two fewer. This terminates because the sum of squares
// falls, and leaves members with the same topics at most one apart. To avoid needless revocations, a partition that its
// target has not received yet moves first, preferably back to its current owner.
//
// If members handle different topics, a chain of moves might balance better than single moves, but would also revoke
// more. Iteration follows sorted names and numbers, never map order.
type assignment struct {
	m       *Membership
	handles [][]int32 // members by topic
	load    []int     // partitions by member
	held    [][]int   // partitions by topic and member; only balance needs it
}

// assign gives every share a target, and to those without owner that owner, as of m's generation.
func (m *Membership) assign() {
	a := assignment{m: m}
	if m.HasPatterns() {
		a.place()
		a.spread()
	} else {
		for range m.topics {
			a.held = append(a.held, make([]int, len(m.members)))
		}
		a.place()
		for a.balance() {
			continue
		}
	}
	m.updateOwners()
}

// assignNew is assign for only the shares that have no target.
func (m *Membership) assignNew() {
	(&assignment{m: m}).place()
	m.updateOwners()
}

func (a *assignment) place() {
	a.handles, a.load = a.m.subscribers(), make([]int, len(a.m.members))
	a.keep()
	a.fill()
}

// spread is balance for thousands of topics, which that would search for every move. It first takes only from members
// above the average, so that none gives up a partition and then gets another.
func (a *assignment) spread() {
	average := a.m.size() / len(a.load)
	for _, above := range [...]int{average + 1, average, 0} {
		for a.shed(above, false) || a.shed(above, true) {
			continue
		}
	}
}

// shed goes once through the partitions that their targets have received, or through the others. It moves those of
// members with a load above a number, and reports whether there were any.
func (a *assignment) shed(above int, received bool) (moved bool) {
	above = max(above, slices.Min(a.load)+1)
	for t := range a.m.topics {
		for i := range a.m.topics[t].shares {
			s := &a.m.topics[t].shares[i]
			if a.load[s.target] <= above || (s.owner == s.target) != received {
				continue
			}
			if to := a.leastLoaded(t); a.load[to]+2 <= a.load[s.target] {
				a.give(t, s, to)
				moved = true
			}
		}
	}
	return moved
}

// subscribers are, topic by topic, the members that handle it, in order.
func (m *Membership) subscribers() [][]int32 {
	all := make([][]int32, len(m.topics))
	for i := range m.members {
		for _, name := range m.members[i].Topics {
			at, _ := m.topic(name)
			all[at] = append(all[at], int32(i))
		}
	}
	m.addMatchers(all)
	return all
}

func (a *assignment) mayHandle(topic int, member int32) bool {
	_, ok := slices.BinarySearch(a.handles[topic], member)
	return ok
}

func (a *assignment) give(topic int, s *share, member int32) {
	a.count(topic, s.target, -1)
	s.target = member
	a.count(topic, member, 1)
}

func (a *assignment) count(topic int, member int32, n int) {
	if member == nobody {
		return
	}
	a.load[member] += n
	if a.held != nil {
		a.held[topic][member] += n
	}
}

// keep counts the targets that stay and drops the others.
func (a *assignment) keep() {
	for t := range a.m.topics {
		for i := range a.m.topics[t].shares {
			s := &a.m.topics[t].shares[i]
			target := s.target
			s.target = nobody
			if target != nobody && a.mayHandle(t, target) {
				a.give(t, s, target)
			}
		}
	}
}

// fill finds a target for every share that has none.
func (a *assignment) fill() {
	for t := range a.m.topics {
		for i := range a.m.topics[t].shares {
			switch s := &a.m.topics[t].shares[i]; {
			case s.target != nobody:
			case s.owner != nobody && a.mayHandle(t, s.owner):
				a.give(t, s, s.owner)
			default:
				a.give(t, s, a.leastLoaded(t))
			}
		}
	}
}

// leastLoaded is the least loaded member that handles a topic, the first of several.
func (a *assignment) leastLoaded(topic int) int32 {
	best := nobody
	for _, m := range a.handles[topic] {
		if best == nobody || a.load[m] < a.load[best] {
			best = m
		}
	}
	return best
}

// balance repeatedly moves a partition away from the most loaded member, skipping those from which none can
// move. It reports whether anything moved, in which case those are worth another try.
func (a *assignment) balance() (moved bool) {
	stuck := make([]bool, len(a.load))
	for m := a.mostLoaded(stuck); m != nobody && a.load[m] >= slices.Min(a.load)+2; m = a.mostLoaded(stuck) {
		if a.moveOneFrom(m) {
			moved = true
		} else {
			stuck[m] = true
		}
	}
	return moved
}

// mostLoaded is the most loaded member that is not stuck, the first of several.
func (a *assignment) mostLoaded(stuck []bool) int32 {
	best := nobody
	for m := range a.load {
		if !stuck[m] && (best == nobody || a.load[m] > a.load[best]) {
			best = int32(m)
		}
	}
	return best
}

// moveOneFrom moves one partition away from member, of the topic that it has most of among those whose other members
// have the least; false if nobody has so much less.
func (a *assignment) moveOneFrom(member int32) bool {
	topic, to := -1, nobody
	for t := range a.held {
		if a.held[t][member] == 0 {
			continue
		}
		n := a.leastLoaded(t)
		if a.load[n]+2 > a.load[member] {
			continue
		}
		if to == nobody || a.load[n] < a.load[to] ||
			(a.load[n] == a.load[to] && a.held[t][member] > a.held[topic][member]) {
			topic, to = t, n
		}
	}
	if to == nobody {
		return false
	}
	a.give(topic, a.cheapest(topic, member, to), to)
	return true
}

// cheapest is the partition of a topic whose move from one member to another costs least.
func (a *assignment) cheapest(topic int, from, to int32) *share {
	var best *share
	rank := 0
	shares := a.m.topics[topic].shares
	for i := len(shares) - 1; i >= 0; i-- {
		s := &shares[i]
		if s.target != from {
			continue
		}
		r := 1
		switch s.owner {
		case to:
			return s
		case from:
		default:
			r = 2
		}
		if r > rank {
			best, rank = s, r
		}
	}
	return best
}

// updateOwners makes a target the owner where there is none, and notes since when the others part.
func (m *Membership) updateOwners() {
	for t := range m.topics {
		for i := range m.topics[t].shares {
			s := &m.topics[t].shares[i]
			if s.owner == nobody {
				s.owner, s.since = s.target, m.generation
				if s.owner == nobody {
					s.since = 0
				}
			}
			switch {
			case s.owner == s.target:
				s.moved = 0
			case s.moved == 0:
				s.moved = m.generation
			}
		}
	}
}
