package link

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"ayder/broker"
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/record"
)

// Local is a topic of this server as one end of a link, whether the link runs here or on a client.
type Local struct {
	service *Service
	call    *broker.Call
	topic   string
}

// Local returns a topic as c sees it.
func (s *Service) Local(c *broker.Call, topic string) Local {
	return Local{s, c, topic}
}

func rangesOf(t *engine.Topic) (ranges []Range) {
	for _, p := range broker.Partitions(t) {
		s := p.Stats()
		ranges = append(ranges, Range{s.Floor, s.Next})
	}
	return ranges
}

// Read implements end. Without a wait it checks the sum of every position, and else only where it reads, unless a
// lineage shows that the server was restored between two polls.
func (l Local) Read(ctx context.Context, q Query, wait time.Duration) (*Page, error) {
	t, err := l.call.SealedTopic(l.topic, false)
	if err != nil {
		return nil, err
	}
	site, err := l.call.Site()
	if err != nil {
		return nil, err
	}
	settledMs := l.call.VisibleBeforeMs()
	pg := &Page{Source: Source{site, t.ID()}, Ranges: rangesOf(t)}
	all := epochs(l.call.LogEpochs())
	if q.TimeMs != nil || !pg.answers(q) {
		return pg, l.describe(pg, t, all, q.TimeMs)
	}
	if wait >= pollMax { // waking costs a centre more than answering, so idle links come in groups
		wait -= time.Duration(time.Now().Add(wait).UnixNano()) % idleStep
	}
	ctx, cancel := l.service.after(ctx, wait)
	defer cancel()
	q.Bytes = min(q.Bytes, l.service.pageBytesMax())
	s := &scan{Query: q, call: l.call, topic: t, epochs: all, page: pg, known: &l.service.known, settledMs: settledMs}
	s.checkAll = wait == 0 || slices.ContainsFunc(q.Positions, all.divergesFromPosition)
	s.at, s.branch = slices.Clone(q.Positions), len(all)
	defer func() { s.keys.stop() }()
	for over := false; ; {
		if s.checkAll || !slices.EqualFunc(s.at, pg.Ranges, Position.ends) {
			pg.Parts = nil
			if err := l.call.OffloadRead(s.cost(), s.fill); err != nil {
				return nil, err
			}
			if err := s.extendLineagesOverSkips(); err != nil {
				return nil, err
			}
		}
		if s.ends != nil && pg.More && pg.Parts == nil {
			time.Sleep(unsettledPause)
		}
		if wait == 0 || pg.Bytes > 0 || pg.More || pg.Diverged != nil || over {
			return pg, nil
		}
		if q.KeyPrefix == "" {
			if !l.call.AwaitMessages(ctx, t, offsetsOf(s.at)) {
				return pg, nil
			}
		} else if over = !s.awaitKeys(ctx, l.service); over && s.passUnreadable() {
			return pg, nil
		}
		s.settledMs = l.call.VisibleBeforeMs()
		pg.Ranges = rangesOf(t)
	}
}

// describe completes a page without messages. With sinceMs, its ranges leave out what was stored earlier.
func (l Local) describe(pg *Page, t *engine.Topic, all epochs, sinceMs *uint64) error {
	pg.Compaction = compactionOf(t)
	if len(all) > 0 {
		current := all[len(all)-1]
		pg.Epoch = &broker.LogEpoch{ID: current.ID, AfterMs: current.AfterMs} // The protocol has no more.
	}
	if sinceMs == nil {
		return nil
	}
	for _, p := range broker.Partitions(t) {
		ms, err := l.call.LastFrameMs(p)
		if err != nil {
			return err
		}
		pg.LastMs = max(pg.LastMs, ms)
	}
	if *sinceMs == 0 { // that leaves nothing out, so nothing need be read
		return nil
	}
	return l.call.Offload(func(r broker.Reader) (err error) {
		for n := 0; n < len(pg.Ranges) && err == nil; n++ {
			partition := storedRange(l.call, r, t.Partition(uint32(n)), pg.Ranges[n])
			pg.Ranges[n].Earliest, err = partition.OffsetForTime(*sinceMs)
		}
		return err
	})
}

// answers reports whether the query has described the page's topic as it is.
func (pg *Page) answers(q Query) bool {
	return q.Source == pg.Source && len(q.Positions) == len(pg.Ranges)
}

func offsetsOf(positions []Position) (offsets []uint64) {
	for _, p := range positions {
		offsets = append(offsets, p.Next)
	}
	return offsets
}

// compressor compresses records in small frames, which stay in the processor's cache.
type compressor struct {
	zstd *zstd.Encoder
	open []byte // records that are not compressed yet
	last []byte // the last one that was read
	pace broker.Pacer
}

var compressors = sync.Pool{New: func() any {
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(2*frameBytes), zstd.WithAllLitEntropyCompression(true)) // the options are valid
	return &compressor{zstd: z}
}}

// scan makes one page.
type scan struct {
	Query
	*compressor
	call       *broker.Call
	topic      *engine.Topic
	epochs     epochs
	branch     int // the index of the page's Branch among the epochs
	page       *Page
	at         []Position
	checkAll   bool
	sumDiffers bool // the message before the position that is being read has another sum
	scanned    int  // bytes

	// For a query with a prefix (source_keys.go).
	keys     *keyWait
	unwanted []uint64 // no message between each position and this has the prefix

	// For a compacted topic of several partitions (source_order.go).
	settledMs uint64   // all that was stored earlier is within the page's ranges
	ends      []uint64 // how far the page may go

	// For a topic that has evicted messages (source_evicted.go).
	known     *knownSums
	impatient broker.Reader // for messages; a search for a fork waits
	checking  bool          // the message before a position has yet to be read
	leftOut   bool          // the page lacks messages that are not fetched
}

// cost estimates fill, which begins one message early in each partition that it reads.
func (s *scan) cost() (cost broker.ReadCost) {
	for n := 0; n < len(s.at) && cost.Short(); n++ {
		held, next := s.page.Ranges[n], s.at[n].Next
		if s.checkAll || next < held.Next {
			from := max(next, held.Earliest+1) - 1
			if s.unwanted != nil && s.unwanted[n] > from+1 {
				cost += s.call.Broker().ReadCost(s.topic.Partition(uint32(n)).Stream(), from, from+1, 1)
				from = s.unwanted[n] - 1
			}
			cost += s.call.Broker().ReadCost(s.topic.Partition(uint32(n)).Stream(), from, held.Next, held.Next)
		}
	}
	return cost
}

func (s *scan) fill(r broker.Reader) (err error) {
	s.compressor = compressors.Get().(*compressor)
	s.impatient = r
	switch {
	case s.call.Engine.Manifest(s.topic.ID()).HasEvicted():
		err = s.fillWithEvicted(r)
	case needsOrder(s.topic):
		err = s.fillInOrder(r)
	default:
		err = s.readPartitions(r)
	}
	s.flush()
	compressors.Put(s.compressor)
	s.compressor = nil
	return err
}

func (s *scan) readPartitions(r broker.Reader) (err error) {
	for i := uint32(0); i < s.topic.Partitions() && err == nil; i++ {
		part := Part{Partition: (s.First%s.topic.Partitions() + i) % s.topic.Partitions()}
		at, end := s.at[part.Partition], s.page.Ranges[part.Partition].Next
		beyond := at.Next > end
		if s.ends != nil {
			end = s.ends[part.Partition]
		}
		switch {
		case beyond:
			err = s.diverge(r, part.Partition, true)
		case s.checkAll || (at.Next < end && !s.page.More) || s.isUnwanted(part.Partition, at.Next):
			if err = s.passUnwanted(r, &part); err == nil && !slices.Contains(s.page.Diverged, part.Partition) {
				err = s.read(r, &part, end)
			}
		}
		if part.To = s.at[part.Partition]; part.To != s.Positions[part.Partition] {
			s.page.Parts = append(s.page.Parts, part)
		}
	}
	return err
}

// extendLineagesOverSkips brings the lineage up to the present where a part ends after messages that are gone. With the
// time of an earlier message, a backup from before those would pass for this history, and its new ones would be
// skipped.
func (s *scan) extendLineagesOverSkips() error {
	for i := range s.page.Parts {
		part := &s.page.Parts[i]
		if part.To.Sum != 0 || len(s.epochs) == 0 {
			continue
		}
		lastMs, err := s.call.LastFrameMs(s.topic.Partition(part.Partition))
		if err != nil {
			return err
		}
		l := parseLineage(part.To.Lineage)
		l.assignCurrent(s.epochs[len(s.epochs)-1], part.To.Next, lastMs)
		part.To.Lineage = l.String()
	}
	return nil
}

func (s *scan) flush() {
	if len(s.open) > 0 {
		s.page.records, s.open = s.zstd.EncodeAll(s.open, s.page.records), s.open[:0]
	}
}

// diverge notes that a position is of another history, and where the fork is. See findFork for lacksLastMessage.
func (s *scan) diverge(r broker.Reader, n uint32, lacksLastMessage bool) error {
	pg := s.page
	pg.Diverged = append(pg.Diverged, n)
	partition := storedRange(s.call, r, s.topic.Partition(n), pg.Ranges[n])
	f, err := s.epochs.findFork(partition, s.at[n], lacksLastMessage)
	if f == nil {
		return err
	}
	if pg.Forks == nil {
		pg.Forks = map[uint32]Position{}
	}
	s.branch = min(s.branch, f.epochIndex)
	pg.Forks[n], pg.Branch = f.Position, s.epochs[s.branch].ID
	return nil
}

// read moves a partition's position towards end. It begins one message early, to see that the position is of this
// history.
func (s *scan) read(r broker.Reader, part *Part, end uint64) error {
	p := s.topic.Partition(part.Partition)
	held := s.page.Ranges[part.Partition]
	at := &s.at[part.Partition]
	l := parseLineage(at.Lineage)
	if s.epochs.divergesFrom(l) {
		return s.diverge(r, part.Partition, false)
	}
	*at = at.skipTo(held.Earliest)
	began := at.Next
	offset := at.Next
	going := true
	if s.checking = at.Sum != 0 && offset > held.Earliest && !s.isKnown(p.Stream(), *at); s.checking {
		offset--
	}
	if offset >= end {
		return nil
	}
	lineageEnd := offset // the lineage has the messages below this
	var m record.Record
	_, err := s.impatient.Read(p.Stream(), offset, end, true, func(sec record.Section) bool {
		if eval.IsGap(&sec) {
			if offset = min(sec.Base, end); offset > at.Next {
				at.Next, at.Sum = offset, 0
			}
			lineageEnd = max(lineageEnd, began) // a gap has no time, so it counts as part of the frame that follows
			return true
		}
		if sec.Base > offset {
			return false
		}
		it, before := sec.Records(), at.Next
		for it.Skip(int(offset - sec.Base)); going && offset < end && it.Read(&m); offset++ {
			going = s.take(part, offset, &m)
		}
		s.checking = false
		if at.Next > before {
			at.Sum = checksumOf(s.last)
		}
		if at.Next > lineageEnd {
			s.epochs.extendLineage(&l, lineageEnd, sec.FrameMs)
			lineageEnd = at.Next
		}
		return going
	})
	if s.sumDiffers {
		s.sumDiffers = false
		return s.diverge(r, part.Partition, true)
	}
	if at.Next > began {
		at.Lineage = l.String()
	}
	for _, g := range s.call.Engine.Gaps(p.Stream(), began) { // unlike compaction, a repair loses what it takes out
		at.Lost += min(g.Next, at.Next) - min(max(g.First, began), at.Next)
	}
	if at.Sum != 0 && !s.checking && s.isTiered() {
		s.known.move(p.Stream(), began, *at)
	}
	switch {
	case err == broker.ErrFetching:
		s.leftOut = true
		return nil
	case err != nil || !going || offset >= end:
		return err
	case offset < p.Floor(): // the next page counts what retention has just deleted
		s.page.More = true
		return nil
	}
	return s.call.Broker().WhyMissing(p.Stream(), offset)
}

// take checks, copies or leaves out one message, and reports whether the scan goes on.
func (s *scan) take(part *Part, offset uint64, m *record.Record) bool {
	s.pace.Step()
	// These mean something only in their own log.
	m.HasIdem = false
	m.IsCall = false
	m.Idem = nil
	m.IsDelay = false
	m.Letter = false
	m.Everywhere = false
	pg, at := s.page, &s.at[part.Partition]
	if offset < at.Next {
		if s.last = m.AppendTo(s.last[:0]); checksumOf(s.last) != at.Sum {
			s.sumDiffers = true
			return false
		}
		return true
	}
	if !s.isUnwanted(part.Partition, offset) {
		if pg.More = pg.More || (pg.Bytes > 0 && pg.Bytes+m.Size() > s.Bytes) || s.scanned > scanBytesMax; pg.More {
			return false
		}
	}
	s.last = m.AppendTo(s.last[:0])
	at.Next, s.scanned = offset+1, s.scanned+len(s.last)
	if bytes.HasPrefix(m.Key, []byte(s.KeyPrefix)) {
		part.Count++
		if part.Count == 1 {
			part.Offset = offset
		}
		s.open, pg.Bytes = append(s.open, s.last...), pg.Bytes+len(s.last)
		if len(s.open) >= frameBytes {
			s.flush()
		}
	}
	return true
}
