package broker

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"ayder/engine"
	"ayder/internal/record"
)

// GroupCommit is a group's commit in several partitions.
type GroupCommit struct {
	Group      string
	Member     string // if not empty, it must own every partition in Generation
	Generation uint64
	Offsets    []PartitionOffset // at least one

	LingerUntil int64 // by netpoll.Now: so long it may wait for other writes to share; 0: not at all
}

// PartitionOffset is the next offset to read in a partition.
type PartitionOffset struct {
	Topic     string
	Partition uint32
	Offset    uint64
	History   History // may be zero
}

// CommitOffsets moves a group's committed offsets forward. It writes nothing if a partition is unknown or the member is
// fenced from one, or an offset is of another history. After another error some offsets may be committed, and calling
// it again does no harm. Offsets that are InDeletedTopic are left out.
func (c *Call) CommitOffsets(q GroupCommit) error {
	for len(q.Offsets) > 0 {
		refusal := c.commitAll(q)
		if refusal == nil {
			break
		}
		if err := c.dropDeleted(&q, refusal); err != nil {
			return err
		}
	}
	return nil
}

func (c *Call) commitAll(q GroupCommit) error {
	offsets, err := find(c, func() (map[*engine.Partition]PartitionOffset, error) { return q.byPartition(c) })
	if err != nil {
		return err
	}
	group, hasPattern := []byte(q.Group), false
	if q.Member != "" {
		streams := make([]record.Stream, 0, len(offsets))
		for p := range offsets {
			streams = append(streams, p.Stream())
		}
		err := c.write(Catalogue, func(l *Loop) (command, error) {
			if l.engine.PatternsInUse() {
				m := l.members.find(&c.Request, q.Group, q.Member).Member
				hasPattern = m != nil && m.Pattern != nil
			}
			return command{}, l.Members().Fence(&c.Request, group, []byte(q.Member), q.Generation, streams...)
		})
		if err != nil {
			return err
		}
	}
	put := func(l *Loop, p *engine.Partition) (*record.Batch, int, error) {
		to := offsets[p]
		if err := c.broker.CheckUnclaimed(q.Group, to.Topic); err != nil {
			return nil, 0, err
		}
		request := c.Request // which several loops may use at once
		// A pattern cannot leave out a topic that has moved, so a refusal there would stop all of its topics.
		if hasPattern && CheckArrived(l.engine.TopicByID(p.Stream().Topic)) == nil {
			request.adopting = true
		}
		_, err := l.CommitOffset(&request, p, group, to.Offset)
		return l.LastBatch(), 0, err // a repeat's own batch may be older than that of the partition before it
	}
	if q.LingerUntil == 0 || len(offsets) > walkSteps {
		return c.writeEach(maps.Keys(offsets), put)
	}
	shares := map[int][]*engine.Partition{}
	for p := range offsets {
		shares[p.Shard()] = append(shares[p.Shard()], p)
	}
	return c.writeLingering(slices.Collect(maps.Values(shares)), q.LingerUntil, put)
}

// writeLingering is writeEach for the partitions of each shard, all at once. If they went one after the other, an
// offset could reach its shard long after it has passed the fence, and undo a reset that came in between.
func (c *Call) writeLingering(shares [][]*engine.Partition, until int64, put putFunc) error {
	parts, errs := make([]Call, len(shares)), make([]error, len(shares))
	var all sync.WaitGroup
	for i, share := range shares {
		parts[i] = Call{Request: c.Request, broker: c.broker, home: c.home, ctx: c.ctx, lingerUntil: until}
		write := func() { errs[i] = parts[i].writeEach(slices.Values(share), put) }
		if i < len(shares)-1 {
			all.Go(write)
		} else {
			write()
		}
	}
	all.Wait()
	var waited, lingered int64
	for i := range parts {
		waited, lingered = max(waited, parts[i].LingerNs+parts[i].CommitNs), max(lingered, parts[i].LingerNs)
		if errs[i] != nil {
			c.Stream = parts[i].Stream
		}
	}
	c.LingerNs += lingered
	c.CommitNs += waited - lingered
	return cmp.Or(errs...)
}

func (q *GroupCommit) byPartition(c *Call) (map[*engine.Partition]PartitionOffset, error) {
	b := c.broker
	offsets := make(map[*engine.Partition]PartitionOffset, len(q.Offsets))
	for _, to := range q.Offsets {
		p, err := b.Partition([]byte(to.Topic), to.Partition)
		if err = cmp.Or(err, b.CheckUnclaimed(q.Group, to.Topic)); err != nil {
			return nil, err
		}
		if err := q.checkProgress(c, p, to); err != nil {
			return nil, err
		}
		if to.Offset >= offsets[p].Offset {
			offsets[p] = to
		}
	}
	return offsets, nil
}

func (q *GroupCommit) checkProgress(c *Call, p *engine.Partition, to PartitionOffset) error {
	if c.adopting { // A move has translated the offset itself.
		return nil
	}
	progress := Progress{Group: []byte(q.Group), Partition: p, Offset: to.Offset, History: to.History}
	if q.Member != "" {
		progress.Generation = &q.Generation
	}
	return c.broker.CheckProgress(&c.Request, progress)
}
