package api

import (
	"bytes"
	"errors"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

const takenStart = `{"ok":true,"messages":[`

var (
	nothingTaken = []byte(`{"ok":true,"messages":[],"count":0}`)
	noTopicYet   = []byte(`{"ok":true,"messages":[],"count":0,"warning":"the topic does not exist yet"}`)

	// historyRoom ends each receipt of a take until the commit, which gives the leases their index. JSON has no zeros.
	historyRoom = make([]byte, broker.HistoryBytesMax)
)

// worker is a request to a queue group, for one run on the group's loop.
type worker struct {
	loop  *loop
	x     *exchange
	queue *broker.Queue
	large *broker.Delivery // what it has leased, if that is rendered off the loop
}

// openQueue finds the group of x. With create, a missing one is created.
func openQueue(l *loop, x *exchange, create bool) (worker, error) {
	q, err := l.broker.OpenQueue(&x.Request, x.args.topic, x.args.group, create)
	return worker{loop: l, x: x, queue: q}, err
}

// take leases messages of a queue group. The response is rendered at once, and sent when the leases are committed.
func take(l *loop, x *exchange) (reply, error) {
	if len(x.body) > 0 { // options in a body must not be ignored
		if err := wire.DecodeCommand(x.body, &struct{}{}); err != nil {
			return reply{}, err
		}
	}
	w, err := openQueue(l, x, true)
	if err != nil {
		return awaitTopic(l, x, err)
	}
	x.wait.take.createdGroup = x.wait.take.createdGroup || x.MadeQueue
	if c := x.conn; c.closed.Load() || (c.loop == l && c.gone()) { // it would use up an attempt
		return reply{status: 204}, nil
	}
	if err := x.wait.checkAck(); err != nil {
		return reply{}, err
	}
	if x.mustAck() {
		return w.ackAndTake()
	}
	got, err := w.lease()
	switch {
	case err != nil:
		return reply{}, err
	case got.Count > 0:
		return w.handOut(got.Batch, x.args.has(pAck))
	case x.conn.memory.need > 0:
		return reply{}, errNoMemory
	case l.longPolls.mayWait(x):
		return w.awaitJob(), nil
	case x.wait.ack != nil: // which is in the last batch, or in one before it
		return reply{}, w.queue.AfterCommit(l.broker.LastBatch())
	case got.Unreadable != nil && !x.wait.take.acked: // or the worker would think that its acknowledgement has failed
		return reply{}, got.Unreadable
	}
	return reply{status: 200, body: l.body}, nil
}

// mustAck reports that a take has yet to write its acknowledgement.
func (x *exchange) mustAck() bool { return x.args.has(pAck) && !x.wait.take.acked && x.wait.ack == nil }

func (w worker) awaitJob() reply {
	lp := w.loop.longPolls.add(w.x, cursor{}, true)
	w.queue.Await(&lp.taker, func() { lp.wake(false) })
	return reply{later: true}
}

// awaitTopic lets a take that has asked to wait do so for a missing topic too, as workers may start before the first
// job is produced. It returns any other error.
func awaitTopic(l *loop, x *exchange, err error) (reply, error) {
	if x.args.waitMs == 0 || (x.args.has(pAck) && !x.wait.take.acked) || !errors.Is(err, problem.UnknownTopic) {
		return reply{}, err
	}
	if !l.longPolls.mayWait(x) {
		return reply{status: 200, body: noTopicYet}, nil
	}
	lp, topic := l.longPolls.add(x, cursor{}, true), bytes.Clone(x.args.topic)
	lp.subscriptions = make([]broker.Subscription, 1)
	l.broker.Subscribe(&lp.subscriptions[0], broker.Catalogue, func() {
		if l.engine.Topic(topic) != nil {
			lp.wake(false)
		}
	})
	return reply{later: true}, nil
}

// lease takes what the worker asks for and has memory for, and renders the response into the loop's body. Dropping the
// response later would cost its jobs an attempt.
func (w *worker) lease() (broker.Taken, error) {
	l, a := w.loop, &w.x.args
	memory := w.x.conn.memory.beginOnLoop(nil) // the first message needs no turn
	want := broker.Take{Limit: 1, Bytes: a.maxBytes, LeaseMs: a.leaseMs}
	if a.has(pLimit) {
		want.Limit = a.limit
	}
	b := append(l.body[:0], takenStart...)
	want.Fits = func(size int) bool { return memory.Fits(len(b) + page.Estimate(size)) }
	got, err := w.queue.Take(want, func(d *broker.Delivery) {
		memory.loop = l
		if d.Large {
			large := *d
			w.large = &large
			return
		}
		if b[len(b)-1] != '[' {
			b = append(b, ',')
		}
		b = appendDelivery(b, d, a.b64)
	})
	b = jsonscan.AppendUintMember(append(b, ']'), "count", uint64(got.Count))
	if got.Count > 0 {
		b = jsonscan.AppendUintMember(b, "lease_until_ms", got.UntilMs)
	}
	if got.Limit != "" {
		b = jsonscan.AppendString(append(b, `,"limited":`...), []byte(got.Limit))
	}
	if w.x.wait.take.createdGroup {
		b = append(b, `,"created":true`...)
	}
	l.body = append(b, '}')
	return got, err
}

// appendDelivery leaves historyRoom in the receipt, which is the last member.
func appendDelivery(b []byte, d *broker.Delivery, b64 bool) []byte {
	const end = `"}`
	b = page.AppendDelivery(b, d, b64)
	return append(append(b[:len(b)-len(end)], historyRoom...), end...)
}

// completeReceipts replaces each historyRoom in place. A history is always shorter, even with its dot.
func completeReceipts(body []byte, history broker.History) []byte {
	done, rest, found := bytes.Cut(body, historyRoom)
	for found {
		var between []byte
		between, rest, found = bytes.Cut(rest, historyRoom)
		done = append(history.AppendSuffix(done), between...)
	}
	return done
}

// handOut sends what lease has rendered once b is committed. partial says that it has written to an earlier batch.
func (w worker) handOut(b *record.Batch, partial bool) (reply, error) {
	l, waiter := w.loop, w.queue.Waiter()
	waiter.Partial = partial
	waiter.Concern = broker.ConcernMajority // a 504 for a voter that is down would cost each job an attempt
	a := ack{kind: ackQueue, body: bytes.Clone(l.body), bare: w.x.flags&routedByOlder != 0}
	if w.large != nil {
		l.exclude(w.x.conn)
		a.large = w.renderLarge(a.body[len(takenStart):])
	}
	return l.acks.acknowledge(w.x, b, &a, waiter)
}

// renderLarge returns a function that renders the response around the large message, off the loop.
func (w worker) renderLarge(end []byte) func(broker.Reader) ([]byte, error) {
	d := *w.large
	b64 := w.x.args.b64
	size := w.x.conn.memory.allowed
	return func(r broker.Reader) ([]byte, error) {
		body := nothingTaken // if it has been deleted since
		err := d.Load(r, func(d *broker.Delivery) {
			body = append(appendDelivery(append(make([]byte, 0, size), takenStart...), d, b64), end...)
		})
		return body, err
	}
}

// ackAndTake acknowledges the last job and takes the next with one commit. If there is none at hand, the request
// continues as a plain take once the acknowledgement is committed, or at once if that lingers.
func (w worker) ackAndTake() (reply, error) {
	x := w.x
	batch, stale, err := w.queue.Acknowledge(x.args.receipt)
	if err != nil || len(stale) > 0 {
		return w.answerVerdict(batch, 0, stale, err)
	}
	got, err := w.lease() // the plain take meets an error again
	if got.Count > 0 {
		return w.handOut(got.Batch, got.Batch != batch)
	}
	if err == nil && x.conn.memory.need == 0 && w.linger(batch) {
		return w.awaitJob(), nil
	}
	x.wait.take.acked, x.Confirmed = true, true // it goes on only after that commit
	return reply{}, w.queue.AfterCommit(batch)
}

// verdict is the handler that passes a worker's verdict on.
func verdict(kind engine.VerdictKind) handler {
	return func(l *loop, x *exchange) (reply, error) {
		a := &x.args
		var one [1]broker.Receipt
		receipts, err := x.receipts(one[:0])
		if err != nil {
			return reply{}, err
		}
		w, err := openQueue(l, x, false)
		if err != nil {
			return reply{}, err
		}
		v := engine.Verdict{Kind: kind, Ms: a.delayMs + a.leaseMs, HasMs: a.hasAny(pDelay, pLease)}
		if len(a.reason) > 0 { // cut, not refused: a long text must not keep a worker from giving the message back
			v.Reason = broker.CutReason(string(a.reason))
		}
		batch, stale, err := w.queue.ApplyVerdict(receipts, v)
		return w.answerVerdict(batch, len(receipts)-len(stale), stale, err)
	}
}

// answerVerdict responds with the result of Queue.ApplyVerdict. Without a batch every receipt was stale.
func (w worker) answerVerdict(batch *record.Batch, count int, stale []broker.Receipt, err error) (reply, error) {
	if err != nil {
		return reply{}, err
	}
	answer := ack{kind: ackQueue, count: uint32(count)}
	if len(stale) > 0 {
		answer.refusal = staleReceipts(stale, answer.count)
	}
	return w.loop.acks.acknowledge(w.x, batch, &answer, w.queue.Waiter())
}

// receipts appends those of the request: one in the query, or a list in the body. One that occurs twice counts once.
// A reason in the body goes into the args.
func (x *exchange) receipts(dst []broker.Receipt) ([]broker.Receipt, error) {
	a := &x.args
	if len(x.body) == 0 {
		if !a.has(pReceipt) {
			return nil, wire.ErrBadReceipt.With(`give the parameter receipt, or a body {"receipts":[…]}`)
		}
		return append(dst, a.receipt), nil
	}
	var q struct {
		Receipts []string `json:"receipts"`
		Reason   *string  `json:"reason"`
	}
	if err := wire.DecodeCommand(x.body, &q); err != nil {
		return nil, err
	}
	if q.Reason != nil {
		if !x.route.params.has(pReason) || a.has(pReason) {
			return nil, problem.BadJSON.With("only nack and reject take a reason, either in the query or in the body")
		}
		a.reason = []byte(*q.Reason)
	}
	if a.has(pReceipt) {
		if q.Receipts != nil {
			return nil, wire.ErrBadReceipt.With("give either the parameter receipt or receipts in the body, not both")
		}
		return append(dst, a.receipt), nil
	}
	if n := len(q.Receipts); n == 0 || n > consumeLimitMax {
		return nil, problem.BadJSON.With("receipts must be a list of 1 to %d", consumeLimitMax)
	}
	seen := make(map[broker.Receipt]bool, len(q.Receipts))
	for _, text := range q.Receipts {
		r, ok := broker.ParseReceipt([]byte(text))
		if !ok {
			return nil, wire.ErrBadReceipt.With("%.100q is not a receipt; nothing was done", text)
		}
		if !seen[r] {
			dst, seen[r] = append(dst, r), true
		}
	}
	return dst, nil
}

func staleReceipts(stale []broker.Receipt, others uint32) error {
	b := append(jsonscan.AppendUintMember(nil, "count", uint64(others)), `,"stale":[`...)
	for _, r := range stale {
		b = append(r.AppendTo(append(b, '"')), '"', ',')
	}
	b[len(b)-1] = ']'
	e := wire.From(problem.StaleReceipt)
	e.Fields = string(b)
	return e
}

// queueReply is the response to a take or a verdict.
func (a *ack) queueReply(o broker.Outcome) reply {
	if a.body != nil {
		var history broker.History
		if !a.bare {
			history = a.loop.server.broker.HistoryOfWrite(o.Index)
		}
		return reply{status: 200, body: completeReceipts(a.body, history), owned: true}
	}
	b := append(a.loop.body[:0], `{"ok":true`...)
	a.loop.body = append(jsonscan.AppendUintMember(b, "count", uint64(a.count)), '}')
	return reply{status: 200, body: a.loop.body}
}
