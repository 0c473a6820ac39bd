package engine

import (
	"encoding/binary"
	"fmt"
	"slices"

	"ayder/internal/record"
)

// TopicChange is the outcome of a request to change a topic.
type TopicChange struct {
	Batch *record.Batch // the command is in it: respond once that is done; nil: there is nothing to change
	Again bool          // it is not: something else in the way is in Batch; ask again when that is done
}

type growth struct {
	partitions uint32
	batch      *record.Batch
}

// DeleteTopic adds a command to b that deletes a topic. Error: ErrNoTopic.
//
// On every node, a topic is gone from the frame that deletes it. Other shards may still have batches for it in flight;
// Apply skips those sections, because the catalogue knows that the id was once assigned. So shards need not coordinate:
// whether one applies a section just before the deletion or skips it just after, the resulting state holds nothing of
// the topic. Only the client's response differs, depending on Partition.DeletedAt:
//
//	frame before the deletion    written, and then deleted
//	frame after it               discarded: the topic does not exist
//
// Each shard releases its own state for a deleted topic (keys, windows, groups with a commit in flight, pipelines that
// wrote to it) in dropDeleted.
func (c *Catalogue) DeleteTopic(b *record.Batch, name []byte) (TopicChange, error) {
	t := c.names.get(name)
	if t == nil {
		return TopicChange{}, ErrNoTopic
	}
	if at := c.pending.deleting[t.id]; at != nil {
		return TopicChange{Batch: at}, nil
	}
	b.AppendCommand(record.SectionTopicDelete, record.Stream{Topic: t.id}, 0, nil)
	if c.pending.deleting == nil {
		c.pending.deleting = make(map[uint32]*record.Batch)
	}
	c.pending.deleting[t.id] = b
	return TopicChange{Batch: b}, nil
}

// Deleting returns the batch in which the deletion of a topic is in flight, or nil.
func (c *Catalogue) Deleting(topic uint32) *record.Batch { return c.pending.deleting[topic] }

// GrowTopic adds a command to b that gives a topic that many partitions in all.
// Errors: ErrNoTopic, ErrPartitions, ErrShrink, ErrTopicLimit.
func (c *Catalogue) GrowTopic(b *record.Batch, name []byte, partitions uint32) (TopicChange, error) {
	if partitions < 1 || partitions > TopicPartitionsMax {
		return TopicChange{}, ErrPartitions
	}
	t := c.names.get(name)
	if t == nil {
		return TopicChange{}, ErrNoTopic
	}
	if at := c.pending.deleting[t.id]; at != nil {
		return TopicChange{Batch: at, Again: true}, nil
	}
	if g, ok := c.pending.growing[t.id]; ok {
		return TopicChange{Batch: g.batch, Again: g.partitions != partitions}, nil
	}
	switch have := t.Partitions(); {
	case partitions < have:
		return TopicChange{}, ErrShrink
	case partitions == have:
		return TopicChange{}, nil
	case !c.withinPartitionLimit(int(partitions - have)):
		return TopicChange{}, ErrTopicLimit
	}
	b.AppendCommand(record.SectionTopicGrow, record.Stream{Topic: t.id}, 0,
		binary.LittleEndian.AppendUint32(nil, partitions))
	c.pending.grow(t, growth{partitions, b})
	return TopicChange{Batch: b}, nil
}

func (c *pendingTopics) grow(t *Topic, g growth) {
	if c.growing == nil {
		c.growing = make(map[uint32]growth)
	}
	c.growing[t.id] = g
	c.partitions += int(g.partitions - t.Partitions())
}

// clearGrowth notes that t, as it was, has grown or is gone.
func (c *pendingTopics) clearGrowth(t *Topic) {
	if g, ok := c.growing[t.id]; ok {
		delete(c.growing, t.id)
		c.partitions -= int(g.partitions - t.Partitions())
	}
}

// applyDelete takes a topic out, unless a checkpoint knew that already.
func (e *Engine) applyDelete(sec section) error {
	t := e.catalogue.get(sec.Stream.Topic)
	switch {
	case len(sec.Body) > 0:
		return fmt.Errorf("delete topic with a body of %d bytes: %w", len(sec.Body), record.ErrMalformed)
	case t == nil && e.catalogue.deleted(sec.Stream.Topic):
		return nil
	case t == nil || sec.index <= t.created:
		return fmt.Errorf("delete topic: no such topic: %w", ErrDiverged)
	}
	e.deleteTopic(t, sec.index)
	c := &e.catalogue.pending
	c.clearGrowth(t)
	delete(c.deleting, t.id)
	return nil
}

// deleteTopic takes t out, as of the frame with that index.
func (e *Engine) deleteTopic(t *Topic, index uint64) {
	for _, p := range t.partitions {
		p.gone.Store(index)
		e.freed.Add(p.bytes.Load())
	}
	e.catalogue.remove(t)
	e.dropTallies(t)
	e.deletions.Add(1)
}

// applyGrow adds partitions. A checkpoint may have brought them already.
func (e *Engine) applyGrow(sec section) error {
	if len(sec.Body) != 4 {
		return fmt.Errorf("grow topic with a body of %d bytes: %w", len(sec.Body), record.ErrMalformed)
	}
	partitions := binary.LittleEndian.Uint32(sec.Body)
	t := e.catalogue.get(sec.Stream.Topic)
	switch {
	case t == nil && e.catalogue.deleted(sec.Stream.Topic):
		return nil
	case t == nil || sec.index <= t.created:
		return fmt.Errorf("grow topic: no such topic: %w", ErrDiverged)
	}
	if err := e.growTopic(t, partitions, sec.timeMs); err != nil {
		return fmt.Errorf("grow topic: %w: %w", err, ErrDiverged)
	}
	e.catalogue.pending.clearGrowth(t)
	return nil
}

// growTopic gives t that many partitions, if it has fewer.
//
// More partitions make another Topic that shares the old one's *Partition; nobody who holds one of them notices.
func (e *Engine) growTopic(t *Topic, partitions uint32, timeMs uint64) error {
	have := t.Partitions()
	switch {
	case partitions <= have:
		return nil
	case partitions > TopicPartitionsMax:
		return ErrPartitions
	case e.catalogue.partitions+int(partitions-have) > partitionsTotalMax:
		return ErrTopicLimit
	}
	wider := *t
	wider.former = append(slices.Clip(t.former), formerSize{have, timeMs})
	wider.spec.Partitions = partitions
	wider.partitions = e.appendPartitions(t.partitions, t, partitions)
	e.catalogue.replace(&wider)
	return nil
}
