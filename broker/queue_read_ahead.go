package broker

import (
	"bytes"
	"iter"

	"ayder/engine"
	"ayder/internal/record"
)

// readAheadRows are messages that follow each other. A row without bytes stands for some that were left out.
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
			if row.encoded == nil {
				return nil
			}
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

// read copies the wanted messages, of which the first is a.at, until one is missing. It changes wanted. If it may not
// block, it overwrites the buffer.
func (a *readAheadRows) read(r Reader, wanted []engine.Range, size readAheadSize, block bool) (err error) {
	a.end, a.buffer = a.at.Offset, a.buffer[:0]
	for more := true; more && err == nil && len(wanted) > 0; {
		first := wanted[0]
		more = false
		_, err = r.Read(a.at.Stream, first.First, first.Next, block, func(sec record.Section) bool {
			wanted, more = a.copySection(sec, wanted, size, block)
			return more && wanted[0].First < first.Next
		})
		more = more && wanted[0] != first
	}
	return err
}

// copySection returns the messages that are still wanted, and whether to go on with them.
func (a *readAheadRows) copySection(
	sec record.Section, wanted []engine.Range, size readAheadSize, block bool,
) (rest []engine.Range, more bool) {
	offset, end := sec.Base, sec.Base+uint64(sec.Count)
	body := sec.Body
	for len(wanted) > 0 && offset <= wanted[0].First && wanted[0].First < end {
		w := &wanted[0]
		skipped, _ := record.SkipRecords(body, w.First-offset)
		offset, body = min(w.Next, end), body[skipped:]
		bytes, whole := a.copyRow(engine.Range{First: w.First, Next: offset}, body, sec.FrameMs, size, block)
		if !whole {
			return nil, false
		}
		body, w.First = body[bytes:], offset
		if w.First == w.Next {
			wanted = wanted[1:]
		}
	}
	return wanted, len(wanted) > 0 && wanted[0].First >= offset && a.bytes < size.enough &&
		a.fits(wanted[0].First, record.RecordHeaderBytes, size)
}

func (a *readAheadRows) fits(offset uint64, bytes int, size readAheadSize) bool {
	inRun := offset-a.at.Offset < engine.QueueRunMax && a.bytes+bytes <= size.run
	return offset == a.at.Offset || inRun || a.bytes+bytes <= size.spare
}

// copyRow copies as many as fit of the messages with which body begins.
func (a *readAheadRows) copyRow(
	r engine.Range, body []byte, frameMs uint64, size readAheadSize, block bool,
) (bytes int, whole bool) {
	next := r.First
	for ; next < r.Next; next++ {
		n, ok := record.SkipRecords(body[bytes:], 1)
		if ok && n > queueValueBytesMax && next == a.at.Offset { // it is a row of its own, and the only one
			row := copiedRow{encoded: body[:n], count: 1, frameMs: frameMs}.own()
			a.rows, a.bytes = append(a.rows, row), len(row.encoded)
			a.end++
			return n, false
		}
		if !ok || n > queueValueBytesMax || !a.fits(next, n, size) {
			break
		}
		bytes += n
		a.bytes += n
	}
	if next > r.First {
		if r.First > a.end {
			a.rows = append(a.rows, copiedRow{count: r.First - a.end})
		}
		a.rows, a.end = append(a.rows, copiedRow{a.keep(body[:bytes], block), next - r.First, frameMs, 0, nil}), next
	}
	return bytes, next == r.Next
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
func (q *Queue) readRows(ref engine.QueueRef, from engine.QueueSource, wanted []engine.Range) error {
	c := &q.messages
	q.keepRows(from, nil)
	size := readAheadSize{enough: queueReadBytes}
	if len(wanted) > 1 || wanted[0].Next > ref.Offset+1 {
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
	err := a.read(&c.reader, wanted, size, false)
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
		for ref := a.at; len(a.rows) > 0 && a.rows[0].encoded != nil; a.rows = a.rows[1:] {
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
