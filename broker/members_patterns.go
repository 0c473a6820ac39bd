package broker

import (
	"cmp"
	"errors"
	"slices"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
)

// match leaves out a topic that is still being moved here, which would fail the polls of all others.
func (ms *Members) match(m *engine.Membership) (_ engine.Change, more bool, _ error) {
	if change, err := ms.storePatterns(m); err != nil || change.Batch() != nil {
		return change, true, err
	}
	l := ms.loop
	arrived := func(t *engine.Topic) bool { return CheckArrived(t) == nil }
	return l.shard.Memberships().Match(l.batches.opener(aof.NoCommits), m, arrived)
}

// awaitMatches returns the assignment of a member that has joined with a pattern, once that has the topics which exist.
func (c *Call) awaitMatches(group, id string) (a Assignment, err error) {
	for more := true; more && err == nil; {
		err = c.write(Catalogue, func(l *Loop) (_ command, err error) {
			if a = l.members.find(&c.Request, group, id); a.Member == nil {
				return command{}, problem.UnknownMember
			}
			var change engine.Change
			change, more, err = l.members.match(a.Group)
			joined := func() { a = l.members.noteJoin(&c.Request, group, id) }
			return command{batch: change.Made, repeatable: true, applied: joined}, cmp.Or(err, waitFor(change.Pending))
		})
	}
	return a, err
}

// InDeletedTopic reports that a member with a pattern has reached an offset in a topic that was deleted since. Such
// an offset is ignored, because a refusal would make the member repeat its other topics.
func (b *Broker) InDeletedTopic(m *engine.Member, generation uint64, at PartitionOffset) bool {
	if m == nil || !m.Pattern.Matches(at.Topic) {
		return false
	}
	t := b.Engine().Topic([]byte(at.Topic))
	if at.History.IsZero() {
		return t == nil || t.Created() > generation
	}
	return (t == nil || t.ID() > at.History.topic) && !b.HasLost(at.History)
}

// dropDeleted takes the offsets out of a refused commit that are InDeletedTopic. It returns nil if there were any.
func (c *Call) dropDeleted(q *GroupCommit, refusal error) error {
	mayBeDeleted := errors.Is(refusal, problem.UnknownTopic) || errors.Is(refusal, problem.UnknownPartition) ||
		errors.Is(refusal, problem.Fenced)
	if q.Member == "" || !mayBeDeleted {
		return refusal
	}
	var member *engine.Member
	err := c.on(c.broker.owner(Catalogue), func(l *Loop) {
		member = l.members.find(&c.Request, q.Group, q.Member).Member
	})
	if err != nil {
		return err
	}
	deleted := func(at PartitionOffset) bool { return c.broker.InDeletedTopic(member, q.Generation, at) }
	left := slices.DeleteFunc(slices.Clone(q.Offsets), deleted)
	if len(left) == len(q.Offsets) {
		return refusal
	}
	q.Offsets = left
	return nil
}

// matchingPartitions are those in which a new group with a pattern gets its first offsets. It gets none if its join is
// going to be refused.
func (b *Broker) matchingPartitions(p *engine.Pattern) []*engine.Partition {
	var topics []*engine.Topic
	for t := range b.Engine().AllTopics() {
		if p.Matches(t.Name()) && CheckArrived(t) == nil {
			topics = append(topics, t)
		}
	}
	if all := Partitions(topics...); len(topics) <= engine.PatternTopicsMax && len(all) <= engine.PatternPartitionsMax {
		return all
	}
	return nil
}

// fullGroups returns those whose patterns match topics for which they have no room.
func (ms *Members) fullGroups() (list []*engine.Membership) {
	for key := range ms.groups {
		all := ms.loop.shard.Memberships()
		if m := all.Get([]byte(key)); m != nil && all.Full(m) {
			list = append(list, m)
		}
	}
	return list
}
