package broker

import (
	"cmp"

	"ayder/aof"
	"ayder/engine"
)

// ConfigureTopic changes a topic's retention, compaction and configs in one frame. change gets the present settings on
// a loop, perhaps several times. It alters their Compaction and Configs, and returns the update of the retention.
// A trial is refused as the change would be, and writes nothing.
func (c *Call) ConfigureTopic(
	name string, trial bool, change func(*engine.TopicSpec) (engine.RetentionUpdate, error),
) error {
	plans := c.plansBeforeCompaction(name)
	return c.write(Catalogue, func(l *Loop) (command, error) {
		t, err := c.broker.Topic([]byte(name))
		if err != nil {
			return command{}, err
		}
		topics, to := l.shard.Catalogue(), t.Spec()
		if b := topics.Configuring(t); b != nil {
			return command{}, &Wait{batch: b}
		}
		u, err := change(&to)
		u.Scope, u.Topic = engine.OneTopic, []byte(name)
		if err == nil {
			err = cmp.Or(c.broker.mayConfigure(t.Spec(), to), topicError(topics.CheckTiered(t, &u), name))
		}
		if err == nil && to.Compaction.On && !t.Compacted() {
			err = c.checkPipelinesFollow(t, plans)
		}
		if err == nil && trial && to.Compaction.On && !t.Compacted() {
			return command{}, topicError(topics.TryCompaction(t), name)
		}
		if err != nil || trial || (to == t.Spec() && !u.SetTTL && !u.SetMaxBytes) {
			return command{}, err
		}
		open, err := l.batches.batchFor(aof.NoWrites, configureBytes(to))
		if err != nil {
			return command{}, err
		}
		if _, err := topics.SetCompaction(open.batch, []byte(name), to.Compaction); err != nil {
			return command{}, topicError(err, name)
		}
		if to.Configs != t.Configs() {
			topics.SetConfigs(open.batch, t.ID(), to.Configs)
		}
		if u.SetTTL || u.SetMaxBytes {
			err = topics.SetRetention(open.batch, &u)
		}
		return command{batch: open.batch, target: t.Partition(0), concern: l.CommandConcern()}, err
	})
}

// configureBytes is the batch space for the commands that give a topic these settings.
func configureBytes(spec engine.TopicSpec) int {
	return 3*commandBytes + len(spec.Configs)
}

// mayConfigure returns why a topic's settings cannot change like this.
func (b *Broker) mayConfigure(from, to engine.TopicSpec) (err error) {
	if to.Compaction.On && !from.Compaction.On {
		err = b.mayCompact(to.Name)
	}
	if err == nil && len(to.Configs) > len(from.Configs) {
		err = b.MayGrow()
	}
	return err
}
