package api

import (
	"bytes"
	"math"
	"slices"
	"strconv"

	"ayder/api/ops"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/internal/jsonscan"
)

// readAtomic sets x.atomic. If it returns reply.later, that happens off the loop and x is rerun.
func (l *loop) readAtomic(x *exchange) (_ reply, err error) {
	last := l.server.options.CommitIsLast
	// The libraries opt out, because they cannot know the setting.
	if bool(last) && x.optsOutOfCompat() {
		last = false
	}
	switch {
	case x.atomic != nil:
	case len(x.body) > inlineLinesBytes:
		return l.prepare(x, func(k detachedRequest) (err error) {
			k.atomic, err = ops.Read(k.body, last)
			return err
		})
	default:
		x.atomic, err = ops.Read(x.body, last)
	}
	return reply{}, err
}

// writeAtomic performs all operations of the body, or none.
func writeAtomic(l *loop, x *exchange) (reply, error) {
	if r, err := l.readAtomic(x); r.later || err != nil {
		return r, err
	}
	a, atomics := x.atomic, l.broker.Atomics()
	if err := l.completeAtomic(x, a); err != nil {
		return reply{}, err
	}
	needsRound, err := atomics.Route(&x.Request, a)
	if err != nil {
		return reply{}, err
	}
	answer, w := &ack{kind: ackAtomic, atomic: a}, broker.Waiter{Concern: l.broker.CommandConcern()}
	if needsRound {
		return l.acks.awaitRound(l.detach(x), a, answer, w), nil
	}
	batch, err := atomics.Write(a)
	if err != nil {
		return reply{}, err
	}
	answer.duplicate = !a.Wrote
	return l.acks.acknowledge(x, batch, answer, w)
}

// completeAtomic adds what is not in the body. The turn is chosen once, or the request could go from loop to loop. A
// retry gets the same, and so waits for the same loops as its first attempt.
func (l *loop) completeAtomic(x *exchange, a *broker.Atomic) (err error) {
	switch {
	case !x.args.has(pIdem):
	case a.Key == nil:
		a.Key = bytes.Clone(x.args.idem)
	case !bytes.Equal(a.Key, x.args.idem):
		return wire.ErrBadParameter.With("the query and the body have different idempotency keys")
	}
	switch {
	case x.hasTurn:
	case a.Key != nil:
		a.Turn = broker.PartitionOfKey(a.Key, math.MaxUint32)
	default:
		a.Turn = l.stickyPartition(x.conn)
	}
	x.hasTurn = true
	a.Session, err = x.session(a.Key)
	return err
}

// observeCommits looks for repeated commits in a request that has succeeded, if it has opted out of --commit-is last.
func (s *Server) observeCommits(a *broker.Atomic) {
	optedOut := func(op broker.Op) bool { return op.Kind == broker.OpCommit && !op.OrEnd }
	if bool(s.options.CommitIsLast) && a.First == 0 && slices.ContainsFunc(a.Ops, optedOut) {
		s.plain.RepeatedCommits.Observe(a.Ops, s.broker.Options().Logger)
	}
}

// appendAtomic renders the answer to an atomic request.
func (a *ack) appendAtomic(b []byte, o broker.Outcome) []byte {
	b = append(b, `,"durable":true`...)
	if first := a.atomic.First; first != 0 {
		return append(jsonscan.AppendUintMember(b, "batch_id", first), `,"duplicate":true`...)
	}
	if !a.atomic.Wrote {
		o.Index = 0
	}
	b = jsonscan.AppendUintMember(b, "batch_id", o.Index)
	if slices.ContainsFunc(a.atomic.Ops, func(op broker.Op) bool { return op.Result.CAS != 0 }) {
		b = a.appendHistory(b, o)
	}
	if a.atomic.Key != nil {
		b = append(b, `,"duplicate":false`...)
	}
	b = append(b, `,"results":[`...)
	for i := range a.atomic.Ops {
		b = append(appendResult(append(b, '{'), &a.atomic.Ops[i]), '}', ',')
	}
	b[len(b)-1] = ']'
	return b
}

func appendResult(b []byte, op *broker.Op) []byte {
	switch r := &op.Result; {
	case op.Kind == broker.OpProduce:
		b = strconv.AppendUint(append(b, `"partition":`...), uint64(r.Partition), 10)
		return jsonscan.AppendUintMember(b, "offset", r.Offset)
	case op.Kind == broker.OpPut:
		return strconv.AppendUint(append(b, `"cas":`...), r.CAS, 10)
	case op.Kind == broker.OpDelete && r.CAS == 0:
		return append(b, `"deleted":false`...)
	case op.Kind == broker.OpDelete:
		return jsonscan.AppendUintMember(append(b, `"deleted":true`...), "cas", r.CAS)
	}
	return b
}
