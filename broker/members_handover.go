package broker

import (
	"time"

	"ayder/engine"
)

// HandOver is a member that is to give partitions up, and has not done so yet. Its heartbeats keep it in the group, so
// nothing ends this if its program is stuck.
type HandOver struct {
	engine.Revocation
	Group  string
	Waited time.Duration // as far as this leader knows
}

// noteHandOvers is called whenever a membership may have changed.
func (ms *Members) noteHandOvers(m *engine.Membership) {
	for _, r := range m.Revocations() {
		if s := ms.session(m.Key(), r.Member.ID); s.revokedIn != r.Generation {
			s.revokedIn = r.Generation
			_, s.revokedAt = ms.loop.broker.options.Clock.Read()
		}
	}
}

// handOvers returns those that are under way, in no particular order.
func (ms *Members) handOvers() (all []HandOver) {
	_, now := ms.loop.broker.options.Clock.Read()
	for key, sessions := range ms.groups {
		m := ms.loop.shard.Memberships().Get([]byte(key))
		if m == nil {
			continue
		}
		for _, r := range m.Revocations() {
			if s := sessions[r.Member.ID]; s != nil && s.revokedIn == r.Generation {
				all = append(all, HandOver{Revocation: r, Group: m.Name(), Waited: now - s.revokedAt})
			}
		}
	}
	return all
}
