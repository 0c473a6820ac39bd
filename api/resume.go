package api

import (
	"errors"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/httpparse"
)

// resume begins a stream after the request's Last-Event-ID.
//
// An EventSource never reconnects after a status other than 200. So if its position is not in the log, it is told by an
// event, and continues where it misses nothing that is left.
func (l *loop) resume(x *exchange, p *engine.Partition, pg *page.Page) (reply, error) {
	id := x.req.LastEventID
	at, history, ok := parseCursor(id)
	if last, isOffset := parseUint(id, 1<<63-2); isOffset {
		at, ok = cursor{pg.Stream, last + 1}, true
	}
	if !ok || at.stream.Partition != pg.Stream.Partition {
		return reply{}, wire.ErrBadParameter.With(
			"Last-Event-ID %q is neither an offset nor an id from this partition's stream", id)
	}
	pg.First, pg.Since = at.offset, 0
	reset, err := l.judge(x, p, pg, history)
	if err != nil {
		return reply{}, err
	}
	var refusal error
	toFloor := func(reason string) *problem.Reset {
		return new(l.server.broker.NewReset(pg.Stream, reason, at.offset, p.Floor()))
	}
	switch {
	case reset != nil && reset.Reason == problem.ReasonRecreated && at.stream.Topic < pg.Stream.Topic:
	case reset != nil:
		refusal = diverged(problem.Diverged.WithReset(*reset))
	case at.stream.Topic < pg.Stream.Topic: // the topic was made anew, and the client has seen nothing of it
		pg.First = p.Floor()
	case at.stream.Topic > pg.Stream.Topic && x.Follower: // it may be this node that still has the deleted one
		return reply{}, broker.ErrNotLeader
	case at.stream.Topic > pg.Stream.Topic:
		err := wire.ErrBadParameter.With("Last-Event-ID %q belongs to a topic that was created after this one", id)
		refusal, reset = diverged(err), toFloor(problem.ReasonRestored)
	case at.offset < p.Floor():
		refusal, reset = problem.OffsetGone.WithOffsets(p.Floor(), pg.End), toFloor(problem.ReasonDeleted)
	case at.offset > pg.End && !x.Follower: // Without a history there is no way to tell which messages are new.
		refusal, reset = problem.OffsetOutOfRange.WithOffsets(p.Floor(), pg.End), toFloor(problem.ReasonRestored)
	}
	if refusal != nil && pg.Form != page.Events {
		return reply{}, refusal
	}
	if wait := l.catchUp(x, refusal); wait != nil {
		return reply{}, wait
	}
	var resets []problem.Reset
	if reset != nil {
		pg.First, resets = reset.To, append(resets, *reset)
	}
	pg.Reached = pg.First
	l.server.broker.NoteRead(x.args.group, p)
	return l.follow(x, pg, resets), nil
}

// catchUp returns what x must wait for before a refusal is certain, or nil. The client may have seen a write on another
// node that this one has yet to apply.
func (l *loop) catchUp(x *exchange, refusal error) *broker.Wait {
	_, err := l.broker.ConfirmRefusal(&x.Request, refusal)
	wait, _ := err.(*broker.Wait)
	return wait
}

// outlastElection gives an empty stream to an EventSource that reconnects while there is no leader, so that it retries.
// It returns false if that does not apply to x or err.
func (l *loop) outlastElection(x *exchange, err error) bool {
	passing := errors.Is(err, problem.NoLeader) || errors.Is(err, problem.ClusterUnreachable) ||
		errors.Is(err, problem.RoutesDiffer)
	if !passing || x.req.Method != httpparse.GET || len(x.req.LastEventID) == 0 ||
		wire.Preferred(x.req.Accept) != wire.EventsType {
		return false
	}
	r := reply{status: 200, contentType: wire.EventsType, body: []byte(": no leader\n")}
	l.responder.finish(x.conn, &x.meta, 0, &r)
	return true
}
