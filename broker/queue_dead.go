package broker

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// Headers that a dead letter gets besides its own.
const (
	deadPrefix    = record.LetterHeaderPrefix
	deadTopic     = deadPrefix + "topic"
	deadPartition = deadPrefix + "partition"
	deadOffset    = deadPrefix + "offset"
	deadGroup     = deadPrefix + "group"
	deadAttempts  = deadPrefix + "attempts"
	deadReason    = deadPrefix + "reason"
	deadID        = deadPrefix + "id" // the receipt of its last delivery
)

const deadLetterRetryAfter = time.Second

// deadLetterMove tracks the copying of a group's failed messages to its dead-letter topic. engine/queue_dead.go
// explains why each letter is written exactly once. That holds only if a group has one writer at a time.
type deadLetterMove struct {
	running bool
	after   int64 // the earliest time for the next try, after a failure
	err     error // of the last try
}

// letter is what the headers of a dead letter say.
type letter struct {
	id        engine.Receipt
	partition uint32
	offset    uint64
}

func headersOf(m *record.Record) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		name, value, rest, more := record.NextHeader(m.Headers)
		for more && yield(name, value) {
			name, value, rest, more = record.NextHeader(rest)
		}
	}
}

// readLetter reports whether m is a dead letter of the queue group with that id. Any producer can write the headers,
// so the group's state must say whether they count without the record's flag.
func readLetter(m *record.Record, queue uint64, needsFlag bool) (l letter, ok bool) {
	for name, value := range headersOf(m) {
		switch string(name) {
		case deadID:
			l.id, _ = engine.ParseReceipt(value)
		case deadPartition:
			n, _ := strconv.ParseUint(string(value), 10, 32)
			l.partition = uint32(n)
		case deadOffset:
			l.offset, _ = strconv.ParseUint(string(value), 10, 64)
		}
	}
	return l, l.id.Queue == queue && (m.Letter || !needsFlag)
}

func (q *Queue) moveDeadLetters() {
	l, m := q.loop, &q.move
	if m.running || l.net.Now() < m.after || !q.group.Exists() {
		return
	}
	t := l.engine.TopicByID(q.group.Host().Stream().Topic)
	if t == nil || !q.group.Dispatcher().HasExhausted() {
		m.err = nil
		return
	}
	c, cancel := l.NewCall(Request{Access: LeaderOnly})
	w := deadLetterWriter{
		Call: c, queue: q.group, topic: t, group: q.group.Name(), deadTopic: q.group.Settings().DeadTopic,
		localFirst: m.err != nil,
	}
	m.running = true
	go func() {
		defer cancel()
		err := w.move()
		l.net.Post(func() {
			if err != nil && m.err == nil && l.mayMaintain() && q.group.Exists() {
				l.broker.options.Logger.Warn("dead letters cannot be written yet",
					"topic", t.Name(), "group", w.group, "error", err)
			}
			m.running = false
			m.err = err
			if err != nil {
				m.after = l.net.Now() + int64(deadLetterRetryAfter)
			}
			q.markDirty()
		})
	}()
}

// deadLetterWriter moves some of a group's exhausted messages, on a goroutine.
type deadLetterWriter struct {
	*Call
	queue                   *engine.Queue
	topic                   *engine.Topic
	group, deadTopic        string
	from                    engine.QueueRef // the open move
	flagged                 bool            // its letters have record.FlagLetter
	into                    *engine.Partition
	term                    uint32 // of into's loop, noted before into is read
	id                      uint64 // the group's
	exhausted               []engine.Exhausted
	localFirst              bool // the last move has failed, perhaps for want of the tier store
	written                 []engine.Receipt
	firstOffset, nextOffset uint64 // of the written letters
}

var errMoveSuperseded = errors.New("the leader or the dead-letter topic has changed")

func (w *deadLetterWriter) move() error {
	for _, step := range [...]func() error{w.begin, w.awaitEarlier, w.findWritten, w.list, w.write} {
		if err := step(); err != nil {
			return err
		}
	}
	return w.whileOpen(len(w.written)+2, func(d *engine.Dispatcher) {
		d.EndMove(w.written, w.firstOffset, w.nextOffset)
	})
}

// begin opens a move, or finds one open.
func (w *deadLetterWriter) begin() error {
	if w.broker.Engine().Topic([]byte(w.deadTopic)) == nil {
		_, _, err := w.CreateTopic(engine.TopicSpec{Name: w.deadTopic, Partitions: 1})
		if err != nil && !errors.Is(err, problem.TopicExists) {
			return err
		}
	}
	p, err := w.broker.Partition([]byte(w.deadTopic), 0)
	if err != nil {
		return err
	}
	if p.Rocket() {
		return errRocketLetters(w.deadTopic)
	}
	err = w.changeQueue(w.queue, 1, func(d *engine.Dispatcher) {
		w.id = d.ID()
		w.from, w.flagged = d.BeginMove(p)
	})
	if w.into = w.broker.Engine().Partition(w.from.Stream); err == nil && w.into == nil {
		return errMoveSuperseded
	}
	return err
}

func errRocketLetters(topic string) error {
	return problem.NeedsSealed.With("dead letters need a sealed topic, and %q is a rocket topic", topic)
}

// awaitEarlier waits for letters that a timed-out try may still have in flight, so that findWritten sees them.
func (w *deadLetterWriter) awaitEarlier() error {
	return w.Call.write(w.from.Stream, func(l *Loop) (command, error) {
		w.term = l.term.number
		return command{batch: l.LastBatch()}, nil
	})
}

// whileOpen is changeQueue, unless another leader has ended the move.
func (w *deadLetterWriter) whileOpen(changes int, decide func(*engine.Dispatcher)) error {
	var overtaken error
	err := w.changeQueue(w.queue, changes, func(d *engine.Dispatcher) {
		overtaken = errMoveSuperseded
		if from, open := d.OpenMove(); open && from == w.from {
			overtaken = nil
			decide(d)
		}
	})
	return cmp.Or(err, overtaken)
}

// findWritten looks for letters that were written before a crash or a change of leaders.
func (w *deadLetterWriter) findWritten() error {
	from, end := max(w.from.Offset, w.into.Floor()), w.into.Next()
	if from >= end {
		return nil
	}
	return w.Offload(func(r Reader) error {
		next, err := r.Read(w.from.Stream, from, end, true, func(sec record.Section) bool {
			var m record.Record
			for it, offset := sec.Records(), sec.Base; it.Read(&m); offset++ {
				if l, ok := readLetter(&m, w.id, w.flagged); ok && offset >= from {
					if w.written = append(w.written, l.id); len(w.written) == 1 {
						w.firstOffset = offset
					}
					w.nextOffset = offset + 1
				}
			}
			// They were written in one section, which the tier store may give in pieces.
			evicted := sec.Base < w.broker.Engine().LocalFloor(w.from.Stream)
			return len(w.written) == 0 || (evicted && w.nextOffset == sec.Base+uint64(sec.Count))
		})
		if err == nil && next < end && len(w.written) == 0 {
			return errMoveSuperseded
		}
		return err
	})
}

// list chooses the messages to move, and waits until their failure is committed. It chooses none if findWritten has
// found letters: their jobs must end as moved, even if retention has removed the messages since.
func (w *deadLetterWriter) list() error {
	if len(w.written) > 0 {
		return nil
	}
	return w.whileOpen(deadLettersMax, func(d *engine.Dispatcher) {
		w.exhausted = nil // The step may run again.
		for _, m := range d.Exhausted(deadLettersMax) {
			if !d.Drop(m.QueueRef) {
				w.exhausted = append(w.exhausted, m)
			}
		}
		evicted := func(m engine.Exhausted) bool { return m.Offset < w.broker.Engine().LocalFloor(m.Stream) }
		if w.localFirst {
			if local := slices.DeleteFunc(slices.Clone(w.exhausted), evicted); len(local) > 0 {
				w.exhausted = local
			}
		}
	})
}

// write appends the letters of the listed messages, all or none.
func (w *deadLetterWriter) write() error {
	if len(w.exhausted) == 0 {
		return nil
	}
	letters, size, err := w.compose()
	if err != nil {
		return err
	}
	// With its new headers a letter may be larger than any request. It still fits a frame, unless its message was
	// produced under a higher limit.
	most := w.broker.options.FrameBytesMax - batchOverheadMax
	if size > most+batchOverheadMax/2 {
		m := w.written[0]
		return problem.TooLarge.With("the message at partition %d, offset %d has %d bytes: raise --body-bytes "+
			"to the value it had when the message was produced", m.Stream.Partition, m.Offset, size)
	}
	size = min(size, most)
	return w.Call.write(w.from.Stream, func(l *Loop) (command, error) {
		if l.term.number != w.term {
			return command{}, errMoveSuperseded
		}
		to, err := l.Appender(len(letters), size, w.into)
		if err != nil {
			return command{}, err
		}
		got, err := to.AppendAll(w.into, len(letters), nil, engine.ProduceOptions{},
			func(i int) *record.Record { return &letters[i] })
		w.firstOffset, w.nextOffset = got.Offset, got.Offset+uint64(got.Count)
		return command{batch: to.Batch(), target: w.into}, err
	})
}

// compose reads as many of the listed messages as fit in half a batch, and makes their letters.
func (w *deadLetterWriter) compose() (letters []record.Record, size int, err error) {
	refs, exhausted := make([]engine.QueueRef, len(w.exhausted)), map[engine.QueueRef]engine.Exhausted{}
	for i, m := range w.exhausted {
		refs[i], exhausted[m.QueueRef] = m.QueueRef, m
	}
	err = w.Offload(func(r Reader) error {
		return readEach(r, refs, true, func(ref engine.QueueRef, found copiedRow) bool {
			if len(letters) > 0 && size+len(found.encoded) > BatchBytes/2 {
				return false
			}
			m := w.letterOf(new(queueMessages).decode(copiedRow{encoded: bytes.Clone(found.encoded)}), exhausted[ref])
			letters = append(letters, m)
			w.written = append(w.written, exhausted[ref].Receipt)
			size += m.Size()
			return true
		})
	})
	if err == nil && len(letters) == 0 {
		err = w.broker.WhyMissing(refs[0].Stream, refs[0].Offset)
	}
	return letters, size, err
}

// letterOf makes the dead letter of m. A redriven letter that fails again keeps its original partition and offset.
func (w *deadLetterWriter) letterOf(m *record.Record, d engine.Exhausted) record.Record {
	from := letter{partition: d.Stream.Partition, offset: d.Offset}
	if d.Stream.Topic != w.topic.ID() {
		from, _ = readLetter(m, w.id, false) // it was checked when it was taken
	}
	var headers []byte
	for name, value := range headersOf(m) {
		if !bytes.HasPrefix(name, []byte(deadPrefix)) {
			headers = record.AppendHeader(headers, name, value)
		}
	}
	for _, h := range [...][2]string{
		{deadTopic, w.topic.Name()},
		{deadPartition, fmt.Sprint(from.partition)},
		{deadOffset, fmt.Sprint(from.offset)},
		{deadGroup, w.group},
		{deadAttempts, fmt.Sprint(d.Attempts)},
		{deadReason, d.Reason},
		{deadID, string(d.AppendTo(nil))},
	} {
		headers = record.AppendHeader(headers, []byte(h[0]), []byte(h[1]))
	}
	return record.Record{
		TimeMs: m.TimeMs, HasKey: m.HasKey, Key: m.Key, Headers: headers, Null: m.Null, Value: m.Value, Letter: true,
	}
}
