package api

import (
	"bytes"
	"cmp"
	"strconv"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// produce appends the request's body as one message.
func produce(l *loop, x *exchange) (reply, error) {
	if len(x.challenge()) > 0 {
		return answerHandshake(l, x)
	}
	if err := x.checkAfter(); err != nil {
		return reply{}, err
	}
	if r, err := l.takeKeys(x); err != nil || r.later {
		return r, err
	}
	m, err := l.requestMessage(x)
	if err != nil {
		return reply{}, err
	}
	if x.args.null && len(x.body) > 0 {
		return reply{}, wire.ErrBadParameter.With("with null=1 the message has no value, so the body must be empty")
	}
	p, to, err := l.appenderFor(x, 1, len(x.body)+len(x.head)+x.keys.storedBytes())
	if err != nil {
		return reply{}, err
	}
	options, err := l.produceOptions(x, p)
	if err != nil {
		return reply{}, err
	}
	x.args.setTimes(m, to)
	m.Value, m.Null = x.body, x.args.null
	m.Everywhere = m.Null && l.deletesEverywhere(x)
	m.HasIdem, m.Idem = x.args.has(pIdem), x.args.idem
	got, err := to.Append(p, m, options)
	if err != nil {
		return reply{}, err
	}
	r, err := l.appended(x, p, to, got, &ack{kind: ackProduce})
	return l.recycle(x, r), err
}

// produceNDJSON appends every line of the body as a message, all or none, to one partition, unless they are routed by
// key. A large body is checked off the loop: checking it takes milliseconds, appending it does not.
func produceNDJSON(l *loop, x *exchange) (_ reply, err error) {
	if len(x.challenge()) > 0 {
		return answerHandshake(l, x)
	}
	if err = cmp.Or(x.checkWriter(), x.checkAfter(), x.args.checkBinary()); err != nil {
		return reply{}, err
	}
	envelope, binary := x.args.envelope, x.args.binary
	if envelope {
		x.flags |= offersBinary
	}
	switch {
	case x.lines.Count > 0:
	case len(x.body) == 0 && x.args.move != nil:
		return l.moveOnly(x)
	case x.args.converts():
		return l.convert(x)
	case x.isLarge():
		var plan *compressedLines
		if x.args.sender == nil { // No keys remain to be found, so one job does both.
			plan = l.planCompression(x)
		}
		return l.prepare(x, func(k detachedRequest) (err error) {
			if k.lines, err = l.readLines(k.body, envelope, binary); err != nil {
				return err
			}
			k.chargeCompressedRows()
			if plan != nil {
				plan.compress(k)
			} else {
				k.lines.ExpandAll()
			}
			return nil
		})
	case l.awaitEnvelopeMemory(x):
		return reply{later: true}, nil
	default:
		body := x.body
		if binary { // Its envelopes refer to it, and may outlive this run.
			body = bytes.Clone(body)
		}
		if x.lines, err = l.readLines(body, envelope, binary); err != nil {
			return reply{}, err
		}
	}
	if r, err := l.takeKeys(x); err != nil || r.later {
		return r, err
	}
	if plan := l.planCompression(x); plan != nil {
		return l.prepare(x, func(k detachedRequest) error {
			plan.compress(k)
			return nil
		})
	}
	m, err := l.requestMessage(x)
	if err != nil {
		return reply{}, err
	}
	if c := x.compressed; c != nil && !bytes.Equal(c.defaults.Headers, m.Headers) { // see keepsTrace
		c.drop()
	}
	m.Everywhere = x.args.envelope && l.deletesEverywhere(x)
	l.offerCompressedRows(x, m)
	size, err := l.server.storedBytes(x)
	if err != nil {
		return reply{}, err
	}
	count, each := x.lines.Count, record.RecordHeaderBytes+len(m.Key)+len(m.Headers)
	if x.delayed() {
		each += record.DelayBytes
	}
	if x.hasLineKeys() {
		size += x.keys.lineBytes
	}
	if x.args.has(pRoute) || x.hasLineKeys() {
		return (&routedLines{loop: l, x: x, defaults: m, bytes: size + count*each}).store()
	}
	p, to, err := l.appenderFor(x, count, size+len(x.head)+count*each)
	if err != nil {
		return reply{}, err
	}
	options, err := l.produceOptions(x, p)
	if err != nil {
		return reply{}, err
	}
	x.args.setTimes(m, to)
	rest := x.lines.Text(x.body)
	unquotes := x.flags&likeC != 0 && !x.args.converts()
	nowMs := to.NowMs()
	to = x.withCompressed(l.server.broker, to, p, nil)
	got, err := to.AppendAll(p, count, x.args.idem, options, func(i int) *record.Record {
		if x.args.envelope {
			return x.lines.Envelope(i, m, nowMs, !x.args.has(pTime))
		}
		m.Value, rest = x.lines.Cut(rest)
		if unquotes {
			m.Value = withoutQuotes(m.Value)
		}
		return m
	})
	if err != nil {
		return reply{}, err
	}
	r, err := l.appended(x, p, to, got, &ack{kind: ackNDJSON})
	return l.recycle(x, r), err
}

var errTwoDelays = wire.ErrBadParameter.With("give delay_ms or deliver_at_ms, not both")

// appenderFor finds the partition of a produce, and a batch with space for count messages totalling size bytes.
func (l *loop) appenderFor(x *exchange, count, size int) (p *engine.Partition, to broker.Appender, err error) {
	if x.args.has(pDelay) && x.args.has(pDeliverAt) {
		return nil, to, errTwoDelays
	}
	t := l.engine.Topic(x.args.topic)
	if x.behindForwardedWrites(l) {
		if t != nil {
			l.choosePartition(x, t) // here, so that a burst stays together
		}
		return nil, to, x.conn.forwardQueue.sendBehind()
	}
	if t == nil {
		return nil, to, l.autoCreate(x, size)
	}
	if p, err = broker.PartitionOf(t, l.choosePartition(x, t)); err != nil {
		return nil, to, err
	}
	if t.Compacted() && count > 0 {
		if err = x.checkKeys(t); err != nil {
			return nil, to, err
		}
	}
	to, err = l.appenderIn(x, count, size, p)
	return p, to, err
}

// appenderIn finds a batch with space for partitions of one topic, if x can write its messages to them here.
func (l *loop) appenderIn(x *exchange, count, size int, in ...*engine.Partition) (to broker.Appender, err error) {
	for _, p := range in {
		if err = l.broker.Route(&x.Request, p.Stream()); err != nil {
			return to, err
		}
	}
	p := in[0]
	err = l.mayAppend(x, p)
	if m := x.args.move; err == nil && m != nil {
		err, size = l.broker.CheckMove(p, *m), size+m.Bytes()
	}
	if err == nil {
		to, err = l.broker.Appender(count, size, in...)
	}
	return to, err
}

// mayAppend checks what the messages of x need in any partition of p's topic.
func (l *loop) mayAppend(x *exchange, p *engine.Partition) (err error) {
	if p.Rocket() {
		err = x.args.checkRocket()
	}
	if err == nil && x.delayed() {
		err = l.server.broker.CheckDelay(p)
	}
	keyed := x.args.has(pIdem) && !x.args.session.Named // sessions have their own limit
	if err == nil && x.stored == nil && (x.delayed() || keyed || x.dedupes()) {
		err = l.server.broker.MayGrow()
	}
	if err == nil && x.stored == nil {
		err = l.server.broker.MayAddMessages(p)
	}
	return err
}

// choosePartition decides once per request, unless the topic is recreated in the meantime. An idempotency key is used
// like a key, because each partition knows only its own, and a retry has to find the first attempt.
func (l *loop) choosePartition(x *exchange, t *engine.Topic) (n uint32) {
	key, hasKey := x.args.key, x.args.has(pKey)
	if t.Compacted() {
		key, hasKey = x.keyOf(0)
	}
	switch a := &x.args; {
	case x.pin.Topic == t.ID() && !(t.Grown() && a.has(pIdem)): // a repeat may have overtaken it
		n = x.pin.Partition
	case a.has(pPartition):
		n = a.partition
	case hasKey && a.has(pIdem):
		n = l.server.broker.PartitionOfWrite(t, key, a.idem)
	case hasKey:
		n = broker.PartitionOfKey(key, t.Partitions())
	case x.lines.OneKey:
		n = x.partitionOfLines(l.server.broker, t)
	case a.has(pIdem):
		n = l.server.broker.PartitionOfWrite(t, a.idem, a.idem)
	default:
		n = l.stickyPartition(x.conn) % t.Partitions()
	}
	x.pin = record.Stream{Topic: t.ID(), Partition: n}
	return n
}

// autoCreate creates the topic of a produce, unless the produce would then be refused.
func (l *loop) autoCreate(x *exchange, size int) error {
	var refusal error
	switch a, o := &x.args, l.server.broker.Options(); {
	case a.has(pPartition) && a.partition >= o.DefaultPartitions:
		refusal = problem.UnknownPartition.With(
			"topic %q does not exist, and would have %d partitions", a.topic, o.DefaultPartitions)
	case a.has(pExpected) && a.expected != 0:
		refusal = problem.UnexpectedOffset.WithOffsets(0, 0)
	case a.move != nil && a.move.From != "":
		refusal = problem.PositionMismatch.WithPosition("")
	case o.DefaultMode == engine.Rocket && x.delayed():
		refusal = broker.ErrRocketDelay
	case o.DefaultMode == engine.Rocket:
		refusal = a.checkRocket()
	}
	return l.broker.AutoCreate(&x.Request, x.args.topic, size, refusal)
}

// checkRocket refuses parameters that ask for a guarantee that a rocket topic cannot give.
func (a *args) checkRocket() error {
	const why = "requires a sealed topic: a rocket topic keeps its messages in memory only"
	switch {
	case a.has(pIdemFrom):
		return problem.NeedsSealed.With("idempotency_key_from %s, and would lose the key along with them", why)
	case a.has(pIdem):
		return problem.NeedsSealed.With("idempotency_key %s, and would lose the key along with them", why)
	case a.has(pDedupe) && a.dedupe:
		return problem.NeedsSealed.With("dedupe %s, and would lose the key along with them", why)
	case a.has(pWriter):
		return problem.NeedsSealed.With("writer %s", why)
	case a.durable:
		return problem.NeedsSealed.With("durable %s", why)
	case a.has(pConcern) && a.concern != broker.ConcernAsync:
		return problem.NeedsSealed.With("concern %s", why)
	}
	return nil
}

// stamp gives m the request's own time, else that of its batch.
func (a *args) stamp(m *record.Record, to broker.Appender) {
	if a.has(pTime) {
		m.TimeMs, m.Stamps = a.timeMs, record.OwnStamps
	} else {
		to.Stamp(m)
	}
}

// delayed reports whether some message of a produce has a time of delivery.
func (x *exchange) delayed() bool { return x.args.delayMs+x.args.deliverAtMs > 0 || x.lines.Delayed }

// setTimes gives m the request's time and its time of delivery. A delay is stored as the distance between the two, so
// beside a time of the client's own it becomes a date.
func (a *args) setTimes(m *record.Record, to broker.Appender) {
	a.stamp(m, to)
	m.DeliverAtMs = a.deliverAtMs
	m.IsDelay = a.delayMs > 0 && !a.has(pTime)
	if a.delayMs > 0 {
		m.DeliverAtMs = to.NowMs() + a.delayMs
	}
}

const headerPrefix = "x-ayder-h-"

// requestMessage is a message with the request's key. Its headers are the X-Ayder-H- fields, the first of each
// field that keep_headers names, and the trace context.
func (s *scratch) requestMessage(x *exchange) (*record.Record, error) {
	if x.req == nil {
		s.message = record.Record{HasKey: x.args.has(pKey), Key: x.args.key, Headers: x.forwarded.headers}
		return &s.message, nil
	}
	s.headers = s.headers[:0]
	var count wire.HeaderCount
	traced := false
	for i := range x.req.Fields {
		f := &x.req.Fields[i]
		name := f.Name
		if isNamed(name, traceParent) || isNamed(name, traceState) {
			traced = true
			continue
		}
		if isFieldOf(name, headerPrefix) {
			name = name[len(headerPrefix):]
		} else if !x.args.has(pKeepHeaders) || !listHas(x.args.headers, name) || hasHeader(s.headers, name) {
			continue
		}
		if !count.Add(name) || len(name) > record.HeaderNameMax {
			return nil, wire.ErrBadHeader
		}
		if hasHeader(s.headers, name) {
			return nil, wire.ErrBadHeader.With("the message header %q occurs twice", name)
		}
		s.headers = record.AppendHeader(s.headers, name, f.Value)
	}
	if traced {
		if with := appendTrace(s.headers, x.req.Fields); x.keepsTrace(len(with)) {
			s.headers = with
		}
	}
	s.message = record.Record{HasKey: x.args.has(pKey), Key: x.args.key, Headers: s.headers}
	return &s.message, nil
}

func isFieldOf(name []byte, prefix string) bool {
	return len(name) > len(prefix) && httpparse.HasPrefixFold(name, prefix)
}

// listHas reports whether a comma-separated list contains name, ignoring case.
func listHas(list, name []byte) bool {
	for one := range bytes.SplitSeq(list, []byte(",")) {
		if bytes.EqualFold(bytes.TrimSpace(one), name) {
			return true
		}
	}
	return false
}

// hasHeader reports whether the encoded headers contain name, ignoring case as HTTP does. Names must be unique because
// a consumer gets them as the members of one JSON object.
func hasHeader(headers, name []byte) bool {
	for {
		have, _, rest, ok := record.NextHeader(headers)
		if !ok || bytes.EqualFold(have, name) {
			return ok
		}
		headers = rest
	}
}

// appended answers every kind of produce that the broker has accepted.
func (l *loop) appended(
	x *exchange, p *engine.Partition, to broker.Appender, got engine.Append, a *ack,
) (reply, error) {
	a.duplicate = got.Duplicate
	a.partition = p.Stream().Partition
	a.offset = got.Offset
	a.count = got.Count
	a.scattered = x.args.envelope && x.scattersKeys(l, p)
	a.offered = x.offered
	a.noteWarnings(x)
	switch {
	case p.Rocket():
		return l.acks.acknowledgeNow(x, a, broker.Outcome{Rocket: true}), nil
	case !got.Duplicate:
		l.server.wakeSuccessors(x)
		if x.args.move != nil {
			to.Move(p, *x.args.move)
		}
		conditional := x.args.has(pIdem) || x.args.has(pWriter) || x.args.durable
		concern := l.broker.WriteConcern(x.args.concern, x.args.has(pConcern), conditional)
		return l.acks.acknowledge(x, to.Batch(), a, broker.Waiter{Target: p, Concern: concern})
	}
	concern := l.broker.WriteConcern(x.args.concern, x.args.has(pConcern), true)
	r, err := l.acks.acknowledge(x, got.Pending, a, broker.Waiter{Target: p, Concern: concern})
	if err == nil && a.kind != ackSplit { // which are counted one by one
		l.counters.Duplicates.Add(1)
	}
	return r, err
}

func (a *ack) noteWarnings(x *exchange) {
	a.formatWarning, a.inSeconds = x.lines.Warning, x.lines.InSeconds || wire.LooksLikeSeconds(x.args.deliverAtMs)
	if x.keys != nil {
		a.formatWarning = joinWarnings(x.keys.warning, a.formatWarning)
	}
}

// appendProduce renders the answer to a produce.
func (a *ack) appendProduce(b []byte, o broker.Outcome) []byte {
	if a.kind == ackProduce {
		b = strconv.AppendUint(append(b, `,"offset":`...), a.offset, 10)
	} else {
		b = jsonscan.AppendUintMember(b, "first_offset", a.offset)
		b = jsonscan.AppendUintMember(b, "count", uint64(a.count))
	}
	if a.kind == ackSplit {
		b = a.stored.appendTo(b)
	}
	b = strconv.AppendUint(append(b, `,"partition":`...), uint64(a.partition), 10)
	b = strconv.AppendUint(append(b, `,"batch_id":`...), o.Index, 10)
	b = append(b, durability(a.duplicate, o)...)
	if warning := a.warning(); warning != "" {
		b = jsonscan.AppendString(append(b, `,"warning":`...), []byte(warning))
	}
	return b
}

// warning points out what is probably a mistake, but cannot be refused because programs may rely on it.
func (a *ack) warning() string {
	switch {
	case a.scattered:
		return "some lines are not in the partition of their key, so keys may lose their order: " +
			"add route=key, or name a partition"
	case a.inSeconds:
		return "deliver_at_ms is in 1970, so the message is due at once: give milliseconds, not seconds"
	}
	return a.formatWarning
}
