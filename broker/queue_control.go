package broker

import (
	"bytes"
	"cmp"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// PauseQueue stops or resumes the handing out of jobs. Unlike ConfigureQueue, it creates no group.
func (c *Call) PauseQueue(topic, group string, paused bool) (s engine.QueueSettings, err error) {
	err = c.onQueue(topic, group, func(l *Loop, t *engine.Topic, q *engine.Queue) (command, error) {
		if q == nil {
			return command{}, unknownQueue([]byte(topic), []byte(group))
		}
		if s = q.Settings(); s.Paused == paused {
			return command{}, nil
		}
		s.Paused = paused
		b, err := l.queues.configure(t, group, s, false)
		return command{batch: b, repeatable: true}, err
	})
	return s, err
}

// decision makes changes to a queue group of t: one, and one more for each of its dead-letter topics.
type decision func(t *engine.Topic, d *engine.Dispatcher, nowMs uint64)

// decideOnQueue is changeQueue for a group by its name. With perPartition, f may make a change for each partition too.
func (c *Call) decideOnQueue(topic, group string, perPartition bool, f decision) error {
	return c.onQueue(topic, group, func(l *Loop, t *engine.Topic, q *engine.Queue) (command, error) {
		if q == nil {
			return command{}, unknownQueue([]byte(topic), []byte(group))
		}
		changes := 1 + q.Dispatcher().DeadTopics()
		if perPartition {
			changes += int(t.Partitions())
		}
		// A purge may be what frees space on a full disk, and is smaller than a step of retention.
		_, err := l.queues.of(q).changeUnless(aof.NoCommits, engine.QueueChangesBytes(changes, 0),
			func(d *engine.Dispatcher, nowMs uint64) { f(t, d, nowMs) })
		return command{batch: l.LastBatch()}, err
	})
}

// Redrive gives a queue group its dead letters back, and returns how many. Other groups of the topic see nothing of it.
func (c *Call) Redrive(topic, group string) (n uint64, err error) {
	err = c.decideOnQueue(topic, group, false, func(_ *engine.Topic, d *engine.Dispatcher, _ uint64) {
		n = d.Redrive()
	})
	return n, err
}

// PurgeQueue cancels all of a group's jobs in one commit, and returns how many. Its dead letters stay.
func (c *Call) PurgeQueue(topic, group string) (n uint64, err error) {
	purge := func(t *engine.Topic, d *engine.Dispatcher, _ uint64) { n = d.Purge(t) }
	err = c.destroy("purged a queue group", func() (bool, error) {
		err := c.decideOnQueue(topic, group, true, purge)
		return n > 0, err
	}, "topic", topic, "group", group)
	return n, err
}

// JobPlace says where the message of a job is stored. A dead letter stays in its topic even when it is redriven.
type JobPlace struct {
	Topic     string
	Partition uint32
	Offset    uint64
}

// CancelJob has a group forget one job or dead letter. The place's topic is the group's by default.
func (c *Call) CancelJob(topic, group string, at JobPlace) error {
	at.Topic = cmp.Or(at.Topic, topic)
	return c.onJob(topic, group, at, "unfinished job", func(d *engine.Dispatcher, j *foundJob, _ uint64) error {
		return d.Cancel(j.ref)
	})
}

// RedriveOne gives a group one dead letter back. The place's topic is its dead-letter topic by default.
func (c *Call) RedriveOne(topic, group string, at JobPlace) error {
	return c.onJob(topic, group, at, "dead letter", func(d *engine.Dispatcher, j *foundJob, nowMs uint64) error {
		return d.RedriveOne(j.ref, &j.message, nowMs)
	})
}

type foundJob struct {
	ref     engine.QueueRef // zero if there is no such topic, or no letter of the group
	message record.Record   // only the key, and only of a letter
}

// onJob has f decide about one message. what names it in a refusal.
func (c *Call) onJob(
	topic, group string, at JobPlace, what string, f func(d *engine.Dispatcher, j *foundJob, nowMs uint64) error,
) error {
	s, err := c.queueState(topic, group)
	if err != nil {
		return err
	}
	at.Topic = cmp.Or(at.Topic, s.Settings.DeadTopic)
	j, err := c.findJob(s, at)
	if err != nil {
		return err
	}
	refusal := engine.ErrNoJob // it may rest on changes in flight, so it too waits for the commit
	err = c.decideOnQueue(topic, group, false, func(_ *engine.Topic, d *engine.Dispatcher, nowMs uint64) {
		if d.ID() == s.ID {
			refusal = f(d, &j, nowMs)
		}
	})
	switch {
	case err != nil || refusal == nil:
		return err
	case refusal == engine.ErrNoJob:
		return problem.UnknownJob.With("queue group %q has no %s in topic %q at partition %d, offset %d",
			group, what, at.Topic, at.Partition, at.Offset)
	}
	return problem.LimitReached.With("%v", refusal)
}

// findJob reads a message outside the group's topic, because only that reports whether it is the group's letter.
func (c *Call) findJob(s *engine.QueueState, at JobPlace) (j foundJob, err error) {
	p, err := c.broker.Partition([]byte(at.Topic), at.Partition)
	if err != nil {
		return j, nil
	}
	ref := engine.QueueRef{Stream: p.Stream(), Offset: at.Offset}
	if ref.Stream.Topic == s.Topic {
		return foundJob{ref: ref}, nil
	}
	if p.Rocket() || at.Offset < p.Floor() || at.Offset >= p.Next() {
		return j, nil
	}
	err = c.scanMessages(ref, at.Offset+1, func(_ engine.QueueRef, m *record.Record, _ uint64) bool {
		if _, ok := readLetter(m, s.ID, s.NeedsFlag(ref)); ok {
			j = foundJob{ref, record.Record{HasKey: m.HasKey, Key: bytes.Clone(m.Key)}}
		}
		return false
	})
	return j, err
}
