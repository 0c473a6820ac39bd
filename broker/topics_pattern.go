package broker

import (
	"strings"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
)

// DeleteTopicsMax is how many topics DeleteTopics takes, which bounds the work of its frame.
const DeleteTopicsMax = 100

// DeleteTopics deletes exactly these topics in one frame, and never a later one of the same name.
func (c *Call) DeleteTopics(topics []*engine.Topic) error {
	var names []string
	remove := func(l *Loop) (command, error) {
		names = names[:0]
		for _, t := range topics {
			if b := l.shard.Catalogue().Deleting(t.ID()); b != nil {
				return command{}, &Wait{batch: b}
			}
			if l.engine.TopicByID(t.ID()) != nil {
				names = append(names, t.Name())
			}
		}
		if len(names) == 0 {
			return command{}, nil
		}
		open, err := l.batches.batchFor(aof.NoWrites, len(names)*commandBytes)
		if err != nil {
			return command{}, err
		}
		for _, name := range names {
			if _, err := l.shard.Catalogue().DeleteTopic(open.batch, []byte(name)); err != nil {
				panic("bug: a topic has an id, but no name")
			}
		}
		return command{batch: open.batch, concern: l.CommandConcern()}, nil
	}
	var all []string
	change := func() error {
		return c.destroy("deleted topics", func() (bool, error) {
			err := c.write(Catalogue, remove)
			return len(names) > 0, err
		}, "topics", strings.Join(all, ","))
	}
	for _, t := range topics {
		all = append(all, t.Name())
		inner := change
		change = func() error { return c.withOwnerRecorded(t.Name(), func(_, _ string) bool { return true }, inner) }
	}
	return change()
}

// admitPatternPolicy checks an update by pattern. A stored policy proves that all nodes know them, so it can be changed
// while one is down.
func (c *Call) admitPatternPolicy(u *engine.RetentionUpdate) error {
	e := c.broker.Engine()
	var owns func(string) bool
	if c.HasPrefix() {
		owns = c.CoversGlob
	}
	if err := e.AdmitPatternPolicy(u, owns); err != nil {
		return problem.LimitReached.With("%v", err)
	}
	return nil
}
