package eval

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"

	"ayder/broker/problem"
	"ayder/query"
	"ayder/query/schema"
)

type searchEvaluation struct{ request *query.SearchRequest }

// ParseSearch parses a search. Its result names the offsets that it covers and includes every match between them, so
// the next request can continue at either end.
func ParseSearch(body []byte) (Evaluation, error) {
	r, err := query.ParseSearch(body)
	return searchEvaluation{r}, queryError(err)
}

func (e searchEvaluation) Sources() []*query.Source { return []*query.Source{&e.request.Source} }

func (e searchEvaluation) answer(t *Task, w *Worker) (_ []byte, err error) {
	f := schema.Detect(t.schemaByID)
	if e.request.Decode != nil {
		if f, err = t.format(0, "search"); err != nil {
			return nil, err
		}
	}
	s := &search{
		scan: t.scan(0, w), request: e.request, backward: e.request.Order != "oldest",
		outputMax: t.env.outputBytesMax(), fits: t.holdMemory,
	}
	if s.matcher, err = e.request.Compile(f); err != nil {
		return nil, err
	}
	s.expired = t.limits().Expired
	s.matcher.StopWhen(s.expired)
	if err := cmp.Or(t.reservePattern(s.Input, len(s.extents)*patternSearchBytes), s.checkOffsets()); err != nil {
		return nil, err
	}
	// Half of what is left is for hits, whose lists may have twice the room that they need.
	s.hitsMax = max(1, uint64((t.env.patternBytesMax()-t.patternBytes)/2/max(1, s.unread())/(2*hitBytes)))
	if err := s.seekEnds(); err != nil {
		return nil, err
	}
	s.begin()
	s.out = append(t.beginAnswer(), `"messages":[`...)
	if t.Partial { // waiting for the store would use up the time for the local messages
		s.reader = t.env.Patiently(s.reader, nil)
	}
	limit, err := s.run()
	if t.Partial && errors.Is(err, problem.TierUnavailable) {
		s.leaveOutEvicted()
		limit, err = s.run()
		if s.unavailable > 0 {
			limit = cmp.Or(limit, "store")
		}
	}
	if err != nil {
		return nil, err
	}
	w.pool.scanned.Add(s.scanned)
	s.out = t.appendDeleted(append(s.out, ']'))
	if err := s.matcher.Check(); err != nil {
		// With offsets it may be a page of a longer search, or a look at what is new, where all values can be odd ones.
		if s.count == 0 && limit == "" && len(e.request.FromOffsets)+len(e.request.ToOffsets) == 0 {
			return nil, err
		}
		s.out = appendStrings(append(s.out, `,"warnings":`...), []string{err.Error()})
	}
	return s.finish(limit), nil
}

// search merges the matches of partitions by time, forward or backward.
//
// The log can only be read forward, so each partition is searched in chunks, keeping only the offset and time of each
// match. The partition that is next yields a match or, if it has none buffered, searches another chunk.
type search struct {
	*scan
	request   *query.SearchRequest
	matcher   *query.Search
	backward  bool
	outputMax int
	hitsMax   uint64 // of each partition of a pattern
	expired   func() bool
	fits      func(bytes int) bool
	hitBytes  int            // of all cursors' lists
	cursors   []searchCursor // by extent
	message   query.Message

	out         []byte
	count       int
	scanned     uint64
	unavailable uint64 // see leaveOutEvicted
}

// searchCursor is how far a partition has been searched.
type searchCursor struct {
	progress   *extent // of the input, which Task.report reads
	floor, top uint64  // what the partition held when the request came
	start      uint64  // where the search began
	low, high  uint64  // what is still to be searched
	chunk      uint64  // messages that are searched next
	chunkMax   uint64
	reachedMs  int64 // time of the message that the search has come to
	hits       []hit // in the order of the search
	hitBytes   int   // of that list, when it was made
}

type hit struct {
	offset uint64
	timeMs int64
}

const hitBytes = 16

func (s *search) checkOffsets() error {
	for _, offsets := range s.source.AllOffsets() {
		if s.pattern != nil {
			if err := s.checkPositions(s.engine, offsets, nil); err != nil {
				return err
			}
			continue
		}
		for name := range offsets {
			if n, _ := strconv.ParseUint(name, 10, 32); n >= uint64(s.Topic().Partitions()) {
				return problem.UnknownPartition.With(
					"topic %q has %d partitions", s.source.Topic, s.Topic().Partitions())
			}
		}
	}
	return nil
}

// begin narrows the partitions to the request's offsets, clamping any that are out of range.
func (s *search) begin() {
	s.cursors = make([]searchCursor, len(s.extents))
	for i := range s.extents {
		e, c := &s.extents[i], &s.cursors[i]
		*c = searchCursor{progress: e, floor: e.first, top: e.end, high: e.end, reachedMs: math.MinInt64}
		if to, given := e.positionIn(s.request.ToOffsets); given {
			c.high = min(max(to, c.floor), c.top)
		}
		from, _ := e.positionIn(s.request.FromOffsets)
		c.low = min(max(from, c.floor), c.high)
		c.start = c.low
		if s.backward {
			c.start, c.reachedMs = c.high, math.MaxInt64
		}
		st := s.partition(e.stream).Stats()
		meanBytes := 1 + st.Bytes/max(1, st.Next-st.Floor)
		c.chunkMax = min(max(1, searchChunkBytes/meanBytes), searchChunkMessages)
		c.chunk = uint64(2 + *s.request.Limit/len(s.extents))
		if s.pattern != nil {
			c.chunkMax = min(c.chunkMax, s.hitsMax)
			if len(s.request.Filter) > 0 { // or finding the chunks would take longer than searching them
				c.chunk = max(c.chunk, searchPatternChunk)
			}
		}
		c.chunk = min(c.chunk, c.chunkMax)
		e.first = c.low
		e.next = c.low
		e.end = c.high
	}
}

// run renders matches until there are no more, or returns the name of the limit that stopped it.
func (s *search) run() (limit string, err error) {
	var heap mergeHeap[*searchCursor]
	for i := range s.cursors {
		if c := &s.cursors[i]; c.more() {
			heap.push(s.rank(c), c)
		}
	}
	for len(heap) > 0 {
		c := heap[0].of
		switch {
		case s.count == *s.request.Limit:
			return "limit", nil
		case len(s.out) > s.outputMax:
			return "output", nil
		case s.count > 0 && !s.fits(cap(s.out)+s.hitBytes):
			return "memory", nil
		case s.matcher.Stopped() || s.expired():
			return "time", nil
		case len(c.hits) > 0:
			if err = s.render(c, c.hits[0].offset); err == nil {
				c.hits = c.hits[1:]
			}
		default:
			err = s.searchChunk(c)
		}
		if err != nil {
			return "", err
		}
		heap.moved(s.rank(c), c.more())
	}
	return "", nil
}

// leaveOutEvicted ends each partition's search at its next message that only the tier store has, and counts the rest.
// Matches that are not rendered yet may be evicted ones, so they are searched again.
func (s *search) leaveOutEvicted() {
	for i := range s.cursors {
		c := &s.cursors[i]
		local := s.engine.LocalFloor(c.progress.stream)
		from, to := s.covered(c)
		c.hits, c.progress.next = nil, c.progress.first+to-from
		if s.backward {
			low := min(max(c.low, local), from)
			s.unavailable += low - c.low
			c.low, c.high = low, from
			c.reachedMs = math.MaxInt64
			continue
		}
		c.low, c.reachedMs = to, math.MinInt64
		if to < local {
			s.unavailable += c.high - to
			c.high = to
		}
	}
}

func (c *searchCursor) more() bool { return len(c.hits) > 0 || c.low < c.high }

// rank places a partition by the first in order of its next few matches, so that one wrong time does not hold it up.
func (s *search) rank(c *searchCursor) mergeRank {
	inOrder := func(ms int64) int64 {
		if s.backward {
			return -ms
		}
		return ms
	}
	r := c.progress.rankAt(inOrder(c.reachedMs))
	for _, h := range c.hits[:min(len(c.hits), mergeAheadMessages)] {
		r.ms = min(r.ms, inOrder(h.timeMs))
	}
	return r
}

// searchChunk scans a partition's next messages. If it times out first, nothing changes.
func (s *search) searchChunk(c *searchCursor) error {
	size := min(c.chunk, c.high-c.low)
	at := c.progress.between(c.low, 0, s.request.Filter.ReadsHeaders())
	if s.backward {
		at.next = c.high - size
	}
	at.end = at.next + size
	seen, err := s.matchAll(at)
	if err != nil || at.next < at.end || s.matcher.Stopped() {
		return err
	}
	if s.backward {
		slices.Reverse(seen.hits)
		c.high -= size
	} else {
		c.low += size
	}
	if seen.count > 0 {
		c.reachedMs = seen.lastMs
		if s.backward {
			c.reachedMs = seen.firstMs
		}
	}
	c.hits, c.chunk = seen.hits, min(2*c.chunk, c.chunkMax)
	s.hitBytes += cap(c.hits)*hitBytes - c.hitBytes
	c.hitBytes = cap(c.hits) * hitBytes
	c.progress.next += size
	s.scanned += seen.count
	if seen.count == 0 {
		return s.skipHole(c)
	}
	return nil
}

// skipHole moves on to within a chunk of the next message. A compacted partition may have billions of offsets between
// two messages, and a time range may be followed by billions of messages. So it takes steps, which double, and if time
// is up it keeps those that it has made.
func (s *search) skipHole(c *searchCursor) error {
	skip, left := s.skipForward, c.high-c.low
	if s.backward {
		skip = s.skipBackward
	}
	proceed := s.proceed
	s.proceed = func() error {
		if s.expired() {
			return errTimeIsUp
		}
		return nil
	}
	err := skip(c)
	s.proceed = proceed
	c.progress.next += left - (c.high - c.low)
	if err == errTimeIsUp {
		return nil
	}
	return err
}

var errTimeIsUp = errors.New("time is up")

func (s *search) skipForward(c *searchCursor) error {
	for step := c.chunk; c.low < c.high; step *= 2 {
		end := c.low + min(step, c.high-c.low)
		first, err := s.firstIn(c, c.low, end)
		if err != nil {
			return err
		}
		c.low = first
		if first < end {
			break
		}
	}
	return nil
}

// skipBackward halves its steps once they have met a message.
func (s *search) skipBackward(c *searchCursor) error {
	for low, step := c.low, c.chunk; c.high-low > c.chunk; {
		from := c.high - min(step, (c.high-low+1)/2)
		switch first, err := s.firstIn(c, from, c.high); {
		case err != nil:
			return err
		case first < c.high:
			low = first
		default:
			c.high, step = from, 2*(c.high-from)
		}
	}
	return nil
}

// firstIn is the offset of the partition's first message in [from, end), or else end.
func (s *search) firstIn(c *searchCursor, from, end uint64) (uint64, error) {
	s.page.reset()
	err := s.fill(s.page, c.progress.between(from, end, false), 1, 1)
	if len(s.page.messages) == 0 {
		return end, err
	}
	return s.page.messages[0].offset, err
}

// chunkSeen is what a chunk holds.
type chunkSeen struct {
	hits            []hit
	count           uint64
	firstMs, lastMs int64
}

// matchAll reads an extent to its end, unless time is up before.
func (s *search) matchAll(at *extent) (seen chunkSeen, err error) {
	p := s.page
	at.label(&s.message)
	for at.next < at.end && (seen.count == 0 || !s.expired()) {
		p.reset()
		if err := s.fill(p, at, scanPageMessages, scanPageBytes); err != nil {
			return seen, err
		}
		for i := 0; i < len(p.messages) && !s.matcher.Stopped(); i++ {
			p.get(i, &s.message)
			seen.lastMs = int64(s.message.TimeMs)
			seen.count++
			if seen.count == 1 {
				seen.firstMs = seen.lastMs
			}
			if s.matcher.Matches(&s.message) {
				seen.hits = append(seen.hits, hit{s.message.Offset, seen.lastMs})
			}
		}
	}
	return seen, nil
}

// covered is the range of the partition for which the result has every match.
func (s *search) covered(c *searchCursor) (from, to uint64) {
	switch {
	case s.backward && len(c.hits) > 0:
		return c.hits[0].offset + 1, c.start
	case s.backward:
		return c.high, c.start
	case len(c.hits) > 0:
		return c.start, c.hits[0].offset
	}
	return c.start, c.low
}
