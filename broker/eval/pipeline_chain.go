package eval

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/query"
)

// Frontier is how far a pipeline has come, for those that read its rows. It is not changed once it is made.
//
// It is not logged. Whoever runs the pipeline next makes another one, and readers wait until then.
type Frontier struct {
	Steps uint64 // that must be applied before it holds

	asOfMs uint64 // the log's time before which all that has arrived in its inputs was read
	times  query.RowTimes
	restMs int64 // until times move on without a message, or never

	// ifStamped has times and restMs for the case that the server stamps the first message. nil: that has come.
	ifStamped *Frontier
}

func (f *Frontier) same(g *Frontier) bool {
	if f == nil || g == nil {
		return f == g
	}
	return f.asOfMs == g.asOfMs && f.restMs == g.restMs && f.ifStamped.same(g.ifStamped) &&
		f.times.OtherMs == g.times.OtherMs && maps.Equal(f.times.Of, g.times.Of)
}

// Chains connects pipelines that read the rows of others. Any goroutine may use it.
//
// A pipeline makes frontiers only once one was asked for, and only while it works anyway. A reader that waits for the
// clock has to ask again, so a chain costs nothing while it is idle.
type Chains struct {
	Wake func(pipeline uint32) // has it work soon

	mu    sync.Mutex
	links map[uint32]*chainLink // by the pipeline that writes
}

type chainLink struct {
	frontier *Frontier // nil: none yet
	waiting  []uint32  // readers to wake when that changes
	asked    bool      // for a newer one, which may need newer ones of its own inputs
}

// Publish is called when the frontier's steps are applied.
func (c *Chains) Publish(pipeline uint32, f *Frontier) {
	var woken []uint32
	c.mu.Lock()
	if link := c.links[pipeline]; link != nil && !f.same(link.frontier) {
		link.frontier = f
		woken, link.waiting = link.waiting, nil
	}
	c.mu.Unlock()
	c.wake(woken...)
}

// Forget is for a pipeline that no longer runs here.
func (c *Chains) Forget(pipeline uint32) {
	c.mu.Lock()
	link := c.links[pipeline]
	delete(c.links, pipeline)
	c.mu.Unlock()
	if link != nil {
		c.wake(link.waiting...)
	}
}

func (c *Chains) wake(pipelines ...uint32) {
	for _, id := range pipelines {
		c.Wake(id)
	}
}

// frontier returns that of a pipeline, or nil.
func (c *Chains) frontier(pipeline uint32) *Frontier {
	c.mu.Lock()
	defer c.mu.Unlock()
	if link := c.links[pipeline]; link != nil {
		return link.frontier
	}
	return nil
}

// await wakes a reader when w has another frontier than it has seen. With ask, w makes one even if it is idle.
func (c *Chains) await(w chainWriter, reader uint32, ask bool) {
	c.mu.Lock()
	link := c.links[w.id]
	if link == nil {
		if c.links == nil {
			c.links = map[uint32]*chainLink{}
		}
		link, ask = new(chainLink), true
		c.links[w.id] = link
	}
	changed := link.frontier != w.seen
	if !changed && !slices.Contains(link.waiting, reader) {
		link.waiting = append(link.waiting, reader)
	}
	link.asked = link.asked || ask
	c.mu.Unlock()
	if changed {
		c.wake(reader)
	} else if ask {
		c.wake(w.id)
	}
}

// readers reports whether a pipeline has any, and whether one has asked since the last call.
func (c *Chains) readers(pipeline uint32) (some, asked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	link := c.links[pipeline]
	if link != nil {
		asked, link.asked = link.asked, false
	}
	return link != nil, asked
}

// sourceChain is what a source knows of the pipelines that write to it. Decision 0056 has the reasons.
//
// Their rows are in no order that a reader could rely on. So all are taken as strays, and the watermark stays below the
// unread ones (pipeline_preview.go), and below those that are still to be written.
type sourceChain struct {
	writers   []chainWriter // nil: there is none
	previewed bool          // it has writers or is being rebuilt, and its event time matters

	// As of the last scan, for all writers together.
	times         query.RowTimes
	restMs        int64
	slowestWriter string
	promisedMs    int64 // no row to come has an earlier event time. noTime: the writers do not know that time
	limitMs       int64 // rows to come may have this event time

	answeredMs uint64 // the oldest asOfMs of their frontiers
	askedAt    int64  // since when it has waited for a newer one; 0: it has not
	abandoned  bool   // the idle timeout has ended that wait
}

type chainWriter struct {
	id   uint32
	name string
	seen *Frontier
}

// followWriters finds the pipelines that write to the partitions of each source.
func (r *Executor) followWriters() {
	e, spec := r.env.Engine, r.pipe.Spec()
	r.pipelines = e.Pipelines()
	for i := range spec.Inputs {
		s := &r.sources[i]
		s.writers = nil
		for _, c := range s.cursors {
			c.piped = false
		}
		for _, p := range r.pipelines {
			topic := uint32(0)
			if spec.Inputs[i].Pattern != nil {
				topic = p.Spec().Into.Topic
			}
			if !HasLostTopic(e, p.Spec()) && s.markPiped(e, topic, p.Spec()) {
				s.writers = append(s.writers, chainWriter{p.ID(), p.Spec().Name, nil})
			}
		}
	}
}

// HasLostTopic reports whether a pipeline has failed permanently, because its output or an input was deleted.
func HasLostTopic(e *engine.Engine, spec *engine.PipelineSpec) bool {
	gone := func(in engine.PipelineInput) bool { return in.Pattern == nil && e.TopicByID(in.Topic) == nil }
	return e.TopicByID(spec.Into.Topic) == nil || slices.ContainsFunc(spec.Inputs, gone)
}

// scanWriters comes before the look at the partitions, which then have all rows that the frontiers speak of.
func (r *Executor) scanWriters(s *pipeSource) {
	s.previewed = s.writers != nil && r.windows != nil
	s.promisedMs, s.limitMs = noTime, math.MaxInt64
	for i := range s.writers {
		w := &s.writers[i]
		w.seen = r.env.Chains.frontier(w.id)
		s.asOfMs = min(s.asOfMs, w.frontier(false).asOfMs)
	}
	if s.asOfMs != s.answeredMs {
		s.answeredMs, s.askedAt = s.asOfMs, 0
	}
	if s.abandoned = s.askedAt != 0 && r.outwaited(s.askedAt); s.abandoned {
		s.asOfMs = r.asOfMs
	}
}

// frontier is the one that was seen. With stamped, the server is taken to stamp the writer's first message.
func (w *chainWriter) frontier(stamped bool) *Frontier {
	switch {
	case w.seen == nil:
		return &Frontier{times: query.RowTimes{OtherMs: noTime}}
	case stamped && w.seen.ifStamped != nil:
		return w.seen.ifStamped
	}
	return w.seen
}

// together returns what holds for all writers, and the name of the one that is furthest behind.
func (s *pipeSource) together(stamped bool) (times query.RowTimes, restMs int64, name string) {
	var slowest *Frontier
	for i := range s.writers {
		f := s.writers[i].frontier(stamped)
		if i == 0 {
			times = f.times
		} else {
			times = times.Lowest(f.times)
		}
		restMs = max(restMs, f.restMs)
		if slowest == nil || f.times.OtherMs < slowest.times.OtherMs ||
			(f.times.OtherMs == slowest.times.OtherMs && f.asOfMs < slowest.asOfMs) {
			slowest, name = f, s.writers[i].name
		}
	}
	return times, restMs, name
}

// notePromise comes after the look at the partitions. A writer that has had no message is like an empty topic: the
// clock goes on without it if it moves the rest of the source, or the outer side of a join.
func (r *Executor) notePromise(s *pipeSource) {
	clocked := func(w chainWriter) bool { return w.seen != nil && w.seen.restMs != never }
	r.takePromise(s, s.stamps == record.ServerStamps || slices.ContainsFunc(s.writers, clocked))
	for i := 0; s.index == len(r.sources)-1 && i < len(r.sources); i++ {
		if r.followsOther(&r.sources[i]) {
			r.takePromise(&r.sources[i], true)
		}
	}
}

func (r *Executor) takePromise(s *pipeSource, stamped bool) {
	if s.writers == nil {
		return
	}
	s.times, s.restMs, s.slowestWriter = s.together(stamped)
	if s.abandoned {
		s.restMs = never
	}
	// In partitions with messages of somebody else, only the server's stamps are known beforehand.
	if slices.ContainsFunc(s.cursors, func(c *pipeCursor) bool { return c.end > 0 && !c.piped }) {
		ms, ok := s.times.Of[query.MetaTime]
		s.times.Of = nil
		unread := func(c *pipeCursor) bool { return c.read < c.end && !c.piped }
		if ok && s.stamps == record.ServerStamps && !slices.ContainsFunc(s.cursors, unread) {
			s.times.Of = map[string]int64{query.MetaTime: min(ms, r.stampedMs(r.env.Stamp()))}
		}
	}
	s.promisedMs, s.limitMs = noTime, s.times.OtherMs
	if ms, ok := r.eventTimeIn(s, s.times); ok {
		s.promisedMs, s.limitMs = ms, ms
	}
	if s.limitMs < promiseMsMin {
		s.promisedMs, s.limitMs = noTime, noTime
	}
}

// eventTimeIn returns the one of these times that a source's windows go by.
func (r *Executor) eventTimeIn(s *pipeSource, times query.RowTimes) (ms int64, ok bool) {
	if r.windows == nil {
		return 0, false
	}
	name, named := r.windows.TimeName(s.index)
	ms, ok = times.Of[name]
	return ms, ok && named
}

// promiseMsMin is far above the bounds that a writer gives before it has a watermark. Those can be below the earliest
// time that a query takes, so a source would be advanced to them again and again.
const promiseMsMin = -1 << 52

// awaitsWriters reports whether c's row has to wait. Without a promise, it waits for older ones as long as a message
// waits for a silent partition: the writer may have made them of other partitions.
func (r *Executor) awaitsWriters(s *pipeSource, c *pipeCursor) bool {
	untilMs := c.head().frameMs + pipeSilenceMs
	if s.promisedMs != noTime || r.rebuild != nil || untilMs <= s.asOfMs {
		return false
	}
	r.await(s, int64(untilMs-s.asOfMs))
	r.waitsFor = timeWait{kind: waitWriter, input: s.slowestWriter}
	return true
}

// writersLag reports whether a source's writers have not read their own inputs for a while.
func (r *Executor) writersLag(s *pipeSource) bool { return s.asOfMs+pipeClockCheckMsMax*2 < r.logMs }

// timeByWriters is for a source whose writers know its event time.
func (r *Executor) timeByWriters(s *pipeSource, needMs int64) (ms, waitMs int64) {
	timeMs, known := s.times.Of[query.MetaTime]
	if !s.previewed || s.restMs == never || (s.promisedMs == noTime && s.limitMs >= needMs) {
		return s.promisedMs, never
	}
	if !known || timeMs >= needMs { // as with the starts of windows, which follow in leaps
		return s.promisedMs, max(s.restMs, pipeAskAgainMs)
	}
	return s.promisedMs, max(s.restMs, needMs-timeMs)
}

// await arranges to work again when a source has waited so long, counted from what it knows of its writers.
func (r *Executor) await(s *pipeSource, waitMs int64) {
	ask := false
	if waitMs != never && s.writers != nil {
		waitMs = min(max(waitMs, pipeClockCheckMin.Milliseconds()), pipeClockCheckMsMax) - int64(r.logMs-s.asOfMs)
		if ask = waitMs <= 0; ask {
			waitMs = pipeSilenceMs // in case it does not answer
			s.askedAt = cmp.Or(s.askedAt, r.scannedAt)
		}
	}
	if waitMs != never {
		r.retryIn(waitMs)
	}
	for _, w := range s.writers {
		r.env.Chains.await(w, r.pipe.ID(), ask)
	}
}

// frontier returns what the pipeline can tell its readers after the steps so far, or nil.
func (r *Executor) frontier() *Frontier {
	some, asked := r.env.Chains.readers(r.pipe.ID())
	if !some {
		return nil
	}
	for i := range r.sources {
		for _, w := range r.sources[i].writers {
			r.env.Chains.await(w, r.pipe.ID(), asked)
		}
	}
	if r.updater != nil {
		return r.tableFrontier()
	}
	if r.windows == nil {
		return r.passedFrontier()
	}
	if r.pending() || r.overdue() || r.rebuildIsDue() {
		return nil
	}
	f := &Frontier{Steps: r.steps, asOfMs: r.asOfMs}
	ms := int64(math.MaxInt64)
	for i := range r.sources {
		s := &r.sources[i]
		at, restMs := r.latest(i), never
		if !s.hasUnread() {
			free, _ := r.timeWithoutMessages(s, 0)
			at = max(at, free)
			_, restMs = r.timeWithoutMessages(s, max(at, 0)+1)
		}
		if dueMs, due := r.windows.NextDue(i); due {
			at = min(at, dueMs-1)
		}
		ms, f.restMs = min(ms, at), max(f.restMs, restMs)
		f.asOfMs = min(f.asOfMs, s.asOfMs) // readers time their waits by it, and ms is only as new as its writers' word
	}
	f.times, f.ifStamped = r.windows.RowTimes(ms), r.frontierIfStamped()
	return f
}

// frontierIfStamped returns nil unless no message has come, in this pipeline or in those before it.
func (r *Executor) frontierIfStamped() *Frontier {
	if r.counts.Scanned > 0 {
		return nil
	}
	f, earliestMs := new(Frontier), int64(math.MaxInt64)
	var passed []query.RowTimes
	begun := func(w chainWriter) bool { return w.frontier(false).ifStamped == nil }
	for i := range r.sources {
		s := &r.sources[i]
		if s.hasUnread() || s.stamps == record.OwnStamps || slices.ContainsFunc(s.writers, begun) {
			return nil
		}
		in := query.RowTimes{Of: map[string]int64{query.MetaTime: r.stampedMs(r.clockMs)}, OtherMs: math.MaxInt64}
		if s.writers != nil {
			in, _, _ = s.together(true)
		}
		if r.windows == nil {
			passed = append(passed, in)
			continue
		}
		ms, ok := r.eventTimeIn(s, in)
		if !ok || (s.written && r.wholeFromMs != noTime) { // a rebuild may bring earlier messages
			return nil
		}
		earliestMs = min(earliestMs, ms)
	}
	if r.windows == nil {
		f.times = query.PassTimes(r.op, passed...)
	} else {
		f.times = r.windows.RowTimes(earliestMs)
	}
	return f
}

// passedFrontier is for a pipeline without windows. What held for its input at a scan holds for its rows, once it has
// read as far as the input went then.
func (r *Executor) passedFrontier() *Frontier {
	var reached *Frontier
	for range 2 { // the earlier scan, then the last
		if r.goal == nil {
			r.goal = r.scannedFrontier()
		}
		for i := range r.sources {
			if slices.ContainsFunc(r.sources[i].cursors, func(c *pipeCursor) bool { return c.read < c.goal }) {
				return reached
			}
		}
		reached, r.goal = r.goal, nil
		reached.Steps = r.steps
	}
	return reached
}

// scannedFrontier also gives the cursors their goals.
func (r *Executor) scannedFrontier() *Frontier {
	f, passed := &Frontier{asOfMs: math.MaxUint64}, make([]query.RowTimes, len(r.sources))
	for i := range r.sources {
		s := &r.sources[i]
		restMs, in := never, query.RowTimes{OtherMs: math.MaxInt64}
		if s.writers != nil {
			restMs, in = s.restMs, s.times
		} else if ms, _ := r.timeByClock(s, 0); ms != noTime && !s.hasUnread() {
			restMs, in.Of = 0, map[string]int64{query.MetaTime: ms}
		}
		f.asOfMs, f.restMs = min(f.asOfMs, s.asOfMs), max(f.restMs, restMs)
		passed[i] = in
		for _, c := range s.cursors {
			c.goal = c.end
		}
	}
	f.times, f.ifStamped = query.PassTimes(r.op, passed...), r.frontierIfStamped()
	return f
}

func (s *pipeSource) hasUnread() bool {
	return slices.ContainsFunc(s.cursors, func(c *pipeCursor) bool { return c.read < c.end })
}
