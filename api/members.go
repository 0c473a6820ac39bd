package api

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"slices"
	"strconv"

	"ayder/engine"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// Coordinated groups over plain requests: join, heartbeat, leave. Any connection will do, to any node: the leader's
// catalogue loop answers.
//
// Every call means "see to it that": that I am a member, that you know which generation I act by, that I am out. If a command
// is needed it is put into the batch and the request executed again once that is durable; then nothing is needed any
// more, and the answer is read off what was applied. A call that is repeated because its answer was lost does no harm. What others do
// between the commit and the answer is not undone: who was taken out by then is told that he is no member.
//
//	join        → member, generation, assigned, revoked
//	heartbeat   names the generation of the last answer that its sender acts by: it has stopped handling what that one lacks
//	poll        is a heartbeat that brings messages (poll.go)
//
// "assigned" is what the member may handle, "revoked" what it must stop handling before it names this generation. A poll that
// names none acknowledges the answer to the poll or join before it. A new leader does not know that answer, and tells the member once more.
// A heartbeat that names none acknowledges nothing: its sender may be in the middle of its work, or have missed the last answer.

// grouped is what a request about groups remembers while it is executed again and again.
type grouped struct {
	member    string        // the ID that a joining member was given
	implied   *uint64       // the generation that a poll without one acknowledges
	positions *positions    // of a member's partitions, once they are known
	tour      tour          // over the loops, of a request that changes something on each
	fenced    record.Stream // the partition that it commits for, once it is known that its member handles that
}

type joinRequest struct {
	Member    *string  `json:"member"`
	Topics    []string `json:"topics"`
	SessionMs *uint64  `json:"session_ms"`
}

type heartbeatRequest struct {
	Member     *string `json:"member"`
	Generation uint64  `json:"generation"`
}

type leaveRequest struct {
	Member *string `json:"member"`
}

// joinGroup makes the caller a member.
func joinGroup(l *loop, x *exchange) (reply, error) {
	var q joinRequest
	if err := decodeCommand(x.body, &q); err != nil {
		return reply{}, err
	}
	m, err := q.check(x)
	if err != nil {
		return reply{}, err
	}
	if l.index != engine.CatalogueShard {
		return l.forward(engine.CatalogueShard, x)
	}
	if m.ID == "" {
		if x.member == "" {
			x.member = newMemberID()
		}
		m.ID = x.member
	}
	if err := l.reaches(x, x.args.group, []byte(m.ID)); err != nil { // whom it would take the topics from that it has
		return reply{}, err
	}
	var c engine.Change
	if !x.made {
		c, err = l.shard.JoinGroup(l.openBatch, x.args.group, m)
	}
	if notRefused(err) { // who comes back at once must not be out by the silence before he left
		at := l.net.Now()
		*l.sessions.of(string(x.args.group), m.ID, at) = session{heard: at}
	}
	if err != nil || c.Batch() != nil {
		return l.afterChange(c, x, memberError(err))
	}
	if s := l.session(x.args.group, []byte(m.ID)); s != nil {
		s.told = l.shard.Membership(x.args.group).Generation()
	}
	return l.assignment(x, []byte(m.ID))
}

// check reads a member off the request; its ID is empty if it is to be given one.
func (q *joinRequest) check(x *exchange) (m engine.Member, err error) {
	m.SessionMs = sessionMsDefault
	if q.SessionMs != nil {
		if *q.SessionMs < engine.SessionMsMin || *q.SessionMs > engine.SessionMsMax {
			return m, errBadJSON.with("session_ms is from %d to %d", engine.SessionMsMin, engine.SessionMsMax)
		}
		m.SessionMs = uint32(*q.SessionMs)
	}
	if q.Member != nil {
		if m.ID = *q.Member; !engine.ValidName(m.ID) {
			return m, errBadMemberID
		}
	}
	if len(q.Topics) < 1 || len(q.Topics) > engine.GroupTopicsMax {
		return m, errBadJSON.with("topics is a list of 1 to %d names", engine.GroupTopicsMax)
	}
	m.Topics = slices.Clone(q.Topics)
	slices.Sort(m.Topics)
	for i, name := range m.Topics {
		if err := checkTopic([]byte(name), x.scope); err != nil {
			return m, err
		}
		if i > 0 && m.Topics[i-1] == name {
			return m, errBadJSON.with("topic %q occurs twice", name)
		}
	}
	return m, nil
}

// newMemberID is an ID that nobody has: it goes into the log, so every node learns of the same one.
func newMemberID() string {
	var b [12]byte
	_, _ = rand.Read(b[:]) // never fails
	return "m-" + hex.EncodeToString(b[:])
}

// heartbeat says that a member is alive and what it knows.
func heartbeat(l *loop, x *exchange) (reply, error) {
	var q heartbeatRequest
	if err := decodeCommand(x.body, &q); err != nil {
		return reply{}, err
	}
	if q.Member == nil || !engine.ValidName(*q.Member) {
		return reply{}, errBadMemberID
	}
	if l.index != engine.CatalogueShard {
		return l.forward(engine.CatalogueShard, x)
	}
	member := []byte(*q.Member)
	if wait, err := l.acknowledge(x, member, q.Generation); err != nil || wait != nil {
		return l.after(wait, x, err)
	}
	return l.assignment(x, member)
}

// acknowledge takes a member's sign of life, and sees to it that it is known to act by generation. A batch: that is not so before it is done.
func (l *loop) acknowledge(x *exchange, member []byte, generation uint64) (*record.Batch, error) {
	if err := l.reaches(x, x.args.group, member); err != nil {
		return nil, err
	}
	c, err := l.shard.Acknowledge(l.openBatch, x.args.group, member, generation)
	s := l.session(x.args.group, member)                    // without one its join may still be in flight
	if s != nil && notRefused(err) && x.waited.until == 0 { // what wakes a poll that has slept is no sign of its client's life
		s.heard = l.net.Now()
	}
	return c.Batch(), memberError(err)
}

// notRefused tells whether a request is executed, now or once there is room for it.
func notRefused(err error) bool { return err == nil || err == errStall }

// leaveGroup takes the caller out. Who is not in has left already.
func leaveGroup(l *loop, x *exchange) (reply, error) {
	var q leaveRequest
	if err := decodeCommand(x.body, &q); err != nil {
		return reply{}, err
	}
	if q.Member == nil || !engine.ValidName(*q.Member) {
		return reply{}, errBadMemberID
	}
	if l.index != engine.CatalogueShard {
		return l.forward(engine.CatalogueShard, x)
	}
	if err := l.reaches(x, x.args.group, []byte(*q.Member)); err != nil {
		return reply{}, err
	}
	if !x.made {
		if c, err := l.shard.LeaveGroup(l.openBatch, x.args.group, []string{*q.Member}); err != nil || c.Batch() != nil {
			return l.afterChange(c, x, err)
		}
	}
	l.body = append(l.body[:0], `{"ok":true}`...)
	return reply{status: 200, body: l.body}, nil
}

// openBatch is the open batch with room for a command.
func (l *loop) openBatch(size int) (*record.Batch, error) {
	c, err := l.batchUnless(NoCommits, size)
	if err != nil {
		return nil, err
	}
	return c.batch, nil
}

// after executes x again when a batch is done, unless there is an error. It may be somebody else's, and older than what x's connection waits for.
func (l *loop) after(b *record.Batch, x *exchange, err error) (reply, error) {
	if err != nil {
		return reply{}, err
	}
	l.exclude(x.conn)
	return l.park(l.behind(b, x), x, waiter{kind: owedExecute, again: x.keep()}), nil
}

// afterChange executes x again when a change of a group is done, which may be its own.
func (l *loop) afterChange(c engine.Change, x *exchange, err error) (reply, error) {
	x.made = c.Made != nil
	return l.after(c.Batch(), x, err)
}

func memberError(err error) error {
	switch {
	case errors.Is(err, engine.ErrNoMember):
		return errUnknownMember
	case errors.Is(err, engine.ErrFenced):
		return errFenced.with("the group has not seen that generation yet: join again")
	case errors.Is(err, engine.ErrMemberLimit):
		return errOverloaded.with("%v", err)
	}
	return err
}

// reaches tells whether the token reaches all topics of a member, if it is one. Without that right nothing may come of a request in
// its name, and its topics are not named either.
func (l *loop) reaches(x *exchange, group, member []byte) error {
	m := l.shard.Membership(group)
	if m == nil {
		return nil
	}
	if _, have := m.Member(member); have != nil {
		for _, topic := range have.Topics {
			if x.scope != nil && !x.scope.AllowsName([]byte(topic)) {
				return errForbidden.with("the token does not reach all topics of member %q", member)
			}
		}
	}
	return nil
}

// assignment tells a member what it is to handle.
func (l *loop) assignment(x *exchange, member []byte) (reply, error) {
	m := l.shard.Membership(x.args.group)
	if m == nil {
		return reply{}, errUnknownMember
	}
	i, have := m.Member(member)
	if have == nil {
		return reply{}, errUnknownMember
	}
	b := append(l.body[:0], `{"ok":true,"group":`...)
	b = jsonscan.AppendString(b, x.args.group)
	b = append(b, `,"member":`...)
	b = jsonscan.AppendString(b, member)
	b = appendMember(b, "session_ms", uint64(have.SessionMs))
	b = appendMember(b, "heartbeat_ms", heartbeatMs(m, have))
	b = appendAssignment(b, m, i)
	l.body = append(b, '}')
	return reply{status: 200, body: l.body}, nil
}

// heartbeatMs is how long a member may wait until it asks again: not long while partitions move.
func heartbeatMs(m *engine.Membership, member *engine.Member) uint64 {
	if m.Moving() {
		return heartbeatMovingMs
	}
	return uint64(member.SessionMs) / 3
}

// appendAssignment renders generation, assigned and revoked.
func appendAssignment(b []byte, m *engine.Membership, member int) []byte {
	b = appendMember(b, "generation", m.Generation())
	b = append(b, `,"assigned":[`...)
	b = appendShares(b, m, member, true)
	b = append(b, `],"revoked":[`...)
	b = appendShares(b, m, member, false)
	return append(b, ']')
}

// appendShares renders the partitions of a member that it keeps, or that it does not.
func appendShares(b []byte, m *engine.Membership, member int, kept bool) []byte {
	n := 0
	m.Assigned(member, func(topic string, s record.Stream, k bool) {
		if k != kept {
			return
		}
		if n++; n > 1 {
			b = append(b, ',')
		}
		b = append(appendPlace(append(b, '{'), topic, s.Partition), '}')
	})
	return b
}

// appendPlace renders `"topic":"t","partition":0`.
func appendPlace(b []byte, topic string, partition uint32) []byte {
	b = append(b, `"topic":`...)
	b = jsonscan.AppendString(b, []byte(topic))
	b = append(b, `,"partition":`...)
	return strconv.AppendUint(b, uint64(partition), 10)
}

// fence tells whether a commit that names a member and its generation may be made, on the catalogue's loop. One that may is a
// sign of life, too, if its token may give one.
//
// A member that polls without a generation acknowledges the one that it commits with, unless it is just finishing a partition that it
// loses. Others may commit all their partitions, in any order, before they give some up.
func (l *loop) fence(x *exchange, group, member []byte, generation uint64, s record.Stream) error {
	m := l.shard.Membership(group)
	switch err := m.Fence(member, generation, s); {
	case errors.Is(err, engine.ErrNoMember):
		return errUnknownMember
	case err != nil:
		return errFenced
	case l.reaches(x, group, member) != nil:
		return nil
	}
	own := l.session(group, member)
	own.heard = l.net.Now()
	if own.implicit && !m.Revoked(s) {
		_, _ = l.shard.Acknowledge(l.openBatch, group, member, min(generation, own.told)) // if not now, then with its next poll
	}
	return nil
}
