package broker

import (
	"context"
	"slices"
	"time"

	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/netpoll"
	"ayder/query"
)

// Evaluate runs a query or join over the messages that are visible now, and returns its result.
func (c *Call) Evaluate(t *eval.Task) (answer []byte, err error) {
	if t.Inputs, err = c.inputs(t.Sources()); err != nil {
		return nil, err
	}
	t.Follower = c.Follower
	ctx, cancel := context.WithTimeout(c.ctx, t.Timeout-time.Duration(netpoll.Now()-t.Began))
	defer cancel()
	err = c.broker.queryWorkers.Do(ctx, c.Scope, func(w *eval.Worker) (err error) {
		if slices.ContainsFunc(t.Inputs, c.broker.lostRocket) {
			return ErrNotLeader
		}
		answer, err = t.Run(c.ctx, &c.broker.env, w)
		return err
	})
	return answer, err
}

// lostRocket reports whether an input's messages were lost with this node's leadership.
func (b *Broker) lostRocket(in eval.Input) bool {
	return in.Topic().Mode() == engine.Rocket && b.options.Cluster != nil && !b.options.Cluster.Leading()
}

// inputs finds what sources are to read.
func (c *Call) inputs(sources []*query.Source) (inputs []eval.Input, err error) {
	for _, s := range sources {
		in, err := find(c, func() (eval.Input, error) { return c.input(s) })
		if err != nil {
			return nil, err
		}
		inputs = append(inputs, in)
	}
	for i := range inputs {
		byGroup := inputs[i].GroupPartitions()
		if err := CheckArrived(inputs[i].Topic()); err != nil && len(byGroup) > 0 {
			return nil, err
		}
		if err := c.Visit(byGroup, inputs[i].SeekGroup); err != nil {
			return nil, err
		}
	}
	return inputs, nil
}

func (c *Call) input(s *query.Source) (none eval.Input, err error) {
	if err := c.As(auth.Read).CheckTopic([]byte(s.Topic)); err != nil { // a pipeline needs no more for it
		return none, err
	}
	if s.Group != "" {
		if !engine.ValidGroup(s.Group) {
			return none, problem.BadGroup
		}
		if err := c.As(auth.Read).CheckGroup([]byte(s.Topic), []byte(s.Group)); err != nil {
			return none, err
		}
	}
	t, err := c.broker.Topic([]byte(s.Topic))
	if err != nil {
		return none, err
	}
	c.broker.UseGroup([]byte(s.Group))
	if t.Mode() == engine.Rocket && c.Follower { // only the leader has its messages
		return none, ErrNotLeader
	}
	return eval.NewInput(s, t)
}
