package engine

import (
	"encoding/binary"
	"fmt"

	"ayder/internal/record"
)

// CreationState is the outcome of a request to create a topic.
type CreationState uint8

// The ends of CreateTopic that are not errors.
const (
	Created  CreationState = iota + 1 // the command is in Creation.Batch; the topic is visible after its Apply
	Exists                            // Creation.Topic has what is asked for
	Pending                           // such a topic is being created in Creation.Batch: respond once that is done
	Changing                          // the topic is being deleted or grown in Creation.Batch: ask again afterwards
)

// Creation is the result of CreateTopic. Beside ErrTopicExists it holds the topic or batch in the way.
type Creation struct {
	State      CreationState
	Topic      *Topic        // Exists
	Batch      *record.Batch // Created, Pending, Changing
	Partitions uint32        // that the topic has, or will have
}

// pendingTopics are what is in flight for topics.
type pendingTopics struct {
	creating    map[string]creation
	deleting    map[uint32]*record.Batch
	growing     map[uint32]growth
	configuring map[uint32]*record.Batch
	compacting  map[uint32]*record.Batch
	unfinished  map[uint32]int // commands that turn OnlyUnfinished on
	partitions  int            // that all of these add
}

type creation struct {
	spec  TopicSpec
	batch *record.Batch
}

// CreateTopic adds a command to b that creates a topic. Errors:
// ErrTopicName, ErrPartitions, errMode, ErrTopicExists, ErrTopicLimit, ConflictError, and those of Compaction.Validate.
//
// Because one shard decides, loops need not agree on names and ids: the applied state plus that shard's batches in
// flight is the whole picture. A second request for a topic in flight is given the batch, so that it can wait for the
// same commit.
func (c *Catalogue) CreateTopic(b *record.Batch, spec TopicSpec) (Creation, error) {
	if err := spec.validate(); err != nil {
		return Creation{}, err
	}
	if res, known, err := c.knownTopic(&spec); known {
		return res, err
	}
	if !c.withinTopicLimits(&spec) {
		return Creation{}, ErrTopicLimit
	}
	id := c.topics().last + uint32(len(c.pending.creating)) + 1
	if spec.Compaction.On {
		if err := c.engine.admitCompaction(id, spec.Name); err != nil {
			return Creation{}, err
		}
	}
	var tag uint64
	if spec.Tagged {
		tag = topicTag(spec.Name)
	}
	// The configs keep the tag. It is here too, because other goroutines see the topic before those are applied.
	b.AppendCommand(record.SectionTopicCreate, record.Stream{Topic: id}, tag, appendSpec(nil, &spec))
	c.pending.create(spec, b)
	if spec.Compaction.On {
		c.compact(b, id, spec.Compaction)
	}
	if stored := joinTag(tag, spec.Configs); stored != "" {
		c.storeConfigs(b, id, stored)
	}
	if spec.OnlyUnfinished {
		u := RetentionUpdate{Scope: OneTopic, SetUnfinished: true, OnlyUnfinished: true}
		b.AppendCommand(record.SectionRetention, record.Stream{Topic: id}, 0, u.append(nil))
	}
	if mayHaveOwner([]byte(spec.Name)) {
		c.engine.deadTopics.coming.Store(spec.Name, nil)
	}
	return Creation{State: Created, Batch: b, Partitions: spec.Partitions}, nil
}

// CreatingTopic is the batch in which a topic of that name is being created, nil if none is.
func (c *Catalogue) CreatingTopic(name []byte) *record.Batch {
	return c.pending.creating[string(name)].batch
}

// knownTopic returns the outcome if the name is taken already, by an applied topic or one in flight.
func (c *Catalogue) knownTopic(spec *TopicSpec) (Creation, bool, error) {
	res := Creation{State: Exists, Topic: c.names.get([]byte(spec.Name))}
	var have TopicSpec
	if res.Topic != nil {
		have = res.Topic.spec
		if at := c.pending.deleting[res.Topic.id]; at != nil {
			return Creation{State: Changing, Batch: at}, true, nil
		}
		if g, ok := c.pending.growing[res.Topic.id]; ok && have.Partitions < spec.Partitions {
			return Creation{State: Changing, Batch: g.batch}, true, nil
		}
	} else if started, ok := c.pending.creating[spec.Name]; ok {
		have, res = started.spec, Creation{State: Pending, Batch: started.batch}
	} else {
		return Creation{}, false, nil
	}
	res.Partitions = have.Partitions
	if !have.satisfies(spec) {
		res.State = 0
		return res, true, ErrTopicExists
	}
	return res, true, nil
}

// satisfies reports whether a topic with these settings is what want asks for. It may have been given more partitions
// since it was created with that, and limits where want has none: whoever asks again, as scripts do at every start,
// finds the topic that he made.
func (t *TopicSpec) satisfies(want *TopicSpec) bool {
	return t.Mode == want.Mode && t.Partitions >= want.Partitions && (t.Compaction.On || !want.Compaction.On) &&
		(t.OnlyUnfinished || !want.OnlyUnfinished) &&
		(want.TTLMs == 0 || want.TTLMs == t.TTLMs) && (want.MaxBytes == 0 || want.MaxBytes == t.MaxBytes)
}

func (c *Catalogue) withinTopicLimits(spec *TopicSpec) bool {
	known, most := c.topics(), c.engine.config.TopicsMax
	return known.count+len(c.pending.creating) < most &&
		known.last+uint32(len(c.pending.creating)) < topicIDMax &&
		c.withinPartitionLimit(int(spec.Partitions))
}

func (c *Catalogue) withinPartitionLimit(more int) bool {
	return c.partitions+c.pending.partitions+more <= c.engine.config.PartitionsMax
}

func (c *pendingTopics) create(spec TopicSpec, b *record.Batch) {
	if c.creating == nil {
		c.creating = make(map[string]creation)
	}
	c.creating[spec.Name] = creation{spec, b}
	c.partitions += int(spec.Partitions)
}

func (c *pendingTopics) created(name string) {
	if started, ok := c.creating[name]; ok {
		delete(c.creating, name)
		c.partitions -= int(started.spec.Partitions)
	}
}

func (e *Engine) rollbackTopics() {
	e.catalogue.pending = pendingTopics{}
	e.deadTopics.coming.Clear()
	e.conflicts.clearPending(0)
}

// specVersion is the first byte of an encoded TopicSpec.
const specVersion = 1

const specBytes = 24 // an encoded TopicSpec without the name

// appendSpec encodes a topic's settings as docs/FORMAT.md specifies.
func appendSpec(dst []byte, t *TopicSpec) []byte {
	le := binary.LittleEndian
	dst = append(dst, specVersion, byte(t.Mode))
	dst = le.AppendUint16(dst, uint16(len(t.Name)))
	dst = le.AppendUint32(dst, t.Partitions)
	dst = le.AppendUint64(dst, t.TTLMs)
	dst = le.AppendUint64(dst, t.MaxBytes)
	return append(dst, t.Name...)
}

// readSpec decodes all of b and checks that such a topic may exist.
func readSpec(b []byte) (t TopicSpec, err error) {
	le := binary.LittleEndian
	if len(b) < specBytes || b[0] != specVersion || int(le.Uint16(b[2:])) != len(b)-specBytes {
		return t, fmt.Errorf("topic settings of %d bytes: %w", len(b), record.ErrMalformed)
	}
	t = TopicSpec{
		Mode: Mode(b[1]), Partitions: le.Uint32(b[4:]), TTLMs: le.Uint64(b[8:]), MaxBytes: le.Uint64(b[16:]),
		Name: string(b[specBytes:]),
	}
	return t, t.validate()
}

// applyCreate adds a topic. One that a checkpoint brought already, perhaps with what became of it later, is recognized
// by the frame that created it; one that was deleted before the checkpoint, by its id.
func (e *Engine) applyCreate(sec section) error {
	spec, err := readSpec(sec.Body)
	if err != nil {
		return fmt.Errorf("create topic: %w: %w", err, ErrDiverged)
	}
	id := sec.Stream.Topic
	t := e.catalogue.get(id)
	if (t != nil && t.created == sec.index && t.spec.Name == spec.Name && t.spec.Mode == spec.Mode) ||
		(t == nil && e.catalogue.deleted(id)) {
		return nil
	}
	if err := e.addTopic(id, spec, sec.index, sec.Base); err != nil {
		return fmt.Errorf("create topic: %w: %w", err, ErrDiverged)
	}
	e.catalogue.pending.created(spec.Name)
	e.deadTopics.coming.Delete(spec.Name)
	return nil
}

// addTopic adds a topic from the log or a checkpoint, whose id must be the next one.
func (e *Engine) addTopic(id uint32, spec TopicSpec, created, tag uint64) error {
	known := e.catalogue.topics()
	switch {
	case uint64(id) != uint64(known.last)+1:
		return fmt.Errorf("topic %q has id %d, not %d", spec.Name, id, known.last+1)
	case e.Topic([]byte(spec.Name)) != nil:
		return fmt.Errorf("topic %q: %w", spec.Name, ErrTopicExists)
	case known.count >= topicsTotalMax || id > topicIDMax ||
		e.catalogue.partitions+int(spec.Partitions) > partitionsTotalMax:
		return ErrTopicLimit
	}
	t := e.newTopic(id, spec, created)
	t.tag = tag
	e.catalogue.add(t)
	return nil
}
