package broker

import (
	"context"
	"slices"
	"time"

	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/budget"
	"ayder/netpoll"
	"ayder/query"
)

var errKeyQueriesWait = problem.Overloaded.With("too many queries by key are waiting for a worker; try again")

// Evaluate runs a query or join over the messages that are visible now, and returns its result.
func (c *Call) Evaluate(t *eval.Task) (answer []byte, err error) {
	owner := any(c.Scope)
	var turn *budget.Claim
	if c.BodyBytes <= statementBytesShort && t.ReadsByKey(c.broker.Engine()) {
		// The workers' queue is short because a scan may take long. These take microseconds, so any number may wait
		// in front of it, as far as the memory for waiting calls goes.
		turn = c.broker.keyQueries.Claim(c.Scope)
		defer turn.Release()
		if !c.claimWithin(t.Timeout-time.Duration(netpoll.Now()-t.Began), turn, turnBytes, nil) {
			return nil, errKeyQueriesWait
		}
		owner = [2]any{c.broker.keyQueries, c.Scope} // the token's scans may have filled its own places
	}
	if t.Inputs, err = c.findInputs(t.Sources()); err != nil {
		return nil, err
	}
	t.Follower = c.Follower
	t.CheckSchema = func(s *engine.Schema) error { return c.checkSchema(s, c.broker.formOf) }
	ctx, cancel := context.WithTimeout(c.ctx, t.Timeout-time.Duration(netpoll.Now()-t.Began))
	defer cancel()
	err = c.broker.queryWorkers.Do(ctx, owner, func(w *eval.Worker) (err error) {
		w.ReleaseOnWait(turn) // a slow client or tier store must not hold up the others
		if slices.ContainsFunc(t.Inputs, c.broker.lostRocket) {
			return ErrNotLeader
		}
		if err := c.openPatterns(t.Inputs); err != nil {
			return err
		}
		answer, err = t.Run(c.ctx, &c.broker.env, w)
		return err
	})
	return answer, err
}

// QueryBytes is the memory that running queries hold.
func (b *Broker) QueryBytes() int64 { return b.env.QueryMemory.Used() }

// ReleaseReserved gives back what Render holds for the call's answer, because that is streamed instead.
func (c *Call) ReleaseReserved() { c.memory.Release() }

// statementBytesShort is the length up to which parsing a statement is as short as the work on other bodies.
const statementBytesShort = 1 << 10

// ParseSQL runs a job that parses so many bytes of SQL. A long statement takes its turn among the queries, so that
// producers and consumers do not wait for it.
func (c *Call) ParseSQL(bytes int, job func(Reader) error) error {
	if bytes <= statementBytesShort {
		return c.OffloadRead(ShortRead, job)
	}
	return c.broker.parseLong(c.ctx, c.Scope, job)
}

// ParseSQL is Call.ParseSQL in the manner of Loop.OffloadAnyway. A connection must have only one such job at a time.
func (l *Loop) ParseSQL(scope *auth.Scope, bytes int, job func(Reader) error, done func(error)) {
	if bytes <= statementBytesShort {
		l.OffloadAnyway(ShortRead, job, done)
		return
	}
	go func() {
		err := l.broker.parseLong(l.broker.lifetime, scope, job)
		l.net.Post(func() { done(err) })
	}()
}

func (b *Broker) parseLong(ctx context.Context, scope *auth.Scope, job func(Reader) error) error {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	return b.queryWorkers.Do(ctx, scope, func(w *eval.Worker) error { return job(w.Reader()) })
}

// lostRocket reports whether an input's messages were lost with this node's leadership.
func (b *Broker) lostRocket(in eval.Input) bool {
	return slices.ContainsFunc(in.Topics(), isRocket) && b.options.Cluster != nil && !b.options.Cluster.Leading()
}

func isRocket(t *engine.Topic) bool { return t.Mode() == engine.Rocket }

// inputs finds where the sources of a pipeline begin.
func (c *Call) inputs(sources []*query.Source) ([]eval.Input, error) {
	inputs, err := c.findInputs(sources)
	if err != nil {
		return nil, err
	}
	err = c.openPatterns(inputs)
	for i := 0; i < len(inputs) && err == nil; i++ {
		if sources[i].FromTsMs != nil {
			err = c.Offload(func(r Reader) error { return inputs[i].SeekTimes(c.broker.Engine(), r, c.proceed) })
		}
	}
	return inputs, err
}

func (c *Call) proceed() error {
	if c.ctx.Err() != nil {
		return errCancelled
	}
	return nil
}

// findInputs finds the topics that sources are to read, and checks the token's rights to them.
func (c *Call) findInputs(sources []*query.Source) (inputs []eval.Input, err error) {
	for _, s := range sources {
		in, err := find(c, func() (eval.Input, error) { return c.input(s) })
		if err != nil {
			return nil, err
		}
		inputs = append(inputs, in)
	}
	for i := range inputs {
		if err := c.seekGroup(&inputs[i]); err != nil {
			return nil, err
		}
	}
	return inputs, nil
}

// openPatterns does for the partitions of patterns what findInputs has done for those of topics.
func (c *Call) openPatterns(inputs []eval.Input) error {
	for i := range inputs {
		if in := &inputs[i]; in.Topic() == nil {
			if err := in.Open(); err != nil {
				return err
			}
			if err := c.seekGroup(in); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *Call) seekGroup(in *eval.Input) error {
	byGroup := in.GroupPartitions()
	for _, p := range byGroup {
		if err := CheckArrived(c.broker.Engine().TopicByID(p.Stream().Topic)); err != nil {
			return err
		}
	}
	return c.Visit(byGroup, in.SeekGroup)
}

// patternInput matches what a consumer of the pattern would get: with a group, what a member of it would.
func (c *Call) patternInput(s *query.Source) (none eval.Input, err error) {
	reader := c.As(auth.Read)
	if s.Group != "" {
		if !engine.ValidGroup(s.Group) {
			return none, problem.BadGroup
		}
		if err := reader.SetGroup([]byte(s.Group)); err != nil {
			return none, err
		}
	}
	pattern, err := reader.Pattern(s.Pattern)
	if err != nil {
		return none, err
	}
	c.broker.UseGroup([]byte(s.Group))
	in, err := eval.NewPatternInput(s, pattern, c.broker.Engine())
	// A follower cannot tell a topic that was deleted from one that it has yet to hear of. Without its offsets the
	// page after this one would repeat it.
	if c.Follower && (slices.ContainsFunc(in.Topics(), isRocket) || in.NamesAbsent(c.broker.Engine())) {
		return none, ErrNotLeader
	}
	return in, err
}

func (c *Call) input(s *query.Source) (none eval.Input, err error) {
	if s.Pattern != "" {
		return c.patternInput(s)
	}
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
