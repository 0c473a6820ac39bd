package broker

import (
	"cmp"
	"errors"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// Topic finds a topic by its name.
func (b *Broker) Topic(name []byte) (*engine.Topic, error) {
	if t := b.options.Engine.Topic(name); t != nil {
		return t, nil
	}
	return nil, topicError(engine.ErrNoTopic, string(name))
}

// Partition finds a partition by its topic's name.
func (b *Broker) Partition(topic []byte, n uint32) (*engine.Partition, error) {
	t, err := b.Topic(topic)
	if err != nil {
		return nil, err
	}
	return PartitionOf(t, n)
}

// PartitionOf finds a partition of t.
func PartitionOf(t *engine.Topic, n uint32) (*engine.Partition, error) {
	if p := t.Partition(n); p != nil {
		return p, nil
	}
	return nil, problem.UnknownPartition.With("topic %q has %d partitions", t.Name(), t.Partitions())
}

// DefaultSpec is a topic with the default settings.
func (b *Broker) DefaultSpec(name string) engine.TopicSpec {
	return engine.TopicSpec{Name: name, Partitions: b.options.DefaultPartitions, Mode: b.options.DefaultMode}
}

// AutoCreate creates the missing topic for a write of size bytes. It never returns nil: on success r has to Wait.
// refusal is the error that the write would get on a topic with default settings; if it is set, no topic is created.
func (l *Loop) AutoCreate(r *Request, name []byte, size int, refusal error) error {
	return l.autoCreate(r, l.broker.DefaultSpec(string(name)), size, refusal)
}

func (l *Loop) autoCreate(r *Request, spec engine.TopicSpec, size int, refusal error) error {
	if !l.broker.options.AutoCreate {
		return topicError(engine.ErrNoTopic, spec.Name)
	}
	if err := l.Route(r, Catalogue); err != nil {
		return err
	}
	if b := l.shard.Catalogue().CreatingTopic([]byte(spec.Name)); b != nil { // its settings count then
		return &Wait{batch: b}
	}
	if err := cmp.Or(l.broker.CheckHome("topic", spec.Name), refusal); err != nil {
		return err
	}
	if spec.Mode == engine.Rocket {
		size = 0 // its messages need no space in a batch
	}
	c, err := l.batches.batchToGrow(max(size, 2*commandBytes))
	if err != nil {
		return err
	}
	made, err := l.createTopic(c.batch, spec)
	if err != nil {
		return topicError(err, spec.Name)
	}
	return &Wait{batch: made.Batch}
}

func (l *Loop) createTopic(b *record.Batch, spec engine.TopicSpec) (engine.Creation, error) {
	spec.Tagged = l.broker.options.TagTopics
	return l.shard.Catalogue().CreateTopic(b, spec)
}

// Topic finds a topic by its name.
func (c *Call) Topic(name string) (*engine.Topic, error) {
	return find(c, func() (*engine.Topic, error) { return c.broker.Topic([]byte(name)) })
}

// Topics yields those that the token can access, oldest first.
func (c *Call) Topics(yield func(*engine.Topic) bool) {
	for t := range c.broker.Engine().AllTopics() {
		if c.CanAccess(t.Name()) && !yield(t) {
			return
		}
	}
}

// CreateTopic ensures that a topic matching spec exists, and returns its partition count.
func (c *Call) CreateTopic(spec engine.TopicSpec) (partitions uint32, created bool, err error) {
	err = c.write(Catalogue, func(l *Loop) (command, error) {
		if err := c.CheckTopic([]byte(spec.Name)); err != nil { // a queue group may have taken the name meanwhile
			return command{}, err
		}
		b := l.broker
		if l.engine.Topic([]byte(spec.Name)) == nil {
			err := cmp.Or(b.CheckHome("topic", spec.Name), b.MayGrow(), b.mayConfigure(engine.TopicSpec{}, spec))
			if err != nil {
				return command{}, err
			}
		}
		open, err := l.batches.batchFor(aof.NoData, configureBytes(spec))
		if err != nil {
			return command{}, err
		}
		got, err := l.createTopic(open.batch, spec)
		partitions, created = got.Partitions, got.State == engine.Created
		switch {
		case err != nil:
			return command{}, topicError(err, spec.Name)
		case got.State == engine.Exists:
			return command{}, nil
		case got.State == engine.Changing:
			return command{}, &Wait{batch: got.Batch}
		case got.State == engine.Pending:
			return command{batch: got.Batch, shared: true}, nil
		}
		return command{batch: got.Batch, concern: l.CommandConcern()}, nil
	})
	return partitions, created, err
}

// DeleteTopic removes a topic, with its messages and what groups committed in it.
func (c *Call) DeleteTopic(name string) error { return c.DeleteTopicIf(name, nil) }

// DeleteTopicIf is DeleteTopic unless check, which may be nil, refuses the configs that the topic has at that moment.
func (c *Call) DeleteTopicIf(name string, check func(engine.Configs) error) error {
	remove := func(s *engine.Shard, b *record.Batch) (engine.TopicChange, error) {
		if t := c.broker.Engine().Topic([]byte(name)); t != nil && check != nil {
			if earlier := s.Catalogue().Configuring(t); earlier != nil {
				return engine.TopicChange{Batch: earlier, Again: true}, nil
			}
			if err := check(t.Configs()); err != nil {
				return engine.TopicChange{}, err
			}
		}
		return s.Catalogue().DeleteTopic(b, []byte(name))
	}
	return c.withOwnerRecorded(name, func(_, _ string) bool { return true }, func() error {
		return c.destroy("deleted a topic", func() (bool, error) {
			return true, c.changeTopic(name, aof.NoWrites, remove)
		}, "topic", name)
	})
}

// GrowTopic makes sure that a topic has so many partitions.
func (c *Call) GrowTopic(name string, partitions uint32) error {
	return c.changeTopic(name, aof.NoData, func(s *engine.Shard, b *record.Batch) (engine.TopicChange, error) {
		if err := c.broker.MayGrow(); err != nil {
			return engine.TopicChange{}, err
		}
		return s.Catalogue().GrowTopic(b, []byte(name), partitions)
	})
}

func (c *Call) changeTopic(
	name string, refused aof.Shortage, change func(*engine.Shard, *record.Batch) (engine.TopicChange, error),
) error {
	return c.write(Catalogue, func(l *Loop) (command, error) {
		open, err := l.batches.batchFor(refused, commandBytes)
		if err != nil {
			return command{}, err
		}
		got, err := change(l.shard, open.batch)
		switch {
		case err != nil:
			return command{}, topicError(err, name)
		case got.Batch == nil:
			return command{}, nil
		case got.Again:
			return command{}, &Wait{batch: got.Batch}
		}
		return command{batch: got.Batch, concern: l.CommandConcern()}, nil
	})
}

func topicError(err error, name string) error {
	switch _, conflict := err.(engine.ConflictError); {
	case conflict:
		return problem.CompactionConflict.With("%v", err)
	case errors.Is(err, engine.ErrTopicExists):
		return problem.TopicExists.With("topic %q exists with different settings", name)
	case errors.Is(err, engine.ErrTopicName):
		return problem.BadTopic
	case errors.Is(err, engine.ErrPartitions):
		return problem.BadPartitions
	case errors.Is(err, engine.ErrNoTopic):
		return problem.UnknownTopic.With("topic %q does not exist", name)
	case errors.Is(err, engine.ErrShrink):
		return problem.FewerPartitions
	case errors.Is(err, engine.ErrCompaction):
		return problem.BadCompaction.With("%v", err)
	case errors.Is(err, engine.ErrCompactRocket), errors.Is(err, engine.ErrUnfinishedRocket):
		return problem.NeedsSealed.With("%v", err)
	case errors.Is(err, engine.ErrUntierable), errors.Is(err, engine.ErrEvicted):
		return problem.TierConflict.With("%v", err)
	case errors.Is(err, engine.ErrTopicLimit):
		return problem.LimitReached.With("%v", err)
	}
	return err
}
