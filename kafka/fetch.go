package kafka

import (
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/kafka/recordbatch"
)

// fetch is a Fetch request. It stays on its connection's loop, which can read any partition. While it waits for
// records it has subscriptions and a timer, and neither a goroutine nor a buffer.
type fetch struct {
	conn     *conn
	header   header
	request  broker.Request
	reads    []read
	minBytes int
	maxBytes int
	until    int64

	waiting bool
	missing int // while it waits: how many bytes must come for it to look again
	timer   broker.Timer

	// What was read.
	out               []byte
	full              bool // there is more than was taken
	messages, payload int
}

// read is what a fetch wants of one partition.
type read struct {
	topicPartition
	maxBytes int32
	offset   uint64

	partition    *engine.Partition
	stats        engine.Stats // when it was read
	err          error
	from, to     int // of its records in out
	grown        int // bytes since it was read, which the fetch has taken off what is missing
	subscription broker.Subscription
}

type topicPartition struct {
	topic string
	index int32
}

func (c *conn) beginFetch(h header, req *kmsg.FetchRequest) {
	if req.SessionID != 0 && req.SessionEpoch > 0 { // no session is ever begun, so clients always name all partitions
		c.answer(h, &kmsg.FetchResponse{Version: h.version, ErrorCode: fetchSessionIDNotFound})
		return
	}
	f := &fetch{
		conn: c, header: h, request: broker.Request{Access: broker.Coordinated},
		minBytes: int(req.MinBytes), maxBytes: int(req.MaxBytes),
		until: c.loop.net.Now() + int64(min(time.Duration(req.MaxWaitMillis)*time.Millisecond, fetchWaitMax)),
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			f.reads = append(f.reads, read{
				topicPartition: topicPartition{t.Topic, p.Partition},
				maxBytes:       p.PartitionMaxBytes, offset: uint64(p.FetchOffset),
			})
		}
	}
	if len(f.reads) > 1 { // so what a fetch keeps while it waits is bounded by the partitions that there are
		f.reads = distinct(f.reads, func(r read) topicPartition { return r.topicPartition })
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
func (f *fetch) Begin(*broker.Loop) (*broker.Request, error) { return &f.request, nil }
func (f *fetch) Keep(*broker.Loop) broker.Kept               { return broker.Kept{Task: f} }

func (f *fetch) Try(*broker.Loop) error {
	for i := range f.reads {
		r := &f.reads[i]
		r.err = f.open(r)
		if _, waits := r.err.(*broker.Wait); waits {
			return r.err
		}
	}
	f.read()
	return nil
}

func (f *fetch) Refuse(_ *broker.Loop, err error, _ *record.Batch) {
	for i := range f.reads {
		f.reads[i].err = err
	}
	f.read()
}

func (f *fetch) Abandon(*broker.Loop, bool) bool {
	c := f.conn
	if !c.checkToken() {
		c.end("its token was removed")
		c.finish()
		return true
	}
	f.request.Scope, f.request.Engine = c.scope, c.loop.server.broker.Engine()
	return c.net.Closed()
}

func (f *fetch) open(r *read) (err error) {
	l := f.conn.loop
	if err := checkTopic(&f.request, r.topic, fetchRole); err != nil {
		return err
	}
	if r.partition == nil {
		if r.partition, err = l.server.broker.Partition([]byte(r.topic), uint32(r.index)); err != nil {
			return err
		}
	}
	switch r.stats = r.partition.Stats(); {
	case r.partition.GoneAt() != 0:
		return errUnknownPartition
	case !l.broker.Leads(r.partition.Stream()):
		return broker.ErrNotLeader
	case r.offset < r.stats.Floor:
		return problem.OffsetGone
	case r.offset > r.stats.Next: // acks=1 tells of offsets that are not committed yet
		_, err = l.broker.Verify(&f.request, &problem.Absent{Err: problem.OffsetOutOfRange, Shard: r.partition.Shard()})
	}
	return err
}

// read takes the records: on the loop if they are in memory, which is where consumers that keep up read.
func (f *fetch) read() {
	l := f.conn.loop
	limit, first := min(f.maxBytes, fetchBytesMax), math.MaxInt
	if f.hasRecords() && !l.mayKeep() {
		limit, first = min(limit, fetchBytesShort), fetchBytesShort
	}
	if f.collect(l.broker.Reader(), l.records[:0], limit, first, false) == nil {
		if cap(f.out) <= 2*fetchBytesMax {
			l.records = f.out
		}
		f.conclude()
		return
	}
	f.out = nil
	job := func(r broker.Reader) error { return f.collect(r, nil, limit, first, true) }
	err := l.broker.Offload(job, func(error) {
		l.reading -= max(limit, 0)
		f.conclude()
		for i := 0; i < len(f.reads) && f.waiting && f.missing > 0; i++ {
			f.notify(&f.reads[i]) // of what has come meanwhile
		}
	})
	if err != nil { // the readers are busy: this one tries again
		f.wait(0, l.net.Now()+int64(uploadsRetry))
		return
	}
	l.reading += max(limit, 0)
}

func (f *fetch) hasRecords() bool {
	for i := range f.reads {
		if r := &f.reads[i]; r.err == nil && r.offset < r.stats.Next {
			return true
		}
	}
	return false
}

// collect appends up to limit bytes of records to out. The very first record may have up to first bytes, whatever the
// client's limits, or it would never get past it. Without block it may fail with broker.ErrCold.
func (f *fetch) collect(reader broker.Reader, out []byte, limit, first int, block bool) error {
	w := recordbatch.Writer{Out: out}
	f.full, f.messages, f.payload = false, 0, 0
	for i := range f.reads {
		r := &f.reads[i]
		if r.from, r.to = len(w.Out), len(w.Out); r.err != nil || r.offset >= r.stats.Next {
			continue
		}
		end := min(limit, len(w.Out)+int(r.maxBytes))
		if f.messages > 0 && len(w.Out) >= end {
			f.full = true
			continue
		}
		next, full, err := f.collectFrom(reader, &w, r, end, first, block)
		w.Finish()
		r.to, f.full = len(w.Out), f.full || full
		missing := r.to == r.from && !full && next < r.stats.Next
		switch {
		case errors.Is(err, broker.ErrCold) || missing && !block:
			return broker.ErrCold
		case err != nil && r.to == r.from:
			r.err = problem.Damaged.With("%v", err)
		case missing:
			r.err = f.conn.loop.server.broker.WhyMissing(r.partition.Stream(), next)
		}
	}
	f.out = w.Out
	return nil
}

// collectFrom adds one partition's records until w has end bytes. It returns the offset that it has come to.
func (f *fetch) collectFrom(
	reader broker.Reader, w *recordbatch.Writer, r *read, end, first int, block bool,
) (next uint64, full bool, err error) {
	var m record.Record
	next = r.offset
	_, err = reader.Read(r.partition.Stream(), next, r.stats.Next, block, func(sec record.Section) bool {
		if sec.Count == 0 { // a gap that a repair has left
			if next = sec.Base; next == r.stats.Next { // no record follows that would take the consumer across it
				w.SkipTo(next)
			}
		}
		if sec.Base > next { // the floor has overtaken this reader
			return false
		}
		it := sec.Records()
		for it.Skip(int(next - sec.Base)); next < r.stats.Next && it.Read(&m); next++ {
			limit := end
			if f.messages == 0 {
				limit = first
			}
			if full = !w.Add(next, &m, limit); full {
				return false
			}
			f.messages++
			f.payload += len(m.Key) + len(m.Value)
		}
		return true
	})
	return next, full, err
}

// conclude answers with what was read, or waits for more.
func (f *fetch) conclude() {
	l := f.conn.loop
	if f.conn.net.Closed() {
		return
	}
	due := len(f.out) >= f.minBytes || f.full && f.messages > 0 || l.net.Now() >= f.until || l.draining ||
		len(f.reads) == 0
	for i := range f.reads {
		due = due || f.reads[i].err != nil
	}
	if due {
		f.answer()
	} else {
		f.wait(f.minBytes-len(f.out), f.until)
	}
}

// wait has the fetch run again when so many bytes have come, or at a time.
func (f *fetch) wait(missing int, until int64) {
	l := f.conn.loop.broker
	f.waiting, f.missing, f.out = true, missing, nil
	for i := range f.reads {
		if r := &f.reads[i]; r.err == nil && missing > 0 {
			r.grown = 0
			l.Subscribe(&r.subscription, r.partition.Stream(), func() { f.notify(r) })
		}
	}
	l.SetTimer(&f.timer, until, func(int64) { f.wake() })
	l.Counters().Waiting.Add(1)
}

// notify goes by the size of the records in the log. They are a little smaller in an answer, so it may be early.
// It looks at one partition only: each that another loop owns notifies once as soon as it is subscribed to.
func (f *fetch) notify(r *read) {
	switch now := r.partition.Stats(); {
	case r.partition.GoneAt() != 0 || now.Floor != r.stats.Floor:
		f.missing = 0
	case now.Next > r.stats.Next:
		grown := max(int(now.Bytes-r.stats.Bytes), 1)
		f.missing, r.grown = f.missing-(grown-r.grown), grown
	}
	if f.missing <= 0 {
		f.wake()
	}
}

func (f *fetch) wake() {
	if f.stopWaiting() {
		f.run()
	}
}

// stopWaiting tells whether the fetch was waiting.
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

func (f *fetch) answer() {
	const entryBytes = 64 // of an answer about a partition, besides its topic and its records
	c, resp, size := f.conn, &kmsg.FetchResponse{Version: f.header.version}, entryBytes+len(f.out)
	for i := range f.reads {
		r := &f.reads[i]
		if i == 0 || r.topic != f.reads[i-1].topic {
			resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{Topic: r.topic})
			size += len(r.topic)
		}
		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition, p.ErrorCode, p.HighWatermark, p.RecordBatches = r.index, codeOf(r.err), -1, []byte{}
		if r.err == nil {
			p.HighWatermark, p.LastStableOffset = int64(r.stats.Next), int64(r.stats.Next)
			p.LogStartOffset = int64(r.stats.Floor)
		}
		if r.to > r.from {
			p.RecordBatches = f.out[r.from:r.to]
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions, size = append(t.Partitions, p), size+entryBytes
	}
	counters := c.loop.broker.Counters()
	counters.MessagesConsumed.Add(uint64(f.messages))
	counters.BytesConsumed.Add(uint64(f.payload))
	c.net.SetBuffer(appendAnswer(c.net.Reserve(size), f.header.correlation, resp))
	c.finish()
}
