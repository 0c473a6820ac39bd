package broker

import (
	"errors"
	"iter"
	"slices"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// CommitOffset moves a group's committed offset in p forward. It does not check who is committing: see Fence.
func (l *Loop) CommitOffset(r *Request, p *engine.Partition, group []byte, offset uint64) (Write, error) {
	if err := l.Route(r, p.Stream()); err != nil {
		return Write{}, err
	}
	if err := l.checkOpen(p); err != nil && !r.adopting {
		return Write{}, err
	}
	if err := l.mayCommit(p, group, l.broker.groupQuotaIn(r, p, group)); err != nil {
		return Write{}, err
	}
	c, err := l.batches.batchFor(aof.NoCommits, commandBytes)
	if err != nil {
		return Write{}, err
	}
	onlyProgress := c.hasOnlyProgress()
	got, err := l.shard.Offsets().Commit(c.batch, p, group, offset)
	if onlyProgress {
		c.lingering.bytes = c.batch.Size()
	}
	switch {
	case err != nil:
		return Write{}, offsetError(err, p)
	case got.Changed:
		return Write{Batch: c.batch, Changed: true}, nil
	default:
		return Write{Batch: got.Pending}, nil
	}
}

// mayCommit notes that a group is in use, and checks what any commit of it in p needs.
func (l *Loop) mayCommit(p *engine.Partition, group []byte, quota groupQuota) error {
	l.broker.UseGroup(group)
	if err := l.broker.mayAddGroup(p, group, quota); err != nil {
		return err
	}
	for c := range l.batches.uncommitted {
		if c.expires && c.term == l.term.number { // "it is committed already" might not hold for long
			return &Wait{batch: c.batch}
		}
	}
	return nil
}

func offsetError(err error, p *engine.Partition) error {
	switch {
	case errors.Is(err, engine.ErrOffsetAbove):
		return outOfRange(p)
	case errors.Is(err, engine.ErrOffsetBelow):
		return problem.OffsetGone.WithOffsets(p.Floor(), p.Next())
	case errors.Is(err, engine.ErrGroupLimit):
		return problem.LimitReached.With("%v", err)
	}
	return err
}

// Position is a group's position in one partition.
type Position struct {
	Group, Topic string
	Partition    *engine.Partition
	Committed    uint64
	HasCommitted bool

	// Only Backlogs sets these.
	Lost, LostAtMs uint64 // see engine.Loss
	AtRisk         uint64 // unread messages that retention will soon delete; 0 while the group is below the floor
	Start          uint64 // without a commit: where the group is taken to begin, if that is above the floor
	Assumed        bool   // the group has no commit, member or pattern here, so it may not read this partition
}

// Lag is how many messages the group has yet to read.
func (p *Position) Lag() uint64 {
	s := p.Partition.Stats()
	return s.Next - min(s.Next, max(p.Committed, p.Start, s.Floor))
}

// Positions visits each partition in which a group has committed or has a member assigned, as far as the token may
// access it. An empty group means all groups. It returns the memberships that it used.
//
// The loops only copy positions. visit runs on the caller's goroutine, so it may take its time.
func (c *Call) Positions(group string, visit func(Position)) ([]*engine.Membership, error) {
	return c.positions(c.allPartitions, group, false, visit)
}

// Backlogs is Positions with what the groups have lost. It also visits the partitions where a group has neither a
// commit nor a member but a lag or a loss, if it has committed elsewhere in the topic or has a stored pattern that
// matches. For all groups at once, that is limited to those of engine.Partition.EachUncommitted.
func (c *Call) Backlogs(group string, visit func(Position)) ([]*engine.Membership, error) {
	return c.positions(c.allPartitions, group, true, visit)
}

func (c *Call) positions(
	partitions iter.Seq[*engine.Partition], group string, backlogs bool, visit func(Position),
) ([]*engine.Membership, error) {
	var memberships []*engine.Membership // they never change, so anybody may read them
	err := c.on(c.broker.owner(Catalogue), func(l *Loop) {
		if group == "" {
			memberships = slices.Clone(l.shard.Memberships().All())
		} else {
			memberships = slices.Clone(l.shard.Memberships().Of(group))
		}
	})
	if err != nil {
		return nil, err
	}
	byTopic := map[uint32][]*engine.Membership{}
	for _, m := range memberships {
		for id := range m.TopicIDs {
			byTopic[id] = append(byTopic[id], m)
		}
	}
	var found []Position
	read := func(p *engine.Partition) (steps int) {
		before, handling := len(found), byTopic[p.Stream().Topic]
		found = appendPositions(found, p, group, handling)
		if backlogs {
			found = c.broker.loops[p.Shard()].addBacklog(found, before, p, group)
		}
		return len(found) - before + len(handling)
	}
	return memberships, c.broker.inTurns(partitions, func(l *Loop, left []*engine.Partition) (int, error) {
		n, err := visitSome(c, l, left, read)
		if err != nil {
			return 0, err
		}
		for _, at := range found {
			if t := l.engine.TopicByID(at.Partition.Stream().Topic); t != nil && c.CanAccessGroup(t.Name(), at.Group) {
				at.Topic = t.Name()
				visit(at)
			}
		}
		found = found[:0]
		return n, nil
	})
}

// appendPositions adds the positions in p, without the topic's name. It runs on p's loop.
func appendPositions(dst []Position, p *engine.Partition, group string, handling []*engine.Membership) []Position {
	committed := func(group string, offset uint64) {
		dst = append(dst, Position{Group: group, Partition: p, Committed: offset, HasCommitted: true})
	}
	if group == "" {
		p.EachGroup(committed)
	} else if offset, has := p.Committed([]byte(group)); has {
		committed(group, offset)
	}
	for _, m := range handling {
		if _, has := p.Committed([]byte(m.Name())); !has && m.Owner(p.Stream()) != "" {
			dst = append(dst, Position{Group: m.Name(), Partition: p})
		}
	}
	return dst
}

// DeleteGroup deletes a group's stored patterns and committed offsets in the topics that the token can access. If it
// fails halfway, calling it again finishes the job.
func (c *Call) DeleteGroup(group string) (found bool, err error) {
	if err := c.checkNoMembers(group, engine.TopicSet{Has: c.CanAccess}); err != nil {
		return false, err
	}
	return c.deleteOffsets(group, c.allPartitions, func(*engine.Pattern, bool) bool { return true })
}

// DeleteTopicOffsets deletes a group's committed offsets in a topic that none of its members reads. If the group runs,
// it has evidently given up the stored patterns that match the topic, so they go too. Otherwise they stay, since its
// members would read the topic when they return.
func (c *Call) DeleteTopicOffsets(group, topic string) (found bool, err error) {
	t, err := find(c, func() (*engine.Topic, error) { return c.broker.Topic([]byte(topic)) })
	if err != nil {
		return false, err
	}
	if err := c.CheckNotSubscribed(group, topic); err != nil {
		return false, err
	}
	givenUp := func(p *engine.Pattern, runs bool) bool { return runs && p.Matches(topic) }
	return c.deleteOffsets(group, slices.Values(Partitions(t)), givenUp, "topic", topic)
}

// CheckNotSubscribed refuses a change of a group's offsets in a topic that one of its members reads.
func (c *Call) CheckNotSubscribed(group, topic string) error {
	return c.checkNoMembers(group, engine.SetOf(topic))
}

// DeleteOffsets deletes a group's committed offsets in partitions, of which the caller has checked CheckNotSubscribed.
func (c *Call) DeleteOffsets(group string, partitions iter.Seq[*engine.Partition]) (found bool, err error) {
	return c.deleteOffsets(group, partitions, nil)
}

// deleteOffsets first calls forgetPatterns, unless doomed is nil. attrs are for the server's log.
func (c *Call) deleteOffsets(
	group string, partitions iter.Seq[*engine.Partition], doomed func(*engine.Pattern, bool) bool, attrs ...any,
) (found bool, err error) {
	name := []byte(group)
	remove := func(l *Loop, p *engine.Partition) (*record.Batch, int, error) {
		if !p.KnowsGroup(name) {
			return nil, 0, nil
		}
		open, err := l.batches.batchFor(aof.NoCommits, commandBytes)
		if err != nil {
			return nil, 0, err
		}
		l.shard.Offsets().Delete(open.batch, p, name)
		found = true
		return open.batch, 0, nil
	}
	err = c.destroy("deleted a group's offsets", func() (_ bool, err error) {
		if doomed != nil {
			found, err = c.forgetPatterns(group, doomed)
		}
		if err == nil {
			err = c.writeEach(partitions, remove)
		}
		return found, err
	}, append([]any{"group", group}, attrs...)...)
	if found && err == ErrNotLeader { // the next leader might say that there was no such group
		err = problem.LeadershipLost
	}
	return found, err
}

// Reset says where a group is to be set.
type Reset struct {
	Group, Topic string
	Pattern      *engine.Pattern // instead of Topic and Partition
	Partition    *uint32         // nil: all
	Offset       uint64
	TimeMs       *uint64 // instead of Offset: the first message that is not older, else the end
	Exact        bool    // refuse an Offset outside the partition, instead of taking the nearest
}

// ResetGroup sets a group's committed offsets, and returns them by partition. If it fails halfway, calling it again
// finishes the job.
func (c *Call) ResetGroup(to Reset) (map[record.Stream]uint64, error) {
	for {
		partitions, err := find(c, func() ([]*engine.Partition, error) { return to.partitions(c.broker) })
		if err != nil {
			return nil, err
		}
		offsets, err := c.reset(&to, partitions)
		if err != nil || c.broker.Engine().Partition(partitions[0].Stream()) != nil {
			return offsets, err
		} // the topic was deleted meanwhile, and there may be another of its name
	}
}

func (to *Reset) partitions(b *Broker) ([]*engine.Partition, error) {
	if to.Pattern != nil {
		return b.partitionsToReset(to.Pattern)
	}
	t, err := b.Topic([]byte(to.Topic))
	if err != nil {
		return nil, err
	}
	if to.Partition == nil {
		return Partitions(t), nil
	}
	p, err := PartitionOf(t, *to.Partition)
	return []*engine.Partition{p}, err
}

// partitionsToReset returns at least one partition, or an error.
func (b *Broker) partitionsToReset(p *engine.Pattern) ([]*engine.Partition, error) {
	if all := b.matchingPartitions(p); len(all) > 0 {
		return all, nil
	}
	for t := range b.Engine().AllTopics() {
		if p.Matches(t.Name()) && CheckArrived(t) == nil {
			return nil, problem.LimitReached.With("a reset takes at most %d topics with %d partitions; use a "+
				"narrower pattern", engine.PatternTopicsMax, engine.PatternPartitionsMax)
		}
	}
	none := problem.UnknownTopic.With("no topic matches %q; only a star is special in a pattern", p.Glob)
	return nil, &problem.Absent{Err: none, Shard: engine.CatalogueShard}
}

func (c *Call) reset(to *Reset, partitions []*engine.Partition) (map[record.Stream]uint64, error) {
	topics := engine.SetOf(to.Topic)
	if to.Pattern != nil {
		topics = to.Pattern.Set()
	}
	if err := c.checkNoMembers(to.Group, topics); err != nil {
		return nil, err
	}
	c.broker.UseGroup([]byte(to.Group))
	wanted, err := c.resetTargets(to, partitions)
	if err != nil {
		return nil, err
	}
	offsets, all := map[record.Stream]uint64{}, slices.Values(partitions)
	return offsets, c.writeEach(all, func(l *Loop, p *engine.Partition) (*record.Batch, int, error) {
		if err := l.checkOpen(p); err != nil && to.Pattern == nil { // See commitAll.
			return nil, 0, err
		}
		quota := l.broker.groupQuotaIn(&c.Request, p, []byte(to.Group))
		if err := l.broker.mayAddGroup(p, []byte(to.Group), quota); err != nil {
			return nil, 0, err
		}
		open, err := l.batches.batchFor(aof.NoCommits, commandBytes)
		if err != nil {
			return nil, 0, err
		}
		offset := wanted[p]
		if !to.Exact {
			offset = min(max(offset, p.Floor()), p.Next())
		}
		offsets[p.Stream()] = offset
		l.broker.NoteRead([]byte(to.Group), p)
		return open.batch, 0, offsetError(l.shard.Offsets().Reset(open.batch, p, []byte(to.Group), offset), p)
	})
}
