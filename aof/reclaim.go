package aof

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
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
	// Floors, if set, lets segments wait for messages that are about to expire, instead of copying those. It says where
	// each stream is losing its messages in order. Nothing is taken for dead because of it.
	Floors Floors
	// ExpiringBytes limits the dead data in the segments that wait.
	ExpiringBytes int64
	// Now is compared with that of earlier calls, to tell for how long the floors have stood still.
	Now time.Time
	// SampleBytes limits the segments that are read only to learn how much of them is dead (reclaim_estimate.go). 0: no
	// limit.
	SampleBytes int64
	// Dry frees nothing, and reports all that could be freed as Waiting.
	Dry bool

	sampled int64 // of SampleBytes
}

// Reclaimed is what a pass did.
type Reclaimed struct {
	Dropped   int   // segments removed from the front
	Rewritten int   // segments that went into new files
	Files     int   // new files
	Freed     int64 // bytes of disk
	Waiting   int64 // bytes, about, that could be freed if both checkpoints were after the newest sealed segment
	// Postponed says that a later pass may free more, even if nothing else dies and no checkpoint is made.
	Postponed bool
}

// reclaimer chooses the segments to drop or rewrite. It works on the goroutine that calls Reclaim.
type reclaimer struct {
	l        *Log
	mu       sync.Mutex   // held by the one Reclaim that is at work
	stopping atomic.Bool  // tells it that the log is about to be closed
	erasing  atomic.Int32 // calls that erase, to which Compress gives way
	keepFrom uint64       // what Options.KeepFrom has said; under mu
	passes   uint64       // so far; under mu
}

// candidate is a segment and what rewriting it would come to.
type candidate struct {
	s                *segment
	live             int64 // bytes of frames that would stay, about
	atSpliceBoundary bool  // it must be the first of its group (Log.atSpliceBoundary)

	expiring bool // it is not rewritten yet (awaitsExpiry)
}

// gain is what rewriting frees, in bytes.
func (c *candidate) gain() int64 { return c.s.Size - disk.BlockUp(BlockBytes+c.live) }

// unrewritable reports that the segment cannot be rewritten, because live data in it may be unreadable.
func (c *candidate) unrewritable() bool {
	return c.live > 0 && (c.s.malformed || c.s.damage.Load() != nil)
}

// Reclaim frees the disk space of data that live reports as dead, and returns when there is nothing more to gain for
// now. Beside commits it mostly rests. Any goroutine may call it, one at a time. It returns an error if the
// log has failed or is closing. A damaged segment is left alone until nothing in it is live.
//
// Raising a floor or deleting a topic takes effect immediately for clients. The space is freed here, a segment at a
// time:
//
//	oldest segments with no live data            removed (drop.go)
//	segments with enough dead data               rewritten without it (rewrite.go), neighbours into one file
//	neighbours that became small                 merged, to keep the number of files in proportion
//
// A segment is left alone while a restart may need its frames: those at or after the older of the two checkpoints,
// since either may be damaged. So space is freed only as checkpoints advance; Reclaimed.Waiting reports how much a
// newer one would free. A replicated log also leaves its newest segments alone (KeepBytes), because a rewritten frame
// cannot be sent to a peer as an entry.
//
// Rewriting live bytes is expensive, so a file is rewritten only once a quarter of it is dead. In the worst case, with
// every file just below that threshold, the disk holds 4/3 of the live data. (A threshold of half would need a third of
// the writes when messages die at random, but twice the live data in space.) Messages mostly die from the front, and
// then only one segment per topic is partly dead. That one waits for the rest to expire (reclaim_choice.go).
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
	began, before := time.Now(), l.DiskBytes()
	full := l.Full()
	defer l.allocator.kick() // it may be waiting for the space
	var cs []candidate
	if err = r.preserveLogStart(); err == nil {
		cs, err = r.candidates(live, &o, full, &done)
	}
	spared := o.oldestSpared(cs)
	needed := func(c candidate) bool { return c.s.Last >= spared && c.s.Last >= o.Needed() }
	if i := slices.IndexFunc(cs, needed); i >= 0 {
		cs, done.Postponed = cs[:i], true
	}
	if err == nil {
		cs, err = r.dropDead(cs, needed, &done)
	}
	if err == nil && full {
		cs, err = nil, r.rewriteUrgently(cs, live, &done)
	}
	groups := rewriteGroups(cs, l.o.SegmentBytes)
	done.Postponed = done.Postponed || len(groups) > 0 // one may be given up, and new files may be merged
	for err == nil && len(groups) > 0 && !l.Full() && !needed(groups[0][len(groups[0])-1]) {
		var rest []candidate
		rest, err = r.rewrite(groups[0], live, &done)
		groups = append(rewriteGroups(rest, l.o.SegmentBytes), groups[1:]...)
	}
	l.summarize()
	l.budget.AwaitFreed()
	done.Freed = before - l.DiskBytes()
	if done.Dropped+done.Rewritten > 0 {
		l.o.Logger.Info("disk space reclaimed", "dir", l.dir, "bytes", done.Freed,
			"dropped", done.Dropped, "rewritten", done.Rewritten, "files", done.Files,
			"first", l.FirstIndex(), "took", time.Since(began).Round(time.Millisecond))
	}
	if disk.Failed(err) {
		l.fail("reclaim disk space", err)
		err = l.Err()
	}
	if err != nil {
		return done, fmt.Errorf("aof: reclaim disk space: %w", err)
	}
	return done, nil
}

// oldestSpared is the index from which the candidates may stay if they are needed.
func (o *ReclaimOptions) oldestSpared(cs []candidate) uint64 {
	oldest, dead := uint64(math.MaxUint64), int64(0)
	for _, c := range slices.Backward(cs) {
		dead += c.gain()
		if o.Needed == nil || dead > o.NeededBytes {
			break
		}
		oldest = c.s.First
	}
	return oldest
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

// candidates assesses the segments that may be touched, oldest first, and notes in done what has to wait.
func (r *reclaimer) candidates(live Liveness, o *ReclaimOptions, full bool, done *Reclaimed) ([]candidate, error) {
	if err := r.stopErr(); err != nil {
		return nil, err
	}
	limit, err := r.l.checkpoints.covered(format.CheckpointsKept)
	if err != nil {
		return nil, err
	}
	var cs []candidate
	segs, covered := r.sealedSegments(limit, o.KeepBytes)
	if err := r.reestimateSummaries(segs, live, o, done); err != nil {
		return nil, err
	}
	for i, s := range segs {
		w, complete, err := r.cachedEstimate(s, live, o)
		if err != nil {
			return nil, err
		}
		c := candidate{s: s, live: w.liveBytes(s)}
		r.l.mu.Lock()
		c.atSpliceBoundary = r.l.atSpliceBoundary(s)
		r.l.mu.Unlock()
		if full {
			c.live = min(c.live, w.keptBytes())
		}
		if s.partlyIndexed {
			c.live = s.Size
		}
		c.expiring = r.awaitsExpiry(&c, &w, o)
		done.Postponed = done.Postponed || !complete || c.expiring || (c.live > 0 && s.damage.Load() != nil)
		switch {
		case i < covered && !o.Dry:
			cs = append(cs, c)
		case c.expiring || c.unrewritable():
		case c.wasteful(r.l.o.SegmentBytes) || (full && c.worthUrgentRewrite()):
			done.Waiting += c.gain()
		}
	}
	return cs, nil
}

// sealedSegments lists the sealed segments that have their sidecar, but for the newest ones of keep bytes; the first
// covered of them lie before limit.
func (r *reclaimer) sealedSegments(limit uint64, keep int64) (segs []*segment, covered int) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.segs)
	for n > 0 && (!l.segs[n-1].indexed || keep >= l.segs[n-1].Size) {
		n--
		if l.segs[n].indexed {
			keep -= l.segs[n].Size
		}
	}
	segs = append(segs, l.segs[:n]...)
	for covered < n && segs[covered].Last < limit {
		covered++
	}
	return segs, covered
}

// dropDead removes the oldest segments if nothing in them is alive, and returns the candidates that are left. Their
// space comes back slowly, so it asks again and again whether they have become needed.
func (r *reclaimer) dropDead(cs []candidate, needed func(candidate) bool, done *Reclaimed) ([]candidate, error) {
	n := 0
	for n < len(cs) && cs[n].live == 0 && cs[n].s.Last < r.keepFrom {
		n++
	}
	for some := range slices.Chunk(cs[:n], dropsAtOnce) {
		r.l.budget.AwaitFreed()
		last := some[len(some)-1]
		if needed(last) {
			done.Postponed = true
			return nil, nil
		}
		if err := r.l.DropBefore(last.s.Last + 1); err != nil {
			return nil, err
		}
		done.Dropped += len(some)
	}
	return cs[n:], nil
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
