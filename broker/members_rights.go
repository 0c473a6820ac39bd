package broker

import (
	"cmp"
	"errors"
	"slices"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
)

// The log has a pattern's rights as of the member's last join. When its token comes with others, the leader joins the
// member again (docs/decisions/0050-patterns.md). Only the member's principal can do that: a weaker token would take
// topics from it, and a stronger one would lock its own token out.

// findHeld is find for a member of which the token may have lost some topics.
func (ms *Members) findHeld(r *Request, group, id string) Assignment {
	return ms.search(group, id, func(a Assignment) bool { return r.holds(a.Member) })
}

// Holds reports whether a member follows the token's rights. It is known only on the Catalogue's loop.
func (ms *Members) Holds(r *Request, group, member []byte) bool {
	return ms.findHeld(r, string(group), string(member)).Member != nil
}

// FollowRights gives a member with a pattern the present rights of its token. It is for a request that has just come.
func (ms *Members) FollowRights(r *Request, group, member []byte) error {
	l := ms.loop
	if !l.engine.PatternsInUse() {
		return nil
	}
	if err := l.Route(r, Catalogue); err != nil {
		return err
	}
	r = r.As(auth.Read).InGroup(group)
	name, id := string(group), string(member)
	if m := ms.find(r, name, id).Member; m != nil && (m.Principal == "" || hasSameRights(r, m.Pattern)) {
		return nil
	}
	was := ms.findHeld(r, name, id)
	if was.Member == nil {
		return nil
	}
	m := *was.Member
	var err error
	if m.Pattern, err = r.Pattern(m.Pattern.Glob); err != nil {
		return problem.UnknownMember // Its join says why.
	}
	key, _, err := ms.chooseMembership(r, name, id, m.Reads(), was)
	if err != nil {
		return err
	}
	change, err := l.shard.Memberships().Join(l.batches.opener(aof.NoCommits), []byte(key), m)
	if accepted(err) {
		ms.session(key, m.ID).lastHeard = l.net.Now()
	}
	return cmp.Or(memberError(err), waitFor(change.Batch()))
}

func hasSameRights(r *Request, p *engine.Pattern) bool {
	now, _ := r.Pattern(p.Glob)
	return p.Equal(now)
}

// FenceLostRights returns Fenced instead of the refusal of a member's commit, if that is only of topics which its token
// has lost. Every library then joins again, and goes on with the others.
func (c *Call) FenceLostRights(q GroupCommit, refusal error) error {
	if q.Member == "" || !errors.Is(refusal, problem.Forbidden) {
		return refusal
	}
	var m *engine.Member
	err := c.on(c.broker.owner(Catalogue), func(l *Loop) {
		m = l.members.findHeld(&c.Request, q.Group, q.Member).Member
	})
	foreign := func(at PartitionOffset) bool { return !engine.MatchesGlob(m.Pattern.Glob, at.Topic) }
	if err != nil || m == nil || slices.ContainsFunc(q.Offsets, foreign) {
		return cmp.Or(err, refusal)
	}
	return problem.Fenced.With("the token has no access to some of these topics any more: join again")
}
