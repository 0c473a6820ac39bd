package kafka

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
)

// Not every client knows leader epochs. So a member that commits across a restore without one is expelled: it joins
// again, and goes on from the offsets that the restored log has.

// markLoaded notes the members that the log had when this term began. Only they can have read another history.
func (co *coordinator) markLoaded() {
	co.expelled = map[string]time.Time{}
	for g := range co.each {
		for _, m := range g.members {
			m.loaded = true
		}
	}
}

// withLoaded calls f with the lock, if the log had this member when the term began.
func (co *coordinator) withLoaded(name string, who identity, f func(*group, *member)) {
	co.mu.Lock()
	defer co.mu.Unlock()
	for _, g := range co.groups[name] {
		for _, m := range g.members {
			if m.loaded && m.id == who.id && m.prefix == who.prefix {
				f(g, m)
				return
			}
		}
	}
}

// mayRejoin reports whether a group's members may have joined again because of a restore. In a quiet topic the commit
// that expels one comes long after that.
func (co *coordinator) mayRejoin(name string, justRestored bool) bool {
	co.mu.Lock()
	defer co.mu.Unlock()
	return (justRestored || time.Since(co.expelled[name]) < rejoinsAfterRestore) &&
		slices.ContainsFunc(co.groups[name], func(g *group) bool { return len(g.members) > 0 })
}

// checkProgress refuses a commit if it may be of records that a restore has taken back. An earlier leader epoch does
// not prove that, since some clients always repeat the one that OffsetFetch has given them.
func (c *call) checkProgress(
	req *kmsg.OffsetCommitRequest, p *engine.Partition, asked kmsg.OffsetCommitRequestTopicPartition,
) error {
	restore := c.server.broker.RestoreWithin(broker.RestoreRemembered)
	switch {
	case restore == nil || asked.LeaderEpoch >= leaderEpoch(restore.Number, p.Stream().Topic):
		return nil
	case req.Generation < 0:
		// A fetch names no group. After a restart, only a group's last commit shows that it reads the restored log.
		if crosses, err := c.crosses(restore.Start(), req.Group, p, uint64(asked.Offset)); !crosses {
			return err
		}
		return c.CheckProgress(broker.Progress{Group: []byte(req.Group), Partition: p, Offset: uint64(asked.Offset)})
	}
	co, who := &c.server.groups, identity{req.MemberID, nil, c.Prefix()}
	loaded := false
	co.withLoaded(req.Group, who, func(*group, *member) { loaded = true })
	if !loaded {
		return nil
	}
	if crosses, err := c.crosses(restore.Start(), req.Group, p, uint64(asked.Offset)); !crosses {
		return err
	}
	co.withLoaded(req.Group, who, func(g *group, stale *member) {
		g.remove(func(m *member) bool { return m == stale }, time.Now())
		co.expelled[g.name] = time.Now()
		co.updateGroup(g)
	})
	return c.afterSave(req.Group, errUnknownMember)
}

// offsetInThisLog lowers a member's commit to where the log has ended its epoch, if the log lacks that epoch: a
// directory was copied back. The member itself goes back at its next fetch, but whoever got the partition before that
// would skip.
func (c *call) offsetInThisLog(
	req *kmsg.OffsetCommitRequest, p *engine.Partition, asked kmsg.OffsetCommitRequestTopicPartition,
) (uint64, error) {
	epochs, offset := epochsOfRecords(c.server.broker.NumberedEpochs(), p), uint64(asked.Offset)
	later := epochs.after(asked.LeaderEpoch, nil)
	if req.Generation < 0 || later == 0 || later == len(epochs.log) || epochs.number(later-1) == asked.LeaderEpoch {
		return offset, nil
	}
	end, err := c.ForkOffset(p, epochs.log[later].Start())
	return min(offset, end), err
}

// crosses reports whether a commit would be the group's first beyond a fork.
func (c *call) crosses(at broker.Fork, group string, p *engine.Partition, offset uint64) (bool, error) {
	end, err := c.ForkOffset(p, at)
	if err != nil || offset <= end {
		return false, err
	}
	var committed uint64
	err = c.Visit([]*engine.Partition{p}, func(p *engine.Partition) { committed, _ = p.Committed([]byte(group)) })
	return err == nil && committed <= end, err
}

// noteResumed records that a client has asked where a group goes on in these partitions.
func (c *call) noteResumed(group string, topics map[*engine.Partition]string, committed commits) {
	b := c.server.broker
	if b.RestoreWithin(broker.RestoreRemembered) == nil {
		return
	}
	rejoins := c.server.groups.mayRejoin(group, b.RestoreWithin(rejoinsAfterRestore) != nil)
	for p, topic := range topics {
		b.NoteRead([]byte(group), p)
		if _, has := committed[topic][int32(p.Stream().Partition)]; rejoins && !has && !p.Rocket() {
			c.server.resets.add(offsetReset{c.host, c.client, p}, time.Now())
		}
	}
}

// latestOffset is the end of p. For a member that has just found no commit in a restored log, it is the end at the
// restore: with auto.offset.reset=latest that member would skip what was written while it was joining again.
func (c *call) latestOffset(p *engine.Partition, epochs leaderEpochs) (listedOffset, error) {
	restore := c.server.broker.RestoreWithin(broker.RestoreRemembered)
	if restore == nil || !c.server.resets.has(offsetReset{c.host, c.client, p}, time.Now()) {
		return listedOffset{int64(p.Next()), none, epochs.present()}, nil
	}
	end, err := c.ForkOffset(p, restore.Start())
	if err != nil {
		return noOffset, err
	}
	return listedOffset{int64(max(end, p.Floor())), none, leaderEpoch(restore.Number, p.Stream().Topic)}, nil
}

// offsetReset is a client that is about to follow auto.offset.reset. ListOffsets names no group, and comes on another
// connection than OffsetFetch, so this is all that the two have in common.
type offsetReset struct {
	host, client string
	partition    *engine.Partition
}

// offsetResets are those of the last offsetResetTakes.
type offsetResets struct {
	mu    sync.Mutex
	until map[offsetReset]time.Time
	swept time.Time
}

func (s *offsetResets) add(r offsetReset, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.until == nil {
		s.until = map[offsetReset]time.Time{}
	}
	if now.Sub(s.swept) > offsetResetTakes {
		maps.DeleteFunc(s.until, func(_ offsetReset, until time.Time) bool { return now.After(until) })
		s.swept = now
	}
	r.client = shortClientID(r.client)
	if len(s.until) < offsetResetsMax {
		s.until[r] = now.Add(offsetResetTakes)
	}
}

func (s *offsetResets) has(r offsetReset, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.client = shortClientID(r.client)
	return now.Before(s.until[r])
}
