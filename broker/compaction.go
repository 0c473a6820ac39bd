package broker

import (
	"cmp"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
)

// SetCompaction changes a topic's compaction. change gets the present setting, or the defaults with On unset if there
// is none. It runs on a loop, perhaps several times. If it changes nothing, nothing is written.
func (c *Call) SetCompaction(name string, change func(*engine.Compaction) error) error {
	plans := c.plansBeforeCompaction(name)
	return c.changeTopic(name, aof.NoWrites, func(s *engine.Shard, b *record.Batch) (engine.TopicChange, error) {
		t, err := c.broker.Topic([]byte(name))
		if err != nil {
			return engine.TopicChange{}, err
		}
		to := t.Compaction()
		if !to.On {
			to = engine.DefaultCompaction()
			to.On, to.Retention = false, t.HasPolicy() // the topic's own limits are not lifted unasked
		}
		if err := change(&to); err != nil {
			return engine.TopicChange{}, err
		}
		if to.On && !t.Compacted() {
			if err := cmp.Or(c.broker.mayCompact(name), c.checkUnseenPipelines(t)); err != nil {
				return engine.TopicChange{}, err
			}
			if err := c.checkPipelinesFollow(t, plans); err != nil {
				return engine.TopicChange{}, err
			}
		}
		return s.Catalogue().SetCompaction(b, []byte(name), to)
	})
}

// DeletesEverywhere reports whether a tombstone whose writer names no partition of t gets record.FlagEverywhere.
func (b *Broker) DeletesEverywhere(t *engine.Topic) bool {
	return t.Compacted() && b.Require(raftlog.VersionDeletesEverywhere) == nil
}

// checkUnseenPipelines refuses to compact a topic in the pattern of a pipeline that the token may not know of. The
// engine would refuse it too, but with the pipeline's name.
func (c *Call) checkUnseenPipelines(t *engine.Topic) error {
	for _, p := range c.Engine.Pipelines() {
		if c.Engine.ReadsByPattern(p.Spec(), t) && !c.CanSee(p) {
			return errUnseenPipeline(t)
		}
	}
	return nil
}

// mayCompact returns why compaction cannot be turned on for a topic, which need not exist yet. It runs on the
// catalogue's loop. The engine refuses what conflicts, but knows the inputs only of pipelines that are committed.
func (b *Broker) mayCompact(string) error {
	return b.owner(Catalogue).awaitPipelines()
}
