package broker

import (
	"bytes"
	"fmt"

	"ayder/aof"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/invariant"
	"ayder/internal/record"
	"ayder/internal/recordcache"
)

// Reader finds stored messages, those of rocket topics too.
type Reader = eval.Reader

// ErrCold says that a read would have to wait for the disk. See Loop.OffloadRead.
var ErrCold = aof.ErrCold

// ReadProblem is what a client is told of a Reader's error.
func ReadProblem(err error) error { return eval.ReadProblem(err) }

// Reader is the loop's own. It must not be asked to block.
func (l *Loop) Reader() Reader { return l.reader }

// Cache reads single records. The server gives it its limit.
func (b *Broker) Cache() *recordcache.Cache { return &b.cache }

// CloseCaches frees the cache of records and the indexes of tables, and stops their timers.
func (b *Broker) CloseCaches() {
	b.cache.Close()
	b.env.Tables.Close()
}

// cached implements eval.Env.Cached.
func (b *Broker) cached(r Reader) Reader { return cachedReader{r, b.cache.Over(r)} }

type cachedReader struct {
	Reader
	single recordcache.Reader
}

func (r cachedReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	return r.single.Read(s, offset, end, block, visit)
}

// ReadCost is an estimate of a job's work in the log's files, as a number of bytes.
//
// Short reads have workers of their own, so that they never wait for the pages of a replay. The work on a request's
// body counts as short too, or producers would wait for those pages.
type ReadCost int64

// The costs of jobs that need no estimate.
const (
	ShortRead ReadCost = 0
	LongRead  ReadCost = aof.ShortReadCost + 1
)

// Short reports whether the job is soon over.
func (c ReadCost) Short() bool { return c < LongRead }

// ReadCost estimates a read of up to limit messages from [offset, end). The costs of several reads add up. It does not
// block, and any goroutine may call it.
func (b *Broker) ReadCost(s record.Stream, offset, end, limit uint64) ReadCost {
	if b.options.ReadCost == nil || offset < b.options.Engine.LocalFloor(s) {
		return LongRead
	}
	return ReadCost(b.options.ReadCost(s, offset, end, limit))
}

// ReadCost takes each append of the page for a read of its own.
func (p *StreamPage) ReadCost(b *Broker) (cost ReadCost) {
	for i := 0; i < len(p.parts) && cost.Short(); i++ {
		cost += b.ReadCost(engine.StreamLog, p.parts[i].Offset, p.parts[i].Offset+1, 1)
	}
	return cost
}

func (b *Broker) readersFor(cost ReadCost) *eval.Pool {
	if cost.Short() {
		return b.shortReaders
	}
	return b.readers
}

// OffloadRead runs job on a goroutine that may wait for the disk, and then calls done on this loop with its result.
// It does neither if too many jobs are waiting.
func (l *Loop) OffloadRead(cost ReadCost, job func(Reader) error, done func(error)) error {
	if !l.broker.readersFor(cost).Add(l.offloaded(job, done)) {
		return problem.Overloaded
	}
	return nil
}

// OffloadAnyway is OffloadRead for a job that cannot be refused. A connection must have only one at a time.
func (l *Loop) OffloadAnyway(cost ReadCost, job func(Reader) error, done func(error)) {
	l.broker.readersFor(cost).AddAnyway(l.offloaded(job, done))
}

// OffloadRead is Offload for a job that may be short.
func (c *Call) OffloadRead(cost ReadCost, job func(Reader) error) error {
	return c.broker.readersFor(cost).Do(c.ctx, c.Scope, func(w *eval.Worker) error { return job(w.Reader()) })
}

// Render is OffloadAnyway for a job that only needs a processor. Its Reader must not be asked to block. Such jobs have
// their own workers, so that they do not queue behind those that wait for the disk.
func (l *Loop) Render(job func(Reader) error, done func(error)) {
	l.broker.renderers.AddAnyway(l.offloaded(job, done))
}

func (l *Loop) offloaded(job func(Reader) error, done func(error)) func(*eval.Worker) {
	return func(w *eval.Worker) {
		err := job(w.Reader())
		l.net.Post(func() { done(err) })
	}
}

// OpenPartition finds the partition that r wants to read, and routes r to it.
func (l *Loop) OpenPartition(r *Request, topic []byte, n uint32) (*engine.Partition, error) {
	p, err := l.broker.Partition(topic, n)
	if err != nil {
		return nil, err
	}
	if p.Rocket() { // only the leader has its messages
		r.Consistent = true
	}
	return p, l.Route(r, p.Stream())
}

// WhyMissing explains why a message that was visible cannot be read.
func (b *Broker) WhyMissing(s record.Stream, offset uint64) error {
	p := b.options.Engine.Partition(s)
	if p == nil {
		return problem.UnknownTopic.With("the topic was deleted")
	}
	if st := p.Stats(); offset < st.Floor {
		return problem.OffsetGone.WithOffsets(st.Floor, st.Next)
	}
	return problem.Damaged.With("%v", missingAt(offset))
}

func missingAt(offset uint64) error { return fmt.Errorf("the message at offset %d is missing", offset) }

// SeekTime returns the first offset in [from, end) whose message is not older than timeMs, else end. It blocks.
func SeekTime(r Reader, s record.Stream, from, end, timeMs uint64) (offset uint64, err error) {
	offset, _, err = FirstSince(r, s, from, end, timeMs)
	return offset, err
}

// FirstSince is SeekTime that also returns the message's time. A second read might find it compacted away.
func FirstSince(r Reader, s record.Stream, from, end, timeMs uint64) (offset, foundMs uint64, err error) {
	offset = end
	var m record.Record
	_, err = r.ReadSince(s, from, end, timeMs, func(sec record.Section) bool {
		it := sec.Records()
		for at := sec.Base; at < end && it.Read(&m); at++ {
			if at >= from && m.TimeMs >= timeMs {
				offset, foundMs = at, m.TimeMs
				return false
			}
		}
		return true
	})
	return offset, foundMs, err
}

// Newest returns the first message in [from, end) that has the highest time, else end. It blocks. Nothing older than
// the last message needs to be read.
func Newest(r Reader, s record.Stream, from, end uint64) (offset, timeMs uint64, err error) {
	_, lastMs, err := FirstSince(r, s, max(end, from+1)-1, end, 0)
	offset = end
	if err != nil {
		return end, 0, err
	}
	var m record.Record
	_, err = r.ReadSince(s, from, end, lastMs, func(sec record.Section) bool {
		for it, at := sec.Records(), sec.Base; at < end && it.Read(&m); at++ {
			if at >= from && (offset == end || m.TimeMs > timeMs) {
				offset, timeMs = at, m.TimeMs
			}
		}
		return true
	})
	return offset, timeMs, err
}

func (b *Broker) newReader() Reader {
	return newTopicReader(b.options.Engine, b.options.NewReader(), b.options.Remote, &b.clock)
}

// newRenderReader returns a Reader that does not wait for the disk, but has time to decompress.
func (b *Broker) newRenderReader() Reader {
	r := b.options.NewReader()
	if log, ok := r.(*aof.Reader); ok {
		log.OffLoop = true
	}
	return newTopicReader(b.options.Engine, r, b.options.Remote, &b.clock)
}

// topicReader is a Reader that finds messages where they are: in the log, in the tier store, or in a rocket topic's
// memory.
type topicReader struct {
	engine *engine.Engine
	log    Reader
	tiers  *tierReader
	clock  *logClock
	manner RemoteManner
}

func newTopicReader(e *engine.Engine, log Reader, remote Remote, clock *logClock) topicReader {
	return topicReader{engine: e, log: log, tiers: newTierReader(e, remote), clock: clock}
}

// WaitWith implements eval.WorkerReader.
func (r topicReader) WaitWith(aside func(wait func())) { r.tiers.aside = aside }

// Close implements eval.WorkerReader.
func (r topicReader) Close() {
	if log, ok := r.log.(*aof.Reader); ok {
		log.Close()
	}
}

// Read is Reader's.
func (r topicReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	visit = spoilSections(visit)
	if p := r.rocket(s); p != nil {
		return p.ReadRocket(offset, end, visit), nil
	}
	if block && offset < r.engine.LocalFloor(s) {
		return r.readEvicted(s, offset, end, visit)
	}
	return r.readLog(s, offset, end, block, visit)
}

// readEvicted is readLog for messages that may be given up while it waits for the tier store. The store then skips
// them or fails, so the read begins again there, and presents the new gap like any other.
func (r topicReader) readEvicted(s record.Stream, at, end uint64, visit func(record.Section) bool) (uint64, error) {
	inGap := func() bool { return at < end && r.engine.SkipGaps(s, at) > at }
	for more := true; ; {
		known := r.gapCount(s)
		next, err := r.readLog(s, at, end, true, func(sec record.Section) bool {
			if sec.Base > at && !eval.IsGap(&sec) && inGap() {
				return false
			}
			at, more = sec.Base+uint64(sec.Count), visit(sec)
			return more
		})
		if !more || !inGap() || r.gapCount(s) == known {
			return next, err
		}
	}
}

// ReadSince implements Reader. If messages are dropped while it searches, it continues with those that are left.
func (r topicReader) ReadSince(
	s record.Stream, offset, end, sinceMs uint64, visit func(record.Section) bool,
) (uint64, error) {
	visit = spoilSections(visit)
	p := r.rocket(s)
	if p == nil {
		nowMs, leadMs := r.clock.nowAndLead()
		q := tierRead{stream: s, at: offset, end: end, block: true, search: true, sinceMs: sinceMs, manner: r.manner}
		if leadMs > clockBackMsMax { // misdated needs the times of frames
			q.manner.Need.Omit = record.OmitNothing
		}
		return r.search(q, func(sec record.Section) bool {
			return misdated(&sec, sinceMs, nowMs-leadMs, leadMs) || visit(sec)
		})
	}
	stopped := false
	for !stopped && offset < end {
		offset = p.ReadRocket(max(offset, p.Floor()), end, func(sec record.Section) bool {
			stopped = !visit(sec)
			return !stopped
		})
	}
	return offset, nil
}

// search goes on after an error if messages were given up meanwhile, because it may have waited for their file.
func (r topicReader) search(q tierRead, visit func(record.Section) bool) (uint64, error) {
	for {
		known := r.gapCount(q.stream)
		next, err := r.tiers.read(r.log, q, visit)
		if err == nil || r.gapCount(q.stream) == known {
			return next, err
		}
		q.at = next
	}
}

// gapCount grows whenever messages of s are given up.
func (r topicReader) gapCount(s record.Stream) int { return len(r.engine.Gaps(s, 0)) }

// spoilSections invalidates each section after visit returns, as Reader's contract allows, even though most are in
// long-lived memory.
func spoilSections(visit func(record.Section) bool) func(record.Section) bool {
	if !invariant.Enabled {
		return visit
	}
	return func(s record.Section) bool {
		s.Body = bytes.Clone(s.Body)
		defer invariant.Spoil(s.Body)
		return visit(s)
	}
}

// rocket is the partition that s names if its messages are in memory.
func (r topicReader) rocket(s record.Stream) *engine.Partition {
	if t := r.engine.TopicByID(s.Topic); t != nil && t.Mode() == engine.Rocket {
		return t.Partition(s.Partition)
	}
	return nil
}

// readLog reads the log, skipping the gaps (engine.Gap) that there are when it begins. It presents a gap as an empty
// section whose Base is where the stream continues.
func (r topicReader) readLog(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	for _, g := range r.engine.Gaps(s, offset) {
		if max(g.First, offset) >= end {
			break
		}
		more := true
		next, err := r.readAcrossHoles(s, offset, g.First, block, func(sec record.Section) bool {
			more = visit(sec)
			return more
		})
		if err != nil || !more || next < g.First {
			return next, err
		}
		if offset = min(g.Next, end); !visit(record.Section{Stream: s, Base: offset}) {
			return offset, nil
		}
	}
	return r.readAcrossHoles(s, offset, end, block, visit)
}

// readAcrossHoles presents what compaction has removed as gaps. What the floor has passed is no gap, because its reader
// must hear that it is gone.
func (r topicReader) readAcrossHoles(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	if !r.engine.MayHaveHoles(s) {
		return r.tiers.read(r.log, tierRead{stream: s, at: offset, end: end, block: block, manner: r.manner}, visit)
	}
	at, more := offset, true // the closures move these to the heap, which other reads must not pay for
	skipTo := func(next uint64) {
		if floor, kept := r.engine.FloorOf(s); at < next && kept && floor <= at {
			at, more = next, visit(record.Section{Stream: s, Base: next})
		}
	}
	_, err := r.log.Read(s, offset, end, block, func(sec record.Section) bool {
		skipTo(sec.Base)
		if more {
			at, more = sec.Base+uint64(sec.Count), visit(sec)
		}
		return more
	})
	if p := r.engine.Partition(s); err == nil && more && p != nil && end != p.Next() { // the last message always stays
		skipTo(end)
	}
	return at, err
}
