package broker

import (
	"math/rand/v2"

	"ayder/aof"
	"ayder/engine"
)

// queueDefaults are the settings of a new queue group. If its default dead-letter topic may be another tenant's, it
// gets a spare one: that tenant must neither lose its topic, nor have prepared it for the letters.
func (r *Request) queueDefaults(e *engine.Engine, topic, group string) engine.QueueSettings {
	s := engine.DefaultQueueSettings(topic, group)
	if e.DeadTopicInUse(s.DeadTopic) && r.someTokenSeparates(ownerOf(e, s.DeadTopic), ownerOf(e, topic)) {
		s.DeadTopic = engine.SpareDeadTopic(topic, group, rand.Uint64())
	}
	return s
}

func ownerOf(e *engine.Engine, topic string) string { return string(e.Owner([]byte(topic))) }

// withOwnerRecorded runs a change that takes queue groups of a topic from their dead-letter topics; leaves says which.
// Those topics first note their owner, so that the letters in them stay protected.
func (c *Call) withOwnerRecorded(topic string, leaves func(group, dead string) bool, change func() error) error {
	t := c.broker.Engine().Topic([]byte(topic))
	if t == nil {
		return change()
	}
	owned := c.broker.Engine().OwnedDeadTopics(t)
	note := func() (err error) {
		for group, dead := range owned {
			if err == nil && leaves(group, dead) {
				err = c.recordOwner(dead, ownerOf(c.broker.Engine(), topic))
			}
		}
		return err
	}
	if err := note(); err != nil {
		return err
	}
	err := change()
	_ = note() // a first letter may have made its topic meanwhile; the change stands either way
	return err
}

func (c *Call) recordOwner(dead, owner string) error {
	t := c.broker.Engine().Topic([]byte(dead))
	if t == nil || t.NotesOwner(owner) {
		return nil
	}
	return c.write(Catalogue, func(l *Loop) (command, error) {
		open, err := l.batches.batchFor(aof.NoWrites, commandBytes)
		if err != nil {
			return command{}, err
		}
		l.shard.Catalogue().NoteOwner(open.batch, t, owner)
		return command{batch: open.batch, concern: l.CommandConcern(), repeatable: true}, nil
	})
}
