package plain

import (
	"fmt"
	"slices"

	"ayder/engine"
	"ayder/internal/health"
)

// addFullGroups tells a token that may speak for one of the members with a pattern. It gives no number, which might
// count the topics of the others.
func (r *Request) addFullGroups(l *health.List, all []*engine.Membership) {
	var names []string
	for _, g := range all {
		reader := r.InGroup([]byte(g.Name()))
		concerned := func(m engine.Member) bool { return m.Pattern != nil && reader.CanSpeakFor(&m) }
		if slices.ContainsFunc(g.Members(), concerned) {
			names = append(names, g.Name())
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		l.Add(health.Problem{
			Kind: health.GroupFull, Subject: name,
			Reason: fmt.Sprintf("the group %s has no room for some topics that its pattern matches", name),
			Advice: fmt.Sprintf("delete topics, or divide them among groups; a group reads at most %d topics and %d "+
				"partitions, and all groups together have a limit too, which is lower while memory is full",
				engine.PatternTopicsMax, engine.PatternPartitionsMax),
		})
	}
}
