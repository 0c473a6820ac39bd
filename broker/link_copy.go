package broker

import (
	"context"
	"slices"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// Broker returns the broker of the call.
func (c *Call) Broker() *Broker { return c.broker }

// Home returns the loop that the call has come from.
func (c *Call) Home() *Loop { return c.home }

// ReleaseMemory gives back the call's response memory, before a long wait.
func (c *Call) ReleaseMemory() { c.memory.Release() }

// SealedTopic finds a topic that is on disk. With create, a missing one is created as by a produce.
func (c *Call) SealedTopic(name string, create bool) (t *engine.Topic, err error) {
	rocket := problem.NeedsSealed.With("a link needs sealed topics; create %q as one", name)
	if create && c.Engine.Topic([]byte(name)) == nil {
		err = c.write(Catalogue, func(l *Loop) (command, error) {
			if err := c.CheckTopic([]byte(name)); err != nil || c.Engine.Topic([]byte(name)) != nil {
				return command{}, err
			}
			if c.broker.options.DefaultMode == engine.Rocket {
				return command{}, rocket
			}
			return command{}, l.AutoCreate(&c.Request, []byte(name), 0, nil)
		})
	}
	if err == nil {
		t, err = c.Topic(name)
	}
	if err == nil && t.Mode() == engine.Rocket {
		err = rocket
	}
	return t, err
}

// AwaitMessages waits until a partition of t goes beyond its offset in ends, and reports whether one does. It also
// returns when the topic grows or is deleted, the leader changes, or ctx ends. Meanwhile the call holds no response
// memory.
func (c *Call) AwaitMessages(ctx context.Context, t *engine.Topic, ends []uint64) (more bool) {
	c.memory.Release()
	subscriptions, woken := make([]Subscription, len(ends)), make(chan bool, 1)
	c.home.net.Post(func() {
		for i := range subscriptions {
			p := t.Partition(uint32(i))
			look := func() {
				same := c.home.notifier.partitionsOf(p.Stream()) == t.Partitions()
				if (!same || p.Next() > ends[i]) && len(woken) == 0 {
					woken <- same
				}
			}
			c.home.Subscribe(&subscriptions[i], p.Stream(), look)
			look()
		}
	})
	select {
	case more = <-woken:
	case <-ctx.Done():
	case <-c.ctx.Done():
	case <-c.broker.NextLeaderChange().Done():
	}
	c.home.net.Post(func() {
		for i := range subscriptions {
			c.home.Unsubscribe(&subscriptions[i])
		}
	})
	return more
}

// LastFrameMs returns the time of a committed frame, than which no message of p was stored later.
func (c *Call) LastFrameMs(p *engine.Partition) (ms uint64, err error) {
	err = c.on(c.broker.owner(p.Stream()), func(l *Loop) { ms = l.shard.TimeMs() })
	return ms, err
}

// VisibleBeforeMs is a time before which all that was stored is visible, in every partition.
func (c *Call) VisibleBeforeMs() uint64 { return c.broker.visibleBeforeMs() }

// Copy is messages for one partition, and the move that they stand for.
type Copy struct {
	Move
	Note         Move // of a second writer, which moves along from wherever it is; optional
	Into         *engine.Partition
	Count, Bytes int
	Delayed      bool                     // some of the messages are
	Next         func(int) *record.Record // is called Count times, on a loop
}

// AppendCopies stores copies in t, with one commit for each loop. Their writers must differ. It fails if t has grown,
// so that a new writer cannot end up in two partitions.
func (c *Call) AppendCopies(t *engine.Topic, copies []Copy) error {
	for _, l := range c.broker.loops {
		elsewhere := func(o Copy) bool { return c.broker.owner(o.Into.Stream()) != l }
		own := slices.DeleteFunc(slices.Clone(copies), elsewhere)
		if len(own) == 0 {
			continue
		}
		err := c.write(own[0].Into.Stream(), func(l *Loop) (command, error) { return c.appendCopies(l, t, own) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Call) appendCopies(l *Loop, t *engine.Topic, copies []Copy) (cmd command, err error) {
	first := copies[0].Into
	size := 0
	if l.notifier.partitionsOf(first.Stream()) != t.Partitions() {
		return cmd, problem.PositionMismatch.With("topic %q has just grown, or was deleted", t.Name())
	}
	for _, o := range copies {
		if err = l.checkCopy(o.Into, o.Writer); err != nil {
			return cmd, err
		}
		if err = l.CheckMove(o.Into, o.Move); err == nil && o.Delayed {
			err = c.broker.MayGrow()
		}
		if err == nil && o.Count > 0 {
			err = c.broker.MayAddMessages(o.Into)
		}
		if err != nil {
			return cmd, err
		}
		size += o.Bytes + 2*MoveBytes
	}
	open, err := l.batches.batchFor(aof.NoData, size)
	to := Appender{loop: l, pending: open}
	for _, o := range copies {
		if err == nil && o.Count > 0 {
			_, err = to.AppendAll(o.Into, o.Count, nil, engine.ProduceOptions{}, o.Next)
		}
		if err != nil {
			return cmd, err
		}
		to.Move(o.Into, o.Move)
		if o.Note.To != "" {
			to.Move(o.Into, o.Note)
		}
	}
	return command{batch: to.Batch(), target: first, concern: l.CommandConcern()}, nil
}
