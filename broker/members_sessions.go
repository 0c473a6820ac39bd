package broker

import (
	"cmp"
	"maps"
	"math"
	"time"

	"ayder/aof"
	"ayder/engine"
)

const (
	sessionsEvery = 250 * time.Millisecond // between checks for expired sessions
	sessionsLate  = time.Second            // a check this late means that this node was paused

	sessionsPerTurn = 4096 // that are looked at
	sessionsOfGroup = 8    // what a group counts for besides its members
)

// Members serves the members of consumer groups, and tracks when each was last heard from. These sessions live in
// memory, on the leader's catalogue loop.
//
// A heartbeat is not logged; the end of a session is. So an idle group costs no disk, yet all nodes agree on who is a
// member. This is safe because:
//
//   - A member may handle its partitions for session_ms from the moment it sent its last answered request. The leader
//     counts from when it received that, so it always waits longer.
//   - Only a node that is sure of its leadership responds (Coordinated), so the request came before any other node's
//     term.
//   - A new leader knows no sessions, so they all restart. No live member expires because of a fail-over.
//   - While a command about the group is in flight its members' requests wait: a member is never told to continue while
//     its expiry is in flight.
//   - After the loop has stalled (a paused machine), all sessions restart.
type Members struct {
	loop      *Loop
	groups    map[string]map[string]*session // by the keys of membership and member
	timer     Timer
	unchecked int // groups at the front of Memberships.All that the current check has not reached

	// No group is looked at before firstEnd, unless something has changed. A heartbeat only puts an end off.
	firstEnd int64 // of the sessions, as the last check found them; 0: it has left something to do
	changes  memberChanges
}

// memberChanges is what may give the groups something to do before a session ends.
type memberChanges struct {
	members, topics uint64
	term            uint32
}

// Members returns the loop's part of the consumer groups.
func (l *Loop) Members() *Members { return &l.members }

// session is the leader's local state for a member, apart from the replicated state.
type session struct {
	lastHeard int64  // when it was last heard of, monotonic nanoseconds
	polls     uint32 // how many of its polls were answered with messages

	sentGeneration uint64 // generation of the last response to its join or poll; 0: there was none in this term
	implicit       bool   // its last poll named no generation

	revokedIn uint64        // the generation that began its last hand-over
	revokedAt time.Duration // when this leader noticed that, by the Clock's steady count
}

// session returns a member's session, and begins it if need be.
func (ms *Members) session(group, member string) *session {
	members := ms.groups[group]
	if members == nil {
		members = make(map[string]*session)
		ms.groups[group] = members
	}
	if members[member] == nil {
		members[member] = &session{lastHeard: ms.loop.net.Now()}
	}
	return members[member]
}

// watch keeps the timer set for as long as any group has members.
func (ms *Members) watch() {
	if l := ms.loop; l.index == engine.CatalogueShard && ms.timer.slot == 0 && len(l.shard.Memberships().All()) > 0 {
		l.SetTimer(&ms.timer, l.net.Now()+int64(sessionsEvery), ms.expire)
	}
}

// expire ends the expired sessions, and updates groups whose topics have changed. It goes through the groups from the
// last, so it misses none when others end between its turns.
func (ms *Members) expire(now int64) {
	l, late := ms.loop, time.Duration(now-ms.timer.at)
	ms.watch()
	if !l.mayMaintain() {
		clear(ms.groups)
		ms.firstEnd = 0
		return
	}
	if late > sessionsLate {
		for _, members := range ms.groups {
			for _, one := range members {
				one.lastHeard = now
			}
		}
	}
	if ms.unchecked == 0 {
		changes := memberChanges{l.shard.Memberships().AsOf(), l.engine.TopicChanges(), l.term.number}
		if now <= ms.firstEnd && changes == ms.changes {
			return
		}
		ms.firstEnd, ms.changes = math.MaxInt64, changes
	}
	groups := l.shard.Memberships().All()
	ms.unchecked = min(cmp.Or(ms.unchecked, len(groups)), len(groups))
	for left := sessionsPerTurn; ms.unchecked > 0 && left > 0; ms.unchecked-- {
		m, looked := groups[ms.unchecked-1], l.shard.Memberships().Looked()
		ms.expireGroup(m, now)
		ms.noteHandOvers(m)
		left -= sessionsOfGroup + len(m.Members()) + l.shard.Memberships().Looked() - looked
	}
	if ms.unchecked > 0 {
		l.SetTimer(&ms.timer, now+nextTurn, ms.expire)
	} else if len(ms.groups) > len(groups) {
		maps.DeleteFunc(ms.groups, func(name string, _ map[string]*session) bool {
			return l.shard.Memberships().Get([]byte(name)) == nil
		})
	}
	l.batches.submit()
}

// expireGroup ignores errors: what cannot be logged now can be next time.
func (ms *Members) expireGroup(m *engine.Membership, now int64) {
	var over []string
	for _, member := range m.Members() {
		end := ms.session(m.Key(), member.ID).lastHeard + int64(member.SessionMs)*1e6
		ms.firstEnd = min(ms.firstEnd, end)
		if now > end {
			over = append(over, member.ID)
		}
	}
	if known := ms.groups[m.Key()]; len(known) > len(m.Members()) {
		maps.DeleteFunc(known, func(id string, _ *session) bool {
			_, member := m.Member([]byte(id))
			return member == nil
		})
	}
	switch l := ms.loop; {
	case len(over) > 0:
		c, err := l.shard.Memberships().Leave(l.batches.opener(aof.NoCommits), []byte(m.Key()), over)
		if err == nil && c.Made != nil {
			l.counters.MembersExpired.Add(uint64(len(over)))
		}
	case m.HasPatterns():
		if change, _, err := ms.match(m); err != nil || change.Batch() != nil {
			ms.firstEnd = 0
		}
	case l.shard.Memberships().Outdated(m):
		ms.firstEnd = 0
		_, _ = l.shard.Memberships().Refresh(l.batches.opener(aof.NoCommits), m)
	}
}
