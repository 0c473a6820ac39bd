package broker

import (
	"cmp"
	"maps"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// Committed is a group's offset in a partition, and the text that a Kafka client has committed with it.
type Committed struct {
	Offset   uint64
	Metadata string
}

// MetadataBytesMax limits that text, as Kafka does by default.
const MetadataBytesMax = 4096

// metadataBytesAlwaysAllowed is how much metadata a commit may have even while memory is full. Some clients always send
// their id.
const metadataBytesAlwaysAllowed = 128

// SetOffsets commits a group's offsets and, unlike CommitOffset, also moves them backward. An offset that would move
// back below the floor becomes the floor. It returns the partitions whose offsets were refused. After an error, some
// offsets may have been set.
//
// may can refuse each offset. It runs on the partition's loop, so no other commit comes between it and the write.
func (c *Call) SetOffsets(
	group []byte, offsets map[*engine.Partition]Committed, may func() error,
) (map[*engine.Partition]error, error) {
	newTopics := map[*engine.Topic]bool{}
	for p := range offsets {
		if t := c.broker.Engine().TopicByID(p.Stream().Topic); t != nil && !c.adopting && !t.ReadBy(string(group)) {
			newTopics[t] = true
		}
	}
	refused := map[*engine.Partition]error{}
	err := c.writeEach(maps.Keys(offsets), func(l *Loop, p *engine.Partition) (*record.Batch, int, error) {
		delete(refused, p) // The step may run again.
		if err := may(); err != nil {
			refused[p] = err
			return nil, 0, nil
		}
		err := c.setOffset(l, p, group, offsets[p])
		e, ok := err.(*problem.Error)
		if ok && (e.FromState || e.Is(problem.LimitReached) || e.Is(problem.MemoryFull)) {
			refused[p], err = err, nil
		}
		return l.LastBatch(), len(offsets[p].Metadata) / metadataBytesAlwaysAllowed, err
	})
	for t := range newTopics {
		// Marks take room in every partition, beyond any quota.
		if err == nil && t.ReadBy(string(group)) && !c.groupQuota(t.Name(), group).endUser {
			_ = c.markEnds(t, string(group)) // The offsets are set. Without the marks, only a lag may be too high.
		}
	}
	return refused, err
}

// CheckProgress is Broker.CheckProgress, and waits for its search.
func (c *Call) CheckProgress(q Progress) error {
	_, err := find(c, func() (struct{}, error) { return struct{}{}, c.broker.CheckProgress(&c.Request, q) })
	return err
}

func (c *Call) setOffset(l *Loop, p *engine.Partition, group []byte, to Committed) error {
	if err := l.checkOpen(p); err != nil && !c.adopting {
		return err
	}
	committed, _ := p.Committed(group)
	stored := p.Metadata(group)
	plain := to.Metadata == "" && stored == ""
	if (plain && to.Offset >= committed) || to == (Committed{committed, stored}) {
		_, err := l.CommitOffset(&c.Request, p, group, to.Offset)
		return err
	}
	if to.Offset < committed {
		to.Offset = max(to.Offset, p.Floor())
	}
	l.broker.UseGroup(group)
	var err error
	if !plain {
		quota := l.broker.groupQuotaIn(&c.Request, p, group)
		err = l.broker.mayAddGroup(p, group, quota)
	}
	if len(to.Metadata) > max(len(stored), metadataBytesAlwaysAllowed) {
		err = cmp.Or(err, l.broker.MayGrow())
	}
	if err != nil {
		return err
	}
	open, err := l.batches.batchFor(aof.NoCommits, commandBytes+len(to.Metadata))
	switch {
	case err != nil:
		return err
	case plain:
		return offsetError(l.shard.Offsets().Reset(open.batch, p, group, to.Offset), p)
	}
	return offsetError(l.shard.Offsets().CommitWith(open.batch, p, group, to.Offset, to.Metadata), p)
}
