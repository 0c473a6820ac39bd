package aof

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/aof/internal/plan"
)

// ReclaimOptions configure one call of Reclaim.
type ReclaimOptions struct {
	// Needed is called before every step. The segments from that index on stay as they are, because another node needs
	// their frames as entries. It may be nil.
	Needed func() uint64
	// NeededBytes limits the dead data that is kept for Needed. Beyond it, the oldest segments go all the same.
	NeededBytes int64
	// KeepBytes of the newest sealed segments stay as they are.
	KeepBytes int64
	// Floors, if set, lets segments wait for messages that will expire, instead of copying those. It says where each
	// stream is losing its messages in order. Nothing is taken for dead because of it.
	Floors Floors
	// Expiry adds to Floors what the streams' policies foretell. It may be nil.
	Expiry ExpiryFunc
	// ExpiringBytes limits the space that segments keep because they wait.
	ExpiringBytes int64
	// Now is compared with that of earlier calls, to tell whether messages are late to expire.
	Now time.Time
	// CompressAfter is the age that Options.ColdBefore stands for. If it is 0, only what was cold is compressed.
	CompressAfter time.Duration
	// CompressFor is the time after which no further segment is begun only to compress it. If it is 0, none is.
	CompressFor time.Duration
	// RewriteFor is the time after which no further segment is sampled, and again that after which no further rewrite
	// is begun. On a full disk it does not end the samples that count towards SampleBytes. 0: no limit.
	RewriteFor time.Duration
	// SampleBytes limits the segments that are read only to learn how much of them is dead (reclaim_estimate.go). 0: no
	// limit.
	SampleBytes int64
	// Dry frees nothing, and reports all that could be freed as Waiting.
	Dry bool

	sampled   int64     // of SampleBytes
	sampledAt time.Time // when the first sample was begun
	unsampled bool      // the time is over for a sample that promises a gain
	covered   uint64    // both checkpoints cover the segments that end before it
	state     plan.State
}

// Reclaimed is what a pass did.
type Reclaimed struct {
	Dropped   int   // segments removed from the front
	Rewritten int   // segments that went into new files
	Files     int   // new files
	Freed     int64 // bytes of disk
	Waiting   int64 // bytes, about, that could be freed if both checkpoints were after the newest sealed segment
	// Postponed says that the next pass may free more, even if nothing else dies and no checkpoint is made.
	Postponed bool
	// Unfinished says that RewriteFor has ended the pass, so the next should follow at once.
	Unfinished bool
	// WaitFor is the time after which that is so because a segment's wait may end; 0: none waits.
	WaitFor time.Duration
	// WaitsFrom is the first index of the oldest segment that may be worth rewriting, but waits; 0: there is none.
	WaitsFrom uint64

	Compressed    int   // segments that were compressed with all their frames
	NotCompressed error // why one was not. It is left for an hour, and the pass has gone on
}

func (d *Reclaimed) noteWaiting(s *segment) { d.WaitsFrom = min(cmp.Or(d.WaitsFrom, s.First), s.First) }

// reclaimer tells package plan about the segments, and carries out its plan, on the goroutine that calls Reclaim.
type reclaimer struct {
	l        *Log
	mu       sync.Mutex   // held by the one Reclaim that is at work
	stopping atomic.Bool  // tells it that the log is about to be closed
	erasing  atomic.Int32 // calls that erase, to which compression gives way
	keepFrom uint64       // what Options.KeepFrom has said; under mu
	passes   uint64       // so far; under mu

	unlogged      Reclaimed // what unfinished passes have done; under mu
	unloggedSince time.Time
}

// unreadable reports that the frames of the segment cannot be copied.
func (s *segment) unreadable() bool { return s.malformed || s.damage.Load() != nil }

// Reclaim frees the disk space of data that live reports as dead, compresses old segments, and returns when there is
// nothing more to gain for now, or its time is over. Beside commits it mostly rests. Any goroutine may call it, one at
// a time. It returns an error if the log has failed or is closing. A damaged segment is left alone until nothing in it
// is live.
//
// Raising a floor or deleting a topic takes effect immediately for clients. The space is freed here, a segment at a
// time:
//
//	oldest segments with no live data            removed (drop.go)
//	segments with enough dead data               rewritten without it (rewrite.go), neighbours into one file
//	neighbours that became small                 merged, to keep the number of files in proportion
//	old segments                                 compressed, in the same pass or by themselves (compress.go)
//
// A segment is left alone while a restart may need its frames: those at or after the older of the two checkpoints,
// since either may be damaged. So space is freed only as checkpoints advance; Reclaimed.Waiting reports how much a
// newer one would free. A replicated log also leaves its newest segments alone (KeepBytes), because a rewritten frame
// cannot be sent to a peer as an entry.
//
// Package plan decides which of these happens to a segment, and when.
func (l *Log) Reclaim(live Liveness, o ReclaimOptions) (done Reclaimed, err error) {
	if err := l.dirChecker.check(); err != nil {
		return done, fmt.Errorf("aof: reclaim: %w", err)
	}
	return l.reclaimer.run(live, o)
}

func (r *reclaimer) run(live Liveness, o ReclaimOptions) (done Reclaimed, err error) {
	l := r.l
	r.mu.Lock()
	defer r.mu.Unlock()
	began := time.Now()
	defer l.allocator.kick() // it may be waiting for the space
	o.state = plan.State{
		SegmentBytes: l.o.SegmentBytes, Space: l.spaceLeft(), WaitingBytes: o.ExpiringBytes,
		CompressAfter: o.CompressAfter,
	}
	var segs []*segment
	var known []plan.Segment
	if err = r.preserveLogStart(); err == nil {
		segs, known, err = r.survey(live, &o, &done)
	}
	if err == nil {
		needed := o.keepNeeded(segs, known, &done)
		p := plan.Make(known, o.state)
		done.Waiting, done.WaitFor = p.Uncovered, p.WaitFor
		if len(p.Waiting) > 0 {
			done.noteWaiting(segs[p.Waiting[0]])
		}
		done.Unfinished = o.unsampled
		if err = r.dropDead(segs[:p.Remove], needed, &done); err == nil {
			err = r.rewriteSome(p.Rewrite, segs, known, live, &o, needed, &done)
		}
		if err == nil || NoSpace(err) { // a compressed copy may still fit
			err = cmp.Or(r.compressSome(p.Compress, segs, o.CompressFor, &done), err)
		}
	}
	if err == nil {
		err = l.retryRemovals()
	}
	l.summarize()
	l.budget.AwaitFreed()
	done.Freed = fileBytes(segs) - fileBytes(r.successors(segs))
	r.logFreed(done, began)
	if disk.Failed(err) {
		l.fail("reclaim disk space", err)
		err = l.Err()
	}
	if err != nil {
		return done, fmt.Errorf("aof: reclaim disk space: %w", err)
	}
	return done, nil
}

// logFreed makes one line of a series of unfinished passes, or one in a while if the series is long.
func (r *reclaimer) logFreed(done Reclaimed, began time.Time) {
	sum := &r.unlogged
	if sum.Dropped+sum.Rewritten == 0 {
		*sum, r.unloggedSince = Reclaimed{}, began
	}
	sum.Dropped += done.Dropped
	sum.Rewritten += done.Rewritten
	sum.Files += done.Files
	sum.Freed += done.Freed
	took := time.Since(r.unloggedSince)
	if sum.Dropped+sum.Rewritten == 0 || (done.Unfinished && took < reclaimLogEvery) {
		return
	}
	r.l.o.Logger.Info("disk space reclaimed", "dir", r.l.dir, "bytes", sum.Freed,
		"dropped", sum.Dropped, "rewritten", sum.Rewritten, "files", sum.Files,
		"first", r.l.FirstIndex(), "took", took.Round(time.Millisecond))
	*sum = Reclaimed{}
}

// keepNeeded marks the segments that another node needs, within NeededBytes. It returns a function that tells whether
// one has become needed since.
func (o *ReclaimOptions) keepNeeded(segs []*segment, known []plan.Segment, done *Reclaimed) func(*segment) bool {
	spared, dead := uint64(math.MaxUint64), int64(0)
	for i, k := range slices.Backward(known) {
		if !k.Covered || k.Kept {
			continue
		}
		dead += k.Gain()
		if o.Needed == nil || dead > o.NeededBytes {
			break
		}
		spared = segs[i].First
	}
	needed := func(s *segment) bool { return s.Last >= spared && s.Last >= o.Needed() }
	for i, s := range segs {
		if k := &known[i]; k.Covered && !k.Kept && needed(s) {
			k.Kept, done.Postponed = true, true
		}
	}
	return needed
}

// rewriteSome carries out the first steps of a plan. It leaves the rest to a new plan when its time is over, because
// meanwhile other segments die that cost less to free.
func (r *reclaimer) rewriteSome(
	steps []plan.Step, segs []*segment, known []plan.Segment, live Liveness, o *ReclaimOptions,
	needed func(*segment) bool, done *Reclaimed,
) error {
	l, began := r.l, time.Now()
	for i, step := range steps {
		done.Postponed = true // one may be given up, and new files may be merged
		if i > 0 && o.overSince(began) {
			done.Unfinished = true
			break
		}
		for from := step.From; from < step.To && !needed(segs[step.To-1]); {
			group := segs[from:step.To]
			size := int64(BlockBytes)
			for _, k := range known[from:step.To] {
				size += k.Live
			}
			left, err := r.rewrite(group, rewriteMode{cold: step.Cold && size >= l.o.coldBytesMin}, live, done)
			if err != nil {
				return err
			}
			l.allocator.kick()
			from = step.To - left
		}
	}
	return nil
}

func (o *ReclaimOptions) overSince(began time.Time) bool {
	return o.RewriteFor > 0 && time.Since(began) >= o.RewriteFor
}

// EndReclaim aborts a running Reclaim, even in the middle of a segment, and all later ones, because the log is about to
// be closed. Other background work no longer rests. It does not wait.
func (l *Log) EndReclaim() {
	l.reclaimer.stopping.Store(true)
	l.budget.Lift()
}

// stopErr is nil, or what ends a Reclaim.
func (r *reclaimer) stopErr() error {
	if err := r.l.Err(); err != nil {
		return err
	}
	if r.stopping.Load() {
		return ErrClosed
	}
	return nil
}

// survey returns the sealed segments, oldest first, and what the planner needs to know of each.
func (r *reclaimer) survey(live Liveness, o *ReclaimOptions, done *Reclaimed) ([]*segment, []plan.Segment, error) {
	l := r.l
	if err := r.stopErr(); err != nil {
		return nil, nil, err
	}
	limit, err := l.checkpoints.covered(format.CheckpointsKept)
	if err != nil {
		return nil, nil, err
	}
	o.covered = limit
	segs := r.sealedSegments()
	if err := r.reestimateSummaries(segs, live, o, done); err != nil {
		return nil, nil, err
	}
	known, beforeMs := make([]plan.Segment, len(segs)), l.o.ColdBefore()
	for i, s := range segs {
		w, complete, err := r.cachedEstimate(s, live, o)
		if err != nil {
			return nil, nil, err
		}
		k := &known[i]
		*k = plan.Segment{
			Size: s.Size, Stored: s.FileBytes(), Used: s.End - BlockBytes, Live: w.liveBytes(s), Age: r.age(s),
			Cold: s.Cold(), Compressible: o.CompressAfter > 0 && l.compressible(s, beforeMs),
			CompressIn: between(beforeMs, s.MaxTime+1),
			Covered:    s.Last < limit && !o.Dry, Removable: s.Last < r.keepFrom, Unreadable: s.unreadable(),
			Grows: s.wouldGrow(&w),
		}
		// Earlier releases have left such segments uncompressed, and may have filled the disk with them.
		if o.state.Space != plan.Ample && l.mayHaveGrown(s) && (l.compressible(s, beforeMs) || l.mayFitNow(s)) {
			k.Compressible, k.CompressIn = true, min(k.CompressIn, 0)
		}
		l.mu.Lock()
		k.StartsFile = l.atSpliceBoundary(s)
		l.mu.Unlock()
		if o.state.Space == plan.Full {
			k.Live = min(k.Live, w.keptBytes())
		}
		if s.partlyIndexed {
			k.Live = s.Size
		}
		if o.state.MayWait(k) {
			k.Deaths = r.deaths(s, &w, live, o)
		}
		if !complete {
			done.noteWaiting(s)
		}
		done.Postponed = done.Postponed || !complete || (k.Live > 0 && s.damage.Load() != nil)
	}
	for i, keep := len(segs)-1, o.KeepBytes; i >= 0 && keep >= segs[i].Size; i-- {
		known[i].Kept, keep = true, keep-segs[i].Size
	}
	return segs, known, nil
}

// sealedSegments lists the sealed segments that have their sidecar.
func (r *reclaimer) sealedSegments() []*segment {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.segs)
	for n > 0 && !l.segs[n-1].indexed {
		n--
	}
	return slices.Clone(l.segs[:n])
}

// successors lists what has become of the oldest sealed segments. Those that were sealed since are left out.
func (r *reclaimer) successors(segs []*segment) []*segment {
	return slices.DeleteFunc(r.sealedSegments(), func(s *segment) bool {
		return len(segs) == 0 || s.First > segs[len(segs)-1].Last
	})
}

// dropDead removes the oldest segments, in which nothing is alive. Their space comes back slowly, so it asks again and
// again whether they have become needed.
func (r *reclaimer) dropDead(oldest []*segment, needed func(*segment) bool, done *Reclaimed) error {
	for some := range slices.Chunk(oldest, dropsAtOnce) {
		r.l.budget.AwaitFreed()
		last := some[len(some)-1]
		if needed(last) {
			done.Postponed = true
			return nil
		}
		if err := r.l.DropBefore(last.Last + 1); err != nil {
			return err
		}
		done.Dropped += len(some)
	}
	return nil
}

// rollEarly seals the active segment before it is full. The unused part stays zero until it is rewritten. It returns
// false if the segment is empty or there is not enough capacity after it.
func (l *Log) rollEarly() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure.Load() != nil || l.active == nil || l.active.Last == 0 || l.space.awaitedBytes > 0 {
		return false
	}
	freeFrames := int64(0)
	for _, s := range l.ready {
		freeFrames += s.freeFrom(BlockBytes) / l.space.largestFrameBytes()
	}
	if freeFrames == 0 || l.space.capacity(nil, l.ready) < l.space.claimed {
		return false
	}
	l.roll()
	l.pos = BlockBytes
	l.space.recount()
	l.indexer.kick()
	return true
}
