package broker

import (
	"bytes"
	"iter"

	"ayder/engine"
	"ayder/internal/record"
)

// readAheadRows are messages that follow each other.
type readAheadRows struct {
	at     engine.QueueRef // of the first
	end    uint64          // the offset behind the last
	rows   []copiedRow
	bytes  int    // when they were read
	buffer []byte // behind the rows, if they were read on the loop
}

func (a *readAheadRows) size() int { return max(a.bytes, cap(a.buffer)) }

// seek drops the messages before offset, and returns the row that begins with it, or nil.
func (a *readAheadRows) seek(offset uint64) *copiedRow {
	for ; offset >= a.at.Offset && len(a.rows) > 0; a.rows = a.rows[1:] {
		row, n := &a.rows[0], offset-a.at.Offset
		if n < row.count {
			pos, _ := record.SkipRecords(row.encoded, n)
			a.at.Offset = offset
			row.encoded = row.encoded[pos:]
			row.count -= n
			return row
		}
		a.at.Offset += row.count
	}
	return nil
}

// readAheadSize says how much one read copies. It always copies its first message.
type readAheadSize struct {
	run    int // bytes of the first engine.QueueRunMax messages
	spare  int // bytes of any number
	enough int // bytes after which it begins no further section; the disk gives one only as a whole
}

// sizeOfRead shares the loop's memory among the partitions that the group takes from.
func (q *Queue) sizeOfRead(fromDisk bool) readAheadSize {
	size, d := readAheadSize{run: queueReadBytes, enough: queueReadBytes}, q.group.Dispatcher()
	fair := q.group.Settings().Dispatch == engine.DispatchFair // it uses the rows of all partitions at once
	if !fair && !fromDisk {
		return size
	}
	share := (q.loop.queues.spareBytes() + q.messages.bytes) / (2 * max(d.BusyLanes(), len(q.messages.ahead)+1))
	if fair {
		size.run = min(size.run, share)
	}
	if fromDisk {
		size.spare = share
	}
	return size
}

// read copies a run of messages from a.at to before end, as far as they follow each other. If it may not block, it
// overwrites the buffer.
func (a *readAheadRows) read(r Reader, end uint64, size readAheadSize, block bool) error {
	first := a.at.Offset
	a.end, a.buffer = first, a.buffer[:0]
	fits := func(n int) bool {
		inRun := a.end-first < engine.QueueRunMax && a.bytes+n <= size.run
		return a.end == first || inRun || a.bytes+n <= size.spare
	}
	_, err := r.Read(a.at.Stream, first, end, block, func(sec record.Section) bool {
		if sec.Base > a.end {
			return false
		}
		from, _ := record.SkipRecords(sec.Body, a.end-sec.Base)
		rowFirst, to := a.end, from
		for a.end < end {
			n, ok := record.SkipRecords(sec.Body[to:], 1)
			if !ok {
				break
			}
			if n > queueValueBytesMax && a.end == first { // it is a row of its own, and the only one
				row := copiedRow{encoded: sec.Body[to : to+n], count: 1, frameMs: sec.FrameMs}.own()
				a.rows, a.bytes = append(a.rows, row), len(row.encoded)
				a.end++
				return false
			}
			if n > queueValueBytesMax || !fits(n) {
				end = a.end
				break
			}
			to += n
			a.end++
			a.bytes += n
		}
		if a.end > rowFirst {
			a.rows = append(a.rows, copiedRow{a.keep(sec.Body[from:to], block), a.end - rowFirst, sec.FrameMs, 0, nil})
		}
		return a.end < end && a.bytes < size.enough && fits(record.RecordHeaderBytes)
	})
	return err
}

func (a *readAheadRows) keep(b []byte, alone bool) []byte {
	if alone {
		return bytes.Clone(b)
	}
	a.buffer = append(a.buffer, b...)
	return a.buffer[len(a.buffer)-len(b):]
}

// find returns a message that was read ahead, or nil.
func (c *queueMessages) find(from engine.QueueSource, offset uint64) *record.Record {
	if a := c.ahead[from]; a != nil {
		if row := a.seek(offset); row != nil {
			return c.decode(*row)
		}
	}
	return nil
}

// keepRows replaces what was read ahead of a source. a may be nil.
func (q *Queue) keepRows(from engine.QueueSource, a *readAheadRows) {
	c := &q.messages
	if old := c.ahead[from]; old != nil {
		q.countMessages(-old.size())
		delete(c.ahead, from)
		q.recycleRows(old)
	}
	if a != nil {
		if c.ahead == nil {
			c.ahead = map[engine.QueueSource]*readAheadRows{}
		}
		c.ahead[from] = a
		q.countMessages(a.size())
	}
}

// recycleRows keeps the buffer for the next read, which usually follows at once.
func (q *Queue) recycleRows(a *readAheadRows) {
	c := &q.messages
	if c.unused == nil && a.buffer != nil && cap(a.buffer) <= 2*queueReadBytes {
		*a = readAheadRows{buffer: a.buffer}
		c.unused = a
		q.countMessages(a.size())
	}
}

// readRows reads ahead from the log's memory.
func (q *Queue) readRows(ref engine.QueueRef, from engine.QueueSource, end uint64) error {
	c := &q.messages
	q.keepRows(from, nil)
	size := readAheadSize{enough: queueReadBytes}
	if end > ref.Offset+1 {
		size = q.sizeOfRead(false)
	}
	a := c.unused
	if a != nil {
		q.countMessages(-a.size())
	}
	c.unused = nil
	if a == nil || cap(a.buffer) > 2*max(size.run, queueBufferBytes) {
		a = new(readAheadRows)
	}
	a.at = ref
	err := a.read(&c.reader, end, size, false)
	q.loop.queues.countCopy(a.bytes)
	if len(a.rows) == 0 {
		q.recycleRows(a)
		return err
	}
	q.keepRows(from, a)
	return nil
}

// usedUpTo frees a source's rows once the group needs none of them. The last message stays valid until the next read.
func (q *Queue) usedUpTo(from engine.QueueSource, next uint64) {
	if a := q.messages.ahead[from]; a != nil && next >= a.end {
		q.keepRows(from, nil)
	}
}

// following yields the message that find has returned last, and those that were read ahead with it, as far as they are
// the group's jobs.
func (q *Queue) following(d *engine.Dispatcher, from engine.QueueSource, nowMs uint64) iter.Seq[engine.QueueMessage] {
	return func(yield func(engine.QueueMessage) bool) {
		a, m := q.messages.ahead[from], &q.messages.message
		for ref := a.at; len(a.rows) > 0; a.rows = a.rows[1:] {
			row := &a.rows[0]
			section := record.Section{Type: record.SectionRecords, Body: row.encoded}
			for it := section.Records(); it.Read(m); ref.Offset++ {
				dueMs, isJob := q.dueMs(d, ref, m, row.frameMs, nowMs)
				if !isJob || !yield(engine.QueueMessage{Record: m, Bytes: m.Size() + row.leftOut, DueMs: dueMs}) {
					return
				}
				// Dropping it now saves seek a second walk.
				row.encoded = row.encoded[len(row.encoded)-it.Left():]
				row.count--
				a.at.Offset++
			}
		}
	}
}
