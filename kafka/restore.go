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

// Not every client checks its position by leader epochs, and a commit does not show whether it has. So a member that
// commits across a restore is expelled: it joins again, and goes on from the offsets that the restored log has.

// markLoaded notes the members that the log had when this term began. Only they can have read another history.
func (co *coordinator) markLoaded() {
	co.expelled = map[string]time.Time{}
	for g := range co.each {
		for _, m := range g.members {
			m.loaded = true
		}
	}
}

// findMember looks among the members of both protocols. It needs the lock.
func (co *coordinator) findMember(name string, match func(*member) bool) (*group, *member) {
	for _, g := range co.groups[name] {
		if i := slices.IndexFunc(g.members, match); i >= 0 {
			return g, g.members[i]
		}
	}
	return nil, nil
}

func (who identity) is(m *member) bool { return m.id == who.id && m.prefix == who.prefix }

// isNewInThisTerm reports whether a member has got all its offsets from this leader, and so from this log.
func (co *coordinator) isNewInThisTerm(name string, who identity) bool {
	co.mu.Lock()
	defer co.mu.Unlock()
	_, m := co.findMember(name, who.is)
	return m != nil && !m.loaded
}

// expel removes a member of an earlier term. If the restored log is older than its first group, it has no such member,
// but would take its commits for a while (see checkCommit).
func (co *coordinator) expel(name string, who identity) {
	co.mu.Lock()
	defer co.mu.Unlock()
	co.expelled[name] = time.Now()
	if g, m := co.findMember(name, who.is); m != nil && m.loaded {
		g.remove(who.is, time.Now())
		co.updateGroup(g)
	}
}

// mayHaveRejoined reports whether a client is a member that may have joined again because of a restore. In a quiet
// topic the commit that expels one comes long after that. Before version 9 an OffsetFetch names no member, so the
// client is found by its host and id.
func (co *coordinator) mayHaveRejoined(name, host, clientID string, justRestored bool) bool {
	co.mu.Lock()
	defer co.mu.Unlock()
	clientID = shortClientID(clientID)
	_, m := co.findMember(name, func(m *member) bool { return m.client.host == host && m.client.id == clientID })
	return m != nil && (justRestored || time.Since(co.expelled[name]) < rejoinsAfterRestore)
}

// checkProgress refuses a commit if it may be of records that a restore has taken back. Its leader epoch does not
// settle that. Some clients always repeat the one that OffsetFetch has given them, and others send that of their last
// record, although they have skipped the records before it.
func (c *call) checkProgress(
	req *kmsg.OffsetCommitRequest, p *engine.Partition, asked kmsg.OffsetCommitRequestTopicPartition,
) error {
	restore := c.server.broker.RestoreWithin(broker.RestoreRemembered)
	co, who := &c.server.groups, identity{req.MemberID, nil, c.tenant()}
	isMember := req.Generation >= 0
	switch {
	case restore == nil, isMember && co.isNewInThisTerm(req.Group, who):
		return nil
	case !isMember && asked.LeaderEpoch >= leaderEpoch(restore.Number, p.Stream().Topic):
		return nil // A refusal takes no such client back, and would fail all those that have gone back by themselves.
	}
	// A fetch names no group. After a restart, only a group's last commit shows that it reads the restored log.
	if crosses, err := c.crosses(restore.Start(), req.Group, p, uint64(asked.Offset)); !crosses {
		return err
	}
	if !isMember {
		end, err := c.ForkOffset(p, restore.Start())
		if err != nil || c.server.readers.readsRestoredLog(newReaderID(c.host, c.client), p, end) {
			return err
		}
		return c.CheckProgress(broker.Progress{Group: []byte(req.Group), Partition: p, Offset: uint64(asked.Offset)})
	}
	co.expel(req.Group, who)
	return c.afterSave(req.Group, errUnknownMember)
}

// offsetInThisLog lowers a member's commit to where the log has ended its epoch, if the topic lacks that epoch: a
// directory was copied back, or the topic was made anew. The member itself goes back at its next fetch, but whoever got
// the partition before that would skip.
func (c *call) offsetInThisLog(
	req *kmsg.OffsetCommitRequest, p *engine.Partition, asked kmsg.OffsetCommitRequestTopicPartition,
) (uint64, error) {
	epochs, offset := epochsOfRecords(c.server.broker.NumberedEpochs(), p), uint64(asked.Offset)
	later := epochs.after(asked.LeaderEpoch, nil)
	switch t := c.server.broker.Engine().TopicByID(p.Stream().Topic); {
	case req.Generation < 0 || t == nil || later == len(epochs.log):
		return offset, nil
	case later > 0 && epochs.number(later-1) == asked.LeaderEpoch:
		return offset, nil
	case later == 0 && (asked.LeaderEpoch < epochs.log[0].Number || t.Created() <= epochs.log[0].AfterIndex):
		return offset, nil // It names no epoch, or one that is older than all that the log remembers.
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

// noteOffsetResets records in which of these partitions a member finds no commit after a restore. For anyone else who
// asks, such as a monitor of lag, it does nothing.
func (c *call) noteOffsetResets(group string, topics map[*engine.Partition]string, committed commits) {
	b := c.server.broker
	if b.RestoreWithin(broker.RestoreRemembered) == nil ||
		!c.server.groups.mayHaveRejoined(group, c.host, c.client, b.RestoreWithin(rejoinsAfterRestore) != nil) {
		return
	}
	for p, topic := range topics {
		if _, has := committed[topic][int32(p.Stream().Partition)]; !has && !p.Rocket() {
			c.server.resets.add(offsetReset{c.host, c.client, p}, time.Now())
		}
	}
}

// noteGiven records, after a restore, an offset at which the client may begin to read.
func (c *call) noteGiven(p *engine.Partition, offset int64) {
	if offset >= 0 && c.server.broker.RestoreWithin(broker.RestoreRemembered) != nil {
		c.server.readers.noteGiven(newReaderID(c.host, c.client), p, uint64(offset))
	}
}

func (c *call) noteGivenCommits(topics map[*engine.Partition]string, committed commits) {
	for p, topic := range topics {
		if at, has := committed[topic][int32(p.Stream().Partition)]; has {
			c.noteGiven(p, int64(at.Offset))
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
