package engine

import (
	"maps"
	"math"
	"slices"
	"strconv"

	"ayder/internal/record"
)

// A group loses the messages that a floor or a repair takes before it has committed them. Its count in a partition is
//
//	what lies between its offset and the floor  +  a stored number
//
// So a floor that moves changes nothing for a group that it has passed already. A commit moves what it skips from the
// first term to the second. Rocket topics have no count: they are made to lose messages, and their floors are not
// logged.
//
// The state is kept in writers.
const (
	// lostWriter, and a group's name: its position is the stored number, and its time that of Loss.TimeMs. Applying
	// other sections changes it. The number is negative if the floor has passed gaps that are not the group's loss.
	lostWriter = "lost:"

	// startWriter, and a group's name: its position stands for the offset of a group that has committed only in other
	// partitions of the topic, or only has a pattern that matches. Other shards know that, so the leader logs it: see
	// MarkStarts and MarkEnd.
	startWriter = "start:"
)

// Loss is what a group has lost in a partition.
type Loss struct {
	Messages uint64 // offsets, so that it includes those that compaction had emptied

	// TimeMs is when the floor last overtook the group, or the group last committed past a loss; 0: unknown. It stands
	// still for a group that nobody uses, although Messages grows.
	TimeMs uint64
}

// Loss returns what a group has lost in the partition.
func (p *Partition) Loss(group string) Loss {
	from, reads := p.ReadsFrom(group)
	if !reads || p.rocket != nil {
		return Loss{}
	}
	stored, timeMs := p.storedLoss(group)
	if total := stored + p.belowFloor(from); total > 0 {
		return Loss{uint64(total), timeMs}
	}
	return Loss{}
}

// ReadsFrom returns the first offset that a group has yet to read, which may be below the floor. That is its committed
// offset or, if it has none in this partition, its start. False: it has neither.
func (p *Partition) ReadsFrom(group string) (uint64, bool) {
	if g := p.groups[group]; g != nil && g.applied {
		return g.committed, true
	}
	start, has := p.start(group)
	if !has {
		return 0, false
	}
	t := p.owner.engine.catalogue.get(p.stream.Topic)
	return start, t != nil && p.owner.engine.Reads(group, t)
}

// Start is ReadsFrom for a group that has no offset in the partition. It allocates nothing while no group has a start.
func (p *Partition) Start(group []byte) (uint64, bool) {
	if !p.writerList().hasAny(startWriter) {
		return 0, false
	}
	return p.ReadsFrom(string(group))
}

// EachUncommitted calls visit for the groups that read t, but have not committed in p. They are those of
// MayLackOffsets, and those that were among them when p's floor moved.
func (p *Partition) EachUncommitted(t *Topic, visit func(group string)) {
	e := p.owner.engine
	partial := e.MayLackOffsets(t)
	for _, group := range partial {
		if !p.hasOffset(group) {
			visit(group)
		}
	}
	for w := range p.WritersWith(startWriter) {
		group := w.Name[len(startWriter):]
		if !slices.Contains(partial, group) && !p.hasOffset(group) && e.Reads(group, t) {
			visit(group)
		}
	}
}

func (p *Partition) hasOffset(group string) bool {
	g := p.groups[group]
	return g != nil && g.applied
}

func (p *Partition) belowFloor(offset uint64) int64 { return int64(max(p.Floor(), offset) - offset) }

// groupWriter returns a group's writer of that kind, with an empty position if there is none.
func (p *Partition) groupWriter(kind, group string) Writer {
	return p.writerList().get(kind, group)
}

func (p *Partition) start(group string) (offset uint64, has bool) {
	w := p.groupWriter(startWriter, group)
	if w.Position == "" {
		return 0, false
	}
	offset, err := strconv.ParseUint(w.Position, 10, 63)
	return offset, err == nil
}

func (p *Partition) storedLoss(group string) (messages int64, timeMs uint64) {
	w := p.groupWriter(lostWriter, group)
	if w.Position != "" {
		messages, _ = strconv.ParseInt(w.Position, 10, 64) // only addLoss writes it
	}
	return messages, w.TimeMs
}

// addLoss changes a group's stored number. A time that is not 0 makes the loss a recent one.
func (p *Partition) addLoss(group string, messages int64, timeMs uint64) {
	stored, beforeMs := p.storedLoss(group)
	p.putWriter(Writer{lostWriter + group, strconv.FormatInt(stored+messages, 10), max(beforeMs, timeMs)})
	if timeMs != 0 {
		p.owner.noteLoss(GroupIn{Partition: p, Group: group})
	}
}

func (p *Partition) deleteGroupWriter(kind, group string) {
	if w := p.groupWriter(kind, group); w.Position != "" {
		p.putWriter(Writer{Name: w.Name})
	}
}

// beforeOffset must precede every change of a group's committed offset by a commit or a reset.
func (p *Partition) beforeOffset(g *group, sec *section) {
	if !g.applied {
		p.countReader(sec.Body, 1)
	}
	if l := p.index; l != nil && sec.Base < l.lowestCommit {
		l.lowestCommit = sec.Base
	}
	if p.rocket != nil || (g.applied && g.committed >= p.Floor() && p.owner.engine.gaps.of(p.stream) == nil) {
		return
	}
	group, from := string(sec.Body), g.committed
	if !g.applied {
		start, has := p.start(group)
		p.deleteGroupWriter(startWriter, group)
		from = start
		if !has {
			from = sec.Base
			p.deleteGroupWriter(lostWriter, group) // an earlier release may have deleted a group of that name
		}
	}
	skipped := max(p.belowFloor(from)-p.belowFloor(sec.Base), 0)
	stored, _ := p.storedLoss(group)
	switch {
	case sec.Type == record.SectionGroupReset && skipped > 0: // whoever resets a group has chosen to skip
		p.addLoss(group, skipped, 0)
	case sec.Type == record.SectionGroupReset:
	case skipped > 0, !g.applied && sec.Base < p.Floor(), stored > 0 && p.inGaps(max(from, p.Floor()), sec.Base) > 0:
		p.addLoss(group, skipped, sec.timeMs)
	}
}

// inGaps is how many offsets of [from, to) are in gaps.
func (p *Partition) inGaps(from, to uint64) (n uint64) {
	for _, g := range p.owner.engine.Gaps(p.stream, from) {
		if max(g.First, from) >= to {
			break
		}
		n += min(g.Next, to) - max(g.First, from)
	}
	return n
}

// overtake notes which groups the floor passes on its way to an offset. It looks at the groups with an offset only if
// the floor reaches the lowest that it saw last time.
func (p *Partition) overtake(to, timeMs uint64) {
	floor := p.Floor()
	hasGaps := p.inGaps(floor, to) > 0
	passed := map[string]uint64{}
	look := func(group string, offset uint64) {
		if offset < to && (offset >= floor || hasGaps) {
			passed[group] = offset
		}
	}
	if l := p.index; to > l.lowestCommit || hasGaps {
		l.lowestCommit = math.MaxUint64
		p.EachGroup(func(group string, committed uint64) {
			look(group, committed)
			if committed >= to {
				l.lowestCommit = min(l.lowestCommit, committed)
			}
		})
	}
	p.EachStart(look)
	if len(passed) == 0 {
		return
	}
	for _, group := range slices.Sorted(maps.Keys(passed)) {
		from := max(passed[group], floor)
		gaps := p.inGaps(from, to) // loseToGap has counted them, or the group came after it
		if passed[group] >= floor && gaps < to-from {
			p.addLoss(group, -int64(gaps), timeMs)
		} else if gaps > 0 {
			p.addLoss(group, -int64(gaps), 0)
		}
	}
}

// EachStart visits the groups that have a start, and no offset yet.
func (p *Partition) EachStart(visit func(group string, offset uint64)) {
	for w := range p.WritersWith(startWriter) {
		group := w.Name[len(startWriter):]
		if offset, has := p.start(group); has && !p.hasOffset(group) {
			visit(group, offset)
		}
	}
}

// loseToGap is the partition's, after what MarkStarts would do.
func (v *Salvager) loseToGap(p *Partition, g Gap) {
	for _, group := range v.MayLackOffsets(v.TopicByID(p.stream.Topic)) {
		if _, reads := p.ReadsFrom(group); !reads {
			p.putWriter(Writer{startWriter + group, strconv.FormatUint(p.Floor(), 10), p.owner.timeMs})
		}
	}
	p.loseToGap(g, p.owner.timeMs)
}

// loseToGap makes a gap, and counts it for the groups that had yet to read it. What is below the floor counts already.
func (p *Partition) loseToGap(g Gap, timeMs uint64) {
	p.owner.engine.addGap(p.stream, g)
	offsets := map[string]uint64{}
	note := func(group string, offset uint64) { offsets[group] = offset }
	p.EachGroup(note)
	p.EachStart(note)
	for _, group := range slices.Sorted(maps.Keys(offsets)) {
		if from := max(offsets[group], g.First, p.Floor()); from < g.Next {
			p.addLoss(group, int64(g.Next-from), timeMs)
		}
	}
}

// StartsBytesMax is the most that one call of MarkStarts adds to a batch.
const StartsBytesMax = 2 * partialReadersMax * (NameBytesMax + 64)

// MarkStarts must precede CutBefore for losses to be counted where a group has not committed yet. With commands in b,
// it gives the groups of MayLackOffsets a start at the present floor, and deletes the starts that are of no use any
// more. It returns the number of commands.
func (fl *Floors) MarkStarts(b *record.Batch, t *Topic, p *Partition) (commands int) {
	fl.shard.mustOwnSealed(p)
	remove := func(name string) {
		if at, _ := p.Position(name); at != "" && commands < partialReadersMax {
			p.MoveWriter(b, name, "")
			commands++
		}
	}
	count := 0
	for w := range p.WritersWith(startWriter) {
		count++
		if group := w.Name[len(startWriter):]; p.hasOffset(group) {
			remove(w.Name)
		} else if !fl.shard.engine.Reads(group, t) {
			remove(lostWriter + group)
			remove(w.Name)
		}
	}
	for _, group := range fl.shard.engine.MayLackOffsets(t) {
		if p.groups[group] != nil || count >= partialReadersMax {
			continue
		}
		if at, _ := p.Position(startWriter + group); at == "" {
			p.MoveWriter(b, startWriter+group, strconv.FormatUint(max(p.Floor(), fl.pending[p].at.Offset), 10))
			commands++
			count++
		}
	}
	return commands
}

// MarkEnd gives a group that has no offset in the partition a start at its end, with a command in b. It is for groups
// whose clients choose where they begin, so that only later messages are known to be theirs.
func (p *Partition) MarkEnd(b *record.Batch, group string) {
	p.MoveWriter(b, startWriter+group, strconv.FormatUint(p.Next(), 10))
}

// Loss returns the jobs that retention or a repair has removed before they were done. Its time is no part of the state,
// so a start from a later checkpoint forgets it.
func (q *Queue) Loss() Loss { return Loss{q.state.Totals.Expired, q.expiredAtMs} }

// Expiring returns the offset below which p's messages have used up four fifths of what its policy allows, in age or
// in size. A group that has yet to read those is about to lose them.
func (fl *Floors) Expiring(t *Topic, p *Partition, nowMs uint64) uint64 {
	if p.index == nil || p.rocket != nil {
		return 0
	}
	policy := fl.shard.engine.Retention(t, p.stream.Partition)
	policy.TTLMs -= policy.TTLMs / expiringDivisor
	policy.MaxBytes -= policy.MaxBytes / expiringDivisor
	return p.index.expired(policy, p.Next(), nowMs, fl.leadMs, fl.written)
}

// GroupIn names a group in a partition.
type GroupIn struct {
	Partition *Partition
	Group     string
	Queue     *Queue // nil: it is a consumer group
}

func (s *Shard) noteLoss(at GroupIn) {
	if len(s.losses) < lossesNotedMax && !slices.Contains(s.losses, at) {
		s.losses = append(s.losses, at)
	}
}

// TakeLosses returns the first few places where a loss has become recent since the last call. No state depends on it.
func (s *Shard) TakeLosses() []GroupIn {
	losses := s.losses
	s.losses = nil
	return losses
}
