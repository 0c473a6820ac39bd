package page

import (
	"cmp"
	"slices"
	"strconv"
	"sync/atomic"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/eval"
	"ayder/internal/budget"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// Merge is a page drawn from several partitions of a topic. It always takes the oldest of the partitions' next
// messages, so each partition keeps its order even if its times are out of order.
//
// In a compacted topic a key may be in several partitions. With AsStored, its last message is the one that SQL takes.
//
// It reads twice: first times and sizes, to choose the messages, then the chosen messages. So it needs memory for one
// page, not for one message per partition.
//
// It waits for the tier store to learn a partition's first time, but later ends the page instead.
type Merge struct {
	Page  Page // the style, the limits and the result; its offsets are not used
	Parts []Part
	From  TopicCursor // of all partitions before the page, for the ids of Events
	Lost  *Part       // one that lacks a message that should be there
	Unfit *Part       // the one for whose message Page.Limiter had no memory

	AsStored bool           // the oldest was stored first, and within a millisecond tombstones come last
	Broker   *broker.Broker // knows what is evicted; may be nil
	chose    bool           // a message for the page
}

// Part is one partition of a Merge.
type Part struct {
	Stream     record.Stream
	First, End uint64 // the offsets that may be shown
	Found      uint64 // where a search by time has ended, or else First
	Next       uint64 // where the next page begins

	entries []entry // of its messages from Next on
	scanned uint64  // the offset after them
	chosen  int     // how many of them are for the page
}

// entry stands for a message.
type entry struct {
	offset        uint64
	rank          uint64 // lower in an older one
	size, payload int
	read          bool
	skipped       bool // it is filtered out, and only marks how far a scan has come
	from, to      int  // where its text is, once it is read; empty if it is filtered out
}

// Read makes the page in Page.Out. Without block it may fail with broker.ErrCold, and can be called again.
func (m *Merge) Read(buffers *budget.Buffers, r broker.Reader, block bool) (err error) {
	pg := &m.Page
	pg.Reset(pg.Out)
	if !block && (pg.Since != 0 || (pg.Filter != nil && m.unread() > FilterInlineMax)) {
		return broker.ErrCold
	}
	m.Lost, m.Unfit = nil, nil
	for i := range m.Parts {
		p := &m.Parts[i]
		p.Next = p.First
		if pg.Since != 0 && p.First < p.End {
			if p.Next, err = broker.SeekTime(r, p.Stream, p.First, p.End, pg.Since); err != nil {
				return err
			}
		}
		p.entries = nil
		p.Found, p.scanned = p.Next, p.Next
		p.chosen = 0
	}
	m.chose = false
	scanner := r
	if block && m.Broker != nil {
		var stop func()
		scanner, stop = m.prepareEvicted(m.Broker, r)
		defer stop()
	}
	order, size, err := m.choose(scanner, block)
	m.advance()
	texts := buffers.Get(size)
	for i := 0; i < len(m.Parts) && err == nil; i++ {
		texts, err = m.render(texts, &m.Parts[i], r, block)
	}
	m.interleave(order, texts)
	m.advance()
	buffers.Put(texts)
	if err == nil && !block && m.Lost != nil { // only a read that may block can tell
		return broker.ErrCold
	}
	return err
}

// prepareEvicted has the evicted parts fetched side by side until stop is called, and returns the reader for choose.
func (m *Merge) prepareEvicted(b *broker.Broker, r broker.Reader) (scanner broker.Reader, stop func()) {
	var stopped atomic.Bool
	var prefetch func(record.Stream, uint64)
	prefetch = func(s record.Stream, offset uint64) {
		if !stopped.Load() {
			_, _ = b.Prefetch(s, offset, func() { prefetch(s, offset) }) // The scan gets the error.
		}
	}
	scanner = r
	for _, p := range m.Parts {
		if b.IsEvicted(p.Stream, p.Next, p.End) {
			prefetch(p.Stream, p.Next)
			scanner = b.WaitingOnlyIf(broker.Peeking(r), func() bool { return !m.chose })
		}
	}
	return scanner, func() { stopped.Store(true) }
}

func (m *Merge) unread() (messages uint64) {
	for _, p := range m.Parts {
		messages += p.End - min(p.First, p.End)
	}
	return messages
}

// advance moves each part past the offsets in which its scans have found nothing to show.
func (m *Merge) advance() {
	for i := range m.Parts {
		p := &m.Parts[i]
		p.Next = p.scanned
		if len(p.entries) > 0 {
			p.Next = p.entries[0].offset
		}
	}
}

// choose returns the part of each message of the page, and the estimate of their text.
func (m *Merge) choose(r broker.Reader, block bool) (order []*Part, text int, err error) {
	var queue []*Part // those that have more, the oldest last
	enqueue := func(p *Part) {
		if p.chosen == len(p.entries) {
			err = m.scan(p, r, block)
		}
		if p.chosen < len(p.entries) {
			i, _ := slices.BinarySearchFunc(queue, p, newestFirst)
			queue = slices.Insert(queue, i, p)
		}
	}
	for i := 0; i < len(m.Parts) && err == nil; i++ {
		enqueue(&m.Parts[i])
	}
	pg, idBytes := &m.Page, 0
	if pg.Form == Events {
		idBytes = len(m.From.String())
	}
	for count, size := 0, 0; len(queue) > 0 && err == nil; {
		p := queue[len(queue)-1]
		if e := p.entries[p.chosen]; !e.skipped {
			with := text + Estimate(e.size) + idBytes
			if !pg.fits(with) {
				m.Unfit = p
				break
			}
			count, m.chose = count+1, true
			size = size + e.size + idBytes
			text = with
		}
		queue, order = queue[:len(queue)-1], append(order, p)
		p.chosen++
		mustScan := p.chosen == len(p.entries) && p.scanned < p.End
		if count == pg.Limit || size >= pg.Bytes || (mustScan && pg.skipped >= skippedBytesMax) {
			break
		}
		enqueue(p)
	}
	if err == broker.ErrFetching { // The oldest message may be one that is not at hand, so the page ends before it.
		err = nil
	}
	return order, text, err
}

func newestFirst(a, b *Part) int {
	return cmp.Or(
		cmp.Compare(b.entries[b.chosen].rank, a.entries[a.chosen].rank),
		cmp.Compare(b.Stream.Partition, a.Stream.Partition))
}

// scan adds entries to p: first its share of the page, and on later calls enough to double it. It also stops
// after its share of what a page may skip.
func (m *Merge) scan(p *Part, r broker.Reader, block bool) (err error) {
	count, size := max(m.Page.Limit/len(m.Parts), len(p.entries)), m.Page.Bytes/len(m.Parts)
	for _, e := range p.entries {
		size += e.size
	}
	pg, skipUntil := &m.Page, m.Page.skipped+skippedBytesMax/len(m.Parts)
	rank := func(rec *record.Record) uint64 { return rec.TimeMs }
	if m.AsStored {
		stored := &storedOrder{Reader: r}
		r, rank = stored, stored.rank
	}
	p.scanned, err = m.visit(p, p.scanned, p.End, r, block, func(offset uint64, rec *record.Record) bool {
		if !pg.Filter.passes(rec) {
			pg.skipped += skippedBytes(rec)
			if pg.skipped >= skipUntil {
				p.entries = append(p.entries, entry{offset: offset, rank: rank(rec), skipped: true})
			}
			return pg.skipped < skipUntil
		}
		p.entries = append(p.entries, entry{offset: offset, rank: rank(rec), size: storedBytes(rec)})
		count, size = count-1, size-storedBytes(rec)
		return count >= 0 && size >= 0
	})
	return err
}

// storedOrder is a reader that ranks the records of the section at hand for Merge.AsStored.
type storedOrder struct {
	broker.Reader
	frameMs uint64
}

func (r *storedOrder) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	return r.Reader.Read(s, offset, end, block, func(section record.Section) bool {
		r.frameMs = section.FrameMs
		return visit(section)
	})
}

func (r *storedOrder) rank(rec *record.Record) uint64 {
	if rec.Null {
		return 2*r.frameMs + 1
	}
	return 2 * r.frameMs
}

// render appends the chosen messages of p to texts.
func (m *Merge) render(texts []byte, p *Part, r broker.Reader, block bool) ([]byte, error) {
	pg, left := &m.Page, p.entries[:p.chosen]
	if len(left) == 0 {
		return texts, nil
	}
	pg.Stream = p.Stream
	pg.namePartition()
	skipTo := func(offset uint64) {
		for ; len(left) > 0 && left[0].offset < offset; left = left[1:] {
			left[0].read = true // compaction has removed it since it was chosen
		}
	}
	end := left[len(left)-1].offset + 1 // A read that ends by itself tells a cache what it is done with.
	next, err := m.visit(p, p.Next, end, r, block, func(offset uint64, rec *record.Record) bool {
		skipTo(offset)
		if left[0].offset > offset {
			return true
		}
		e := &left[0]
		pg.fits(0) // it has had memory since it was chosen
		e.from = len(texts)
		if !e.skipped {
			texts = pg.appendOne(Grow(texts, Estimate(e.size)), offset, rec)
		}
		e.to = len(texts)
		e.read = true
		e.payload = len(rec.Key) + len(rec.Value)
		left = left[1:]
		return true
	})
	skipTo(next)
	return texts, err
}

// interleave puts the rendered messages into the page, as far as they fit.
func (m *Merge) interleave(order []*Part, texts []byte) {
	pg, at := &m.Page, TopicCursor{Topic: m.From.Topic, History: m.From.History}
	if pg.Form == Events && len(order) > 0 {
		at.Offsets = slices.Clone(m.From.Offsets)
		for _, p := range m.Parts {
			at.Offsets[p.Stream.Partition] = p.Next
		}
	}
	for _, p := range order {
		e := p.entries[0]
		text := texts[e.from:e.to]
		if !e.read || (pg.Count > 0 && len(pg.Out)+len(text) >= pg.Bytes) {
			return
		}
		p.entries = p.entries[1:]
		if len(text) == 0 {
			continue
		}
		b := Grow(pg.Out, len(text))
		if pg.Form == Events {
			at.Offsets[p.Stream.Partition] = e.offset + 1
			pg.Out = at.AppendEventID(append(append(append(b, "data: "...), text...), '\n'))
		} else {
			pg.Out = pg.close(append(pg.open(b, e.offset), text...), e.offset)
		}
		pg.Count++
		pg.Payload += e.payload
	}
}

// visit is Visit for the messages of p. It notes if one is missing.
func (m *Merge) visit(
	p *Part, next, end uint64, r broker.Reader, block bool, f func(uint64, *record.Record) bool,
) (uint64, error) {
	next, missing, err := eval.Visit(r, p.Stream, next, end, block, &m.Page.message, f)
	if missing && err == nil {
		m.Lost = p
	}
	return next, err
}

// Finish ends the page with each partition's next position, and returns it.
func (m *Merge) Finish() []byte {
	pg, b := &m.Page, m.Page.Out
	if pg.Dialect == FeedV1 {
		for _, p := range m.Parts {
			pg.Stream = p.Stream
			b = pg.AppendCheckpoint(b, p.Next)
		}
		return b
	}
	b = append(jsonscan.AppendUintMember(append(b, ']'), "count", uint64(pg.Count)), `,"next_offsets":{`...)
	next, truncated := TopicCursor{Topic: m.Parts[0].Stream.Topic, History: pg.History}, false
	for i, p := range m.Parts {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(append(b, '"'), uint64(p.Stream.Partition), 10)
		b = strconv.AppendUint(append(b, `":`...), p.Next, 10)
		next.Offsets, truncated = append(next.Offsets, p.Next), truncated || p.Next < p.End
	}
	b = next.appendTo(append(b, `},"cursor":"`...))
	b = strconv.AppendBool(append(b, `","truncated":`...), truncated)
	b = wire.AppendResets(pg.History.AppendMember(b), pg.Resets)
	return append(AppendFollower(b, pg.Follower), '}')
}
