package broker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ayder/engine"
	"ayder/raftlog"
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
	LostAtMs     uint64 // the latest, by the log's time
}

// Recent reports whether the loss is a problem at nowMs, by the log's time.
func (g *GroupLoss) Recent(nowMs uint64) bool {
	return g.LostAtMs != 0 && g.LostAtMs+uint64(LossRecent.Milliseconds()) > nowMs
}

// LossSums has the groups that have lost messages or are about to, by group and topic.
type LossSums map[[2]string]GroupLoss

// Add counts a position that Backlogs has visited.
func (s LossSums) Add(p Position) {
	if p.Lost == 0 && p.AtRisk == 0 {
		return
	}
	key := [2]string{p.Group, p.Topic}
	if g, has := s[key]; has || len(s) < lossesSummedMax {
		s[key] = GroupLoss{p.Group, p.Topic, g.Lost + p.Lost, g.AtRisk + p.AtRisk, max(g.LostAtMs, p.LostAtMs)}
	}
}

// Sorted puts those first that are at risk, and then the latest losses.
func (s LossSums) Sorted() []GroupLoss {
	return slices.SortedFunc(maps.Values(s), func(a, b GroupLoss) int {
		return cmp.Or(cmp.Compare(min(b.AtRisk, 1), min(a.AtRisk, 1)), cmp.Compare(b.LostAtMs, a.LostAtMs),
			cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
	})
}

// Losses sums the losses of all groups. It visits every partition of the topics that groups read.
func (b *Broker) Losses() ([]GroupLoss, error) {
	c, cancel := b.OwnCall()
	defer cancel()
	read := func(yield func(*engine.Partition) bool) {
		for t := range c.Topics {
			if t.Mode() == engine.Rocket || !t.HasReaders() {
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
	_, err := c.positions(read, "", true, sums.Add)
	return sums.Sorted(), err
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
			dst = append(dst, Position{Group: group, Partition: p})
		}
	}
	if group == "" {
		p.EachUncommitted(t, add)
	} else if known == first && t.ReadBy(group) {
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
		if from >= p.Floor() && from < expiring { // one that is overtaken would otherwise be at risk for ever
			at.AtRisk = expiring - from
		}
	}
	return dst
}

// hasMoved reports that p's groups go on in another topic. Their offsets here stand still, so they show no loss.
func (l *Loop) hasMoved(p *engine.Partition) bool { return l.marked(p, movedLine) != nil }

// mayMarkStarts reports whether the log may take the writers of engine.Floors.MarkStarts.
func (b *Broker) mayMarkStarts() bool {
	return b.options.allSupport(raftlog.FeatureWriters) && b.MayGrow() == nil
}

// logLosses names, on the leader, some of the groups that have lost messages since it last did.
func (r *retention) logLosses(now int64) {
	l := r.loop
	if now < r.logsFrom {
		return
	}
	for _, at := range l.shard.TakeLosses() {
		stream, lost := at.Partition.Stream(), at.Partition.Loss(at.Group).Messages
		if t := l.engine.TopicByID(stream.Topic); t != nil && lost > 0 && l.leading() &&
			!l.hasMoved(at.Partition) {
			r.logsFrom = now + int64(lossesLogEvery)
			l.broker.options.Logger.Warn("a group has lost messages that it had not read",
				"group", at.Group, "topic", t.Name(), "partition", stream.Partition, "lost", lost)
		}
	}
}
