package plain

import (
	"fmt"
	"slices"
	"time"

	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/health"
)

// patternGroups returns the names of the groups in which the token may speak for one of the members with a pattern.
func (r *Request) patternGroups(all []*engine.Membership) []string {
	var names []string
	for _, g := range all {
		reader := r.InGroup([]byte(g.Name()))
		concerned := func(m engine.Member) bool { return m.Pattern != nil && reader.CanSpeakFor(&m) }
		if slices.ContainsFunc(g.Members(), concerned) {
			names = append(names, g.Name())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (r *Request) addUnstoredPatterns(l *health.List, all []*engine.Membership) {
	for _, name := range r.patternGroups(all) {
		l.Add(health.Problem{
			Kind: health.Unchecked, Subject: name,
			Reason: fmt.Sprintf("the server has no room to store the pattern of the group %s, so it counts no losses "+
				"in topics where that group has not committed yet", name),
			Advice: "delete groups with patterns that nobody needs, and restart a member",
		})
	}
}

// addFullGroups gives no number, which might count the topics of other tokens.
func (r *Request) addFullGroups(l *health.List, all []*engine.Membership) {
	for _, name := range r.patternGroups(all) {
		l.Add(health.Problem{
			Kind: health.GroupFull, Subject: name,
			Reason: fmt.Sprintf("the group %s has no room for some topics that its pattern matches", name),
			Advice: fmt.Sprintf("delete topics, or divide them among groups; a group reads at most %d topics and %d "+
				"partitions, and all groups together have a limit too, which is lower while memory is full",
				engine.PatternTopicsMax, engine.PatternPartitionsMax),
		})
	}
}

// refusalListedFor is how long a pool's last refusal is a problem. Its clients retry much sooner.
const refusalListedFor = 5 * time.Minute

// addFullPools tells only a token without a prefix, since the figures are of all tenants.
func (r *Request) addFullPools(l *health.List) {
	if !r.HasPrefix() {
		r.addFullPool(l, health.StreamMemory, r.Server.StreamMemory, "streams of patterns",
			"some were refused or ended")
		r.addFullPool(l, health.SeriesMemory, r.Server.SeriesMemory, "series of polls",
			"some members use plain polls, which cost more")
	}
}

func (r *Request) addFullPool(l *health.List, kind health.Kind, pool *budget.Pool, users, effect string) {
	s := pool.Stats()
	if s.RefusedAt.IsZero() || time.Since(s.RefusedAt) > refusalListedFor {
		return
	}
	reason := fmt.Sprintf("the memory for %s, or a token's share of it, is used up, so %s: %d of %d KiB are in use",
		users, effect, s.Used>>10, s.Limit>>10)
	if token, bytes := pool.Largest(); token != "" && r.CanSeeTokens() {
		reason += fmt.Sprintf(", %d by the token %s", bytes>>10, token)
	}
	l.Add(health.Problem{
		Kind: kind, Subject: users, Reason: reason,
		Advice: "read fewer partitions with that token, give each service its own token, or raise --memory-limit",
	})
}
