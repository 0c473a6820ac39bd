package broker

import (
	"bytes"
	"errors"
	"slices"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/internal/recordcache"
)

// queueMessages are the messages that a queue group has read ahead, encoded as in the log. Without them each take of
// one message would search a section of thousands, or wait for the disk.
type queueMessages struct {
	hot     readAheadRows                    // from the log's memory
	buffer  []byte                           // behind hot
	cold    map[record.Stream]*readAheadRows // from the disk; they outlast the turns of other partitions
	due     map[engine.QueueRef]copiedRow
	loading bool // a worker reads from the disk
	bytes   int  // of all these
	reader  seekingReader

	message  record.Record
	frameMs  uint64 // of message
	leftOut  int    // of message
	whole    []byte // of message
	delivery Delivery
}

// readAheadRows are new messages that follow each other.
type readAheadRows struct {
	at    engine.QueueRef // of the first
	rows  []copiedRow
	bytes int // when they were read
}

// copiedRow is a row of messages from one frame.
type copiedRow struct {
	encoded []byte
	count   uint64
	frameMs uint64
	leftOut int    // bytes of the value of a single message, which encoded lacks
	whole   []byte // that message with its value, if it is evicted; never changed
}

// own returns a copy of one message that does not alias the log. A large value stays there.
func (m copiedRow) own() copiedRow {
	if len(m.encoded) > queueValueBytesMax {
		if rec := new(queueMessages).decode(m); rec != nil {
			m.leftOut, rec.Value = len(rec.Value), nil
			m.encoded = rec.AppendTo(nil)
			return m
		}
	}
	m.encoded = bytes.Clone(m.encoded)
	return m
}

// countMessages is called after each read.
func (q *Queue) countMessages() {
	c := &q.messages
	qs := &q.loop.queues
	size := 0
	for _, a := range c.cold {
		size += a.bytes
	}
	size += max(c.hot.bytes, cap(c.buffer))
	for _, m := range c.due {
		size += len(m.encoded) + len(m.whole)
	}
	qs.readAheadBytes, c.bytes = qs.readAheadBytes+size-c.bytes, size
}

func (q *Queue) forgetMessages() {
	q.loop.queues.readAheadBytes -= q.messages.bytes
	q.messages = queueMessages{loading: q.messages.loading}
}

// trimMessages lets a group keep what it has read ahead only while the loop has memory for that.
func (q *Queue) trimMessages() {
	if q.loop.queues.spareBytes() < 0 {
		q.forgetMessages()
	}
}

func (qs *queues) spareBytes() int {
	b := qs.loop.broker
	return b.options.Memory.Share(queueKeptBytesMax)/b.Shards() - qs.readAheadBytes
}

// decode returns the first message in b, valid until the next call.
func (c *queueMessages) decode(b copiedRow) *record.Record {
	c.frameMs, c.leftOut = b.frameMs, b.leftOut
	c.whole = b.whole
	section := record.Section{Type: record.SectionRecords, Body: b.encoded}
	if it := section.Records(); !it.Read(&c.message) {
		return nil
	}
	return &c.message
}

func (c *queueMessages) find(ref engine.QueueRef) *record.Record {
	row := c.hot.seek(ref)
	if row == nil && c.cold[ref.Stream] != nil {
		row = c.cold[ref.Stream].seek(ref)
	}
	if row == nil {
		return nil
	}
	return c.decode(*row)
}

// seek drops the messages before ref, and returns the row that begins with it, or nil.
func (a *readAheadRows) seek(ref engine.QueueRef) *copiedRow {
	for ; ref.Stream == a.at.Stream && ref.Offset >= a.at.Offset && len(a.rows) > 0; a.rows = a.rows[1:] {
		row, n := &a.rows[0], ref.Offset-a.at.Offset
		if n < row.count {
			pos, _ := record.SkipRecords(row.encoded, n)
			a.at = ref
			row.encoded = row.encoded[pos:]
			row.count -= n
			return row
		}
		a.at.Offset += row.count
	}
	return nil
}

// message returns a message that Next has named, the first of so many that are wanted. Nil without an error: look
// again once nothing is being read, or at once if the group now passes over it.
func (q *Queue) message(ref engine.QueueRef, isNew bool, wanted int, nowMs uint64) (m *record.Record, err error) {
	c, r := &q.messages, &q.messages.reader
	r.Reader = q.loop.reader
	switch {
	case q.isEvicted(ref):
		if isNew {
			m = c.find(ref)
		} else {
			m = c.decode(c.due[ref])
		}
		if m != nil && (c.leftOut == 0 || c.whole != nil) {
			return m, nil
		}
		return nil, q.loadEvicted(ref, isNew, nowMs)
	case !isNew && c.due[ref].count > 0:
		return c.decode(c.due[ref]), nil
	case !isNew:
		var due map[engine.QueueRef]copiedRow
		due, err = q.loop.broker.readSome(r, q.group.Dispatcher().Due(nowMs, min(wanted, engine.QueueRunMax)), false)
		if m = c.decode(due[ref]); m != nil {
			c.due = due
			q.countMessages()
			q.loop.queues.countCopy(c.bytes)
		}
	default:
		if m = c.find(ref); m == nil && !c.loading {
			delete(c.cold, ref.Stream)
			c.hot, err = readAhead(r, ref, q.end(ref), 0, queueReadBytes, &c.buffer)
			q.countMessages()
			q.loop.queues.countCopy(len(c.buffer))
			m = c.find(ref)
		}
	}
	switch {
	case m != nil || c.loading:
		return m, nil
	case errors.Is(err, ErrCold):
		return nil, q.load(ref, isNew, nowMs)
	}
	return nil, q.loop.broker.unreadable(ref, err)
}

// end is the offset behind the messages of ref's partition.
func (q *Queue) end(ref engine.QueueRef) uint64 {
	if p := q.loop.engine.Partition(ref.Stream); p != nil {
		return p.Next()
	}
	return ref.Offset
}

// unreadable says why a message was not found. Nil: it has just been removed, and the group will drop it.
func (b *Broker) unreadable(ref engine.QueueRef, err error) error {
	why := b.WhyMissing(ref.Stream, ref.Offset)
	switch {
	case !errors.Is(why, problem.Damaged):
		return nil
	case err != nil:
		return ReadProblem(err)
	case b.Engine().SkipGaps(ref.Stream, ref.Offset) > ref.Offset:
		return nil
	}
	return why
}

// load has a worker read a message from the disk, and with it those that are likely to be taken next.
func (q *Queue) load(ref engine.QueueRef, isNew bool, nowMs uint64) error {
	err := q.startLoad(ref, isNew, nowMs, func(err error) {
		q.messages.loading = false
		q.resumeTakes(err)
	})
	q.messages.loading = err == nil
	return err
}

// startLoad calls done on the loop, unless it returns an error.
func (q *Queue) startLoad(ref engine.QueueRef, isNew bool, nowMs uint64, done func(error)) error {
	c, b := &q.messages, q.loop.broker
	evicted := q.isEvicted(ref)
	var ahead readAheadRows
	var due map[engine.QueueRef]copiedRow
	end, spare := q.end(ref), q.loop.queues.spareBytes()/(2*max(q.group.Lanes(), len(c.cold)+1))
	cost := q.loop.broker.ReadCost(ref.Stream, ref.Offset, end, end)
	enough := queueReadBytes
	if evicted { // the store's cache may not keep the rest until this partition's next turn
		spare = min(spare, queueStoreReadBytes)
		enough = max(enough, spare)
	}
	job := func(r Reader) (err error) {
		ahead, err = readAhead(b.waitingOnce(r, evicted), ref, end, spare, enough, nil)
		if evicted && len(ahead.rows) > 0 && ahead.rows[0].leftOut > 0 {
			if ahead.rows[0], err = withValue(r, ref, ahead.rows[0]); ahead.rows[0].whole == nil {
				ahead.rows = nil
			} else {
				ahead.bytes += len(ahead.rows[0].whole)
			}
		}
		return err
	}
	if !isNew {
		others := q.group.Dispatcher().Due(nowMs, engine.QueueRunMax)
		cost = ReadCost(len(others)+1) * q.loop.broker.ReadCost(ref.Stream, ref.Offset, end, 1)
		job = func(r Reader) (err error) {
			slices.SortFunc(others, engine.QueueRef.Compare)
			due, err = b.readSome(b.waitingOnce(r, evicted), slices.Insert(others, 0, ref), true)
			if evicted && due[ref].leftOut > 0 {
				due[ref], err = withValue(r, ref, due[ref])
			}
			return err
		}
	}
	return q.loop.OffloadRead(cost, job, func(err error) {
		q.markDirty()
		switch {
		case len(ahead.rows) > 0:
			if c.cold == nil {
				c.cold = map[record.Stream]*readAheadRows{}
			}
			c.cold[ref.Stream], err = &ahead, nil
			if evicted && c.hot.at.Stream == ref.Stream { // it may have the message without its value
				c.hot = readAheadRows{}
			}
		case due[ref].count > 0:
			c.due, err = due, nil
		case errors.Is(err, ErrFetching): // it was evicted just now
			err = nil
		default:
			err = q.loop.broker.unreadable(ref, err)
		}
		q.countMessages()
		done(err)
	})
}

// readAhead copies a run of messages from ref to before end, as far as they follow each other and fit queueReadBytes.
// Within spare bytes it goes on until it has enough, and then to the end of the section, which the disk gives only as a
// whole. It overwrites the buffer; without one it may block.
func readAhead(
	r Reader, ref engine.QueueRef, end uint64, spare, enough int, buffer *[]byte,
) (a readAheadRows, err error) {
	next, keep := ref.Offset, bytes.Clone
	a.at = ref
	if buffer != nil {
		if *buffer = (*buffer)[:0]; cap(*buffer) > 2*queueReadBytes {
			*buffer = nil
		}
		keep = func(b []byte) []byte {
			*buffer = append(*buffer, b...)
			return (*buffer)[len(*buffer)-len(b):]
		}
	}
	more := func() bool {
		return next < end && (a.bytes < spare || (a.bytes < queueReadBytes && next-ref.Offset < engine.QueueRunMax))
	}
	_, err = r.Read(ref.Stream, next, end, buffer == nil, func(sec record.Section) bool {
		if sec.Base > next {
			return false
		}
		from, _ := record.SkipRecords(sec.Body, next-sec.Base)
		first, to := next, from
		for more() {
			n, ok := record.SkipRecords(sec.Body[to:], 1)
			if n > queueValueBytesMax { // it is a row of its own, and the only one
				end = next
				if next == ref.Offset {
					row := copiedRow{encoded: sec.Body[to : to+n], count: 1, frameMs: sec.FrameMs}.own()
					a.rows, a.bytes = append(a.rows, row), len(row.encoded)
				}
			}
			if !ok || next == end {
				break
			}
			to += n
			next++
			a.bytes += n
		}
		if next > first {
			a.rows = append(a.rows, copiedRow{keep(sec.Body[from:to]), next - first, sec.FrameMs, 0, nil})
		}
		return more() && a.bytes < enough
	})
	return a, err
}

// readSome copies the first of the messages, and as many of the others as fit queueReadBytes.
func (b *Broker) readSome(r Reader, refs []engine.QueueRef, block bool) (map[engine.QueueRef]copiedRow, error) {
	found, size := map[engine.QueueRef]copiedRow{}, 0
	return found, readEach(b.cache.Over(r), refs, block, func(ref engine.QueueRef, m copiedRow) bool {
		found[ref] = m.own()
		size += len(m.encoded)
		return size < queueReadBytes
	})
}

// readEach visits those of the messages that are there, until visit returns false. Neighbours in refs that lie in one
// section, in rising order, cost one read.
func readEach(
	r recordcache.Reader, refs []engine.QueueRef, block bool, visit func(engine.QueueRef, copiedRow) bool,
) error {
	for more := true; more && len(refs) > 0; {
		first, done := refs[0], 0
		_, err := r.Read(first.Stream, first.Offset, first.Offset+1, block, func(sec record.Section) bool {
			offset, body := sec.Base, sec.Body
			for ; more && done < len(refs) && refs[done].Stream == first.Stream && refs[done].Offset >= offset; done++ {
				from, _ := record.SkipRecords(body, refs[done].Offset-offset)
				size, ok := record.SkipRecords(body[from:], 1)
				if !ok {
					break
				}
				more = visit(refs[done], copiedRow{body[from : from+size], 1, sec.FrameMs, 0, nil})
				offset, body = refs[done].Offset+1, body[from+size:]
			}
			return false
		})
		if err != nil {
			return err
		}
		refs = refs[max(done, 1):]
	}
	return nil
}
