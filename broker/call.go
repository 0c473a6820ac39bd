package broker

import (
	"cmp"
	"context"
	"errors"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/invariant"
	"ayder/internal/record"
	"ayder/netpoll"
)

// Call is one request that is served by ordinary code on a goroutine. Its methods block; only one may run at a time.
//
// A write returns once it is committed. Lost leadership, full queues and uncertain refusals are handled here, the same
// way for every method.
type Call struct {
	Request
	CommitNs int64 // how long it has waited for commits
	LingerNs int64 // and before that, for another write to share

	BodyBytes int    // of the request, which it keeps while it waits
	Waits     func() // is called when it begins to wait for response memory; may be nil

	broker *Broker
	home   *Loop
	ctx    context.Context
	memory *budget.Claim // for its answer, or nil
	turn   *budget.Claim // in its lane, or nil; given up while a step waits for the log or for other nodes
	first  firstWrite    // since destroy began

	lingerUntil int64 // for its writes: see Waiter.LingerUntil; 0: they do not linger
}

// NewCall takes over a request that has passed CheckCanServe. cancel must be called when the call is over, or earlier
// if its client has left. That aborts reads and queries, but not a write that has started.
func (l *Loop) NewCall(r Request) (c *Call, cancel func()) {
	ctx, cancel := context.WithCancel(l.broker.lifetime)
	r.Engine = l.broker.Engine()
	return &Call{Request: r, broker: l.broker, home: l, ctx: ctx}, cancel
}

var (
	errStopped   = problem.Overloaded.With("the server is stopping")
	errCancelled = problem.Overloaded.With("the request was cancelled")
)

// Cancelled is closed when the call is cancelled, or the loops have stopped.
func (c *Call) Cancelled() <-chan struct{} { return c.ctx.Done() }

// OnEachLoop runs f on one loop after the other.
func (c *Call) OnEachLoop(f func(*Loop)) error {
	for _, l := range c.broker.loops {
		if err := c.on(l, f); err != nil {
			return err
		}
	}
	return nil
}

// on runs f on l and waits for it.
func (c *Call) on(l *Loop, f func(*Loop)) error {
	if c.ctx.Err() != nil {
		return errCancelled
	}
	return c.post(l, func(done func(error)) {
		f(l)
		done(nil)
	})
}

// post runs f on l, and waits until done is called. A call has one post at a time and front ends limit their calls, so
// even a loop that refuses forwarded requests accepts it.
func (c *Call) post(l *Loop, f func(done func(error))) error {
	result := make(chan error, 1)
	l.net.Post(func() { f(func(err error) { result <- err }) })
	select {
	case err := <-result:
		return err
	case <-c.broker.lifetime.Done():
		return errStopped
	}
}

// Confirm checks that this node may answer the call from its in-memory state.
func (c *Call) Confirm() error {
	return c.run(c.home, func(*Loop) (command, error) { return command{}, nil })
}

// Offload runs job on one of the few goroutines that may wait for the disk or take much memory.
func (c *Call) Offload(job func(Reader) error) error { return c.OffloadRead(LongRead, job) }

// command is what a step has put into a batch, or found in flight.
type command struct {
	batch      *record.Batch     // nil: there is nothing to wait for
	target     *engine.Partition // see Waiter
	concern    Concern
	shared     bool   // another request put it there
	repeatable bool   // doing it twice does no harm, so the step runs again if leadership is lost
	applied    func() // runs on the loop after the commit, to read the answer off the state; may be nil
}

// step makes a decision on a loop, and may run several times. It returns the same errors as any operation of a Loop.
type step func(*Loop) (command, error)

// errRerun asks run to repeat a step whose command was lost.
var errRerun = errors.New("run the step again")

// write runs s on the loop that owns a stream, and waits until its command is committed.
func (c *Call) write(stream record.Stream, s step) error {
	return c.run(c.broker.owner(stream), func(l *Loop) (command, error) {
		if err := l.Route(&c.Request, stream); err != nil {
			return command{}, err
		}
		return s(l)
	})
}

// find calls lookup, which reads only state that any goroutine may read. If lookup fails, it is repeated until the
// refusal is certain. A write may be answered from what it finds, so there a success has to be certain too.
func find[T any](c *Call, lookup func() (T, error)) (found T, err error) {
	if found, err = lookup(); err == nil && (c.Access != LeaderOnly || c.Confirmed) {
		return found, nil
	}
	err = c.run(c.home, func(*Loop) (_ command, err error) {
		found, err = lookup()
		return command{}, err
	})
	return found, err
}

func (c *Call) run(l *Loop, s step) error {
	defer c.resumeTurn()
	for {
		if err := c.post(l, func(done func(error)) { l.Run(&stepTask{c, s, done}) }); err != errRerun {
			return err
		}
	}
}

// stepTask is a step as a Task. It calls done once, now or later.
type stepTask struct {
	call *Call
	step step
	done func(error)
}

func (t *stepTask) Begin(*Loop) (*Request, error) { return &t.call.Request, nil }

func (t *stepTask) Keep(*Loop) ParkedTask {
	t.call.turn.Release()
	return ParkedTask{Task: t}
}

func (t *stepTask) Try(l *Loop) error {
	cmd, err := t.step(l)
	if err == nil {
		err = l.ConfirmLeadership(&t.call.Request, cmd.batch)
	}
	if invariant.Enabled && err == nil && cmd.batch == nil {
		cmd, err = t.step(l) // Real reruns are too rare for tests to find a step that is not safe to repeat.
	}
	if err == nil {
		t.conclude(l, cmd, nil)
	}
	return err
}

func (t *stepTask) Refuse(l *Loop, err error, after *record.Batch) {
	t.conclude(l, command{batch: after}, err)
}

// Abandon gives up a stalled step if the client has left, unless an earlier step may have written.
func (t *stepTask) Abandon(_ *Loop, stalled bool) bool {
	gone := stalled && t.call.ctx.Err() != nil && t.call.CommitNs == 0
	if gone {
		t.done(errCancelled)
	}
	return gone
}

// conclude ends the step with err once cmd is committed.
func (t *stepTask) conclude(l *Loop, cmd command, err error) {
	if cmd.batch == nil {
		t.done(cmd.finish(err))
		return
	}
	t.call.turn.Release()
	parked := netpoll.Now()
	first := err == nil && t.call.first.timeMs == 0
	if first {
		t.call.first.timeMs = cmd.batch.Tag.(*pendingBatch).timeMs()
	}
	var lingerUntil *int64
	if err == nil && t.call.lingerUntil != 0 {
		lingerUntil = new(t.call.lingerUntil)
	}
	told := func(o Outcome, failed error) {
		if first {
			t.call.first.index = o.Index
		}
		waited, lingered := netpoll.Now()-parked, int64(0)
		if lingerUntil != nil {
			lingered = min(max(*lingerUntil-parked, 0), waited)
		}
		t.call.LingerNs += lingered
		t.call.CommitNs += waited - lingered
		t.done(cmd.finish(cmp.Or(failed, err)))
	}
	l.Park(cmd.batch, Waiter{
		To: outcomeFunc(told), Target: cmd.target, Deadline: l.commitDeadline(), Concern: cmd.concern,
		Partial: cmd.shared || cmd.repeatable, LingerUntil: lingerUntil,
	})
}

func (cmd *command) finish(err error) error {
	switch {
	case err == nil && cmd.applied != nil:
		cmd.applied()
	case err == problem.LeadershipLost && cmd.repeatable:
		return errRerun
	}
	return err
}
