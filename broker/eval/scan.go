package eval

import (
	"iter"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/invariant"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
	"ayder/query"
)

// extent is the part of a partition that is to be read.
type extent struct {
	stream record.Stream
	topic  uint32 // the topic's id if the source is a pattern, else 0
	name   string // of the topic
	first  uint64 // the first offset wanted
	end    uint64 // what was visible when the request came ends here
	next   uint64 // the first that was not shown yet

	unsought uint64 // offsets from end on that may still be in the time range: see seekEnd

	mark    bookmark
	current *currentRows // nil: all messages are wanted

	committed bool // first is the group's, if it has committed anything
	headers   bool // messages are wanted with their headers
	deleted   bool // with its topic, during the scan of a pattern
}

// bookmark is where in a section the last page has ended. Without it, each page would walk over all records before it.
// A rewrite only removes from a section, so one with the same offsets and size has its records in the same places.
type bookmark struct {
	base               uint64
	count, bytes, read uint32 // its records, their size, and how many were read
	left               uint32 // bytes after those
}

// markIn notes that it has come to the message at next.
func (e *extent) markIn(sec *record.Section, it *record.RecordIter) {
	e.mark = bookmark{sec.Base, sec.Count, uint32(len(sec.Body)), uint32(e.next - sec.Base), uint32(it.Left())}
}

// recordsOf starts at the message at next.
func (e *extent) recordsOf(sec *record.Section) record.RecordIter {
	it, m := sec.Records(), &e.mark
	skip := int(e.next - sec.Base)
	if m.base == sec.Base && m.count == sec.Count && int(m.bytes) == len(sec.Body) && int(m.read) <= skip {
		it.SkipToLeft(int(m.left))
		skip -= int(m.read)
	}
	it.Skip(skip)
	return it
}

// label says in m which partition it is of.
func (e *extent) label(m *query.Message) {
	m.Topic, m.TopicName = e.topic, e.name
	m.Partition = e.stream.Partition
}

// rankAt is the rank of a message of the extent that has this time.
func (e *extent) rankAt(ms int64) mergeRank { return mergeRank{ms, e.topic, e.stream.Partition} }

// scan yields an input's messages. It copies them a page at a time, so that no piece of the log is held while they are
// evaluated. Partitions are read round-robin, in turns whose lengths depend only on the request and the messages, so
// every node sees the same order.
type scan struct {
	*Input
	engine    *engine.Engine
	reader    Reader
	page      *scanPage
	within    *timeRange   // nil: all messages
	pageBytes int          // of each partition, in the merge of a pattern
	pause     func()       // called before a page is read, may be nil
	proceed   func() error // called now and then while it seeks; an error ends the scan
	ahead     *readAhead   // for byPartition; may be nil
	err       error        // why the messages ended early
}

// all yields the messages. Each is valid until the next is asked for.
func (s *scan) all() iter.Seq[*query.Message] {
	return func(yield func(*query.Message) bool) {
		var m query.Message
		s.rewind()
		for more := true; more; {
			more = false
			for i := range s.extents {
				at := &s.extents[i]
				if at.next >= at.end {
					continue
				}
				if !s.yieldPage(at, s.turn, &m, yield) {
					return
				}
				more = more || at.next < at.end
			}
		}
	}
}

// byPartition yields the messages of one partition after the other. That order does not depend on where pages end. So a
// page can be a whole batch, which is decompressed into it: nothing is copied, and consumers keep the log's cache.
func (s *scan) byPartition(env *Env) iter.Seq[*query.Message] {
	s.reader = env.KeepCompressed(s.reader, func(sec record.Section) bool {
		return sec.PlainBytes() <= scanBatchBytes && sec.Count <= scanBatchMessages
	})
	return func(yield func(*query.Message) bool) {
		var m query.Message
		s.rewind()
		for i := 0; i < len(s.extents) && s.err == nil; i++ {
			for at := &s.extents[i]; at.next < at.end; {
				if !s.yieldPage(at, scanPageMessages, &m, yield) ||
					(s.ahead.begins(s.page) && !s.ahead.yieldPages(s, s.extents[i:], yield)) {
					return
				}
			}
		}
	}
}

func (s *scan) rewind() {
	for i := range s.extents {
		s.extents[i].next = s.extents[i].first
	}
}

// yieldPage yields a page of one partition; false ends the scan.
func (s *scan) yieldPage(at *extent, most int, m *query.Message, yield func(*query.Message) bool) bool {
	p := s.page
	p.reset()
	if s.err = s.fill(p, at, most, scanPageBytes); s.err != nil {
		return false
	}
	at.label(m)
	for i := range p.messages {
		p.get(i, m)
		if !yield(m) {
			return false
		}
	}
	return true
}

// fill adds to a page until it reaches the given number of messages or bytes. It adds nothing only at the end of the
// extent.
func (s *scan) fill(p *scanPage, at *extent, most, mostBytes int) error {
	reader := s.reader
	if s.pause != nil {
		s.pause()
		reader = pausingReader{reader, s.pause}
	}
	for had := len(p.messages); ; {
		err := p.fill(reader, at, most, mostBytes, func() error { return s.skipDeleted(at) })
		if err != nil || s.within == nil {
			return err
		}
		p.keepWithin(had, *s.within)
		if len(p.messages) == had {
			err = s.skipTo(at, *s.within)
		}
		if err == nil && at.next >= at.end && at.unsought > 0 {
			err = s.seekEnd(at)
		}
		if err != nil || len(p.messages) > had || at.next >= at.end {
			return err
		}
	}
}

// pausingReader pauses between the parts of a Read, when it holds nothing of the log. A page whose messages are
// scattered over files takes many turns, and other queries would wait for all of it.
type pausingReader struct {
	Reader
	pause func()
}

func (r pausingReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (next uint64, err error) {
	for next = offset; ; r.pause() {
		left := scanPauseSections
		next, err = r.Reader.Read(s, next, end, block, func(sec record.Section) bool {
			if !visit(sec) {
				return false
			}
			left--
			return left > 0
		})
		if err != nil || left > 0 {
			return next, err
		}
	}
}

// skipDeleted skips ahead to the first retained message if those at next were deleted after the request arrived.
func (s *scan) skipDeleted(at *extent) error {
	if s.engine.TopicByID(at.stream.Topic) == nil {
		at.next = at.end
		return s.topicDeleted(at)
	}
	floor := s.partition(at.stream).Stats().Floor
	if floor <= at.next {
		return problem.Damaged.With("the message at offset %d of partition %s is missing",
			at.next, at.appendPosition(nil))
	}
	at.next, s.overtaken = min(floor, at.end), true
	return nil
}

// topicDeleted fails the scan of a topic. That of a pattern goes on with the others, and its result names this one.
func (s *scan) topicDeleted(at *extent) error {
	if s.pattern != nil {
		return nil
	}
	return errTopicDeleted(at.name)
}

func errTopicDeleted(name string) error {
	return problem.UnknownTopic.With("topic %q was deleted", name)
}

// between is a part of the same partition.
func (e *extent) between(next, end uint64, headers bool) *extent {
	return &extent{stream: e.stream, topic: e.topic, name: e.name, next: next, end: end, headers: headers}
}

// scanPage is messages in memory of their own.
type scanPage struct {
	bytes    []byte
	messages []pageMessage
	record   record.Record
	large    int // bytes of key and value above which they are left out; 0: never

	packs  bool // compressed sections go to packed
	packed packedBatches

	failed error // during fill
}

// pageMessage says where a message is in the page's bytes: its key, its value, then any headers.
type pageMessage struct {
	offset, timeMs, frameMs  uint64
	key, value, headers, end int
	hasKey, null             bool
	stamps                   record.Stamps
	absent                   bool // key and value were left out
}

const pageMessageBytes = 64

// reset empties the page. Memory that a few large messages took is given back.
func (p *scanPage) reset() {
	invariant.Spoil(p.bytes)
	if cap(p.bytes) > scanKeptBytes {
		p.bytes = nil
	}
	p.bytes, p.messages = p.bytes[:0], p.messages[:0]
	p.packed.reset()
}

// count is the number of messages, with those that are packed.
func (p *scanPage) count() int { return len(p.messages) + p.packed.messages }

// fill adds messages from at.next on until the page reaches the given number of messages or bytes. It adds none only at
// the end of the extent. pass advances at.next past deleted messages.
func (p *scanPage) fill(r Reader, at *extent, most, mostBytes int, pass func() error) error {
	at.skipReplaced()
	for had := p.count(); p.count() == had && at.next < at.end; at.skipReplaced() {
		_, err := r.Read(at.stream, at.next, at.end, true, func(sec record.Section) bool {
			return p.add(at, &sec, most, mostBytes)
		})
		if err != nil {
			return ReadProblem(err)
		}
		if err := p.failed; err != nil {
			p.failed = nil
			return err
		}
		if p.count() == had && at.next < at.end {
			if err := pass(); err != nil {
				return err
			}
		}
	}
	return nil
}

// add copies a section's messages from at.next on; false when the page is full, or messages are missing before the
// section.
func (p *scanPage) add(at *extent, sec *record.Section, most, mostBytes int) bool {
	switch {
	case at.current != nil && sec.Base+uint64(sec.Count) <= at.next:
		return at.next-sec.Base <= uint64(sec.Count)+tableSkipMessages
	case at.current != nil && IsGap(sec):
		at.current.index.discard()
		p.failed = errRowRemoved
		return false
	case IsGap(sec):
		at.next = sec.Base
	}
	if p.packed.messages > 0 && !sec.IsCompressed() { // packed batches follow each other without a gap
		if p.failed = p.unpack(); p.failed != nil {
			return false
		}
	}
	if sec.Base > at.next {
		return false
	}
	if sec.IsCompressed() {
		if p.packs && !at.headers {
			p.packed.add(at, *sec)
		} else if err := p.addBatch(at, sec); err != nil {
			p.failed = ReadProblem(err)
		}
		return p.failed == nil && p.count() < most && len(p.bytes)+p.packed.plainBytes < mostBytes
	}
	it := at.recordsOf(sec)
	for at.next < at.end && it.Read(&p.record) {
		if !at.headers {
			p.record.Headers = nil
		}
		p.append(at.next, &p.record)
		m := &p.messages[len(p.messages)-1]
		m.frameMs, m.stamps = sec.FrameMs, sec.Stamps()
		at.next++
		if len(p.messages) >= most || len(p.bytes) >= mostBytes {
			at.markIn(sec, &it)
			return false
		}
		if at.current != nil {
			from := at.next
			at.skipReplaced()
			if at.next >= min(at.end, sec.Base+uint64(sec.Count)) {
				break
			}
			it.Skip(int(at.next - from))
		}
	}
	return at.next < at.end
}

// addBatch decompresses a section into the page, and adds all its messages from at.next on. They stay where they are,
// until one has headers that are wanted: a page has those in another encoding, so from there on they are copied.
func (p *scanPage) addBatch(at *extent, sec *record.Section) (err error) {
	var batch recordbatch.Stored
	if p.bytes, err = batch.Open(sec, p.bytes); err != nil {
		return err
	}
	copies := false
	for offset, r := sec.Base, batch.Next(); r != nil; offset, r = offset+1, batch.Next() {
		if offset < at.next || offset >= at.end {
			continue
		}
		if copies = copies || (at.headers && len(r.Headers) > 0); copies {
			p.append(offset, r)
		} else {
			p.addInPlace(offset, r, len(p.bytes)-batch.AfterValue())
		}
		m := &p.messages[len(p.messages)-1]
		m.frameMs, m.stamps = sec.FrameMs, sec.Stamps()
		at.next++
		at.skipReplaced()
	}
	return batch.Err()
}

// addInPlace adds a record of a batch that was decompressed into the page, where its value ends at end.
func (p *scanPage) addInPlace(offset uint64, r *record.Record, end int) {
	m := p.newMessage(offset, r)
	m.value, m.headers = end-len(r.Value), end
	m.key, m.end = m.value-len(r.Key), end
	if m.key < m.value {
		copy(p.bytes[m.key:], r.Key) // over the value's size, which lay between them
	}
}

// newMessage adds a message that has no bytes yet. It is filled in place, because a copy would take as long.
func (p *scanPage) newMessage(offset uint64, r *record.Record) *pageMessage {
	p.messages = append(p.messages, pageMessage{})
	m := &p.messages[len(p.messages)-1]
	m.offset, m.timeMs = offset, r.TimeMs
	m.hasKey, m.null = r.HasKey, r.Null
	return m
}

func (p *scanPage) append(offset uint64, r *record.Record) {
	m := p.newMessage(offset, r)
	key, value := r.Key, r.Value
	headers := r.Headers
	if m.absent = p.large > 0 && len(key)+len(value)+len(headers) > p.large; m.absent {
		key, value = nil, nil
		headers = nil
	}
	m.key = len(p.bytes)
	m.value = m.key + len(key)
	m.headers = m.value + len(value)
	m.end = m.headers + len(headers)
	p.bytes = append(append(append(p.bytes, key...), value...), headers...)
}

// get sets m to the i-th message, but for its partition.
func (p *scanPage) get(i int, m *query.Message) {
	e := &p.messages[i]
	m.Offset = e.offset
	m.TimeMs = e.timeMs
	m.HasKey, m.Tombstone = e.hasKey, e.null
	m.Key, m.Value = p.bytes[e.key:e.value:e.value], p.bytes[e.value:e.headers:e.headers]
	m.Headers = m.Headers[:0]
	for rest := p.bytes[e.headers:e.end]; len(rest) > 0; {
		var h query.Header
		var ok bool
		if h.Name, h.Value, rest, ok = record.NextHeader(rest); ok {
			m.Headers = append(m.Headers, h)
		}
	}
}

// size is about the memory that the messages take.
func (p *scanPage) size() int { return len(p.bytes) + len(p.messages)*pageMessageBytes }

// bytesFrom is what the messages from the i-th on take.
func (p *scanPage) bytesFrom(i int) int {
	if i == len(p.messages) {
		return 0
	}
	return len(p.bytes) - p.messages[i].key
}

// drop takes the first n messages out.
func (p *scanPage) drop(n int) {
	from := len(p.bytes) - p.bytesFrom(n)
	p.messages = p.messages[:copy(p.messages, p.messages[n:])]
	kept := copy(p.bytes, p.bytes[from:])
	invariant.Spoil(p.bytes[kept:])
	p.bytes = p.bytes[:kept]
	for i := range p.messages {
		e := &p.messages[i]
		e.key -= from
		e.value -= from
		e.headers -= from
		e.end -= from
	}
}
