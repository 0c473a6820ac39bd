package api

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// splitBatch is a request's messages that may belong in several partitions, and so to several loops: CloudEvents, or
// lines with route=key. It is valid for one run of the request.
type splitBatch interface {
	// size is the most space that the records take in the log.
	size() int
	// place returns the partition of each message, or refuses them all.
	place(t *engine.Topic) ([]uint32, error)
	// message returns the i-th, valid until the next call. If the request dedupes, it has its own idempotency key.
	message(i int, to broker.Appender) *record.Record
	// detach returns the same batch without the loop's memory. It takes args and lines from x, and bytes from body.
	detach(x *exchange, body []byte) splitBatch
}

// splitter stores a splitBatch, for one run on one loop.
type splitter struct {
	loop  *loop
	x     *exchange
	batch splitBatch
	count int
	kind  ackKind // of the response, if the messages end up one after the other
}

// placement records where a request's messages are stored, and where the remaining ones will go.
type placement struct {
	topic      uint32         // its number: another one of that name is not meant
	partitions []uint32       // of each message
	offsets    []uint64       // of each message, or unplaced
	left       int            // how many are not appended yet
	known      int            // how many were there before
	outcome    broker.Outcome // of those that are appended
}

// unplaced is the offset of a message that is not appended yet.
const unplaced = 1<<64 - 1

// store appends all messages in one frame, unless they are for a rocket topic or the client may not wait for their
// commit, which a round would make it do. Then this loop appends its share, and once that is acknowledged the request
// moves to the next. If it fails in between, some messages are stored; an idempotent retry stores the rest.
//
// A session's call is always in one frame, because any trace of it lets its successor follow.
func (s splitter) store() (_ reply, err error) {
	l, x := s.loop, s.x
	t, at := l.engine.Topic(x.args.topic), x.stored
	switch {
	case x.behindForwardedWrites(l):
		return reply{}, x.conn.forwardQueue.sendBehind()
	case at != nil && (t == nil || t.ID() != at.topic):
		return reply{}, problem.UnknownTopic.With("the topic was deleted before all messages were written")
	case at != nil:
	case t == nil:
		return reply{}, l.autoCreate(x, s.size(l.server.broker.Options().DefaultPartitions))
	default:
		// Large batches often overtake each other, and one that is held would be placed twice.
		if x.args.has(pAfter) && x.compressed != nil {
			if _, err = l.awaitPredecessor(x, t); err != nil {
				return reply{}, err
			}
		}
		at = &placement{topic: t.ID(), left: s.count, outcome: alreadyDurable}
		if at.partitions, err = s.batch.place(t); err != nil {
			return reply{}, err
		}
		at.offsets = slices.Repeat([]uint64{unplaced}, s.count)
		concern := l.broker.WriteConcern(x.args.concern, x.args.has(pConcern), x.args.has(pIdem) || x.args.durable)
		first := t.Partition(at.partitions[0])
		mayWait := x.args.session.Named || (!x.args.has(pTimeout) && concern != broker.ConcernAsync)
		if !first.Rocket() && mayWait && (at.spansLoops(t) || x.followsOtherShard(t, first.Shard())) {
			return s.storeInRound(t, at, concern)
		}
	}
	partitions, messages := at.share(t, l.index)
	if len(partitions) == 0 {
		return reply{}, l.broker.Route(&x.Request, at.nextStream())
	}
	// The batch space is for the messages of other loops too, so a request that cannot fit is refused before any is
	// stored.
	to, err := l.appenderIn(x, s.count, s.size(t.Partitions()), partitions...)
	if err != nil {
		return reply{}, err
	}
	options := make([]engine.ProduceOptions, len(partitions))
	for i, p := range partitions {
		if options[i], err = x.checkCall(l.broker, p); err != nil {
			return reply{}, err
		}
	}
	if err = l.checkOrder(x); err != nil {
		return reply{}, err
	}
	if x.stored != nil { // the client's time is for all of it
		x.args.timeoutMs = max(0, x.args.timeoutMs-(x.started-x.complete)/1e6)
	}
	x.stored = at
	known := at.known
	flags := x.flags
	a := ack{kind: s.kind, stored: at}
	got := s.append(to, partitions, messages, options)
	if s.kind == ackNDJSON && got.Pending != nil {
		got.Pending = l.broker.LastBatch() // the first tries may be in several
	}
	if at.left > 0 {
		x.flags |= inParts
		a.rest = l.detach(x)
	}
	if s.kind == ackNDJSON && (at.apart() || (at.known > 0 && x.dedupes())) {
		a.kind = ackSplit
	}
	found, last := at.known-known, at.left == 0 // the next loop may go on with at as soon as this one has answered
	r, err := l.appended(x, partitions[0], to, got, &a)
	if err != nil { // all were there before, and are looked up again
		x.flags = flags
		at.forget(slices.Concat(messages...))
	} else if a.kind == ackSplit {
		l.counters.Duplicates.Add(uint64(found))
	}
	if last && s.kind == ackNDJSON {
		r = l.recycle(x, r)
	}
	return r, err
}

// storeInRound has each loop append its share to a frame of all.
func (s splitter) storeInRound(t *engine.Topic, at *placement, concern broker.Concern) (reply, error) {
	l, x := s.loop, s.x
	if err := l.mayAppend(x, t.Partition(0)); err != nil {
		return reply{}, err
	}
	partitions, messages := at.share(t, everyLoop)
	options := make([]engine.ProduceOptions, len(partitions))
	if x.args.has(pAfter) {
		inFlight, err := l.awaitPredecessor(x, t)
		if err != nil {
			return reply{}, err
		}
		if inFlight != nil { // its loop takes part, with no messages
			partitions = append(partitions, inFlight)
		}
	}
	check := func(i int, owner *broker.Loop) (err error) {
		if current := l.engine.TopicByID(t.ID()); current != nil && current.Partitions() != t.Partitions() {
			return &broker.Wait{} // It is placed anew, or another attempt with its key could be stored elsewhere.
		}
		if i == len(messages) {
			return s.x.checkOrderInRound(t, l.server.loops[owner.Index()])
		}
		options[i], err = s.x.checkCall(owner, partitions[i])
		return err
	}
	write := func(i int, to broker.Appender) {
		if i == len(messages) {
			return
		}
		known := at.known
		s.append(to, partitions[i:i+1], messages[i:i+1], options[i:i+1])
		l.server.wakeSuccessors(s.x)
		l.counters.Duplicates.Add(uint64(at.known - known))
	}
	size := s.size(t.Partitions())
	request, err := l.broker.Atomics().RouteAll(&x.Request, partitions, size, check, write)
	if err != nil {
		return reply{}, err
	}
	k := l.detach(x)
	s.x = &exchange{route: x.route, args: x.args, progress: progress{lines: x.lines, cloud: x.cloud, stored: at}}
	s.x.first, s.x.compressed = x.first, x.compressed
	s.x.args.key, s.x.args.idem = bytes.Clone(x.args.key), bytes.Clone(x.args.idem)
	s.x.args.after = bytes.Clone(x.args.after)
	s.batch = s.batch.detach(s.x, k.body)
	a := &ack{kind: ackSplit, stored: at, keyed: x.args.has(pIdem), offered: x.offered}
	a.noteWarnings(x)
	return l.acks.awaitRound(k, request, a, broker.Waiter{Concern: concern, Soft: x.args.has(pTimeout)}), nil
}

// size is the most space that the request takes in a batch, if its topic has the given number of partitions.
func (s splitter) size(partitions uint32) int {
	sections := min(s.count, int(partitions)) * (2*record.SectionHeaderBytes + len(s.x.args.idem))
	return max(sections+s.batch.size(), len(s.x.body)) + len(s.x.head)
}

// placeByKey gives each of count messages the partition of its key. Those without one follow the first that has one.
// A retry is split as its first attempt was, because each partition knows the idempotency key only for its own share.
func (x *exchange) placeByKey(l *loop, t *engine.Topic, count int, keyOf func(int) ([]byte, bool)) []uint32 {
	var first []byte
	keyed := false
	for i := 0; i < count && !keyed; i++ {
		first, keyed = keyOf(i)
	}
	if !keyed {
		return slices.Repeat([]uint32{l.choosePartition(x, t)}, count)
	}
	if c := x.compressed; c != nil && c.placed != nil && c.partitions == t.Partitions() && !t.Grown() {
		return c.placed
	}
	keys := make([][]byte, count)
	partitions := make([]uint32, count)
	size := t.Partitions()
	for i := range keys {
		if keys[i], keyed = keyOf(i); !keyed {
			keys[i] = first
		}
	}
	if x.args.has(pIdem) && t.Grown() {
		size = l.server.broker.SizeAtFirstTry(t, keys, x.args.idem)
	}
	for i, key := range keys {
		partitions[i] = broker.PartitionOfKey(key, size)
	}
	return partitions
}

// append appends the messages of this loop, and notes where they are.
func (s splitter) append(
	to broker.Appender, partitions []*engine.Partition, messages [][]int, options []engine.ProduceOptions,
) engine.Append {
	x, all := s.x, engine.Append{Duplicate: true}
	note := func(messages []int, got engine.Append, err error) {
		if err != nil { // and others of the request are appended already
			panic("bug: messages that were checked cannot be appended: " + err.Error())
		}
		for n, i := range messages {
			x.stored.put(i, got.Offset+uint64(n), got.Duplicate)
		}
		all.Duplicate, all.Pending = all.Duplicate && got.Duplicate, cmp.Or(got.Pending, all.Pending)
		all.Count += got.Count
	}
	for i, p := range partitions {
		mine := messages[i]
		message := func(n int) *record.Record { return s.batch.message(mine[n], to) }
		if p.Rocket() || !x.dedupes() {
			to := x.withCompressed(s.loop.server.broker, to, p, mine)
			got, err := to.AppendAll(p, len(mine), x.args.idem, options[i], message)
			note(mine, got, err)
			continue
		}
		for n := range mine {
			got, err := to.Append(p, message(n), engine.ProduceOptions{})
			note(mine[n:n+1], got, err)
		}
	}
	all.Offset = x.stored.offsets[0]
	return all
}

// nextStream is the partition of the first message that is left.
func (at *placement) nextStream() record.Stream {
	return record.Stream{Topic: at.topic, Partition: at.partitions[slices.Index(at.offsets, unplaced)]}
}

func (at *placement) spansLoops(t *engine.Topic) bool {
	first := t.Partition(at.partitions[0]).Shard()
	return slices.ContainsFunc(at.partitions, func(n uint32) bool { return t.Partition(n).Shard() != first })
}

const everyLoop = -1

// share returns one loop's remaining work: its partitions, in order, and the message indexes for each.
func (at *placement) share(t *engine.Topic, loop int) (partitions []*engine.Partition, messages [][]int) {
	left := make([]int, 0, at.left)
	for i, offset := range at.offsets {
		if offset == unplaced && (loop == everyLoop || t.Partition(at.partitions[i]).Shard() == loop) {
			left = append(left, i)
		}
	}
	if at.apart() {
		left = at.byPartition(left)
	}
	for len(left) > 0 {
		p, n := at.partitions[left[0]], 1
		for n < len(left) && at.partitions[left[n]] == p {
			n++
		}
		partitions = append(partitions, t.Partition(p))
		messages = append(messages, left[:n])
		left = left[n:]
	}
	return partitions, messages
}

// byPartition sorts messages by counting, and keeps the order within each partition.
func (at *placement) byPartition(messages []int) []int {
	starts := make([]int32, slices.Max(at.partitions)+2)
	for _, i := range messages {
		starts[at.partitions[i]+1]++
	}
	for n := 1; n < len(starts); n++ {
		starts[n] += starts[n-1]
	}
	sorted := make([]int, len(messages))
	for _, i := range messages {
		sorted[starts[at.partitions[i]]] = i
		starts[at.partitions[i]]++
	}
	return sorted
}

// apart reports whether the messages are in several partitions.
func (at *placement) apart() bool {
	return slices.ContainsFunc(at.partitions, func(n uint32) bool { return n != at.partitions[0] })
}

// put notes where a message is.
func (at *placement) put(message int, offset uint64, known bool) {
	at.offsets[message] = offset
	at.left--
	if known {
		at.known++
	}
}

// forget undoes put for messages that were known.
func (at *placement) forget(messages []int) {
	for _, i := range messages {
		at.offsets[i] = unplaced
	}
	at.left, at.known = at.left+len(messages), at.known-len(messages)
}

// allPlaced adds the outcome of one loop's messages. If none are left it returns true, and a and o cover them all;
// otherwise the request continues on the next loop.
func (a *ack) allPlaced(o *broker.Outcome) bool {
	at, all := a.stored, &a.stored.outcome
	all.Index, all.Rocket = max(all.Index, o.Index), o.Rocket
	all.Durable, all.Synced = all.Durable && o.Durable, all.Synced && o.Synced
	all.OwnDisk, all.TwoDisks = all.OwnDisk && o.OwnDisk, all.TwoDisks && o.TwoDisks
	if all.Acked == 0 || (o.Acked > 0 && o.Acked < all.Acked) {
		all.Acked = o.Acked
	}
	if at.left > 0 {
		x, there := a.rest, a.loop.server.loops[a.loop.engine.ShardOf(at.nextStream())]
		there.net.Post(func() { there.rerun(x) })
		return false
	}
	*o, a.duplicate = *all, at.known == len(at.offsets)
	a.partition = at.partitions[0]
	a.offset = at.offsets[0]
	a.count = uint32(len(at.offsets))
	return true
}

// appendTo renders where each message is.
func (at *placement) appendTo(b []byte) []byte {
	if at.known > 0 {
		b = jsonscan.AppendUintMember(b, "duplicates", uint64(at.known))
	}
	b = appendNumbers(append(b, `,"offsets":`...), at.offsets)
	if at.apart() {
		b = appendNumbers(append(b, `,"partitions":`...), at.partitions)
	}
	return b
}

func appendNumbers[T uint32 | uint64](b []byte, all []T) []byte {
	b = append(b, '[')
	for i, n := range all {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(b, uint64(n), 10)
	}
	return append(b, ']')
}
