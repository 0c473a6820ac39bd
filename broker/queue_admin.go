package broker

import (
	"cmp"
	"slices"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
)

// onQueue runs s on the loop of a topic's queue groups, when nothing about that group is pending. q is nil if the group
// does not exist.
func (c *Call) onQueue(topic, group string, s func(l *Loop, t *engine.Topic, q *engine.Queue) (command, error)) error {
	for {
		t, err := c.Topic(topic)
		if err != nil {
			return err
		}
		err = c.write(t.Partition(0).Stream(), func(l *Loop) (command, error) {
			t, q, err := l.queues.find(&c.Request, []byte(topic), []byte(group))
			if err != nil {
				return command{}, err
			}
			cmd, err := s(l, t, q)
			cmd.target, cmd.concern = t.Partition(0), l.CommandConcern()
			return cmd, err
		})
		if _, madeAnew := err.(WrongLoop); !madeAnew {
			return err
		}
	}
}

// changeQueue calls decide, which may make the given number of changes to q. It then waits until those changes, and all
// that decide could see, are committed.
func (c *Call) changeQueue(q *engine.Queue, changes int, decide func(*engine.Dispatcher)) error {
	return c.write(q.Host().Stream(), func(l *Loop) (command, error) {
		switch {
		case !q.Exists():
			return command{}, problem.UnknownQueue
		case q.Pending() != nil:
			return command{}, &Wait{batch: q.Pending()}
		}
		size := engine.QueueChangesBytes(changes, 0)
		_, err := l.queues.of(q).change(size, func(d *engine.Dispatcher, _ uint64) { decide(d) })
		return command{batch: l.LastBatch()}, err
	})
}

// ConfigureQueue applies edit to a queue group's settings, or to the defaults if the group is new. With latest, a new
// group skips the messages that the topic already has.
func (c *Call) ConfigureQueue(
	topic, group string, latest bool, edit func(*engine.QueueSettings),
) (s engine.QueueSettings, created bool, err error) {
	configure := func(l *Loop, t *engine.Topic, q *engine.Queue) (command, error) {
		if created = q == nil; created {
			s = c.queueDefaults(l.engine, topic, group)
		} else {
			s = q.Settings()
		}
		hadDead := s.DeadTopic
		edit(&s)
		if err := s.Check(topic); err != nil {
			return command{}, problem.BadJSON.With("%v", err)
		}
		var refusal error // none for a default, which will be the topic's own
		if s.DeadTopic != hadDead {
			refusal = cmp.Or(c.CheckTopic([]byte(s.DeadTopic)), c.checkDeadTopic(topic, s.DeadTopic))
		} else if !created {
			refusal = c.CheckTopic([]byte(s.DeadTopic))
		}
		if refusal != nil {
			return command{}, refusal
		}
		if dead := l.engine.Topic([]byte(s.DeadTopic)); dead != nil && dead.Mode() == engine.Rocket {
			return command{}, errRocketLetters(s.DeadTopic)
		}
		if !created && s == q.Settings() {
			return command{}, nil
		}
		b, err := l.queues.configure(t, group, s, latest)
		return command{batch: b}, err
	}
	leaves := func(name, dead string) bool {
		edited := engine.QueueSettings{DeadTopic: dead}
		edit(&edited)
		return name == group && edited.DeadTopic != dead
	}
	err = c.withOwnerRecorded(topic, leaves, func() error { return c.onQueue(topic, group, configure) })
	return s, created, err
}

// DeleteQueue forgets a queue group. Its topic and its dead letters stay.
func (c *Call) DeleteQueue(topic, group string) error {
	remove := func(l *Loop, _ *engine.Topic, q *engine.Queue) (command, error) {
		if q == nil {
			return command{}, unknownQueue([]byte(topic), []byte(group))
		}
		open, err := l.batches.batchFor(aof.NoCommits, commandBytes)
		if err != nil {
			return command{}, err
		}
		q.Delete(open.batch)
		return command{batch: open.batch, applied: func() { l.queues.of(q).markDirtyAndWake() }}, nil
	}
	leaves := func(name, _ string) bool { return name == group }
	return c.withOwnerRecorded(topic, leaves, func() error {
		return c.destroy("deleted a queue group", func() (bool, error) {
			return true, c.onQueue(topic, group, remove)
		}, "topic", topic, "group", group)
	})
}

// QueueStatus describes a queue group as this node sees it.
type QueueStatus struct {
	Topic, Group string
	Settings     engine.QueueSettings
	Totals       engine.QueueTotals
	engine.QueueCounts
	Limit         string  // see engine.Queue.Limit
	OldestMs      *uint64 // how long the oldest waiting message has waited; nil if that could not be read
	DeadLetterErr error   // why dead letters cannot be written; only the leader knows

	queue   *engine.Queue
	state   *engine.QueueState
	backlog *backlogCache

	holdsDeferred bool // see engine.Queue.HoldsDeferredBack
}

// Name is "topic/group", by which queue groups are sorted.
func (s *QueueStatus) Name() string { return queueName(s.Topic, s.Group) }

func queueName(topic, group string) string { return topic + "/" + group }

// capture runs on the group's loop.
func (s *QueueStatus) capture(l *Loop) {
	if !s.queue.Exists() {
		return
	}
	s.state, s.backlog = s.queue.Snapshot(), backlogCacheOf(s.queue)
	s.Limit, s.holdsDeferred = s.queue.Limit(), s.queue.HoldsDeferredBack()
	s.DeadLetterErr = l.deadLetterErr(s.queue)
}

func (l *Loop) deadLetterErr(group *engine.Queue) error {
	if q := l.queues.active[group]; q != nil {
		return q.move.err
	}
	return nil
}

// Queue describes one queue group.
func (c *Call) Queue(topic, group string) (*QueueStatus, error) {
	t, err := c.Topic(topic)
	if err != nil {
		return nil, err
	}
	host, s := t.Partition(0), &QueueStatus{Topic: topic, Group: group}
	err = c.write(host.Stream(), func(l *Loop) (command, error) {
		if s.queue = host.Queue([]byte(group)); s.queue != nil {
			s.capture(l)
		}
		if s.state == nil {
			return command{}, &problem.Absent{Err: unknownQueue([]byte(topic), []byte(group)), Shard: l.index}
		}
		return command{}, nil
	})
	if err != nil {
		return nil, err
	}
	return s, c.fillQueueStats(s)
}

// Queues describes up to limit queue groups whose Name sorts after the given one, among the topics that the token
// can access. more is how many the limit left out.
func (c *Call) Queues(after string, limit int) (all []*QueueStatus, more int, err error) {
	named, err := c.namedQueues(after)
	if err != nil {
		return nil, 0, err
	}
	named, more = named[:min(len(named), limit)], max(len(named)-limit, 0)
	shares := make([][]*QueueStatus, len(c.broker.owners))
	for _, q := range named {
		s, n := &QueueStatus{Topic: q.topic, Group: q.group, queue: q.queue}, q.queue.Host().Shard()
		all, shares[n] = append(all, s), append(shares[n], s)
	}
	for n, share := range shares {
		l := c.broker.loops[n]
		if err := visitQueues(c, l, share, func(s *QueueStatus) { s.capture(l) }); err != nil {
			return nil, 0, err
		}
	}
	all = slices.DeleteFunc(all, func(s *QueueStatus) bool { return s.state == nil })
	return all, more, c.fillQueueStats(all...)
}

type namedQueue struct {
	topic, group, name string
	queue              *engine.Queue
}

// namedQueues returns the groups that the token can access and whose Name sorts after the given one, in that order.
func (c *Call) namedQueues(after string) (all []namedQueue, err error) {
	err = c.eachQueue(func(_ *Loop, t *engine.Topic, q *engine.Queue) {
		all = append(all, namedQueue{topic: t.Name(), group: q.Name(), queue: q})
	})
	if err != nil {
		return nil, err
	}
	for i := range all {
		all[i].name = queueName(all[i].topic, all[i].group)
	}
	all = slices.DeleteFunc(all, func(q namedQueue) bool {
		return !c.CanAccessGroup(q.topic, q.group) || q.name <= after
	})
	var pace Pacer
	slices.SortFunc(all, func(a, b namedQueue) int {
		pace.Step()
		return cmp.Compare(a.name, b.name)
	})
	return all, nil
}

// eachQueue calls visit for every queue group, on its loop. The calls never overlap.
func (c *Call) eachQueue(visit func(*Loop, *engine.Topic, *engine.Queue)) error {
	for _, l := range c.broker.owners {
		var listed []*engine.Queue
		if err := c.on(l, func(*Loop) { listed = l.shard.Queues().List() }); err != nil {
			return err
		}
		err := visitQueues(c, l, listed, func(q *engine.Queue) {
			if t := l.engine.TopicByID(q.Host().Stream().Topic); t != nil && q.Exists() {
				visit(l, t, q)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// visitQueues calls visit on l for each of its groups, a few in each turn.
func visitQueues[T any](c *Call, l *Loop, groups []T, visit func(T)) error {
	for some := range slices.Chunk(groups, queuesVisitedPerTurn) {
		err := c.on(l, func(*Loop) {
			l.shard.Work.Add(len(some))
			for _, q := range some {
				visit(q)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
