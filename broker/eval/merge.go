package eval

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"ayder/internal/record"
	"ayder/query"
)

// noTime is the event time of a message that has none. It sorts first: such a message has nothing to wait for.
const noTime = math.MinInt64

// mergeCursor is a position in a partition, with the next few messages.
type mergeCursor struct {
	*extent
	page    scanPage
	times   []int64 // event times of the page's first messages
	i       int     // in page: the message at hand
	placeMs int64   // where that belongs among those of other partitions

	decoded *query.Peeked // what the clock has found besides the times; may be nil
}

func (c *mergeCursor) head() *pageMessage { return &c.page.messages[c.i] }

func (c *mergeCursor) rank() mergeRank { return c.rankAt(c.placeMs) }

// pager reads for the cursors of one source.
//
// Joins and pipelines merge partitions by event time. If they were read round-robin, or in import order, one partition
// could be days ahead of the others.
//
// Every partition has its own page, and the earliest next message is delivered first. One message with a wrong time
// must not hold up its partition, so the times of the next few are tracked too.
//
// The next message in each of a thousand partitions could be 8 MiB. So the pages share a budget of a few MiB; for a
// larger message a page keeps only the time, and the message is read again when it is delivered.
type pager struct {
	fill        func(p *scanPage, at *extent, most, bytes int) error
	clock       query.Clock
	most, bytes int      // of a page
	refillBelow int      // messages left in a page; 0: mergeAheadMessages
	oversized   scanPage // a message that was left out of its page
	peeked      query.Message
}

// withBatches returns a Reader for pages of so many bytes. They take the batches that fit whole, and decompress them in
// place. Through the log's cache, each message would be encoded again and then copied.
func withBatches(env *Env, r Reader, pageBytes int) Reader {
	return env.KeepCompressed(r, func(sec record.Section) bool {
		return sec.Count >= mergeAheadMessages &&
			sec.PlainBytes()+int(sec.Count)*pageMessageBytes <= min(pageBytes, scanBatchBytes)
	})
}

// nextTimes returns the event times of the message at hand and of a few after it; none at the end of the extent.
func (g *pager) nextTimes(c *mergeCursor) ([]int64, error) {
	p := &c.page
	if len(p.messages)-c.i < cmp.Or(g.refillBelow, mergeAheadMessages) && c.next < c.end && p.bytesFrom(c.i) < g.bytes {
		p.drop(c.i)
		c.times, c.i = slices.Delete(c.times, 0, c.i), 0
		if err := g.fill(p, c.extent, g.most, g.bytes); err != nil {
			return nil, err
		}
	}
	for i := len(c.times); i < min(c.i+mergeAheadMessages, len(p.messages)); i++ {
		ms, err := g.timeOf(c, i)
		if err != nil {
			return nil, err
		}
		c.times = append(c.times, ms)
	}
	return c.times[c.i:], nil
}

// timeOf is the event time of the i-th message of c's page.
func (g *pager) timeOf(c *mergeCursor, i int) (int64, error) {
	if g.clock == nil {
		return int64(c.page.messages[i].timeMs), nil
	}
	if c.decoded == nil && g.bytes >= mergeDecodedBytesMin {
		c.decoded = query.NewPeeked(g.bytes)
	}
	there, err := g.get(c, i, &g.peeked)
	if there {
		if ms, ok := g.clock(&g.peeked); ok {
			return ms, nil
		}
	}
	return noTime, err
}

// get sets m to the i-th message of c's page, valid until the pager's next call. It returns false if the message was
// not buffered and has since been deleted.
func (g *pager) get(c *mergeCursor, i int, m *query.Message) (there bool, err error) {
	c.label(m)
	e := &c.page.messages[i]
	if !e.absent {
		c.page.get(i, m)
		c.decoded.Attach(m)
		return true, nil
	}
	g.oversized.reset()
	err = g.fill(&g.oversized, c.between(e.offset, e.offset+1, c.headers), 1, 1)
	if err != nil || len(g.oversized.messages) == 0 {
		return false, err
	}
	g.oversized.get(0, m)
	c.decoded.Attach(m)
	return true, nil
}

// byTime yields the messages of all partitions by event time, from the start whenever it is ranged over. Each is valid
// until the next is asked for.
func (s *scan) byTime(clock query.Clock) iter.Seq[*query.Message] {
	return func(yield func(*query.Message) bool) {
		s.rewind()
		switch {
		case s.err != nil:
		case len(s.extents) <= 1:
			s.all()(yield)
		default:
			s.err = s.merge(clock, yield)
		}
	}
}

// merge shows messages until there is none left, or nobody wants one.
func (s *scan) merge(clock query.Clock, yield func(*query.Message) bool) error {
	g := s.newPager(clock)
	var heap mergeHeap[*mergeCursor]
	for i := range s.extents {
		if s.extents[i].next >= s.extents[i].end {
			continue
		}
		c := s.newCursor(&s.extents[i], g)
		there, err := g.placeEarliest(c)
		if err != nil {
			return err
		}
		if there {
			heap.push(c.rank(), c)
		}
	}
	var m query.Message
	for len(heap) > 0 {
		c := heap[0].of
		there, err := g.get(c, c.i, &m)
		if err != nil || (there && !yield(&m)) {
			return err
		}
		c.i++
		if there, err = g.placeEarliest(c); err != nil {
			return err
		}
		heap.moved(c.rank(), there)
	}
	return nil
}

func (s *scan) newPager(clock query.Clock) *pager {
	g := &pager{fill: s.fill, clock: clock}
	if s.pattern == nil {
		g.most, g.bytes = max(s.turn, mergePageMessages), mergePagesBytes/len(s.extents)
		return g
	}
	// A third each for the list of messages, for their bytes, and for the last message, which may go past those. Such a
	// small page is nearly emptied before it is filled again, or every message would take a read of its own.
	g.bytes = s.pageBytes / 3
	g.most = g.bytes / (pageMessageBytes + 8)
	g.refillBelow = min(max(1, g.most/4), mergeAheadMessages)
	return g
}

// newCursor gives the page of a pattern's partition its memory at once, because growing would double it.
func (s *scan) newCursor(at *extent, g *pager) *mergeCursor {
	c := &mergeCursor{extent: at, page: scanPage{large: g.bytes}}
	if s.pattern != nil {
		most := min(uint64(g.most), at.end-at.next)
		c.page.bytes, c.page.messages = make([]byte, 0, 2*g.bytes), make([]pageMessage, 0, most)
		c.times = make([]int64, 0, most)
	}
	return c
}

// placeEarliest ranks the current message by the earliest time among it and the next few. It returns false if there is
// none.
func (g *pager) placeEarliest(c *mergeCursor) (there bool, err error) {
	times, err := g.nextTimes(c)
	for i, ms := range times {
		if i == 0 || (ms != noTime && ms < c.placeMs) {
			c.placeMs = ms
		}
	}
	return len(times) > 0, err
}

// mergeRank orders the messages of different partitions.
type mergeRank struct {
	ms               int64
	topic, partition uint32
}

func (a mergeRank) before(b mergeRank) bool {
	if a.ms != b.ms {
		return a.ms < b.ms
	}
	return a.topic < b.topic || (a.topic == b.topic && a.partition < b.partition)
}

// mergeHeap has the cursors with a message at hand, the earliest first.
type mergeHeap[C any] []mergeEntry[C]

type mergeEntry[C any] struct {
	rank mergeRank
	of   C
}

func (heap *mergeHeap[C]) push(rank mergeRank, c C) {
	h := append(*heap, mergeEntry[C]{rank, c})
	for i := len(h) - 1; i > 0 && rank.before(h[(i-1)/2].rank); i = (i - 1) / 2 {
		h[i], h[(i-1)/2] = h[(i-1)/2], h[i]
	}
	*heap = h
}

// moved gives the first cursor a new rank, or takes it out if it has no more messages.
func (heap *mergeHeap[C]) moved(rank mergeRank, more bool) {
	h := *heap
	h[0].rank = rank
	if !more {
		h[0] = h[len(h)-1]
		h = h[:len(h)-1]
		*heap = h
	}
	for i := 0; ; {
		least := i
		for _, down := range [...]int{2*i + 1, 2*i + 2} {
			if down < len(h) && h[down].rank.before(h[least].rank) {
				least = down
			}
		}
		if least == i {
			return
		}
		h[i], h[least] = h[least], h[i]
		i = least
	}
}
