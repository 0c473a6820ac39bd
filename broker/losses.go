package broker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
)

const (
	// LossRecent is how long a loss counts as a problem.
	LossRecent = time.Hour

	lossesSummedMax = 20_000      // pairs of a group and a topic
	lossesLogEvery  = time.Minute // on each loop, since a slow group loses messages whenever the floor moves
)

// GroupLoss sums a group's positions in a topic.
type GroupLoss struct {
	Group, Topic string
	Lost, AtRisk uint64
	LostAtMs     uint64 // the latest in a partition that the group is known to read, by the log's time
	UnreadAtMs   uint64 // the latest in the others
	Jobs         bool   // it is a queue group
}

// IsRecentLoss reports whether a loss at one time is a problem at another, both by the log's time.
func IsRecentLoss(atMs, nowMs uint64) bool {
	return atMs != 0 && atMs+uint64(LossRecent.Milliseconds()) > nowMs
}

// LossSums has the groups that have lost messages or are about to, by group and topic.
type LossSums map[[2]string]GroupLoss

// Add counts a position that Backlogs has visited.
func (s LossSums) Add(p Position) {
	if p.Lost == 0 && p.AtRisk == 0 {
		return
	}
	key := [2]string{p.Group, p.Topic}
	g, has := s[key]
	if !has && len(s) >= lossesSummedMax {
		return
	}
	g.Group, g.Topic = p.Group, p.Topic
	g.Lost += p.Lost
	g.AtRisk += p.AtRisk
	if p.Assumed {
		g.UnreadAtMs = max(g.UnreadAtMs, p.LostAtMs)
	} else {
		g.LostAtMs = max(g.LostAtMs, p.LostAtMs)
	}
	s[key] = g
}

// Sorted puts those first that are at risk, and then the latest losses.
func (s LossSums) Sorted() []GroupLoss {
	return slices.SortedFunc(maps.Values(s), func(a, b GroupLoss) int {
		return cmp.Or(cmp.Compare(min(b.AtRisk, 1), min(a.AtRisk, 1)), cmp.Compare(b.LostAtMs, a.LostAtMs),
			cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
	})
}

// Losses sums the losses of all groups, and adds the queue groups that have lost jobs. It visits every partition of the
// topics that groups read.
func (b *Broker) Losses() ([]GroupLoss, error) {
	c, cancel := b.OwnCall()
	defer cancel()
	read := func(yield func(*engine.Partition) bool) {
		for t := range c.Topics {
			if t.Mode() == engine.Rocket || !b.Engine().IsRead(t) {
				continue
			}
			for i := range t.Partitions() {
				if !yield(t.Partition(i)) {
					return
				}
			}
		}
	}
	sums := LossSums{}
	if _, err := c.positions(read, "", true, sums.Add); err != nil {
		return nil, err
	}
	jobs, err := c.lostJobs()
	return append(jobs, sums.Sorted()...), err
}

// lostJobs returns the queue groups with a recent loss.
func (c *Call) lostJobs() (all []GroupLoss, err error) {
	nowMs := c.broker.NowMs()
	err = c.eachQueue(func(l *Loop, t *engine.Topic, q *engine.Queue) {
		if loss := q.Loss(); IsRecentLoss(loss.TimeMs, nowMs) && !l.hasMoved(q.Host()) {
			all = append(all,
				GroupLoss{Group: q.Name(), Topic: t.Name(), Lost: loss.Messages, LostAtMs: loss.TimeMs, Jobs: true})
		}
	})
	return all, err
}

// addBacklog completes the positions in p, which are dst[first:], and adds those of the groups that have something to
// read or have lost something there, but have neither a commit nor a member. It runs on p's loop.
func (l *Loop) addBacklog(dst []Position, first int, p *engine.Partition, group string) []Position {
	t := l.engine.TopicByID(p.Stream().Topic)
	if t == nil || p.Next() == 0 {
		return dst
	}
	known := len(dst)
	handled := known // positions with a member but no commit come last
	for handled > first && !dst[handled-1].HasCommitted {
		handled--
	}
	add := func(group string) {
		if !slices.ContainsFunc(dst[handled:known], func(at Position) bool { return at.Group == group }) &&
			(p.Floor() < p.Next() || (p.Loss(group).Messages > 0 && !l.hasMoved(p))) {
			hasKafkaMembers := l.broker.CheckUnclaimed(group, t.Name()) != nil // They share out all partitions.
			matched := l.engine.MatchedBy(t, group)
			dst = append(dst, Position{Group: group, Partition: p, Assumed: !hasKafkaMembers && !matched})
		}
	}
	if group == "" {
		p.EachUncommitted(t, add)
	} else if known == first && l.engine.Reads(group, t) {
		add(group)
	}
	if len(dst) == first || l.hasMoved(p) {
		return dst
	}
	expiring := l.shard.Floors().Expiring(t, p, l.broker.NowMs())
	for i := first; i < len(dst); i++ {
		at := &dst[i]
		loss := p.Loss(at.Group)
		at.Lost, at.LostAtMs = loss.Messages, loss.TimeMs
		from, reads := p.ReadsFrom(at.Group)
		if !reads {
			from = p.Floor()
		}
		if !at.HasCommitted {
			at.Start = from
		}
		if from >= p.Floor() && from < expiring { // one that is overtaken would otherwise be at risk for ever
			at.AtRisk = expiring - from
		}
	}
	return dst
}

// hasMoved reports that p's groups go on in another topic. Their offsets here stand still, so they show no loss.
func (l *Loop) hasMoved(p *engine.Partition) bool { return l.marked(p, movedLine) != nil }

// markEnds follows a Kafka group's first commit in a topic. Its clients decide where they begin in the other
// partitions, and most begin at the end, so what is there now is neither a lag nor a loss.
func (c *Call) markEnds(t *engine.Topic, group string) error {
	return c.writeEach(slices.Values(PartitionsOf(t)), func(l *Loop, p *engine.Partition) (*record.Batch, int, error) {
		if p.Rocket() || p.HasGroup([]byte(group)) || p.Next() == p.Floor() || l.broker.MayGrow() != nil {
			return nil, 0, nil
		}
		open, err := l.batches.batchFor(aof.NoCommits, commandBytes)
		if err != nil {
			return nil, 0, err
		}
		p.MarkEnd(open.batch, group)
		return open.batch, 0, nil
	})
}

// logLosses names, on the leader, some of the groups that have lost messages since it last did.
func (r *retention) logLosses(now int64) {
	l := r.loop
	if now < r.logsFrom {
		return
	}
	for _, at := range l.shard.TakeLosses() {
		p, t := at.Partition, l.engine.TopicByID(at.Partition.Stream().Topic)
		if t == nil || !l.leading() || l.hasMoved(p) {
			continue
		}
		logger, names := l.broker.options.Logger, []any{"group", at.Group, "topic", t.Name()}
		switch lost := p.Loss(at.Group).Messages; {
		case at.Queue != nil && at.Queue.Exists():
			logger.Warn("a queue group has lost jobs that were not done",
				append(names, "lost", at.Queue.Loss().Messages)...)
		case at.Queue != nil || lost == 0:
			continue
		case p.HasGroup([]byte(at.Group)):
			logger.Warn("a group has lost messages that it had not read",
				append(names, "partition", p.Stream().Partition, "lost", lost)...)
		default:
			logger.Warn("messages were deleted in a partition where a group has not committed yet",
				append(names, "partition", p.Stream().Partition, "deleted", lost)...)
		}
		r.logsFrom = now + int64(lossesLogEvery)
	}
}
