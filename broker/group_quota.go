package broker

import (
	"ayder/broker/problem"
	"ayder/engine"
)

// Limits of the groups with offsets in one partition, for tokens that reach them through a group grant.
const (
	groupsPerGrant    = 32                                // that begin with the grant's prefix
	groupsForEndUsers = engine.GroupsPerPartition / 4 * 3 // of any name; the rest is left to services
)

// groupQuota keeps a reader of a shared topic from using up its groups. It goes by their names, so it needs no state.
// The zero value allows everything.
type groupQuota struct {
	prefix  string
	endUser bool
	ahead   int // other groups in the same atomic request, which the partition may not have yet
}

// groupQuotaIn is groupQuota for the topic of p.
func (b *Broker) groupQuotaIn(r *Request, p *engine.Partition, group []byte) groupQuota {
	return r.groupQuota(b.TopicName(p.Stream().Topic), group)
}

// admit checks whether p may get one more group, on p's loop.
func (q groupQuota) admit(p *engine.Partition) error {
	switch {
	case q.endUser && p.GroupCount()+q.ahead >= groupsForEndUsers:
		return problem.LimitReached.With("the partition has %d groups, and takes no more of end users",
			groupsForEndUsers)
	case q.prefix != "" && p.GroupCountWith(q.prefix)+q.ahead >= groupsPerGrant:
		return problem.LimitReached.With("at most %d groups that begin with %q can have offsets in a partition; "+
			"use one of them again", groupsPerGrant, q.prefix)
	}
	return nil
}

// setGroupQuotas gives each commit of an atomic request its quota. All are checked before the first is written.
func setGroupQuotas(r *Request, ops []Op) {
	seen := map[string]bool{}
	for i := range ops {
		op := &ops[i]
		if op.Kind != OpCommit {
			continue
		}
		if op.quota = r.groupQuota(string(op.Topic), op.Group); op.quota != (groupQuota{}) {
			seen[string(op.Group)] = true
			op.quota.ahead = len(seen) - 1
		}
	}
}
