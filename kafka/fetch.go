package kafka

import (
	"cmp"
	"errors"
	"math"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
	"ayder/internal/slow"
)

// emptyBatchVersionMin is the first version of Fetch that gets batches without records. kafka-go asks in earlier ones,
// and at such a batch it goes back to offset 1.
const emptyBatchVersionMin = 11

// fetchByIDVersionMin is the first version of Fetch that gives the ids of topics in place of their names.
const fetchByIDVersionMin = 13

// fetch is a Fetch request. It stays on its connection's loop, which can read any partition. While it waits for
// records or for memory, it has a timer, and neither a goroutine nor a buffer.
type fetch struct {
	conn     *conn
	header   header
	timings  slow.Request
	request  broker.Request
	session  *fetchSession // nil: none
	reads    []read        // in a session, each run selects them anew
	reader   readerID      // zero unless there was a restore lately
	minBytes int
	maxBytes int
	until    int64

	memory          *budget.Claim
	frame           int  // bytes of the answer besides its records
	waitedForMemory bool // it has lacked memory
	first           int  // bytes of a first record for which there was no memory

	estimated        bool // its limit follows from the backlog, and the client allows more
	skippedPartition bool // a partition with records has got none, so the estimate is not to be trusted

	expected bool // it continues where a large answer has just ended

	rack      string // the client's; empty: only the leader serves it
	preferred int32  // the node for the partitions that are not served here
	logged    uint64 // the index that a follower must apply first
	noLeader  bool   // this node has no leader to name, so only a disconnection makes every client look for one

	waiting bool
	idle    bool // it waits for records, as the client has asked
	missing int  // while it waits: how many bytes must come for it to look again
	timer   broker.Timer

	storeAnswered bool // since it last looked at its evicted partitions

	// What was read.
	out               []byte
	full              bool // there is more than was taken
	uncached          bool // it has stopped at records that are not at hand from the tier store
	messages, payload int
}

// position is what a client wants of one partition.
type position struct {
	requestedPartition
	maxBytes int32
	epoch    int32 // that the client takes for the leader's
	offset   uint64
}

// read is a fetch's work on one partition.
type read struct {
	position
	kept *sessionPartition // in a session

	name         string // of its topic; empty until its id has been found
	partition    *engine.Partition
	stats        engine.Stats // when it was read
	err          error
	postponed    bool   // its records have yet to come from the tier store
	backlog      int    // bytes, as estimated, that the client allows of it
	from, to     int    // of its records in out
	next         uint64 // the offset after them
	subscription broker.Subscription
}

// requestedTopic is a topic as a fetch names it: only one of the two is set.
type requestedTopic struct {
	topic string
	id    [16]byte
}

type requestedPartition struct {
	requestedTopic
	index int32
}

type topicPartition struct {
	topic string
	index int32
}

func (c *conn) beginFetch(h header, req *kmsg.FetchRequest, client []byte) {
	b := c.loop.server.broker
	f := &fetch{
		conn: c, header: h, timings: h.timings(), request: broker.Request{Access: broker.Coordinated},
		minBytes: int(req.MinBytes), memory: b.ClaimMemory(c.scope),
		maxBytes: min(int(req.MaxBytes), fetchBytesMax, b.Options().Memory.Share(8*fetchBytesMax)),
		until:    c.loop.net.Now() + int64(min(time.Duration(req.MaxWaitMillis)*time.Millisecond, fetchWaitMax)),
	}
	if b.RestoreWithin(broker.RestoreRemembered) != nil {
		host, _, _ := net.SplitHostPort(c.net.RemoteAddr())
		f.reader = newReaderID(host, string(client))
		if c.reader == nil {
			c.reader = new(readerConn)
		}
	}
	if f.rack = req.Rack; f.rack != "" { // even a follower of another rack must name the leader
		f.request.Access = broker.LocalOrConfirmed
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			f.reads = append(f.reads, read{name: t.Topic, position: position{
				requestedPartition: requestedPartition{requestedTopic{t.Topic, t.TopicID}, p.Partition},
				maxBytes:           p.PartitionMaxBytes, offset: uint64(p.FetchOffset), epoch: p.CurrentLeaderEpoch,
			}})
		}
	}
	if len(f.reads) > 1 { // so what a fetch keeps while it waits is bounded by the partitions that there are
		f.reads = distinct(f.reads, func(r read) requestedPartition { return r.requestedPartition })
	}
	if code := f.enterSession(req); code != 0 {
		c.answer(h, &kmsg.FetchResponse{Version: h.version, ErrorCode: code})
		return
	}
	c.begin()
	c.fetch = f
	f.run()
}

// run looks at the partitions, and responds or waits.
func (f *fetch) run() {
	if l := f.conn.loop.broker; !f.Abandon(l, false) {
		l.Run(f)
	}
}

// Begin, Try, Refuse, Keep and Abandon implement broker.Task.
func (f *fetch) Begin(*broker.Loop) (*broker.Request, error) {
	f.timings.Started = f.conn.loop.net.Now()
	return &f.request, nil
}

func (f *fetch) Keep(*broker.Loop) broker.ParkedTask {
	f.timings.Queued = slow.ForLog
	return broker.ParkedTask{Task: f}
}

func (f *fetch) Try(*broker.Loop) error {
	f.noLeader = false
	f.selectReads(false)
	f.conn.loop.stats.FetchedPartitions.Add(uint64(len(f.reads)))
	if f.request.Follower {
		return f.follow()
	}
	for i := range f.reads {
		r := &f.reads[i]
		r.err = f.open(r)
		if _, waits := r.err.(*broker.Wait); waits {
			return r.err
		}
	}
	if f.rack != "" {
		f.redirect()
	}
	f.read()
	return nil
}

func (f *fetch) Refuse(_ *broker.Loop, err error, _ *record.Batch) {
	if f.request.Follower {
		f.noteLeader()
	}
	f.noLeader = f.noLeader || (f.rack != "" && err == problem.NodeRemoved)
	f.selectReads(true)
	for i := range f.reads {
		f.reads[i].err = err
	}
	f.read()
}

func (f *fetch) Abandon(*broker.Loop, bool) bool {
	c := f.conn
	if !c.checkToken() {
		c.disconnect("its token was removed")
		c.finish()
	} else if !c.net.Closed() {
		f.request.SetToken(c.scope, fetchRole)
		f.request.Engine = c.loop.server.broker.Engine()
		return false
	}
	f.timings.Started = c.loop.net.Now()
	c.recordTimings(kmsg.Fetch, &f.timings, f, 0)
	f.memory.Release()
	return true
}

func (f *fetch) byID() bool { return f.header.version >= fetchByIDVersionMin }

// find looks the partition up once, and checks the token's rights every time.
func (f *fetch) find(r *read) (err error) {
	if r.partition == nil && f.byID() {
		t := topicWithID(&f.request, f.request.Engine, r.id)
		if t == nil {
			if t = topicWithID(new(broker.Request), f.request.Engine, r.id); t != nil { // only the log may tell
				warnIfDenied(f.conn.warn, "topic", t.Name(), checkTopic(&f.request, t.Name()))
			}
			return cmp.Or(f.request.CheckRole(), errUnknownTopicID)
		}
		r.name = t.Name()
		r.partition, err = broker.PartitionOf(t, uint32(r.index))
		return err
	}
	if err = checkTopic(&f.request, r.name); err != nil {
		warnIfDenied(f.conn.warn, "topic", r.name, err)
	} else if r.partition == nil {
		r.partition, err = f.conn.loop.server.broker.Partition([]byte(r.name), uint32(r.index))
	}
	return err
}

func (f *fetch) open(r *read) (err error) {
	l := f.conn.loop
	if err := f.find(r); err != nil {
		return err
	}
	r.stats = r.partition.Stats()
	f.session.track(r)
	if f.reader != 0 {
		l.server.readers.noteFetch(f.reader, f.conn.reader, r.partition, r.offset)
	}
	switch wrongEpoch := f.checkEpoch(r); {
	case r.partition.DeletedAt() != 0 && f.byID():
		return errUnknownTopicID
	case r.partition.DeletedAt() != 0:
		return errUnknownPartition
	case !l.broker.Leads(r.partition.Stream()) && (!f.request.Follower || r.partition.Rocket()):
		return broker.ErrNotLeader
	case wrongEpoch != nil:
		return wrongEpoch
	case r.offset < r.stats.Floor:
		return problem.OffsetGone
	case r.offset > r.stats.Next && f.request.Follower:
		return problem.OffsetOutOfRange
	case r.offset > r.stats.Next: // acks=1 tells of offsets that are not committed yet
		absent := &problem.Absent{Err: problem.OffsetOutOfRange, Shard: r.partition.Shard()}
		_, err = l.broker.ConfirmRefusal(&f.request, absent)
	}
	return err
}

// read reserves memory and takes the records. A few that are in memory are read on the loop, which is where consumers
// that keep up read.
func (f *fetch) read() {
	l := f.conn.loop
	f.dropUnchanged()
	if a := f.conn.prefetch; a != nil && a.tryServe(f) {
		return
	}
	f.fetchEvicted()
	backlog, least, most := f.measure()
	limit := most
	if !f.skippedPartition {
		limit = min(most, max(2*backlog, fetchBytesShort))
	}
	f.estimated = limit < most
	// Only a small read is made just to see whether there is enough.
	missing := f.minBytes - backlog
	if (most == 0 || (limit > fetchBytesInline && backlog < most)) && missing > 0 && !f.due() {
		f.wait(missing, f.until)
		return
	}
	if limit = max(limit, least); !f.memory.Reserve(f.frame+limit, nil) {
		if limit = max(least, min(limit, fetchBytesShort)); !f.awaitMemory(f.frame + limit) {
			return
		}
	}
	if f.frame+limit > fetchBytesInline || f.collect(l.broker.Reader(), l.records[:0], limit, false) != nil {
		f.readOffLoop(limit)
		return
	}
	l.records = f.out
	switch {
	case f.needsMore(limit):
		f.read()
	case f.tooEarly(f.due()):
		f.wait(f.minBytes, f.until)
	case len(f.out) >= f.minBytes || f.full || f.due():
		f.conn.write(f.conn.net.Reserve(f.frame+len(f.out)), f.header, f.response())
		f.memory.Resize(f.frame + len(f.out))
		f.conclude(nil)
	default:
		f.wait(f.minBytes-len(f.out), f.until)
	}
}

// needsMore reports whether what was collected within limit must be collected again: within a larger one, or because
// the tier store's cache has dropped the only records since fetchEvicted.
func (f *fetch) needsMore(limit int) bool {
	return f.first > limit || (f.estimated && f.skippedPartition) || (f.uncached && f.messages == 0)
}

// tooEarly reports that no record was collected, and that there is time to wait for one. A batch without records is no
// reason to answer: KafkaJS ignores it, and would ask again without a pause.
func (f *fetch) tooEarly(due bool) bool {
	return f.messages == 0 && f.minBytes > 0 && !due && !f.failed()
}

// measure estimates the bytes of the backlog and of its first record, by the average sizes in the partitions. It also
// returns how many the answer may have.
func (f *fetch) measure() (backlog, first, most int) {
	f.frame = fetchEntryBytes
	for i := range f.reads {
		r := &f.reads[i]
		f.frame += fetchEntryBytes
		if i == 0 || r.requestedTopic != f.reads[i-1].requestedTopic {
			f.frame += max(len(r.topic), len(r.id))
		}
		r.from = 0
		r.to = 0
		if r.hasRecords() {
			each := r.recordBytes()
			first = cmp.Or(first, f.first, each+recordbatch.OverheadBytes)
			all := each*int(min(r.stats.Next-r.offset, fetchBytesMax)) + recordbatch.OverheadBytes
			r.backlog = min(all, max(int(r.maxBytes), 1))
			backlog, most = backlog+all, most+max(int(r.maxBytes), 1)
		}
	}
	return backlog, first, min(most, max(f.maxBytes, 1))
}

func (r *read) hasRecords() bool { return r.err == nil && !r.postponed && r.offset < r.stats.Next }

// recordBytes is the average size in a partition that has records.
func (r *read) recordBytes() int { return int(r.stats.Bytes/(r.stats.Next-r.stats.Floor)) + 1 }

// due reports whether the fetch must be answered, however little it has.
func (f *fetch) due() bool {
	l := f.conn.loop
	empty := len(f.reads) == 0 && (f.session == nil || len(f.session.partitions) == 0)
	return l.net.Now() >= f.until || l.draining || empty || f.failed()
}

func (f *fetch) failed() bool {
	return slices.ContainsFunc(f.reads, func(r read) bool { return r.err != nil && !isStoreError(r.err) })
}

// awaitMemory reports whether the fetch has memory for n bytes. If not, it runs again when it has, or it is answered
// without records.
func (f *fetch) awaitMemory(n int) bool {
	l := f.conn.loop
	if f.memory.Reserve(n, func() { l.net.Post(f.wake) }) {
		return true
	}
	if !f.waitedForMemory {
		f.waitedForMemory, f.until = true, max(f.until, l.net.Now()+int64(fetchMemoryWaitMin))
	}
	f.out = nil
	f.messages = 0
	f.payload = 0
	if f.due() {
		f.memory.Release()
		f.conn.answer(f.header, f.response())
		f.conclude(nil)
	} else {
		f.wait(0, f.until)
	}
	return false
}

func (f *fetch) readOffLoop(limit int) {
	f.conn.cancel = f.render(limit, f.due(), func(answer []byte, early bool, err error) {
		switch {
		case early && !f.conn.net.Closed() && !f.due():
			f.wait(f.minBytes, f.until)
		case answer != nil:
			f.memory.Resize(cap(answer))
			f.conclude(answer)
			f.prefetchNext(f)
		case err == nil:
			f.run()
		default: // the client asks again
			f.memory.Release()
			f.measure()
			f.conn.answer(f.header, f.response())
			f.conclude(nil)
		}
	})
}

// render reads and encodes on a worker, and calls done on the loop. Only a few fetches do that at a time. There is no
// answer if it is early for one, or if the first record needs a higher limit.
func (f *fetch) render(limit int, due bool, done func(answer []byte, early bool, err error)) (cancel func()) {
	l := f.conn.loop
	call, cancel := l.broker.NewCall(f.request)
	f.out = nil
	f.messages = 0
	f.payload = 0
	var answer []byte
	var early bool
	job := func(r broker.Reader) error {
		buffers := l.server.broker.Buffers()
		b := buffers.Get(f.frame + limit)
		at := f.recordsAt(cap(b))
		err := f.collect(r, b[at:at], limit, true)
		if err == nil && !f.needsMore(limit) {
			if early = f.tooEarly(due); !early {
				answer = f.encode(b, buffers)
			}
		}
		f.out = nil
		if answer == nil {
			buffers.Put(b)
		}
		return err
	}
	go func() {
		defer cancel()
		cost, lane := f.cost(limit), l.server.lanes[laneKey{key: kmsg.Fetch}]
		if cost.Short() {
			lane = l.server.shortFetches
		}
		var refused error
		err := call.InTurn(lane, func() { refused = call.OffloadRead(cost, job) })
		l.net.Post(func() { done(answer, early, cmp.Or(err, refused)) })
	}()
	return cancel
}

// cost estimates collect, by the average sizes in the partitions.
func (f *fetch) cost(limit int) (cost broker.ReadCost) {
	b := f.conn.loop.server.broker
	for i := 0; i < len(f.reads) && cost.Short(); i++ {
		if r := &f.reads[i]; r.hasRecords() {
			messages := min(limit, r.backlog)/r.recordBytes() + 1
			cost += b.ReadCost(r.partition.Stream(), r.offset, r.stats.Next, uint64(messages))
		}
	}
	return cost
}

// collect appends up to limit bytes of records to out. The very first record may exceed the client's limits, or the
// client would never get past it; if it exceeds limit, f.first has its size, and nothing is taken. Without block it may
// fail with broker.ErrCold.
func (f *fetch) collect(reader broker.Reader, out []byte, limit int, block bool) error {
	w := recordbatch.Writer{Out: out}
	left := 0
	later := 0
	f.full, f.uncached = false, false
	f.messages = 0
	f.payload = 0
	f.first = 0
	for i := range f.reads {
		if r := &f.reads[i]; r.hasRecords() {
			left, later = left+1, later+r.backlog
		}
	}
	for i := range f.reads {
		r := &f.reads[i]
		r.from = len(w.Out)
		r.to = len(w.Out)
		r.next = r.offset
		if !r.hasRecords() || f.first > limit {
			continue
		}
		// Each partition gets an equal share of what is left, or all that the later ones have no use for.
		later -= r.backlog
		end := min(limit, f.maxBytes, len(w.Out)+int(r.maxBytes))
		share := len(w.Out) + max((limit-len(w.Out))/left, limit-len(w.Out)-later, fetchBytesInline)
		left--
		if f.messages > 0 && len(w.Out) >= end {
			f.full, f.skippedPartition = true, true
			continue
		}
		next, full, err := f.collectFrom(reader, &w, r, [...]int{limit, end, min(end, share)}, block)
		w.Finish()
		r.to = len(w.Out)
		r.next = next
		f.full = f.full || full
		f.skippedPartition = f.skippedPartition || (full && r.to == r.from && f.messages > 0)
		missing := r.to == r.from && !full && next < r.stats.Next
		switch {
		case errors.Is(err, broker.ErrCold) || (missing && !block):
			return broker.ErrCold
		case err != nil && r.to == r.from && f.isEvicted(r):
			r.err = storeError{broker.ReadProblem(err)}
		case err != nil && r.to == r.from:
			r.err = broker.ReadProblem(err)
		case missing:
			r.err = f.conn.loop.server.broker.WhyMissing(r.partition.Stream(), next)
		}
	}
	f.out = w.Out
	return nil
}

// collectFrom adds one partition's records, and returns the offset that it has come to. ends are the sizes that w may
// reach with the answer's first record, with the partition's first, and with any other.
func (f *fetch) collectFrom(
	reader broker.Reader, w *recordbatch.Writer, r *read, ends [3]int, block bool,
) (next uint64, full bool, err error) {
	var m record.Record
	next = r.offset
	epochs := epochsOfRecords(f.conn.loop.server.broker.NumberedEpochs(), r.partition)
	reader = f.keepCompressed(reader, r)
	if block && f.isEvicted(r) {
		reader = f.conn.loop.server.broker.WaitingOnlyIf(reader, func() bool { return false })
	}
	whole := f.takesWholeSections()
	_, err = reader.Read(r.partition.Stream(), next, r.stats.Next, block, func(sec record.Section) bool {
		if sec.Count == 0 { // a gap that a repair has left
			if next = sec.Base; next == r.stats.Next && f.header.version >= emptyBatchVersionMin {
				w.SetEpoch(epochs.present())
				w.SkipTo(next) // no record follows that would take the consumer across it
			} else if next == r.stats.Next {
				w.StretchTo(next)
			}
		}
		if sec.Base > next { // the floor has overtaken this reader
			return false
		}
		if sec.Count > 0 {
			w.SetEpoch(epochs.ofFrame(sec.FrameMs))
		}
		if sec.IsCompressed() {
			if full = !f.addCompressed(w, r, ends, &sec); !full {
				next += uint64(sec.Count)
				full = block && next < r.stats.Next && len(w.Out)+len(sec.Body) > ends[2] // as below
			}
			return !full
		}
		it, before := sec.Records(), len(w.Out)
		for it.Skip(int(next - sec.Base)); next < r.stats.Next && it.Read(&m); next++ {
			end := ends[2]
			if f.messages == 0 {
				end, f.first = math.MaxInt, m.Size()+recordbatch.OverheadBytes
			} else if len(w.Out) == r.from || whole {
				end = ends[1]
			}
			if full = f.first > ends[0] || !w.Add(next, &m, end); full {
				return false
			}
			f.messages++
			f.payload += len(m.Key) + len(m.Value)
		}
		// The next section is probably alike. If little of it fits, it is not worth being read from its file twice.
		full = block && r.stats.Next-next >= uint64(sec.Count) && len(w.Out)-before > 2*max(ends[2]-len(w.Out), 0)
		full = full || (whole && sec.Count > 0 && next < r.stats.Next && len(w.Out) >= ends[2])
		return !full
	})
	if errors.Is(err, broker.ErrFetching) {
		f.uncached = true
		return next, true, nil
	}
	return next, full, err
}

// wait has the fetch run again at a time, or when so many bytes have come. With 0 bytes, it waits for memory.
func (f *fetch) wait(missing int, until int64) {
	l := f.conn.loop.broker
	f.waiting = true
	f.missing = missing
	f.out = nil
	f.idle, f.timings.Queued = missing > 0, slow.ForMemory
	if f.idle {
		f.memory.Release()
		f.conn.net.Watch(false)
	}
	for i := range f.reads {
		if r := &f.reads[i]; r.err == nil && missing > 0 && f.session == nil {
			l.Subscribe(&r.subscription, r.partition.Stream(), func() { f.notify(r.partition, &r.stats) })
		}
	}
	if f.request.Follower { // nothing tells a follower that it has fallen behind
		until = min(until, f.conn.loop.net.Now()+int64(followerLagMax))
	}
	if f.storeAnswered && f.idle { // while a worker had the fetch
		f.storeAnswered, until = false, f.conn.loop.net.Now()
	}
	l.SetTimer(&f.timer, until, func(int64) { f.wake() })
	l.Counters().Waiting.Add(1)
}

// notify goes by the size of the records in the log. They are a little smaller in an answer, so it may be early.
// It looks at one partition only: each that another loop owns notifies once as soon as it is subscribed to.
func (f *fetch) notify(p *engine.Partition, seen *engine.Stats) {
	switch now := p.Stats(); {
	case p.DeletedAt() != 0 || now.Floor != seen.Floor:
		f.missing = 0
	case now.Next > seen.Next:
		f.missing -= max(int(now.Bytes-seen.Bytes), 1)
		*seen = now
	}
	if f.missing <= 0 {
		f.wake()
	}
}

func (f *fetch) wake() {
	if !f.stopWaiting() {
		return
	}
	if f.memory.Bytes() == 0 {
		f.memory.Release() // it leaves the queue
	}
	if f.idle {
		c := f.conn
		f.timings.Arrived = c.loop.net.Now()
		c.net.RestartClock()
		c.net.Watch(true)
	}
	f.run()
}

// stopWaiting reports whether the fetch was waiting.
func (f *fetch) stopWaiting() bool {
	if !f.waiting {
		return false
	}
	l := f.conn.loop.broker
	f.waiting = false
	l.StopTimer(&f.timer)
	for i := range f.reads {
		l.Unsubscribe(&f.reads[i].subscription)
	}
	l.Counters().Waiting.Add(-1)
	return true
}

func (f *fetch) response() *kmsg.FetchResponse {
	resp := &kmsg.FetchResponse{Version: f.header.version}
	if f.session != nil {
		resp.SessionID = f.session.id
	}
	for i := range f.reads {
		r := &f.reads[i]
		if i == 0 || r.requestedTopic != f.reads[i-1].requestedTopic {
			resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{Topic: r.topic, TopicID: r.id})
		}
		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition = r.index
		p.HighWatermark = -1
		p.RecordBatches = []byte{}
		preferred, err := f.verdict(r.err)
		p.PreferredReadReplica, p.ErrorCode = preferred, partitionCode(err, f.header.version >= fetchKnowsStorage)
		if err == nil {
			p.HighWatermark, p.LastStableOffset = int64(r.stats.Next), int64(r.stats.Next)
			p.LogStartOffset = int64(r.stats.Floor)
		}
		if r.to > r.from {
			p.RecordBatches = f.out[r.from:r.to]
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return resp
}

// conclude ends the fetch, and sends its answer unless that is queued already.
func (f *fetch) conclude(answer []byte) {
	c := f.conn
	var failed error
	for i := 0; i < len(f.reads) && failed == nil; i++ {
		_, failed = f.verdict(f.reads[i].err)
	}
	f.session.noteAnswer(f.reads)
	c.count(f.header, codeOf(failed))
	timed := c.recordTimings(kmsg.Fetch, &f.timings, f, max(len(answer), len(f.out)))
	counters := c.loop.broker.Counters()
	counters.MessagesConsumed.Add(uint64(f.messages))
	counters.BytesConsumed.Add(uint64(f.payload))
	c.send(answer, f.memory, timed)
	if len(answer) >= budget.SmallBytes {
		c.net.AfterSent(func() { c.loop.server.broker.Buffers().Put(answer) })
	}
	if f.rack != "" {
		f.noteRedirects()
	}
	if f.noLeader {
		c.disconnectSoon()
	}
	c.finish()
}
