package api

import (
	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/engine"
)

// checkWriter refuses a produce with a writer if a retry of it could store its lines twice.
func (x *exchange) checkWriter() error {
	switch a := &x.args; {
	case a.move == nil:
	case !a.has(pWriter) || !a.has(pTo):
		return wire.ErrBadParameter.With("give writer and to together, and from unless the writer is new")
	case a.has(pRoute):
		return wire.ErrBadParameter.With("a position belongs to one partition, so writer cannot go with route=key")
	case !a.has(pPartition):
		return wire.ErrBadParameter.With("a position belongs to one partition, so writer needs partition")
	case a.has(pIdem):
		return wire.ErrBadParameter.With("give writer or idempotency_key, not both")
	case a.move.From == a.move.To && len(x.body) > 0:
		return wire.ErrBadParameter.With("to must differ from from, or a retry would append the lines again")
	}
	return nil
}

// moveOnly serves a produce that has a writer and an empty body.
func (l *loop) moveOnly(x *exchange) (reply, error) {
	p, to, err := l.appenderFor(x, 0, 0)
	if err != nil {
		return reply{}, err
	}
	if x.args.has(pExpected) && x.args.expected != p.Assigned() {
		return reply{}, problem.UnexpectedOffset.WithOffsets(p.Floor(), p.Assigned())
	}
	return l.appended(x, p, to, engine.Append{Offset: p.Assigned()}, &ack{kind: ackNDJSON})
}
