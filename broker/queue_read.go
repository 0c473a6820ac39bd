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
	ahead    map[engine.QueueSource]*readAheadRows // they outlast the turns of other partitions
	unused   *readAheadRows                        // only its buffer
	due      dueRows
	fetched  map[record.Stream]dueRows // due jobs from the tier store, which must last until their partition's turn
	fromDisk bool                      // some of these were read from there
	loading  bool                      // a worker reads from the disk
	bytes    int                       // of all these
	reader   seekingReader

	message  record.Record
	frameMs  uint64 // of message
	leftOut  int    // of message
	whole    []byte // of message
	delivery Delivery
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

// countMessages notes that the group keeps so many bytes more.
func (q *Queue) countMessages(bytes int) {
	q.messages.bytes += bytes
	q.loop.queues.readAheadBytes += bytes
}

// dueRows are the messages of jobs that are due.
type dueRows map[engine.QueueRef]copiedRow

func (m copiedRow) size() int { return len(m.encoded) + len(m.whole) }

func (rows dueRows) size() (bytes int) {
	for _, m := range rows {
		bytes += m.size()
	}
	return bytes
}

// keepDue replaces those that are not from the tier store.
func (q *Queue) keepDue(due dueRows) {
	q.countMessages(due.size() - q.messages.due.size())
	q.messages.due = due
}

// keepFetched replaces those of a partition that are.
func (q *Queue) keepFetched(stream record.Stream, due dueRows) {
	c := &q.messages
	if c.fetched == nil {
		c.fetched = map[record.Stream]dueRows{}
	}
	q.countMessages(due.size() - c.fetched[stream].size())
	c.fetched[stream] = due
}

// dropFetched frees the message of a job that was offered, if it is from the tier store.
func (q *Queue) dropFetched(ref engine.QueueRef) {
	rows := q.messages.fetched[ref.Stream]
	q.countMessages(-rows[ref].size())
	delete(rows, ref)
	if len(rows) == 0 {
		delete(q.messages.fetched, ref.Stream)
	}
}

// findDue returns a due job's message that was read ahead, or nil.
func (c *queueMessages) findDue(ref engine.QueueRef) *record.Record {
	if row, ok := c.fetched[ref.Stream][ref]; ok {
		return c.decode(row)
	}
	return c.decode(c.due[ref])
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

// message returns a message that Next has named, the first of so many that are wanted. Nil without an error: look
// again once nothing is being read, or at once if the group now passes over it.
func (q *Queue) message(
	ref engine.QueueRef, from engine.QueueSource, wanted int, nowMs uint64,
) (m *record.Record, err error) {
	c := &q.messages
	c.reader.Reader = q.loop.reader
	if from.Source == engine.SourceJobs {
		m = c.findDue(ref)
	} else {
		m = c.find(from, ref.Offset)
	}
	switch {
	case q.isEvicted(ref) && (m == nil || (c.leftOut > 0 && c.whole == nil)):
		return nil, q.loadEvicted(ref, from, nowMs)
	case m != nil:
	case from.Source == engine.SourceJobs:
		var due dueRows
		others := q.group.Dispatcher().Due(nowMs, min(wanted, engine.QueueRunMax))
		due, err = q.loop.broker.readSome(&c.reader, others, false)
		if m = c.decode(due[ref]); m != nil {
			q.keepDue(due)
			q.loop.queues.countCopy(due.size())
		}
	case !c.loading:
		var ranges [queueReadRanges]engine.Range
		err = q.readRows(ref, from, q.appendWanted(ranges[:0], ref, from.Source, len(ranges), nowMs))
		m = c.find(from, ref.Offset)
	}
	switch {
	case m != nil || c.loading:
		return m, nil
	case errors.Is(err, ErrCold):
		return nil, q.load(ref, from, nowMs)
	}
	return nil, q.loop.broker.unreadable(ref, err)
}

// appendWanted appends up to n ranges of the messages that are worth reading with ref.
func (q *Queue) appendWanted(
	wanted []engine.Range, ref engine.QueueRef, from engine.Source, n int, nowMs uint64,
) []engine.Range {
	end := ref.Offset
	if p := q.loop.engine.Partition(ref.Stream); p != nil {
		end = p.Next()
	}
	return q.group.Dispatcher().AppendAhead(wanted, ref, from, n, end, nowMs)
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
func (q *Queue) load(ref engine.QueueRef, from engine.QueueSource, nowMs uint64) error {
	err := q.startLoad(ref, from, nowMs, func(err error) {
		q.messages.loading = false
		q.resumeTakes(err)
	})
	q.messages.loading = err == nil
	return err
}

// startLoad calls done on the loop, unless it returns an error.
func (q *Queue) startLoad(ref engine.QueueRef, from engine.QueueSource, nowMs uint64, done func(error)) error {
	b, evicted := q.loop.broker, q.isEvicted(ref)
	ahead := readAheadRows{at: ref}
	var due dueRows
	wanted, size := q.appendWanted(nil, ref, from.Source, queueLoadRanges, nowMs), q.sizeOfRead(true)
	end := wanted[len(wanted)-1].Next
	cost := q.loop.broker.ReadCost(ref.Stream, ref.Offset, end, end)
	if len(wanted) > 1 { // a take ends at each load, and a block may have just one job that is due
		size.enough = max(size.enough, size.spare)
	}
	if evicted { // the store's cache may not keep the rest until this partition's next turn
		size.spare = min(size.spare, queueStoreReadBytes)
		size.enough = max(size.enough, size.spare)
	}
	job := func(r Reader) error {
		err := ahead.read(b.waitingOnce(r, evicted), wanted, size, true)
		if evicted && len(ahead.rows) > 0 && ahead.rows[0].leftOut > 0 {
			if ahead.rows[0], err = withValue(r, ref, ahead.rows[0]); ahead.rows[0].whole == nil {
				ahead.rows = nil
			} else {
				ahead.bytes += len(ahead.rows[0].whole)
			}
		}
		return err
	}
	if from.Source == engine.SourceJobs {
		others := q.group.Dispatcher().Due(nowMs, engine.QueueRunMax)
		if evicted {
			others = slices.DeleteFunc(others, func(other engine.QueueRef) bool { return other.Stream != ref.Stream })
		}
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
			q.keepRows(from, &ahead)
			q.messages.fromDisk, err = true, nil
		case due[ref].count > 0 && evicted:
			q.keepFetched(ref.Stream, due)
			err = nil
		case due[ref].count > 0:
			q.keepDue(due)
			err = nil
		case errors.Is(err, ErrFetching): // it was evicted just now
			err = nil
		default:
			err = q.loop.broker.unreadable(ref, err)
		}
		done(err)
	})
}

// readSome copies the first of the messages, and as many of the others as fit queueReadBytes.
func (b *Broker) readSome(r Reader, refs []engine.QueueRef, block bool) (dueRows, error) {
	found, size := dueRows{}, 0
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
