package api

import (
	"bytes"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/engine"
)

// With after=KEY a produce is stored only after its predecessor, the call of that key (docs/decisions/0043).
//
// The predecessor need not be committed. If it is in flight on a loop, whatever that loop writes next is lost with it.
// So a produce may follow on the same loop, or in a round in which that loop takes part.

var (
	errAfterNeedsSession = wire.ErrBadParameter.With("after needs the header Ayder-Session and an idempotency_key")
	errAfterKey          = wire.ErrBadParameter.With(
		"after must be the idempotency key of a call in another session: SESSION.NUMBER")
)

// checkAfter refuses a malformed use of after. A call of the same session would make the server forget its predecessor,
// whose retry may yet come.
func (x *exchange) checkAfter() error {
	switch a := &x.args; {
	case !a.has(pAfter):
	case !a.session.Named || !a.has(pIdem):
		return errAfterNeedsSession
	case !engine.IsCall(a.idem):
		return errSessionKey
	case len(a.after) > wire.IdemBytesMax || !engine.IsCall(a.after):
		return errAfterKey
	case bytes.HasPrefix(a.idem, a.after[:bytes.IndexByte(a.after, '.')+1]):
		return errAfterKey
	}
	return nil
}

// findPredecessor reports whether x has anything to follow in t. Unless that is committed, it returns a partition in
// which it is in flight, of the given shard if possible. An earlier attempt of x will do, because that has followed.
func (x *exchange) findPredecessor(t *engine.Topic, shard int) (inFlight *engine.Partition, found bool) {
	if !x.args.has(pAfter) {
		return nil, true
	}
	if inFlight, found = t.LocateCall(x.args.after, shard); found {
		return inFlight, true
	}
	return t.LocateCall(x.args.idem, shard)
}

// followsOtherShard reports whether the predecessor of x is in flight, but not in that shard.
func (x *exchange) followsOtherShard(t *engine.Topic, shard int) bool {
	inFlight, _ := x.findPredecessor(t, shard)
	return inFlight != nil && inFlight.Shard() != shard
}

// awaitPredecessor is findPredecessor that holds x if there is none yet. After an error x must not be used.
func (l *loop) awaitPredecessor(x *exchange, t *engine.Topic) (inFlight *engine.Partition, _ error) {
	inFlight, found := x.findPredecessor(t, l.index)
	if !found {
		return nil, l.holdSuccessor(x, t)
	}
	return inFlight, nil
}

// checkOrder returns nil if this loop may append x now. After an error x must not be used.
func (l *loop) checkOrder(x *exchange) error {
	if !x.args.has(pAfter) {
		return nil
	}
	t := l.engine.Topic(x.args.topic)
	if t == nil {
		return problem.UnknownTopic
	}
	inFlight, err := l.awaitPredecessor(x, t)
	if inFlight != nil && inFlight.Shard() != l.index {
		return l.server.broker.WaitForShard(inFlight.Shard())
	}
	return err
}

// checkOrderInRound runs on the loop where the predecessor was in flight when x joined the round. A change of leader
// may have lost it since.
func (x *exchange) checkOrderInRound(t *engine.Topic, l *loop) error {
	if inFlight, found := x.findPredecessor(t, l.index); !found || (inFlight != nil && inFlight.Shard() != l.index) {
		l.counters.OutOfOrder.Add(1)
		return problem.OutOfOrder
	}
	return nil
}
