package broker

import (
	"cmp"
	"errors"
	"slices"

	"ayder/aof"
	"ayder/engine"
)

// storePatterns stores the patterns of m's members. A group for whose patterns there is no room still runs, and is
// listed as a problem.
func (ms *Members) storePatterns(m *engine.Membership) (engine.Change, error) {
	l := ms.loop
	change, err := l.shard.Memberships().StorePatterns(l.batches.opener(aof.NoCommits), m)
	if errors.Is(err, engine.ErrPatternsFull) {
		err = nil
	}
	return change, err
}

// withUnstoredPatterns returns the groups for whose patterns storePatterns has found no room.
func (ms *Members) withUnstoredPatterns() (list []*engine.Membership) {
	for key := range ms.groups {
		all := ms.loop.shard.Memberships()
		if m := all.Get([]byte(key)); m != nil && m.HasPatterns() && all.LacksRoomForPatterns(m) {
			list = append(list, m)
		}
	}
	return list
}

// PatternsOf returns the globs of a group's stored patterns, sorted, if the token can access all that they may match.
func (c *Call) PatternsOf(group string) (globs []string) {
	for _, p := range c.Engine.PatternsOf(group) {
		if c.InGroup([]byte(group)).CanSpeakFor(&engine.Member{Pattern: &p.Pattern}) {
			globs = append(globs, p.Glob)
		}
	}
	slices.Sort(globs)
	return slices.Compact(globs)
}

// forgetPatterns deletes those of a group's stored patterns that no member has, and for which doomed is true. That runs
// on the catalogue's loop. The token must have access to all that a pattern may match.
func (c *Call) forgetPatterns(group string, doomed func(p *engine.Pattern, runs bool) bool) (found bool, err error) {
	for more := len(c.Engine.PatternsOf(group)) > 0; more && err == nil; {
		err = c.write(Catalogue, func(l *Loop) (command, error) {
			mayGo := func(p *engine.Pattern, runs bool) bool {
				return c.CanSpeakFor(&engine.Member{Pattern: p}) && doomed(p, runs)
			}
			change, err := l.shard.Memberships().ForgetPatterns(l.batches.opener(aof.NoCommits), group, mayGo)
			more = change.Made != nil
			found = found || more
			return command{batch: change.Made}, cmp.Or(err, waitFor(change.Pending))
		})
	}
	return found, err
}

// predatingGroup leaves out the partitions of topics that were created after a group began to read them by a pattern.
func (b *Broker) predatingGroup(group string, partitions []*engine.Partition) []*engine.Partition {
	patterns := b.Engine().PatternsOf(group)
	return slices.DeleteFunc(partitions, func(p *engine.Partition) bool {
		id := p.Stream().Topic
		return slices.ContainsFunc(patterns, func(s *engine.StoredPattern) bool {
			return id > s.After && s.Matches(b.TopicName(id))
		})
	})
}
