package kafka

import (
	"container/heap"
	"slices"
	"time"
)

// A group is checked only when one of its deadlines may have passed. A heartbeat moves a deadline to a later time and
// need not tell anybody: the group is then checked in vain, once in a session timeout. Whatever brings a deadline
// forward is followed by updateGroup.

// watch keeps the timer going while there are groups. Its pace is fixed, because a late check shows a pause.
func (co *coordinator) watch() {
	if !co.watching && len(co.groups)+len(co.unsaved) > 0 {
		co.watching = true
		due := time.Now().Add(groupsCheckEvery)
		time.AfterFunc(groupsCheckEvery, func() { co.check(due, time.Now()) })
	}
}

// check acts on the deadlines that have passed. If it is late, this node stood still, and could hear nobody meanwhile.
func (co *coordinator) check(due, now time.Time) {
	co.mu.Lock()
	defer co.mu.Unlock()
	co.watching = false
	if late := now.Sub(due); late > groupsCheckLate {
		for g := range co.each {
			g.postpone(late)
		}
	}
	var groups []*group
	for len(co.deadlines) > 0 && !co.deadlines[0].checkAt.After(now) {
		groups = append(groups, heap.Pop(&co.deadlines).(*group))
	}
	for _, g := range groups {
		if expired := g.check(now); expired > 0 {
			co.countExpired(expired)
		}
		co.updateGroup(g)
	}
	co.saveInBackground()
	co.watch()
}

// schedule gives g its place among the deadlines, or takes it out if it has ended.
func (co *coordinator) schedule(g *group) {
	if g.slot != 0 {
		heap.Remove(&co.deadlines, g.slot-1)
	}
	if g.countedBytes > 0 && co.leading {
		g.checkAt = g.firstDeadline()
		heap.Push(&co.deadlines, g)
	}
}

// firstDeadline is a time before which g.check does nothing. The zero time stands for the next check.
func (g *group) firstDeadline() (first time.Time) {
	if (g.isClassic() && g.rebalancing()) || (!g.isClassic() && g.assignments.saveFailed) {
		return first
	}
	found := false
	note := func(t time.Time) {
		if !found || t.Before(first) {
			first, found = t, true
		}
	}
	for _, until := range g.pendingMembers {
		note(until)
	}
	for _, m := range g.members {
		note(m.lastHeard.Add(m.sessionTimeout))
		if m.consumer != nil && m.revoking() {
			note(m.revocationDeadline)
		}
	}
	return first
}

// deadlines is a heap.Interface with the group first that is to be checked first.
type deadlines []*group

func (h deadlines) Len() int           { return len(h) }
func (h deadlines) Less(i, j int) bool { return h[i].checkAt.Before(h[j].checkAt) }

func (h deadlines) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].slot, h[j].slot = i+1, j+1
}

func (h *deadlines) Push(x any) {
	g := x.(*group)
	*h = append(*h, g)
	g.slot = len(*h)
}

func (h *deadlines) Pop() any {
	last := len(*h) - 1
	g := (*h)[last]
	*h, g.slot = slices.Delete(*h, last, last+1), 0
	return g
}
