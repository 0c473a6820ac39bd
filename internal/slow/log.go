package slow

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Options are a log's settings, and what it may ask. No function may block for long.
type Options struct {
	After      time.Duration // a request that takes longer is slow
	Replicated bool          // commits wait for other nodes
	Now        func() int64  // the monotonic clock
	Logger     *slog.Logger

	ProblemAfter time.Duration // see Log.Slowness; 0: never
	Usage        func() Usage  // may be nil

	WritingFor func() time.Duration // how long the oldest write has been at the disk; 0 or nil: there is none
	Throttled  func() time.Duration // for how long a CPU quota has stopped the process so far; nil: never

	IgnoreCollector bool // the garbage collector runs outside the time of Now, so it explains nothing
}

// Log is one node's slow log. Any goroutine may use it.
type Log struct {
	o            Options
	stallNs      int64
	housekeeping housekeeping
	history      history
	refusals     series
	elections    series
	counts       [CauseCount]atomic.Uint64 // of the requests that were judged
	kick         chan struct{}             // there are pending requests

	wantsFillsUntil atomic.Int64 // see Recorder.WantsFill

	// mu is held only to copy, because the loops take it.
	mu      sync.Mutex
	pending []group
	events  ring[event]
	writes  ring[span]

	largeCommits       ring[largeCommit]
	slowAcks, lastAcks ring[ack]

	// judging is held while requests are judged, and guards the rest. It is taken before mu.
	judging     sync.Mutex
	entries     ring[entry]
	logged      [CauseCount]logged
	collections func(from, now int64) []collection
	throttledNs int64
	throttledAt int64
}

// entry is the requests of one route that one stall has held up. The slowest stands for all.
type entry struct {
	group
	cause        Cause
	housekeeping taskSet
	fill         Fill
	arrived      time.Time
	shared       span // the time for which all of them were under way
}

// logged is the last line about a cause in the server's log.
type logged struct {
	at, tookNs int64
	count      uint64 // of the cause, by then
	named      bool   // it, or a line shortly before it, has said what filled the commits
}

// New returns an empty log, which needs Run.
func New(o Options) *Log {
	if o.WritingFor == nil {
		o.WritingFor = func() time.Duration { return 0 }
	}
	if o.Throttled == nil {
		o.Throttled = func() time.Duration { return 0 }
	}
	l := &Log{
		o: o, stallNs: StallNs(o.After), kick: make(chan struct{}, 1), collections: new(collector).since,
		throttledNs: int64(o.Throttled()), throttledAt: o.Now(),
	}
	if o.IgnoreCollector {
		l.collections = func(_, _ int64) []collection { return nil }
	}
	l.history.init(o.Now())
	l.readUsage()
	return l
}

// submit takes a loop's slow requests, and does not keep the slice.
func (l *Log) submit(groups []group) {
	l.mu.Lock()
	for _, g := range groups {
		if len(l.pending) == pendingMax {
			l.counts[Unknown].Add(g.count)
			l.remember(&entry{group: g}, nil)
			continue
		}
		if l.o.Replicated && g.Appended != 0 && !g.Forwarded {
			g.write = l.writeAfter(g.Appended, g.Done)
		}
		g.follower = l.awaitedFollower(&g.Request)
		l.pending = append(l.pending, g)
	}
	l.mu.Unlock()
	l.wantsFillsUntil.Store(l.o.Now() + fillsAfterSlowNs)
	select {
	case l.kick <- struct{}{}:
	default:
	}
}

// Run judges the slow requests until ctx ends.
func (l *Log) Run(ctx context.Context) {
	go l.watchUsage(ctx)
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.kick:
		}
		for more := true; more && ctx.Err() == nil; time.Sleep(judgeEvery) {
			more = l.judge(l.o.Now() - judgeDelayNs)
		}
	}
}

// judge enters the requests that had ended by a time, and reports whether later ones are pending.
func (l *Log) judge(endedBy int64) (more bool) {
	l.judging.Lock()
	defer l.judging.Unlock()
	l.noteThrottling()
	due, more := l.takePending(endedBy)
	if len(due) == 0 {
		return more
	}
	from := due[0].Arrived
	for i := range due {
		from = min(from, due[i].Arrived)
	}
	timeline, largeCommits := l.timeline(from), l.largeCommitsSince(from)
	for _, g := range due {
		e := entry{
			group: g, cause: l.causeOf(&g, timeline), housekeeping: l.housekeeping.during(g.life()),
			arrived: time.Now().Add(time.Duration(g.Arrived - l.o.Now())), shared: g.life(),
		}
		e.fill = e.filledBy(largeCommits)
		if e.cause != Follower {
			e.follower = ""
		}
		l.remember(&e, timeline)
		l.enter(e)
	}
	return more
}

func (l *Log) takePending(endedBy int64) (due []group, more bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = slices.DeleteFunc(l.pending, func(g group) bool {
		if g.Done <= endedBy {
			due = append(due, g)
		}
		return g.Done <= endedBy
	})
	return due, len(l.pending) > 0
}

// enter adds e to the entry of the same stall, or else as a new one.
func (l *Log) enter(e entry) {
	l.counts[e.cause].Add(e.count)
	l.logAtLimitedRate(&e)
	for old := range l.entries.newestFirst {
		if old.Route != e.Route || old.cause != e.cause || !old.shared.overlaps(e.shared) {
			continue
		}
		count := old.count + e.count
		tasks := old.housekeeping | e.housekeeping
		shared := old.shared.within(e.shared)
		if e.life().length() > old.life().length() {
			*old, e = e, *old
		}
		old.fill = cmp.Or(old.fill, e.fill)
		old.follower = cmp.Or(old.follower, e.follower)
		old.count = count
		old.housekeeping = tasks
		old.shared = shared
		return
	}
	l.entries.add(e, entriesMax)
}

func (l *Log) logAtLimitedRate(e *entry) {
	last, tookNs := &l.logged[e.cause], e.life().length()
	recent, named := last.at != 0 && e.Done-last.at < logEveryNs, e.fill != Fill{}
	if recent && tookNs < logWorseFactor*last.tookNs && (last.named || !named) {
		return
	}
	count := l.counts[e.cause].Load()
	fields := []any{
		"cause", e.cause.String(), "route", e.Route, "took", time.Duration(tookNs).Round(time.Microsecond),
		"requests", count - last.count,
	}
	fields = appendKnown(fields, "topic", e.Topic)
	fields = appendKnown(fields, "request_bytes", e.Bytes)
	fields = appendKnown(fields, "response_bytes", e.ResponseBytes)
	fields = appendKnown(fields, "token", e.Token)
	fields = appendKnown(fields, "follower", e.follower)
	fields = appendKnown(fields, "filled_by", e.fill.Topic)
	fields = appendKnown(fields, "housekeeping", strings.Join(e.housekeeping.names(), ","))
	l.o.Logger.Info("slow requests", fields...)
	*last = logged{at: e.Done, tookNs: tookNs, count: count, named: named || (recent && last.named)}
}

func appendKnown[T comparable](fields []any, key string, value T) []any {
	var unknown T
	if value == unknown {
		return fields
	}
	return append(fields, key, value)
}

// Counts returns how many slow requests each cause has had since the start.
func (l *Log) Counts() (counts [CauseCount]uint64) {
	for i := range counts {
		counts[i] = l.counts[i].Load()
	}
	return counts
}
