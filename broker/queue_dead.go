package broker

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// Headers that a dead letter gets besides its own.
const (
	deadPrefix    = "ayder-dead-"
	deadTopic     = deadPrefix + "topic"
	deadPartition = deadPrefix + "partition"
	deadOffset    = deadPrefix + "offset"
	deadGroup     = deadPrefix + "group"
	deadAttempts  = deadPrefix + "attempts"
	deadReason    = deadPrefix + "reason"
	deadID        = deadPrefix + "id" // the receipt of its last delivery
)

const burialRetryAfter = time.Second

// burial tracks the copying of a group's failed messages to its dead-letter topic. engine/queue_dead.go explains why
// each letter is written exactly once. That holds only if a group has one undertaker at a time.
type burial struct {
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

// readLetter tells whether m is a dead letter of the queue group with that id.
func readLetter(m *record.Record, queue uint64) (l letter, ok bool) {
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
	return l, l.id.Queue == queue
}

func (q *Queue) beginBurial() {
	l, b := q.loop, &q.burial
	if b.running || l.net.Now() < b.after || !q.group.Exists() {
		return
	}
	t := l.engine.TopicByID(q.group.Host().Stream().Topic)
	if t == nil || !q.group.Dispatcher().HasDying() {
		b.err = nil
		return
	}
	c, cancel := l.NewCall(Request{Access: LeaderOnly})
	u := undertaker{Call: c, queue: q.group, topic: t, group: q.group.Name(), deadTopic: q.group.Settings().DeadTopic}
	b.running = true
	go func() {
		defer cancel()
		err := u.bury()
		l.net.Post(func() {
			if err != nil && b.err == nil && l.mayMaintain() && q.group.Exists() {
				l.broker.options.Logger.Warn("dead letters cannot be written yet",
					"topic", t.Name(), "group", u.group, "error", err)
			}
			if b.running, b.err = false, err; err != nil {
				b.after = l.net.Now() + int64(burialRetryAfter)
			}
			q.mark()
		})
	}()
}

// undertaker buries some of a group's dying messages, on a goroutine.
type undertaker struct {
	*Call
	queue                   *engine.Queue
	topic                   *engine.Topic
	group, deadTopic        string
	from                    engine.QueueRef // the open burial
	into                    *engine.Partition
	term                    uint32 // of into's loop, noted before into is read
	id                      uint64 // the group's
	dying                   []engine.Dying
	buried                  []engine.Receipt
	firstOffset, nextOffset uint64 // of the buried
}

var errBurialOvertaken = errors.New("the leader or the dead-letter topic has changed")

func (u *undertaker) bury() error {
	for _, step := range [...]func() error{u.begin, u.awaitEarlier, u.findWritten, u.list, u.write} {
		if err := step(); err != nil {
			return err
		}
	}
	return u.whileOpen(len(u.buried)+1, func(d *engine.Dispatcher) {
		d.EndBurial(u.buried, u.firstOffset, u.nextOffset)
	})
}

// begin opens a burial, or finds one open.
func (u *undertaker) begin() error {
	if u.broker.Engine().Topic([]byte(u.deadTopic)) == nil {
		_, _, err := u.CreateTopic(engine.TopicSpec{Name: u.deadTopic, Partitions: 1})
		if err != nil && !errors.Is(err, problem.TopicExists) {
			return err
		}
	}
	p, err := u.broker.Partition([]byte(u.deadTopic), 0)
	if err != nil {
		return err
	}
	if p.Rocket() {
		return errRocketLetters(u.deadTopic)
	}
	err = u.changeQueue(u.queue, 1, func(d *engine.Dispatcher) { u.from, u.id = d.BeginBurial(p), d.ID() })
	if u.into = u.broker.Engine().Partition(u.from.Stream); err == nil && u.into == nil {
		return errBurialOvertaken
	}
	return err
}

func errRocketLetters(topic string) error {
	return problem.NeedsSealed.With("dead letters need a sealed topic, and %q is a rocket topic", topic)
}

// awaitEarlier waits for letters that a timed-out try may still have in flight, so that findWritten sees them.
func (u *undertaker) awaitEarlier() error {
	return u.Call.write(u.from.Stream, func(l *Loop) (command, error) {
		u.term = l.term.number
		return command{batch: l.LastBatch()}, nil
	})
}

// whileOpen is changeQueue, unless another leader has ended the burial.
func (u *undertaker) whileOpen(changes int, decide func(*engine.Dispatcher)) error {
	overtaken := errBurialOvertaken
	err := u.changeQueue(u.queue, changes, func(d *engine.Dispatcher) {
		if from, open := d.Burial(); open && from == u.from {
			overtaken = nil
			decide(d)
		}
	})
	return cmp.Or(err, overtaken)
}

// findWritten looks for letters that were written before a crash or a change of leaders.
func (u *undertaker) findWritten() error {
	from, end := max(u.from.Offset, u.into.Floor()), u.into.Next()
	if from >= end {
		return nil
	}
	return u.Offload(func(r Reader) error {
		next, err := r.Read(u.from.Stream, from, end, true, func(sec record.Section) bool {
			var m record.Record
			for it, offset := sec.Records(), sec.Base; it.Read(&m); offset++ {
				if l, ok := readLetter(&m, u.id); ok && offset >= from {
					if u.buried = append(u.buried, l.id); len(u.buried) == 1 {
						u.firstOffset = offset
					}
					u.nextOffset = offset + 1
				}
			}
			return len(u.buried) == 0 // they were written together
		})
		if err == nil && next < end && len(u.buried) == 0 {
			return errBurialOvertaken
		}
		return err
	})
}

// list chooses the messages to bury, and waits until their failure is committed. It chooses none if findWritten has
// found letters: their jobs must end as buried, even if retention has removed the messages since.
func (u *undertaker) list() error {
	if len(u.buried) > 0 {
		return nil
	}
	return u.whileOpen(burialLetters, func(d *engine.Dispatcher) {
		for _, m := range d.Dying(burialLetters) {
			if !d.Drop(m.QueueRef) {
				u.dying = append(u.dying, m)
			}
		}
	})
}

// write appends the letters of the listed messages, all or none.
func (u *undertaker) write() error {
	if len(u.dying) == 0 {
		return nil
	}
	letters, size, err := u.compose()
	if err != nil {
		return err
	}
	// With its new headers a letter may be larger than any request. It still fits a frame, unless its message was
	// produced under a higher limit.
	most := u.broker.options.FrameBytesMax - batchOverheadMax
	if size > most+batchOverheadMax/2 {
		return problem.TooLarge.With("the message at partition %d, offset %d has %d bytes: raise --body-bytes "+
			"to the value it had when the message was produced", u.buried[0].Stream.Partition, u.buried[0].Offset, size)
	}
	size = min(size, most)
	return u.Call.write(u.from.Stream, func(l *Loop) (command, error) {
		if l.term.number != u.term {
			return command{}, errBurialOvertaken
		}
		to, err := l.Reserve(len(letters), size, u.into)
		if err != nil {
			return command{}, err
		}
		got, err := to.AppendAll(u.into, len(letters), nil, engine.ProduceOptions{},
			func(i int) *record.Record { return &letters[i] })
		u.firstOffset, u.nextOffset = got.Offset, got.Offset+uint64(got.Count)
		return command{batch: to.Batch(), target: u.into}, err
	})
}

// compose reads as many of the listed messages as fit in half a batch, and makes their letters.
func (u *undertaker) compose() (letters []record.Record, size int, err error) {
	refs, dying := make([]engine.QueueRef, len(u.dying)), map[engine.QueueRef]engine.Dying{}
	for i, m := range u.dying {
		refs[i], dying[m.QueueRef] = m.QueueRef, m
	}
	err = u.Offload(func(r Reader) error {
		return readEach(r, refs, true, func(ref engine.QueueRef, encoded []byte) bool {
			if len(letters) > 0 && size+len(encoded) > BatchBytes/2 {
				return false
			}
			m := u.letterOf(new(queueMessages).decode(bytes.Clone(encoded)), dying[ref])
			letters, u.buried, size = append(letters, m), append(u.buried, dying[ref].Receipt), size+m.Size()
			return true
		})
	})
	if err == nil && len(letters) == 0 {
		err = u.broker.WhyMissing(refs[0].Stream, refs[0].Offset)
	}
	return letters, size, err
}

// letterOf makes the dead letter of m. A redriven letter that fails again keeps its original partition and offset.
func (u *undertaker) letterOf(m *record.Record, d engine.Dying) record.Record {
	from := letter{partition: d.Stream.Partition, offset: d.Offset}
	if d.Stream.Topic != u.topic.ID() {
		from, _ = readLetter(m, u.id)
	}
	var headers []byte
	for name, value := range headersOf(m) {
		if !bytes.HasPrefix(name, []byte(deadPrefix)) {
			headers = record.AppendHeader(headers, name, value)
		}
	}
	for _, h := range [...][2]string{
		{deadTopic, u.topic.Name()},
		{deadPartition, fmt.Sprint(from.partition)},
		{deadOffset, fmt.Sprint(from.offset)},
		{deadGroup, u.group},
		{deadAttempts, fmt.Sprint(d.Attempt)},
		{deadReason, d.Reason},
		{deadID, string(d.AppendTo(nil))},
	} {
		headers = record.AppendHeader(headers, []byte(h[0]), []byte(h[1]))
	}
	return record.Record{TimeMs: m.TimeMs, HasKey: m.HasKey, Key: m.Key, Headers: headers, Null: m.Null, Value: m.Value}
}
