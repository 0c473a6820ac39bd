package broker

import (
	"slices"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
)

// ErrManifestChanged says that another change of the manifest came first.
var ErrManifestChanged = engine.ErrManifestChanged

// SetTierRule has a topic, or all that match a glob, tiered with these settings. nil turns that off, which works on a
// full disk too. If nothing changes, nothing is written. The caller checks the token's rights. A topic that has evicted
// must keep a rule.
func (c *Call) SetTierRule(topicOrGlob string, s *engine.TierSettings) error {
	return c.write(Catalogue, func(l *Loop) (command, error) {
		topics, open := l.shard.Catalogue(), l.batches.opener(aof.NoWrites)
		if err := waitFor(topics.Tiering()); err != nil {
			return command{}, err
		}
		if _, isGlob := engine.CutGlob(topicOrGlob); isGlob {
			if err := c.admitTierPattern(topicOrGlob, s); err != nil {
				return command{}, err
			}
			b, err := topics.TierPattern(open, topicOrGlob, s)
			return command{batch: b, concern: l.CommandConcern()}, topicError(err, topicOrGlob)
		}
		t, err := l.broker.Topic([]byte(topicOrGlob))
		if err != nil {
			return command{}, err
		}
		b, err := topics.TierTopic(open, t, s)
		if b == nil {
			return command{}, topicError(err, t.Name())
		}
		return command{batch: b, target: t.Partition(0), concern: l.CommandConcern()}, nil
	})
}

func (c *Call) admitTierPattern(glob string, s *engine.TierSettings) error {
	if !engine.ValidGlob(glob) {
		return problem.BadTopic
	}
	var owns func(string) bool
	if c.HasPrefix() {
		owns = c.CoversGlob
	}
	if err := c.broker.Engine().AdmitTierPattern(glob, owns); err != nil && s != nil {
		return problem.LimitReached.With("%v", err)
	}
	return nil
}

// PutManifest replaces old, which is nil if there is no head yet, with next, and appends file unless it is nil. It
// returns the new head, a copy of next. If next is nil, it drops the manifest of a deleted topic. It fails with
// ErrManifestChanged unless old is still the head, and with engine.ErrBadManifest unless next moves forward from it.
//
// It works on a full disk, but leaves the last of the space to floors and deletions of topics.
func (c *Call) PutManifest(
	topic uint32, old, next *engine.Manifest, file *engine.TierFile,
) (*engine.Manifest, error) {
	var head *engine.Manifest
	err := c.write(Catalogue, func(l *Loop) (cmd command, err error) {
		if err := waitFor(l.shard.Catalogue().Tiering()); err != nil {
			return cmd, err
		}
		if old == nil {
			if err := l.broker.MayGrow(); err != nil {
				return cmd, err
			}
		}
		cmd.concern = ConcernMajority // a voter that lags may be waiting for the space that an eviction frees
		open := l.batches.opener(aof.NoKeyDeletes)
		cmd.batch, head, err = l.shard.Catalogue().PutManifest(open, topic, old, next, file)
		return cmd, err
	})
	if err != nil {
		return nil, err
	}
	return head, nil
}

// GiveUp makes gaps of evicted messages, which are listed by partition, and logs that with attrs. After an error some
// partitions may be done. It works on a full disk.
func (c *Call) GiveUp(t *engine.Topic, lost [][]engine.Range, attrs ...any) error {
	if err := c.broker.Require(raftlog.VersionGaps); err != nil {
		return err
	}
	partitions := slices.DeleteFunc(PartitionsOf(t)[:len(lost)], func(p *engine.Partition) bool {
		return len(lost[p.Stream().Partition]) == 0
	})
	put := func(l *Loop, p *engine.Partition) (*record.Batch, int, error) {
		ranges := lost[p.Stream().Partition]
		size, marks := len(ranges)*commandBytes, l.engine.IsRead(t) && l.broker.MayGrow() == nil
		if marks {
			size += engine.StartsBytesMax
		}
		open, err := l.batches.batchFor(aof.NoWrites, size)
		if err != nil {
			return nil, 0, err
		}
		if marks {
			l.shard.Floors().MarkStarts(open.batch, t, p)
		}
		for i := 0; i < len(ranges) && err == nil; i++ {
			err = p.GiveUp(open.batch, engine.Gap(ranges[i]))
		}
		return open.batch, len(ranges), err
	}
	return c.destroy("given up messages", func() (bool, error) {
		return len(partitions) > 0, c.writeEach(slices.Values(partitions), put)
	}, attrs...)
}

// Branch names the log's history since the last restore or cut, or is "" before the first epoch. A leader knows it even
// if a full disk keeps it from logging its epoch. Any goroutine may ask.
func (b *Broker) Branch() string {
	if own := b.epoch.Load(); own != nil {
		return own.Branch
	}
	if epochs := b.NumberedEpochs(); len(epochs) > 0 {
		return epochs[len(epochs)-1].Branch
	}
	return ""
}
