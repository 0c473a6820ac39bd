package link

import (
	"errors"
	"fmt"
	"slices"

	"ayder/broker/problem"
	"ayder/engine"
)

// Compaction is an engine.Compaction as it travels.
type Compaction struct {
	On          bool    `json:"-"`
	Retention   bool    `json:"retention,omitempty"`
	TombstoneMs uint64  `json:"tombstone_ms"`
	MinLagMs    uint64  `json:"min_lag_ms,omitempty"`
	MaxLagMs    uint64  `json:"max_lag_ms,omitempty"`
	DirtyRatio  float64 `json:"dirty_ratio"`
}

func compactionOf(t *engine.Topic) *Compaction {
	if !t.Compacted() {
		return nil
	}
	return new(Compaction(t.Compaction()))
}

func (c Compaction) setting() engine.Compaction {
	c.On = true
	return engine.Compaction(c)
}

// destination finds the topic, or creates it as a produce would. But the copy of a compacted topic is compacted, so
// that no ttl for all topics takes its values, and has as many partitions, so that each key is where it belongs.
func (l Local) destination(c *Compaction, partitions uint32) (*engine.Topic, error) {
	if c != nil && l.missing() && l.call.Broker().Options().AutoCreate {
		spec := engine.TopicSpec{Name: l.topic, Partitions: partitions, Mode: engine.Sealed, Compaction: c.setting()}
		if _, _, err := l.call.CreateTopic(spec); err != nil && !errors.Is(err, problem.TopicExists) {
			return nil, err
		}
	}
	return l.call.SealedTopic(l.topic, true)
}

func (l Local) missing() bool { return l.call.Engine.Topic([]byte(l.topic)) == nil }

// applySourceCompaction compacts the topic that a pull has created before it could see its source, unless others have
// written to it.
func (r *runner) applySourceCompaction(pg *Page) error {
	t := r.Engine.Topic([]byte(r.Into))
	if pg.Compaction == nil || t == nil || t.ID() != r.CreatedTopic ||
		slices.ContainsFunc(rangesOf(t), func(held Range) bool { return held.Next > 0 }) {
		return nil
	}
	err := r.SetCompaction(r.Into, func(c *engine.Compaction) error {
		if !c.On {
			*c = pg.Compaction.setting()
		}
		return nil
	})
	if errors.Is(err, problem.CompactionConflict) { // it has a queue group, say; the link then warns
		return nil
	}
	if partitions := uint32(len(pg.Ranges)); err == nil && partitions > t.Partitions() {
		err = r.GrowTopic(r.Into, partitions)
	}
	return err
}

// warnOfCompaction says so if a compacted topic is copied into one that is not.
func (r *runner) warnOfCompaction(stored *Opened) {
	warning := ""
	if r.source.Compaction != nil && !*stored.Compacted {
		warning = fmt.Sprintf("the source is compacted, but %q is not: it keeps replaced values, and retention can "+
			"delete the only value of a key. Turn its compaction on", r.Into)
	}
	if warning != r.known().warning {
		r.update(func(p *progress) { p.warning = warning })
		logWarning(r.Call, r.name(), warning)
	}
}
