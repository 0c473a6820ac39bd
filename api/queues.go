package api

import (
	"bytes"
	"cmp"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

var nothingTaken = []byte(`{"ok":true,"messages":[],"count":0}`)

// take leases messages of a queue group. The answer is rendered at once, and sent when the leases are committed.
func take(l *loop, x *exchange) (reply, error) {
	a := &x.args
	if len(x.body) > 0 { // options in a body must not be ignored
		if err := wire.DecodeCommand(x.body, &struct{}{}); err != nil {
			return reply{}, err
		}
	}
	q, err := l.broker.OpenQueue(&x.Request, a.topic, a.group, true)
	if err != nil {
		return reply{}, err
	}
	if c := x.conn; c.closed.Load() || c.loop == l && c.gone() { // it would use up an attempt
		return reply{status: 204}, nil
	}
	if a.has(pAck) && !x.waited.acked {
		return l.ackAndTake(x, q)
	}
	got, err := l.lease(x, q)
	switch {
	case err != nil:
		return reply{}, err
	case got.Count > 0:
		return l.handOut(x, q, got.Batch, x.waited.acked), nil
	case got.Large:
		return reply{}, errUnread
	case l.mayWait(x):
		lp := l.newLongPoll(x, cursor{})
		q.Await(&lp.taker, func() { lp.wake(false) })
		return reply{later: true}, nil
	}
	return reply{status: 200, body: l.body}, nil
}

// lease takes what x asks for, and renders the answer into l.body.
func (l *loop) lease(x *exchange, q *broker.Queue) (broker.Taken, error) {
	a := &x.args
	want := broker.Take{Limit: 1, Bytes: a.maxBytes, LeaseMs: a.leaseMs}
	if !l.mayAnswer(x.conn) { // dropping the answer later would cost its jobs an attempt
		want.Most = unreadPageBytes - 1
	}
	if a.has(pLimit) {
		want.Limit = a.limit
	}
	b := append(l.body[:0], `{"ok":true,"messages":[`...)
	got, err := q.Take(want, func(d *broker.Delivery) int {
		if b[len(b)-1] != '[' {
			b = append(b, ',')
		}
		b = page.AppendDelivery(b, d, a.b64)
		return len(b)
	})
	b = jsonscan.AppendUintMember(append(b, ']'), "count", uint64(got.Count))
	if got.Count > 0 {
		b = jsonscan.AppendUintMember(b, "lease_until_ms", got.UntilMs)
	}
	if got.Limit != "" {
		b = jsonscan.AppendString(append(b, `,"limited":`...), []byte(got.Limit))
	}
	l.body = append(b, '}')
	return got, err
}

// handOut sends what lease has rendered once b is committed. partial: x has written to an earlier batch, too.
func (l *loop) handOut(x *exchange, q *broker.Queue, b *record.Batch, partial bool) reply {
	w := q.Waiter()
	w.Partial = partial
	w.Concern = broker.ConcernMajority // a 504 for a voter that is down would cost each job an attempt
	l.making += len(l.body)
	return l.acknowledge(x, b, &ack{kind: ackQueue, body: bytes.Clone(l.body)}, w)
}

// ackAndTake acknowledges the last job and takes the next with one commit. If there is none at hand, the request goes
// on as a plain take once the acknowledgement is committed.
func (l *loop) ackAndTake(x *exchange, q *broker.Queue) (reply, error) {
	batch, stale, err := q.Settle(&x.Request, []engine.Receipt{x.args.receipt}, engine.Verdict{Kind: engine.Ack})
	if err != nil || len(stale) > 0 {
		return l.settled(x, q, batch, 0, stale, err)
	}
	if got, _ := l.lease(x, q); got.Count > 0 { // the plain take meets an error again
		return l.handOut(x, q, got.Batch, got.Batch != batch), nil
	}
	x.waited.acked = true
	return reply{}, q.AfterCommit(batch)
}

// settle is the handler that passes a worker's verdict on.
func settle(kind engine.VerdictKind) handler {
	return func(l *loop, x *exchange) (reply, error) {
		a := &x.args
		var one [1]engine.Receipt
		receipts, err := x.receipts(one[:0])
		if err != nil {
			return reply{}, err
		}
		q, err := l.broker.OpenQueue(&x.Request, a.topic, a.group, false)
		if err != nil {
			return reply{}, err
		}
		v := engine.Verdict{Kind: kind, Ms: a.delayMs + a.leaseMs, HasMs: a.has(pDelay | pLease)}
		v.Reason = string(a.reason)
		batch, stale, err := q.Settle(&x.Request, receipts, v)
		return l.settled(x, q, batch, len(receipts)-len(stale), stale, err)
	}
}

// settled answers with the result of Queue.Settle. Without a batch every receipt was stale.
func (l *loop) settled(
	x *exchange, q *broker.Queue, batch *record.Batch, count int, stale []engine.Receipt, err error,
) (reply, error) {
	answer := ack{kind: ackQueue, count: uint32(count)}
	if len(stale) > 0 {
		answer.refusal = staleReceipts(stale, answer.count)
	}
	if batch == nil {
		return reply{}, cmp.Or(err, answer.refusal)
	}
	return l.acknowledge(x, batch, &answer, q.Waiter()), nil
}

// receipts appends those of the request: one in the query, or a list in the body. One that occurs twice counts once.
func (x *exchange) receipts(dst []engine.Receipt) ([]engine.Receipt, error) {
	if x.args.has(pReceipt) {
		if len(x.body) > 0 {
			return nil, wire.ErrBadReceipt.With("give either the parameter receipt or a body, not both")
		}
		return append(dst, x.args.receipt), nil
	}
	if len(x.body) == 0 {
		return nil, wire.ErrBadReceipt.With(`give the parameter receipt, or a body {"receipts":[…]}`)
	}
	var q struct {
		Receipts []string `json:"receipts"`
	}
	if err := wire.DecodeCommand(x.body, &q); err != nil {
		return nil, err
	}
	if n := len(q.Receipts); n == 0 || n > consumeLimitMax {
		return nil, problem.BadJSON.With("receipts must be a list of 1 to %d", consumeLimitMax)
	}
	seen := make(map[engine.Receipt]bool, len(q.Receipts))
	for _, text := range q.Receipts {
		r, ok := engine.ParseReceipt([]byte(text))
		if !ok {
			return nil, wire.ErrBadReceipt.With("%.100q is not a receipt; nothing was done", text)
		}
		if !seen[r] {
			dst, seen[r] = append(dst, r), true
		}
	}
	return dst, nil
}

func staleReceipts(stale []engine.Receipt, others uint32) error {
	b := append(jsonscan.AppendUintMember(nil, "count", uint64(others)), `,"stale":[`...)
	for _, r := range stale {
		b = append(r.AppendTo(append(b, '"')), '"', ',')
	}
	b[len(b)-1] = ']'
	e := *wire.ErrStaleReceipt
	e.Fields = string(b)
	return &e
}

// queueReply is the answer to a take or a verdict.
func (a *ack) queueReply() reply {
	if a.body != nil {
		return reply{status: 200, body: a.body}
	}
	b := append(a.loop.body[:0], `{"ok":true`...)
	a.loop.body = append(jsonscan.AppendUintMember(b, "count", uint64(a.count)), '}')
	return reply{status: 200, body: a.loop.body}
}
