package api

import (
	"errors"
	"fmt"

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
// event and continues at the floor. After a restore this repeats messages, but there is no way to tell which of them
// are new.
func (l *loop) resume(x *exchange, p *engine.Partition, pg *page.Page) (reply, error) {
	id := x.req.LastEventID
	at, ok := parseCursor(id)
	if last, isOffset := parseUint(id, 1<<63-2); isOffset {
		at, ok = cursor{pg.Stream, last + 1}, true
	}
	if !ok || at.stream.Partition != pg.Stream.Partition {
		return reply{}, wire.ErrBadParameter.With(
			"Last-Event-ID %q is neither an offset nor an id from this partition's stream", id)
	}
	var refusal error
	reason := resetRestored
	pg.First = p.Floor()
	pg.Since = 0
	switch {
	case at.stream.Topic < pg.Stream.Topic: // the topic was made anew, and the client has seen nothing of it
	case at.stream.Topic > pg.Stream.Topic && x.Follower: // it may be this node that still has the deleted one
		return reply{}, broker.ErrNotLeader
	case at.stream.Topic > pg.Stream.Topic:
		err := wire.ErrBadParameter.With("Last-Event-ID %q belongs to a topic that was created after this one", id)
		refusal = &problem.Absent{Err: err, Shard: engine.CatalogueShard}
	case at.offset < p.Floor():
		refusal, reason = problem.OffsetGone.WithOffsets(p.Floor(), pg.End), resetDeleted
	case at.offset > pg.End && !x.Follower:
		refusal = problem.OffsetOutOfRange.WithOffsets(p.Floor(), pg.End)
	default:
		pg.First = at.offset
	}
	if refusal == nil {
		return l.follow(x, pg, ""), nil
	}
	if pg.Form != page.Events {
		return reply{}, refusal
	}
	if wait := l.catchUp(x, refusal); wait != nil {
		return reply{}, wait
	}
	return l.follow(x, pg, reason), nil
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

// Why a stream of events does not go on where its client was.
const (
	resetDeleted   = "deleted"   // the messages are gone
	resetCompacted = "compacted" // the changes of keys are gone
	resetRestored  = "restored"  // the client has seen more than the log holds
)

// appendReset appends the fields of a reset event, without the empty line that ends it.
func appendReset(b []byte, reason string) []byte {
	return fmt.Appendf(b, "event: reset\ndata: {\"reason\":%q}\n", reason)
}
