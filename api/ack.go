package api

import (
	"ayder/broker"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// ack is the pending response to a write. It is rendered after the request's bytes are gone, so its fields hold
// everything that it needs. Acks are reused, so parking one allocates nothing.
type ack struct {
	meta
	loop          *loop
	conn          *conn // may belong to another loop
	kind          ackKind
	duplicate     bool // the request has changed nothing
	keyed         bool // it has an idempotency key
	scattered     bool // it has stored keys outside their partitions
	inSeconds     bool // its time of delivery seems to be in seconds
	partition     uint32
	count         uint32
	offered       uint32 // see progress
	offset        uint64 // of a key: its cas
	integer       int64  // that an increment has made
	formatWarning string // about the format of its body
	refusal       error  // the answer, if the batch that it counts on is committed
	lingerUntil   int64  // of ackCommit: see broker.Waiter

	// Of ackDurable, whose answer is known beforehand.
	status              int
	contentType, header string

	// Of a take.
	body  []byte
	large func(broker.Reader) ([]byte, error) // if set, it makes the body
	bare  bool                                // its receipts get no history

	atomic *broker.Atomic // of ackAtomic

	stored *placement      // of ackSplit
	rest   detachedRequest // the request, if other loops have yet to store some of its messages
}

// acks parks a loop's responses to writes until their batches are committed.
type acks struct {
	loop *loop
	idle []*ack // for reuse
}

type ackKind uint8

const (
	ackProduce ackKind = iota
	ackNDJSON
	ackSplit // messages that are not just one after the other
	ackKV
	ackKVDelete
	ackKVIncrement
	ackDurable // of the Durable Streams protocol
	ackCommit
	ackQueue // a take, or a verdict on what was taken
	ackAtomic
)

// alreadyDurable is the outcome of a request that had nothing to write.
var alreadyDurable = broker.Outcome{Durable: true, Synced: true, OwnDisk: true, TwoDisks: true}

// acknowledge answers x with a when b is committed, or now if there is no batch or the client does not wait for it.
// A duplicate waits even without a batch, if a commit is not enough for it.
func (as *acks) acknowledge(x *exchange, b *record.Batch, a *ack, w broker.Waiter) (reply, error) {
	l := as.loop
	if err := l.broker.ConfirmLeadership(&x.Request, b); err != nil {
		return reply{}, err
	}
	x.noteTopic()
	a.keyed = x.args.has(pIdem)
	w.Soft = x.args.has(pTimeout) && a.refusal == nil && a.kind != ackCommit // whose answer cannot say "not yet"
	w.Receipt = a.awaitsReceipt(x, l)
	switch {
	case b == nil && a.refusal != nil:
		return reply{}, a.refusal
	case b == nil && !(a.duplicate && l.broker.Trails(&w)):
		return as.acknowledgeNow(x, a, alreadyDurable), nil
	case w.Soft && x.args.timeoutMs == 0 && !a.duplicate:
		return as.acknowledgeNow(x, a, broker.Outcome{}), nil
	case w.Soft, a.kind == ackCommit && x.args.timeoutMs > 0:
		w.Deadline = x.started + x.args.timeoutMs*1e6
	default:
		w.Deadline = x.started + l.server.broker.Options().CommitTimeoutNs
	}
	if x.conn.loop == l { // another loop's connection keeps the order itself: see forwardQueue
		w.Order = &x.conn.order
		if a.duplicate && x.conn.pending > 1 {
			b = l.broker.LastBatch() // the answers before this one may be in later batches than the first try
		}
	}
	var parked *ack
	if n := len(as.idle) - 1; n >= 0 {
		parked, as.idle = as.idle[n], as.idle[:n]
	} else {
		parked = new(ack)
	}
	*parked = *a
	parked.meta = x.meta
	parked.loop = l
	parked.conn = x.conn
	parked.appended = now()
	w.To, w.Partial = parked, w.Partial || a.duplicate || a.kind == ackSplit || x.flags&inParts != 0
	if a.lingerUntil != 0 {
		w.LingerUntil = &parked.lingerUntil
	}
	if x.audit != nil && a.refusal == nil && !a.duplicate {
		x.audit.parked(b)
	}
	if a.rest.exchange == nil {
		x.dropEnvelopes()
	}
	l.broker.Park(b, w)
	return reply{later: true}, nil
}

// awaitRound answers x with a when a round has written the request.
func (as *acks) awaitRound(x detachedRequest, request *broker.Atomic, a *ack, w broker.Waiter) reply {
	l := as.loop
	a.meta = x.meta
	a.loop = l
	a.conn = x.conn
	a.appended = now()
	w.To, w.Deadline = a, x.started+l.server.broker.Options().CommitTimeoutNs
	if w.Soft {
		w.Deadline = x.started + x.args.timeoutMs*1e6
	}
	w.Receipt = a.awaitsReceipt(x.exchange, l)
	if x.conn.loop == l {
		w.Order = &x.conn.order
	}
	l.broker.Atomics().JoinRound(request, &x.Request, x.Keep(l.broker), w)
	return reply{later: true}
}

func (as *acks) acknowledgeNow(x *exchange, a *ack, o broker.Outcome) reply {
	a.meta = x.meta
	a.loop = as.loop
	a.conn = x.conn
	a.appended = now()
	r := a.reply(o, a.appended)
	r.tentative = !o.Durable
	return r
}

// Done implements broker.Receiver.
func (a *ack) Done(o broker.Outcome, at int64, err error) {
	l := a.loop
	if err == nil {
		err = a.refusal
	}
	if a.audit != nil {
		a.audit.committed(o.Index)
	}
	if a.lingerUntil > a.appended {
		a.appended = min(a.lingerUntil, now())
		a.leaveOutWait(a.appended)
	}
	if render := a.large; err == nil && render != nil {
		a.large = nil
		l.broker.OffloadAnyway(broker.ShortRead, func(r broker.Reader) (err error) {
			if a.body, err = render(r); err != nil {
				return broker.ReadProblem(err)
			}
			return nil
		}, func(err error) { a.Done(o, at, err) })
		return
	}
	if err != nil {
		l.responder.finishError(a.conn, &a.meta, err)
	} else if r := a.reply(o, at); !r.later {
		l.responder.finish(a.conn, &a.meta, at, &r)
	}
	*a = (ack{})
	if len(l.acks.idle) < acksKept {
		l.acks.idle = append(l.acks.idle, a)
	}
}

func (a *ack) reply(o broker.Outcome, at int64) reply {
	if a.duplicate { // it may have waited for a later batch than the one that it is in
		o.Index = 0
	}
	if a.kind == ackSplit && !a.allPlaced(&o) {
		return reply{later: true}
	}
	if p := a.forwarded; p != nil {
		p.ack = *a
		p.outcome = o
		p.at = at
		return reply{unrendered: true}
	}
	return a.response(o, at)
}

func (a *ack) response(o broker.Outcome, at int64) reply {
	r := a.render(o, at)
	r.batch = a.batch(o)
	if a.flags&offersBinary != 0 {
		r.header = a.offers()
	}
	return r
}

func (a *ack) render(o broker.Outcome, at int64) reply {
	if a.kind == ackDurable {
		return reply{status: a.status, contentType: a.contentType, header: a.header}
	}
	if a.kind == ackQueue {
		return a.queueReply(o)
	}
	b := append(a.loop.body[:0], `{"ok":true`...)
	switch a.kind {
	case ackCommit:
		o.Acked = 0
	case ackKV, ackKVDelete, ackKVIncrement:
		b = a.appendKV(b, o)
	case ackAtomic:
		a.loop.server.observeCommits(a.atomic)
		b, o.Acked = a.appendAtomic(b, o), 0
	default:
		b = a.appendProduce(b, o)
		if a.keyed && !a.duplicate {
			b = append(b, `,"duplicate":false`...)
		}
	}
	if a.hasReceipt(&a.meta) {
		b = appendReceipt(b, o, a.loop.clustered())
	}
	if o.Acked > 0 {
		b = jsonscan.AppendUintMember(b, "acked_nodes", uint64(o.Acked))
	}
	if a.flags&wantsTiming != 0 {
		b = a.appendTiming(b, at)
	}
	a.loop.body = append(b, '}')
	return reply{status: 200, body: a.loop.body}
}

// durability is the part of a response that reports how durable the write is.
func durability(duplicate bool, o broker.Outcome) string {
	switch {
	case o.Rocket:
		return `,"sealed":false,"durable":false,"mode":"rocket","synced":false`
	case duplicate && o.Durable:
		return `,"sealed":true,"durable":true,"mode":"sealed","duplicate":true,"synced":null`
	case duplicate:
		return `,"sealed":true,"durable":false,"mode":"sealed","duplicate":true,"synced":null`
	case o.Durable && o.Synced:
		return `,"sealed":true,"durable":true,"mode":"sealed","synced":true`
	case o.Durable:
		return `,"sealed":true,"durable":true,"mode":"sealed","synced":false`
	case o.Synced:
		return `,"sealed":true,"durable":false,"mode":"sealed","synced":true`
	}
	return `,"sealed":true,"durable":false,"mode":"sealed","synced":false`
}

// appendTiming renders the fields that timing=1 asks for, in microseconds. at is when the write became durable.
func (m *meta) appendTiming(b []byte, at int64) []byte {
	b = jsonscan.AppendUintMember(b, "recv_parse_us", us(m.complete-m.first))
	b = jsonscan.AppendUintMember(b, "queue_us", us(m.started-m.complete))
	b = jsonscan.AppendUintMember(b, "produce_us", us(m.appended-m.started))
	b = jsonscan.AppendUintMember(b, "sync_wait_us", us(at-m.appended))
	return jsonscan.AppendUintMember(b, "server_us", us(at-m.complete))
}

func us(ns int64) uint64 { return uint64(max(ns, 0)) / 1000 }
