package eval

import (
	"cmp"
	"fmt"
	"slices"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/netpoll"
	"ayder/query"
)

// inputs is what an executor knows of the partitions that it reads.
type inputs struct {
	sources      []pipeSource
	touched      []*pipeCursor // that were read beyond the last step
	topicChanges uint64        // when the cursors were last brought up to date
	scanAfter    int64         // the earliest time for the next scan
	queued       bool          // the heaps have every cursor with unread messages

	previewing bool               // the messages of the last scan wait for their preview
	pipelines  []*engine.Pipeline // when the sources' writers were last found
	goal       *Frontier          // see passedFrontier
	startedMs  uint64             // the log's time at the first scan, before which no partition counts as silent

	// As of the last scan.
	scannedAt                int64
	logMs                    uint64 // the log's time
	asOfMs                   uint64 // the log's time before which all that has arrived was visible
	visibleBeforeMs, clockMs uint64 // messages stamped between these may have older ones still to come
}

// pipeSource is one input of a pipeline.
type pipeSource struct {
	pager
	sourceOrder
	sourceTime
	sourceChain
	index     int
	written   bool          // it has had a message, apart from those that were deleted before the executor began
	large     int           // see scanPage
	cursors   []*pipeCursor // by topic and partition
	lastTopic uint32        // of a pattern: the newest that it has looked at
}

// pipeCursor is how far a pipeline has read an input partition.
type pipeCursor struct {
	mergeCursor
	cursorOrder
	cursorPreview
	partition *engine.Partition
	source    uint8
	piped     bool   // a pipeline writes to it
	compacted bool   // as of the last scan
	goal      uint64 // see passedFrontier
	saved     uint64 // where the state was last saved
	from      uint64 // where the last step ended
	read      uint64 // the first offset that was not taken
	taken     uint64 // messages between those two that were still there

	slot     int // in the step's journal entry, plus one; 0: none
	slotNext uint64
}

func (c *pipeCursor) describe(offset uint64) string {
	if c.topic != 0 {
		return fmt.Sprintf("offset %d of partition %d of topic %q", offset, c.stream.Partition, c.name)
	}
	return fmt.Sprintf("offset %d of partition %d", offset, c.stream.Partition)
}

// find returns the cursor of a partition, or nil. topic is 0 unless the source is a pattern.
func (s *pipeSource) find(topic, partition uint32) *pipeCursor {
	i, found := slices.BinarySearchFunc(s.cursors, partition, func(c *pipeCursor, partition uint32) int {
		return cmp.Or(cmp.Compare(c.topic, topic), cmp.Compare(c.stream.Partition, partition))
	})
	if !found {
		return nil
	}
	return s.cursors[i]
}

// scan finds out how far each partition goes. The order of reading is right only if none is left out, and a
// notification may come late, so it looks at all of them. With very many it therefore waits between two scans.
func (r *Executor) scan() error {
	now := netpoll.Now()
	if now < r.scanAfter {
		r.resting = true
		return nil
	}
	r.scannedAt, r.logMs = now, r.env.Now()
	r.visibleBeforeMs = r.env.VisibleBeforeMs()
	r.asOfMs = r.logMs - min(max(r.env.Stamp(), r.visibleBeforeMs)-r.visibleBeforeMs, r.logMs)
	r.startedMs = cmp.Or(r.startedMs, r.logMs)
	if r.topicChanges != r.env.Engine.TopicChanges() {
		if err := r.followTopics(); err != nil {
			return err
		}
	} else if !slices.Equal(r.env.Engine.Pipelines(), r.pipelines) {
		r.followWriters()
	}
	n := 0
	for i := range r.sources {
		s := &r.sources[i]
		n += len(s.cursors)
		s.asOfMs = r.asOfMs
		r.scanWriters(s)
		for _, c := range s.cursors {
			r.scanPartition(c)
		}
		r.notePromise(s)
	}
	r.clockMs, r.logMs = r.env.Stamp(), r.env.Now()
	r.queued = false
	if n > engine.PipelinePagesMax {
		r.scanAfter = now + int64(n)*int64(pipeScanPause)
	}
	return nil
}

func (r *Executor) scanPartition(c *pipeCursor) {
	s := &r.sources[c.source]
	if next := c.partition.Next(); next > c.end {
		c.end = next
		s.grewAt, s.idle = r.scannedAt, false
	}
	c.compacted = c.topic == 0 && r.env.Engine.Compacted(c.stream)
	s.written = s.written || c.end > c.partition.Floor() || c.end > c.from
	if c.saved < c.read && c.saved < c.partition.FirstLocal() {
		r.saveSoon()
	}
}

// followTopics gives each partition of the inputs a cursor, and drops those of topics that a pattern has lost.
func (r *Executor) followTopics() error {
	e, spec := r.env.Engine, r.pipe.Spec()
	r.topicChanges = e.TopicChanges()
	for i := range spec.Inputs {
		s, in := &r.sources[i], &spec.Inputs[i]
		s.index, s.fill = i, r.fillAhead
		if in.Pattern != nil {
			r.followPattern(s)
			continue
		}
		streams := Streams(e, in)
		t := e.TopicByID(in.Topic) // afterwards, so that it has all of them
		if t == nil || len(streams) == 0 {
			return errInputDeleted
		}
		for _, stream := range streams[len(s.cursors):] {
			s.cursors = append(s.cursors, r.newCursor(s, t, 0, stream.Partition))
		}
	}
	r.followWriters()
	return nil
}

var errInputDeleted = failPipe("an input topic was deleted")

func (r *Executor) followPattern(s *pipeSource) {
	e, spec := r.env.Engine, r.pipe.Spec()
	cursors := make([]*pipeCursor, 0, len(s.cursors))
	add := func(t *engine.Topic, had []*pipeCursor) {
		if t == nil || !PipelineReads(e, spec, s.index, t) {
			r.dropCursors(had)
			return
		}
		cursors = append(cursors, had...)
		for n := uint32(len(had)); n < t.Partitions(); n++ {
			cursors = append(cursors, r.newCursor(s, t, t.ID(), n))
		}
	}
	for rest := s.cursors; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].topic == rest[0].topic {
			n++
		}
		add(e.TopicByID(rest[0].topic), rest[:n])
		rest = rest[n:]
	}
	for t := range e.TopicsAfter(s.lastTopic) {
		add(t, nil)
		s.lastTopic = t.ID()
	}
	s.cursors = cursors
}

// PipelineReads reports whether an input of a pipeline reads a topic now.
func PipelineReads(e *engine.Engine, spec *engine.PipelineSpec, source int, t *engine.Topic) bool {
	reads, _ := e.PipelineReads(spec, source, t)
	return reads
}

// dropCursors gives up a topic of a pattern. What it had not read of it is lost.
func (r *Executor) dropCursors(cursors []*pipeCursor) {
	for _, c := range cursors {
		if c.saved < c.read {
			r.saveSoon()
		}
		r.readTo(c, c.partition.Next())
	}
}

func (r *Executor) newCursor(s *pipeSource, t *engine.Topic, topic, partition uint32) *pipeCursor {
	var progress engine.PipelineProgress // a partition that appears later has no position yet
	if r.recovery != nil {
		progress = r.recovery.PipelineProgress
	}
	p, source := t.Partition(partition), uint8(s.index)
	at := r.pipe.Position(&progress, source, topic, partition)
	c := &pipeCursor{partition: p, source: source, from: at, read: at}
	c.saved = savedAt(&progress, source, topic, partition, at)
	c.extent = &extent{stream: p.Stream(), topic: topic, name: t.Name(), next: at, end: at, headers: r.wantsHeaders()}
	c.latestMs = noTime
	return c
}

// savedAt is where a partition that is now at an offset stood at the last save.
func savedAt(g *engine.PipelineProgress, source uint8, topic, partition uint32, offset uint64) uint64 {
	i, found := slices.BinarySearchFunc(g.Positions, partition, func(at engine.PipelinePosition, partition uint32) int {
		return cmp.Or(
			cmp.Compare(at.Source, source), cmp.Compare(at.Topic, topic), cmp.Compare(at.Partition, partition))
	})
	if !found || !g.Journaled {
		return offset
	}
	return g.Positions[i].Saved
}

func (r *Executor) wantsHeaders() bool {
	return r.headers || r.mapsMessages() || r.pipe.Spec().DeadLetters.Topic != 0
}

// readTo notes that c's messages before an offset were taken, or are gone.
func (r *Executor) readTo(c *pipeCursor, offset uint64) {
	if offset <= c.read {
		return
	}
	if c.read == c.from {
		r.touched = append(r.touched, c)
	}
	c.read = offset
}

// queueUnread puts the cursors that have a message into their heaps, unless they are there.
func (r *Executor) queueUnread() error {
	if r.queued {
		return nil
	}
	var unread []*pipeCursor
	for i := range r.sources {
		for _, c := range r.sources[i].cursors {
			if c.read < c.end {
				unread = append(unread, c)
			}
		}
	}
	r.queued = true
	return r.queue(unread)
}

// queue shares the memory for pages among cursors, and makes the heaps of them.
func (r *Executor) queue(cursors []*pipeCursor) error {
	for i := range r.sources {
		r.sources[i].heap = r.sources[i].heap[:0]
		r.sources[i].sizePages(r, len(cursors))
	}
	for _, c := range cursors {
		s := &r.sources[c.source]
		c.page.large = s.large
		there, err := r.place(c)
		if err != nil {
			return err
		}
		if there {
			s.heap.push(r.rank(c), c)
		}
	}
	return nil
}

// sizePages is for so many partitions with messages.
func (s *pipeSource) sizePages(r *Executor, partitions int) {
	n := max(partitions, 1)
	share := max(r.env.Memory.Share(pipeHeldBytes), pipeHeldBytesMin) / n
	s.bytes = max(scanPageBytes/n, min(share, pipePageBytes), pipePageBytesMin)
	s.most = max(scanPageMessages/n, min(mergePageMessages, s.bytes/pageMessageBytes))
	s.large = max(s.bytes, min(share, r.env.Memory.Share(pipeHeldBytes)/4/n))
}

// dropEmptyPages frees the pages that have no message at hand.
func (r *Executor) dropEmptyPages() {
	for i := range r.sources {
		s := &r.sources[i]
		s.oversized, s.peeked = scanPage{}, query.Message{}
		for _, c := range s.cursors {
			if c.i >= len(c.page.messages) {
				c.mergeCursor = mergeCursor{extent: c.extent}
			}
		}
	}
}

// dropPages forgets all that was read ahead, and the decoders that have seen it.
func (r *Executor) dropPages() {
	r.queued = false
	for i := range r.sources {
		s := &r.sources[i]
		s.heap, s.clock = nil, nil
		if r.windows != nil && r.recovery == nil {
			s.clock = r.windows.Clock(i)
		}
		for _, c := range s.cursors {
			c.mergeCursor = mergeCursor{extent: c.extent}
			c.next, c.headers = c.read, r.wantsHeaders()
		}
	}
}

// fill adds a partition's next messages to a page, if there are any. Deleted messages are skipped.
func (r *Executor) fill(p *scanPage, at *extent, most, bytes int) error {
	if r.recovery == nil { // what was read once may be read again for as long as it is there, floor or not
		at.next = min(max(at.next, r.floor(at)), at.end)
	}
	before := p.size()
	err := p.fill(r.reader, at, most, bytes, func() error { return r.skipDeleted(at) })
	r.usedBytes += p.size() - before
	return err
}

// fillAhead is fill for a cursor, which can take more messages than it has asked for. Near the end of the partition
// it goes through the log's cache, where other readers have the same batches.
func (r *Executor) fillAhead(p *scanPage, at *extent, most, bytes int) error {
	if at.end > at.next+pipeStepMessages {
		cached := r.reader.Reader
		r.reader.Reader = withBatches(r.env, cached, bytes)
		defer func() { r.reader.Reader = cached }()
	}
	return r.fill(p, at, most, bytes)
}

// skipDeleted skips ahead to the first retained message if the next ones have been deleted.
func (r *Executor) skipDeleted(c *extent) error {
	floor := r.floor(c)
	switch gone := r.env.Engine.TopicByID(c.stream.Topic) == nil; {
	case gone && c.topic == 0:
		return errInputDeleted
	case gone:
		floor = c.end
	case floor <= c.next:
		return problem.Damaged.With("the message at offset %d of partition %d of topic %q is missing",
			c.next, c.stream.Partition, c.name)
	}
	c.next = min(floor, c.end)
	return nil
}

// floor is the first offset that the partition keeps.
func (r *Executor) floor(c *extent) uint64 {
	if p := r.env.Engine.Partition(c.stream); p != nil {
		return p.Floor()
	}
	return 0
}
