package kafka

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/invariant"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
	"ayder/internal/slow"
	"ayder/netpoll"
)

// The values of acks.
const (
	acksNone   = 0
	acksLeader = 1
	acksAll    = -1
)

// produce is a Produce request. It has three stages: it is validated (off the loop if it is large), each write is
// placed (given its offsets on its partition's loop), and each write is committed. The connection's next request may
// start once all writes are placed.
type produce struct {
	conn           *conn
	header         header
	timings        slow.Request
	unchargedBytes int // the bytes that were decompressed, less those that were sent and charged
	req            kmsg.ProduceRequest
	writes         []write // one for each partition of req, in order

	small, large []byte        // the request is in one of them
	records      [][]byte      // what was decompressed, and is to be stored so
	recordBytes  int           // their length
	memory       *budget.Claim // for large and records, or nil

	// Counted down by the loops. Both count the writes, and the loops that still look at them. unplaced has one more
	// until the connection waits for it, and then unfinished has one more until it is zero: see awaitPlaced.
	unplaced, unfinished atomic.Int32
	finished             bool
	dropped              bool // it is neither carried out nor answered, and counts only as a disconnection

	// What the loops send each other, bound once.
	onPlaced, onCommitted func()
	placeOnLoop           []func() // by shard; nil until needed
}

// write is one partition's batch. While it is under way it belongs to the partition's loop.
type write struct {
	produce   *produce
	loop      *loop
	request   broker.Request
	topic     string
	index     int32
	batch     recordbatch.Batch
	reader    recordbatch.Reader
	sentBytes int // of the batch, even if that is malformed

	compressed record.Compressed // the batch, if it is to be stored as it came; otherwise its Count is 0

	partition *engine.Partition
	configs   engine.Configs // of its topic
	concern   broker.Concern
	offset    uint64
	err       error
	parked    bool  // it has had to wait before it was placed,
	placedAt  int64 // until then
}

func (c *conn) beginProduce(h header, request []byte, u *upload) {
	p := c.loop.newProduce()
	p.conn = c
	p.header = h
	p.timings = h.timings()
	switch {
	case u != nil:
		p.large, p.memory = u.buffer, u.memory
	case len(request) > produceInlineReuse:
		p.large = append(c.loop.server.newBuffer(len(request)), request...)
		request = p.large
	default:
		p.small = append(p.small[:0], request...)
		request = p.small
	}
	p.unchargedBytes = -len(request)
	c.begin()
	c.pending = append(c.pending, p)
	r := broker.NewRequest(c.scope, produceRole, broker.LeaderOnly)
	r.Engine = c.loop.server.broker.Engine()
	if len(request) > inlineBytes {
		p.offLoop(func() bool { return p.decode(request, r) && p.check() })
	} else if ok := p.decode(request, r); ok && p.tooCostlyForLoop(len(request)) {
		p.offLoop(p.check)
	} else {
		p.place(ok && p.check())
	}
}

func (l *loop) newProduce() *produce {
	n := len(l.produces)
	if n == 0 {
		p := &produce{placeOnLoop: make([]func(), l.server.broker.Shards())}
		p.onPlaced, p.onCommitted = p.letNextBegin, p.finish
		return p
	}
	p := l.produces[n-1]
	l.produces = l.produces[:n-1]
	return p
}

// offLoop does work that would hold up the loop, and then goes on.
func (p *produce) offLoop(work func() bool) {
	l := p.conn.loop
	go func() {
		l.server.checkers <- struct{}{}
		ok := work()
		<-l.server.checkers
		l.net.Post(func() { p.place(ok) })
	}()
}

// decode makes the writes. False: the request is malformed.
func (p *produce) decode(request []byte, r broker.Request) bool {
	_, body, ok := splitRequest(request, &p.req)
	if !ok || !plausibleProduce(body, &p.req) || p.req.ReadFrom(body) != nil {
		return false
	}
	for i := range p.req.Topics {
		t := &p.req.Topics[i]
		refused := cmp.Or(p.refusal(), checkTopic(&r, t.Topic))
		p.writes = slices.Grow(p.writes, len(t.Partitions))
		for j := range t.Partitions {
			part := &t.Partitions[j]
			w := write{produce: p, request: r, topic: t.Topic, index: part.Partition, err: refused}
			if w.err == nil {
				w.batch, w.err = recordbatch.Parse(part.Records)
			}
			w.sentBytes, part.Records = len(part.Records), nil // see forgetRecords
			p.writes = append(p.writes, w)
		}
	}
	return true
}

func (p *produce) refusal() error {
	switch acks := p.req.Acks; {
	case p.req.Version < produceVersionMin:
		return errOldFormat
	case p.req.TransactionID != nil:
		return errTransactions
	case acks != acksNone && acks != acksLeader && acks != acksAll:
		return refuse(invalidRequiredAcks, "acks is %d: want 0, 1 or -1 (all)", acks)
	}
	return nil
}

// tooCostlyForLoop reports whether the batches of a request of size bytes may hold more than the loop should
// decompress.
func (p *produce) tooCostlyForLoop(size int) bool {
	for i := range p.writes {
		codec := p.writes[i].batch.Codec()
		if codec != recordbatch.None && (codec != recordbatch.Snappy || size*recordbatch.SnappyRatioMax > inlineBytes) {
			return true
		}
	}
	return false
}

var errUploads = problem.Overloaded.With("too many large requests are in transit; see --upload-bytes")

// check decompresses the batches and verifies their records. It always returns true.
func (p *produce) check() bool {
	s, work := p.conn.loop.server, 0
	for i := range p.writes {
		w := &p.writes[i]
		switch {
		case w.err != nil:
		case w.batch.Codec() == recordbatch.None:
			_, w.err = w.batch.Check(nil, s.options.BatchBytesMax)
		case work > produceBytesMax:
			w.err = errUploads
		default:
			work += p.decompress(w)
		}
	}
	p.countBuffers()
	return true
}

// decompress checks a compressed batch, and returns how many bytes that may have made.
func (p *produce) decompress(w *write) int {
	most, scratch := p.conn.loop.server.options.BatchBytesMax, scratches.Get().(*[]byte)
	defer scratches.Put(scratch)
	*scratch, w.err = w.batch.Check((*scratch)[:0], most)
	defer invariant.Spoil(*scratch)
	size := len(*scratch)
	p.unchargedBytes += size
	if w.batch.Codec() != recordbatch.None { // nobody knows how far it got
		p.unchargedBytes += most
	}
	switch {
	case w.err != nil:
		w.forgetRecords()
		return most
	case !w.keepCompressed() && !p.keepRecords(w, size):
		w.forgetRecords()
		w.err = errUploads
		return produceBytesMax + 1
	}
	return size
}

// keepCompressed reports whether a batch that was checked is to be stored as it came.
func (w *write) keepCompressed() (kept bool) {
	if b := w.produce.conn.loop.server.broker; b.Compresses(b.Engine().Topic([]byte(w.topic))) {
		w.compressed, kept = w.batch.KeepCompressed()
	}
	return kept
}

// place hands each write to its partition's loop.
func (p *produce) place(wellFormed bool) {
	home := p.conn.loop
	if p.dropped = !wellFormed; p.dropped {
		p.conn.disconnect("a malformed Produce")
	} else if p.req.Acks != acksNone && p.conn.abandoned(p.header) { // with acks=0, hanging up is not giving up
		p.conn.disconnect(abandonedReason, "Produce")
		p.dropped, p.writes = true, p.writes[:0]
	}
	p.timings.Appended = home.net.Now()
	p.conn.scope.Limit().Charge(home.net.Now(), p.unchargedBytes)
	p.unplaced.Store(int32(len(p.writes)) + 2)
	p.unfinished.Store(int32(len(p.writes)) + 1)
	var others [netpoll.LoopsMax]bool
	for i := range p.writes {
		w := &p.writes[i]
		w.loop = home
		if w.partition = w.find(); w.partition != nil {
			w.loop = home.server.loops[w.partition.Shard()]
		}
		others[w.loop.net.Index()] = w.loop != home
	}
	away := false
	for i, there := range home.server.loops {
		if others[i] {
			away = true
			p.unplaced.Add(1)
			p.unfinished.Add(1)
			if p.placeOnLoop[i] == nil {
				p.placeOnLoop[i] = func() { p.placeOn(there) }
			}
			home.net.Send(there.net, p.placeOnLoop[i])
		}
	}
	c := p.conn
	c.placing = p
	if !away || c.net.Paused() || p.large != nil || len(p.records) > 0 {
		c.awaitPlaced()
	}
	p.placeOn(home)
}

// awaitPlaced asks to be told when the last Produce is placed. That costs a wake-up, so it is for a connection whose
// next request waits, or that has memory to give back. Any other hears only of the commit.
func (c *conn) awaitPlaced() {
	switch p := c.placing; {
	case p == nil:
	case p.unfinished.Add(1) == 1: // finish is on its way
		p.unfinished.Add(-1)
	default:
		c.placing = nil
		p.placed(c.loop)
	}
}

func (p *produce) placeOn(l *loop) {
	for i := range p.writes {
		if w := &p.writes[i]; w.loop == l {
			l.broker.Run(w)
		}
	}
	p.placed(l)
	p.committed(l)
}

func (w *write) find() *engine.Partition {
	if t := w.loop.server.broker.Engine().Topic([]byte(w.topic)); t != nil && w.err == nil {
		w.configs = t.Configs()
		return t.Partition(uint32(w.index))
	}
	return nil
}

// Begin, Try, Refuse, Keep and Abandon implement broker.Task.
func (w *write) Begin(*broker.Loop) (*broker.Request, error) { return &w.request, w.err }
func (w *write) Abandon(*broker.Loop, bool) bool             { return false }

func (w *write) Keep(*broker.Loop) broker.ParkedTask {
	w.parked = true
	return broker.ParkedTask{Task: w}
}

func (w *write) Try(l *broker.Loop) (err error) {
	var batch *record.Batch
	if batch, w.concern, err = w.append(l); err == nil && !w.partition.Rocket() { // which promises nothing
		err = l.ConfirmLeadership(&w.request, batch)
	}
	if err != nil {
		return err
	}
	if w.produce.req.Acks == acksNone {
		w.conclude(nil, false)
	} else {
		w.conclude(batch, batch != nil || l.WaitsForAll(w.concern))
	}
	return nil
}

func (w *write) Refuse(_ *broker.Loop, err error, after *record.Batch) {
	w.err = err
	w.conclude(after, after != nil)
}

// conclude counts the write as placed, and as finished now or, if it waits, once its concern is met.
func (w *write) conclude(batch *record.Batch, waits bool) {
	p, l := w.produce, w.loop
	w.placedAt = l.net.Now()
	w.forgetRecords()
	if !waits {
		p.placed(l)
		p.committed(l)
		return
	}
	deadline := l.net.Now() + l.server.broker.Options().CommitTimeoutNs
	l.broker.Park(batch, broker.Waiter{To: w, Target: w.partition, Deadline: deadline, Concern: w.concern})
	p.placed(l)
}

var (
	errUnknownPartition = problem.UnknownPartition.With("there is no such topic or partition")
	errRocketAcks       = refuse(invalidRequiredAcks,
		"a rocket topic keeps its messages in memory only: use acks=1 or 0, and enable.idempotence=false")
)

// append puts the records into a batch of the log. It returns what to wait for.
func (w *write) append(l *broker.Loop) (*record.Batch, broker.Concern, error) {
	p, b := w.partition, &w.batch
	if p == nil || p.DeletedAt() != 0 { // the client asks for metadata and tries again
		return nil, 0, errUnknownPartition
	}
	durable := w.produce.req.Acks == acksAll || b.Producer >= 0
	if p.Rocket() && durable {
		return nil, 0, errRocketAcks
	}
	if err := l.Route(&w.request, p.Stream()); err != nil {
		return nil, 0, err
	}
	if b.Keyless && w.loop.server.broker.Engine().Compacted(p.Stream()) {
		return nil, 0, problem.KeyRequired
	}
	to, err := w.appender(l)
	rules := rulesOf(w.configs)
	if err == nil {
		err = rules.check(b, int64(to.TimeMs()))
	}
	if err != nil {
		return nil, 0, err
	}
	w.reader = b.Records(to.TimeMs())
	next := func(int) *record.Record { return w.reader.Next() }
	var got engine.Append
	if b.Producer >= 0 {
		got, err = to.AppendSequenced(p, engine.Sequence{
			Producer: uint64(b.Producer), Epoch: uint16(b.Epoch), First: uint32(b.Sequence), Count: uint32(b.Count),
		}, next)
	} else {
		got, err = to.AppendAll(p, b.Count, nil, engine.ProduceOptions{}, next)
	}
	concern := l.ConcernFor(int(rules.disks))
	w.offset = got.Offset
	switch {
	case got.Duplicate:
		return got.Pending, concern, nil
	case durable:
		return to.Batch(), concern, err
	}
	return to.Batch(), l.WriteConcern(broker.ConcernAsync, true, false), err
}

// appender finds space for the batch, in the form in which it is stored.
func (w *write) appender(l *broker.Loop) (broker.Appender, error) {
	s, b := w.loop.server, &w.batch
	if err := s.broker.MayAddMessages(w.partition); err != nil {
		return broker.Appender{}, err
	}
	switch {
	case w.compressed.Count == 0:
	case s.broker.Compresses(s.broker.Engine().TopicByID(w.partition.Stream().Topic)):
		to, err := l.Appender(b.Count, w.compressed.Size()+broker.SequenceBytes, w.partition)
		return to.Compressed(&w.compressed), err
	default: // The topic or the cluster has just changed, which is rare enough to decompress on the loop.
		w.compressed = record.Compressed{}
		if _, err := b.Check(nil, s.options.BatchBytesMax); err != nil {
			return broker.Appender{}, err
		}
	}
	return l.Appender(b.Count, b.StoredBytes+broker.SequenceBytes, w.partition)
}

// Of the codes that clients retry, only REQUEST_TIMED_OUT leaves open whether a batch is stored.
var (
	errLeadershipLost = refuse(requestTimedOut, "this node lost leadership, and the batch may or may not be stored")
	errLogStopped     = refuse(requestTimedOut, "the log has stopped, and the batch may or may not be stored")
)

// Done implements broker.Receiver.
func (w *write) Done(_ broker.Outcome, _ int64, err error) {
	switch {
	case errors.Is(err, problem.LeadershipLost):
		err = errLeadershipLost
	case errors.Is(err, problem.StorageFailed):
		err = errLogStopped
	}
	w.err = cmp.Or(err, w.err)
	w.produce.committed(w.loop)
}

// placed and committed are called on l, once for each write and each loop.
func (p *produce) placed(l *loop) {
	home := p.conn.loop
	switch {
	case p.unplaced.Add(-1) > 0:
	case l == home:
		p.letNextBegin()
	default:
		l.net.Send(home.net, p.onPlaced)
	}
}

func (p *produce) committed(l *loop) {
	home := p.conn.loop
	switch {
	case p.unfinished.Add(-1) > 0:
	case l == home:
		p.finish()
	default:
		l.net.Send(home.net, p.onCommitted)
	}
}

func (p *produce) letNextBegin() {
	c := p.conn
	p.freeBuffers()
	c.busy = false
	c.net.Resume()
	p.committed(c.loop)
}

// finish sends the answers that are ready, in the order of their requests.
func (p *produce) finish() {
	c, n := p.conn, 0
	p.finished = true
	if c.placing == p {
		c.placing, c.busy = nil, false
	}
	for ; n < len(c.pending) && c.pending[n].finished; n++ {
		c.pending[n].answer()
		c.recordTimings(kmsg.Produce, c.pending[n].finalTimings(), c.pending[n], 0)
		c.pending[n].recycle()
		c.net.Hold(-1)
	}
	c.pending = slices.Delete(c.pending, 0, n)
	c.net.Watch(len(c.pending) > 0)
	c.net.Resume()
}

func (p *produce) answer() {
	c, writes := p.conn, p.writes
	if p.dropped {
		return
	}
	for i := range writes {
		writes[i].noteOutcome()
	}
	if p.req.Acks == acksNone {
		for i := range writes {
			if err := writes[i].err; err != nil { // the only way to have the client ask for metadata
				c.count(p.header, codeOf(err))
				c.disconnect("a Produce with acks=0 failed: %v", err)
				return
			}
		}
		c.count(p.header, 0)
		return
	}
	resp := &c.loop.produced
	resp.Version, resp.Topics = p.header.version, slices.Grow(resp.Topics[:0], len(p.req.Topics))[:len(p.req.Topics)]
	for i := range resp.Topics {
		t := &resp.Topics[i]
		t.Topic, t.Partitions = p.req.Topics[i].Topic, t.Partitions[:0]
		for range p.req.Topics[i].Partitions {
			t.Partitions, writes = append(t.Partitions, writes[0].result()), writes[1:]
		}
	}
	c.answer(p.header, resp)
	if len(p.writes) > producePartsKept {
		resp.Topics = nil
	}
}

func (w *write) result() kmsg.ProduceResponseTopicPartition {
	r, c := kmsg.NewProduceResponseTopicPartition(), w.produce.conn
	r.Partition = w.index
	if w.err == nil {
		r.BaseOffset, r.LogStartOffset = int64(w.offset), int64(w.partition.Floor())
		return r
	}
	r.BaseOffset, r.ErrorMessage = -1, messageOf(w.err)
	r.ErrorCode = writeCode(w.err, w.produce.header.version >= produceKnowsStorage)
	if w.partition != nil {
		r.LogStartOffset = int64(w.partition.Floor())
	}
	// Behind a refused batch the client is to send both again. Told that it is unknown, it starts its numbers over.
	if !errors.Is(w.err, broker.ErrNoProducer) {
		c.refused = true
	} else if c.refused {
		r.ErrorCode = outOfOrderSequenceNumber
	}
	if c.mayHaveOvertaken(w.err) {
		r.ErrorCode = notEnoughReplicas
	}
	return r
}

// mayHaveOvertaken reports whether a batch may be out of order only because an earlier one went to the last leader.
// librdkafka can send it before it repeats that one. If it were told of the gap, it would give new numbers to all its
// unconfirmed batches, and those that are stored already would be stored again. So at first it is only told to retry.
func (c *conn) mayHaveOvertaken(err error) bool {
	b, now := c.loop.server.broker, c.loop.net.Now()
	unknown := errors.Is(err, broker.ErrNoProducer)
	if b.Options().Cluster == nil || (!unknown && !errors.Is(err, broker.ErrSequence)) {
		return false
	}
	changed := b.NextLeaderChange().Began
	if unknown && now-changed > int64(overtakingFor) {
		return false // librdkafka gets over a forgotten producer only if it is told so at its first try.
	}
	if c.firstGap < changed {
		c.firstGap = now
	}
	return now-c.firstGap < int64(overtakingFor)
}

func (p *produce) recycle() {
	l := p.conn.loop
	if len(l.produces) == producesKept || len(p.writes)+len(p.req.Topics) > producePartsKept {
		return
	}
	clear(p.writes)
	clear(p.req.Topics)
	p.conn = nil
	p.writes = p.writes[:0]
	p.finished = false
	p.req = kmsg.ProduceRequest{Topics: p.req.Topics[:0]}
	l.produces = append(l.produces, p)
}

// initProducerID gives an idempotent producer its id. One that has an id already gets a new one, as from Kafka.
func initProducerID(c *call, req *kmsg.InitProducerIDRequest, resp *kmsg.InitProducerIDResponse) {
	switch {
	case req.TransactionalID != nil:
		resp.ErrorCode, resp.ProducerEpoch = codeOf(c.unsupported(errTransactions)), -1
	case !c.permitted():
		resp.ErrorCode, resp.ProducerEpoch = clusterAuthorizationFailed, -1
	default:
		resp.ProducerID = int64(c.server.broker.NewProducerID())
	}
}
