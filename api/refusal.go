package api

import (
	"errors"

	"ayder/engine"
)

// Refusals that speak of the state: "the next offset is 7", "that topic does not exist". In a cluster they must be true
// at some moment between question and answer, like any read, and what a leader knows may be too new or too old for that:
//
//	too new   offsets were given to batches that are not committed and may never be. The refusal waits for the last of
//	          them, and becomes leadership_lost with it
//	too old   nothing is in flight, but another node may lead by now. The lease says no, or else a barrier is waited for
//	          and the request is judged again
//
// Who asks may come from another node, which has shown what this one's loops have yet to apply. To say that it does not exist would be to say that
// it was lost. So before this node says that a topic, a partition, an offset, a key, a schema or a pipeline is not there, all that could bring it and is in flight
// is applied, and the request judged again.
//
// A refusal of the request itself (400, 413 …) is true whoever leads. So is the success of a write: what it reports was committed. That nothing had to be
// written is as good as a refusal, and may be too old like one.

// vouch gives the answer to x, which was refused with err, now or when it is certain.
func (l *loop) vouch(x *exchange, err error) (reply, error) {
	cluster := l.server.options.Cluster
	if cluster == nil {
		return reply{}, err
	}
	if owner, absent := l.whoseIsAbsent(err); absent && !x.follower && !x.caughtUp {
		if owner != l.index || l.lastBatch() != nil {
			return l.catchUp(x, owner), nil
		}
	}
	var e *Error
	if x.route.where != leaderOnly || !errors.As(err, &e) || !e.tellsState() {
		return reply{}, err
	}
	if last := l.lastBatch(); last != nil {
		return l.park(last.batch, x, waiter{kind: owedRefusal, again: kept{&exchange{refusal: e}}}), nil // without the body, for which nobody has made room
	}
	if waits, lost := l.succeeded(x); waits || lost != nil {
		return reply{later: true}, lost
	}
	return reply{}, err
}

// succeeded tells whether another node may lead by now. Then x waits, and is executed again if that is not so.
func (l *loop) succeeded(x *exchange) (waits bool, err error) {
	cluster := l.server.options.Cluster
	if cluster == nil || x.confirmed || cluster.Leased() {
		return false, nil
	}
	return true, l.awaitBarrier(x)
}

// asItWas is the answer to a write that had nothing to do.
func (l *loop) asItWas(x *exchange, body []byte) (reply, error) {
	if waits, err := l.succeeded(x); waits || err != nil {
		return reply{later: true}, err
	}
	l.body = body
	return reply{status: 200, body: body}, nil
}

// unseen is the refusal of a request for something that is not there, and that the loop owner would bring.
type unseen struct {
	refusal *Error
	owner   int
}

func (u *unseen) Error() string { return u.refusal.Error() }
func (u *unseen) Unwrap() error { return u.refusal }

// whoseIsAbsent tells whether err says that something is not there, and which loop would bring it.
func (l *loop) whoseIsAbsent(err error) (owner int, absent bool) {
	var u *unseen
	var e *Error
	switch {
	case errors.As(err, &u):
		return u.owner, true
	case !errors.As(err, &e):
	case e.Code == errUnknownTopic.Code, e.Code == errPartition.Code, e.Code == errUnknownSchema.Code, e.Code == errNoPipeline.Code:
		return engine.CatalogueShard, true
	case e.Code == errAboveEnd.Code: // which the partition's own loop says, unless it is unseen
		return l.index, true
	}
	return 0, false
}

// catchUp has x executed again when all that the loop owner has in flight is applied.
func (l *loop) catchUp(x *exchange, owner int) reply {
	l.exclude(x.conn)
	k, there := x.keep(), l.server.loops[owner]
	k.caughtUp = true
	wait := func() {
		if last := there.lastBatch(); last != nil {
			there.park(last.batch, k.exchange, waiter{kind: owedExecute, again: k})
		} else {
			there.again(k)
		}
	}
	if there == l {
		wait()
	} else {
		there.net.Post(wait)
	}
	return reply{later: true}
}

// tellsState tells whether the error depends on what is stored.
func (e *Error) tellsState() bool {
	switch e.Code {
	case errUnknownTopic.Code, errPartition.Code, errTopicExists.Code, errShrink.Code, errExpected.Code, errAboveEnd.Code, errBelowFloor.Code, errCAS.Code,
		errPrecondition.Code, errFenced.Code, errUnknownMember.Code, errGroupActive.Code, errUnknownGroup.Code, errNoPipeline.Code, errPipelineExists.Code:
		return true
	}
	return false
}

// lastBatch is the newest batch that is not committed, nil if there is none.
func (l *loop) lastBatch() *commit {
	if l.open != nil && !l.open.batch.Empty() {
		return l.open
	}
	if n := len(l.flight); n > 0 {
		return l.flight[n-1]
	}
	return nil
}
