package broker

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// heartbeatMovingMs is how soon a member is to ask again while partitions move.
const heartbeatMovingMs = 100

// Assignment is a member's assignment in one generation of its group. It is immutable.
type Assignment struct {
	Group  *engine.Membership
	Index  int            // among the group's members
	Member *engine.Member // nil: there is no such member
}

// HeartbeatMs is how long the member may wait until it asks again.
func (a Assignment) HeartbeatMs() uint64 {
	if a.Group.Moving() {
		return heartbeatMovingMs
	}
	return uint64(a.Member.SessionMs) / 3
}

func (ms *Members) assignment(group, member []byte) (a Assignment) {
	if a.Group = ms.loop.shard.Memberships().Get(group); a.Group != nil {
		a.Index, a.Member = a.Group.Member(member)
	}
	return a
}

// checkMember checks that the token may access all of a member's topics. If not, a request on the member's behalf must
// have no effect, and must not reveal its topics.
func (r *Request) checkMember(m *engine.Member) error {
	if m != nil && !r.ReachesAll(m.Topics) {
		return problem.Forbidden.With("the token has no access to some topics of member %q", m.ID)
	}
	return nil
}

// Join makes sure that m is a member of a group. Without an ID it is given one.
func (c *Call) Join(group string, m engine.Member) (a Assignment, err error) {
	m.ID = cmp.Or(m.ID, newMemberID())
	name, id := []byte(group), []byte(m.ID)
	c.broker.UseGroup(name)
	err = c.write(Catalogue, func(l *Loop) (command, error) {
		if err := c.checkMember(l.members.assignment(name, id).Member); err != nil {
			return command{}, err
		}
		change, err := l.shard.Memberships().Join(l.batches.opener(aof.NoCommits), name, m)
		if accepted(err) { // one that comes back at once must not expire by its silence before it left
			*l.members.session(group, m.ID) = session{heard: l.net.Now()}
		}
		return command{batch: change.Made, repeatable: true, applied: func() {
			if a = l.members.assignment(name, id); a.Member != nil {
				*l.members.session(group, m.ID) = session{heard: l.net.Now(), told: a.Group.Generation()}
			}
		}}, cmp.Or(memberError(err), waitFor(change.Pending))
	})
	if err == nil && a.Member == nil {
		err = problem.UnknownMember
	}
	return a, err
}

// newMemberID returns an unused ID. It is written to the log, so every node learns the same one.
func newMemberID() string {
	var b [12]byte
	_, _ = rand.Read(b[:]) // never fails
	return "m-" + hex.EncodeToString(b[:])
}

// Leave makes sure that a member is out of its group.
func (c *Call) Leave(group, member string) error {
	return c.write(Catalogue, func(l *Loop) (command, error) {
		if err := c.checkMember(l.members.assignment([]byte(group), []byte(member)).Member); err != nil {
			return command{}, err
		}
		change, err := l.shard.Memberships().Leave(l.batches.opener(aof.NoCommits), []byte(group), []string{member})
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
	a := ms.assignment(group, member)
	if err := r.checkMember(a.Member); err != nil {
		return a, err
	}
	change, err := l.shard.Memberships().Acknowledge(l.batches.opener(aof.NoCommits), group, member, generation)
	if a.Member != nil && alive && accepted(err) { // without a member its join may be in flight
		ms.session(a.Group.Name(), a.Member.ID).heard = l.net.Now()
	}
	return a, cmp.Or(memberError(err), waitFor(change.Batch()))
}

// Told is the generation in the last response to a member's join or poll, which a poll without a generation
// acknowledges. It is known only on the Catalogue's loop, and a new leader returns 0.
func (ms *Members) Told(group, member []byte) uint64 {
	if s := ms.groups[string(group)][string(member)]; s != nil {
		return s.told
	}
	return 0
}

// Polled records that a poll is answered with a, and whether it omitted the generation. It returns the number of
// earlier polls.
func (ms *Members) Polled(a Assignment, implicit bool) uint32 {
	s := ms.session(a.Group.Name(), a.Member.ID)
	s.told, s.implicit = a.Group.Generation(), implicit
	s.polls++
	return s.polls - 1
}

// Fence checks whether a member may commit an offset of s in a generation, and renews its session. A commit that passes
// goes through even if the member then loses the partition, as if it had come a moment earlier.
//
// A member that polls without a generation acknowledges the generation that it commits with, unless it is just
// finishing a partition that it is losing. Other members may commit all their partitions, in any order, before
// releasing some.
func (ms *Members) Fence(r *Request, group, member []byte, generation uint64, s record.Stream) error {
	l := ms.loop
	if err := l.Route(r, Catalogue); err != nil {
		return err
	}
	a := ms.assignment(group, member)
	switch err := a.Group.Fence(member, generation, s); {
	case errors.Is(err, engine.ErrNoMember):
		return problem.UnknownMember
	case err != nil:
		return problem.Fenced
	case r.checkMember(a.Member) != nil:
		return nil // the token may commit here, but not speak for the member
	}
	own := ms.session(a.Group.Name(), a.Member.ID)
	own.heard = l.net.Now()
	if own.implicit && !a.Group.Revoked(s) { // if this fails, its next poll does it
		generation = min(generation, own.told)
		_, _ = l.shard.Memberships().Acknowledge(l.batches.opener(aof.NoCommits), group, member, generation)
	}
	return nil
}

// accepted reports whether a request is executed, now or once there is room for it.
func accepted(err error) bool { return err == nil || err == ErrStall }

func memberError(err error) error {
	switch {
	case errors.Is(err, engine.ErrNoMember):
		return problem.UnknownMember
	case errors.Is(err, engine.ErrFenced):
		return problem.Fenced.With("the group has not reached that generation: join again")
	case errors.Is(err, engine.ErrMemberLimit):
		return problem.LimitReached.With("%v", err)
	}
	return err
}
