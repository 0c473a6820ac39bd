package broker

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"slices"
	"sync"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/record"
)

// heartbeatRebalancingMs is how soon a member is to ask again while partitions move.
const heartbeatRebalancingMs = 100

// Assignment is a member's assignment in one generation of its group. It is immutable.
type Assignment struct {
	Group  *engine.Membership
	Index  int            // among the group's members
	Member *engine.Member // nil: there is no such member
}

// HeartbeatMs is how long the member may wait until it asks again.
func (a Assignment) HeartbeatMs() uint64 {
	if a.Group.Rebalancing() {
		return heartbeatRebalancingMs
	}
	return uint64(a.Member.SessionMs) / 3
}

// Shares visits the member's partitions. It is to give up those that are not kept.
func (a Assignment) Shares(visit func(topic string, partition uint32, kept bool)) {
	a.Group.Assigned(a.Index, func(topic string, s record.Stream, kept bool) { visit(topic, s.Partition, kept) })
}

// keys are those of the membership and the member.
func (a Assignment) keys() (group, member []byte) { return []byte(a.Group.Key()), []byte(a.Member.ID) }

// find returns the member that a token means by an id. A token speaks only for a member all of whose topics it reaches.
//
// It is the one that has joined as the token's Tenant, without a prefix, or as one that no token is any more. It
// is never another tenant's, or a worker that has expired would go on as that member and be fed by that tenant. One
// that the token holds is found even if the token has another Tenant by now.
func (ms *Members) find(r *Request, group, id string) Assignment {
	r = r.As(auth.Read).InGroup([]byte(group)) // an atomic request may come with any role
	for _, prefix := range [...]string{r.Tenant(), ""} {
		key := []byte(engine.KeyOf(id, prefix))
		for _, m := range ms.loop.shard.Memberships().Of(group) {
			if i, member := m.Member(key); member != nil && r.CanSpeakFor(member) {
				return Assignment{m, i, member}
			}
		}
	}
	others := sync.OnceValue(func() map[string]bool { return r.tokenKeys(id) })
	return ms.search(group, id, func(a Assignment) bool {
		if a.Member.Pattern != nil {
			return r.holds(a.Member) && r.CanSpeakFor(a.Member)
		}
		topics := a.Member.Topics
		return len(topics) > 0 && r.CanAccessAll(topics) && !others()[a.Member.ID] && !r.someSubjectCanAccess(topics)
	})
}

// findOr is like find, but falls back on search.
func (ms *Members) findOr(r *Request, group, id string, matches func(Assignment) bool) Assignment {
	if a := ms.find(r, group, id); a.Member != nil {
		return a
	}
	return ms.search(group, id, matches)
}

// search returns a member of that id that matches, whoever has joined it.
func (ms *Members) search(group, id string, matches func(Assignment) bool) Assignment {
	for _, m := range ms.loop.shard.Memberships().Of(group) {
		for i := range m.Members() {
			if a := (Assignment{m, i, &m.Members()[i]}); a.Member.Name() == id && matches(a) {
				return a
			}
		}
	}
	return Assignment{}
}

// Join makes sure that m is a member of a group. Without an ID it is given one. For a pattern, see RequirePatterns.
func (c *Call) Join(group string, m engine.Member) (a Assignment, err error) {
	id, isChosen := cmp.Or(m.ID, newMemberID()), m.ID != ""
	c.broker.UseGroup([]byte(group))
	err = c.write(Catalogue, func(l *Loop) (_ command, err error) {
		var key string
		was := l.members.findOr(&c.Request, group, id, func(a Assignment) bool {
			return m.Pattern != nil && c.holds(a.Member) && a.Member.Pattern.Glob == m.Pattern.Glob
		})
		if key, m.ID, err = l.members.chooseMembership(&c.Request, group, id, m.Reads(), was); err != nil {
			return command{}, err
		}
		if m.Pattern != nil {
			m.Principal = c.principal()
		}
		if !isChosen { // no two tenants can have this id, so its key needs no prefix
			m.ID = id
		}
		change, err := l.shard.Memberships().Join(l.batches.opener(aof.NoCommits), []byte(key), m)
		if accepted(err) { // one that comes back at once must not expire by its silence before it left
			*l.members.session(key, m.ID) = session{lastHeard: l.net.Now()}
		}
		return command{batch: change.Made, repeatable: true, applied: func() {
			a = l.members.noteJoin(&c.Request, group, id)
		}}, cmp.Or(memberError(err), waitFor(change.Pending))
	})
	if err == nil && m.Pattern != nil {
		a, err = c.awaitMatches(group, id)
	}
	if err == nil && a.Member == nil {
		err = problem.UnknownMember
	}
	return a, err
}

// noteJoin returns the assignment that a join is answered with, and begins the member's session anew.
func (ms *Members) noteJoin(r *Request, group, id string) Assignment {
	a := ms.find(r, group, id)
	if a.Member != nil {
		begun := session{lastHeard: ms.loop.net.Now(), sentGeneration: a.Group.Generation()}
		*ms.session(a.Group.Key(), a.Member.ID) = begun
	}
	return a
}

// chooseMembership returns the keys of membership and member for a join. A partition must not get two owners, so the
// member goes where its topics are read already, and memberships that it links are merged first. Otherwise it goes to
// the membership of its token's prefix, and so shares neither generations nor limits with other tenants.
//
// was is the member that joins again, if there is one.
func (ms *Members) chooseMembership(
	r *Request, group, id string, reads engine.TopicSet, was Assignment,
) (key, member string, _ error) {
	l, all := ms.loop, ms.loop.shard.Memberships()
	if l.broker.usedByKafka(group, true, reads.HasAny) {
		return "", "", errClaimed
	}
	linked, pending := all.Reading(group, reads)
	key, member = engine.KeyOf(group, r.Tenant()), engine.KeyOf(id, r.Tenant())
	if was.Member != nil {
		member = was.Member.ID
		if !slices.Contains(linked, was.Group) {
			linked = append(linked, was.Group)
		}
	} else if slices.ContainsFunc(all.Of(group), func(m *engine.Membership) bool { return m.Has(member) }) {
		return "", "", problem.Forbidden.With("the token has no access to some topics of member %q", id)
	}
	switch {
	case pending != nil:
		return "", "", waitFor(pending)
	case len(linked) > 1:
		change, err := all.Merge(l.batches.opener(aof.NoCommits), linked[0], linked[1])
		return "", "", cmp.Or(memberError(err), waitFor(change.Batch()))
	case len(linked) == 1:
		key = linked[0].Key()
	}
	return key, member, nil
}

// newMemberID returns an unused ID. It is written to the log, so every node learns the same one.
func newMemberID() string {
	var b [12]byte
	_, _ = rand.Read(b[:]) // never fails
	return "m-" + hex.EncodeToString(b[:])
}

// Leave makes sure that a member is out of its group. An operator may remove a tenant's.
func (c *Call) Leave(group, member string) error {
	return c.write(Catalogue, func(l *Loop) (command, error) {
		reached := func(a Assignment) bool { return c.CanSpeakFor(a.Member) || c.holds(a.Member) }
		a := l.members.findOr(&c.Request, group, member, reached)
		if a.Member == nil {
			return command{}, nil
		}
		key, _ := a.keys()
		change, err := l.shard.Memberships().Leave(l.batches.opener(aof.NoCommits), key, []string{a.Member.ID})
		return command{batch: change.Made, repeatable: true}, cmp.Or(err, waitFor(change.Pending))
	})
}

// Heartbeat acknowledges that a member is acting on a generation, and so has stopped handling the partitions that this
// generation revoked. alive renews its session; a poll that wakes up does not prove that its client is alive.
func (ms *Members) Heartbeat(r *Request, group, member []byte, generation uint64, alive bool) (Assignment, error) {
	l := ms.loop
	if err := l.Route(r, Catalogue); err != nil {
		return Assignment{}, err
	}
	a := ms.find(r, string(group), string(member))
	if a.Member == nil {
		return a, problem.UnknownMember
	}
	group, member = a.keys()
	change, err := l.shard.Memberships().Acknowledge(l.batches.opener(aof.NoCommits), group, member, generation)
	if alive && accepted(err) {
		ms.session(a.Group.Key(), a.Member.ID).lastHeard = l.net.Now()
	}
	return a, cmp.Or(memberError(err), waitFor(change.Batch()))
}

// Find returns a member's assignment without renewing its session. It is known only on the Catalogue's loop.
func (ms *Members) Find(r *Request, group, member []byte) Assignment {
	return ms.find(r, string(group), string(member))
}

// LastSentGeneration is the generation in the last response to a member's join or poll, which a poll without a
// generation acknowledges. It is known only on the Catalogue's loop, and a new leader returns 0.
func (ms *Members) LastSentGeneration(r *Request, group, member []byte) uint64 {
	if a := ms.find(r, string(group), string(member)); a.Member != nil {
		return ms.session(a.Group.Key(), a.Member.ID).sentGeneration
	}
	return 0
}

// Polled records that a poll is answered with a, and whether it omitted the generation. It returns the number of
// earlier polls.
func (ms *Members) Polled(a Assignment, implicit bool) uint32 {
	s := ms.session(a.Group.Key(), a.Member.ID)
	s.sentGeneration, s.implicit = a.Group.Generation(), implicit
	s.polls++
	return s.polls - 1
}

// Fence checks whether a member may commit in one or more streams in a generation, and renews its session. A commit
// that passes goes through even if the member then loses a partition, as if it had come a moment earlier.
//
// A member that polls without a generation acknowledges the generation that it commits with, unless it is just
// finishing a partition that it is losing. Other members may commit all their partitions, in any order, before
// releasing some.
func (ms *Members) Fence(r *Request, group, member []byte, generation uint64, streams ...record.Stream) error {
	l := ms.loop
	if err := l.Route(r, Catalogue); err != nil {
		return err
	}
	owns := func(a Assignment) bool { return a.Group.Owner(streams[0]) == a.Member.ID }
	a := ms.findOr(r, string(group), string(member), owns)
	if a.Member == nil {
		return problem.UnknownMember
	}
	reader := r.As(auth.Read).InGroup(group)
	group, member = a.keys()
	fenced := func(s record.Stream) bool { return a.Group.Fence(member, generation, s) != nil }
	switch {
	case slices.ContainsFunc(streams, fenced):
		return problem.Fenced
	case !reader.CanSpeakFor(a.Member):
		return nil // the token may commit here, but not speak for the member
	}
	own := ms.session(a.Group.Key(), a.Member.ID)
	own.lastHeard = l.net.Now()
	if own.implicit && !slices.ContainsFunc(streams, a.Group.Revoked) { // if this fails, its next poll does it
		generation = min(generation, own.sentGeneration)
		_, _ = l.shard.Memberships().Acknowledge(l.batches.opener(aof.NoCommits), group, member, generation)
	}
	return nil
}

// accepted reports whether a request is executed, now or once a batch has space for it.
func accepted(err error) bool { return err == nil || err == ErrStall }

func memberError(err error) error {
	switch {
	case errors.Is(err, engine.ErrFenced):
		return problem.Fenced.With("the group has not reached that generation: join again")
	case errors.Is(err, engine.ErrMemberLimit):
		return problem.LimitReached.With("%v", err)
	}
	return err
}
