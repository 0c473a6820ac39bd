package maintenance

import (
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// Reclaiming disk space: the engine knows what is dead, and the log knows where it is. A goroutine runs a pass every
// few seconds, and immediately when floors move or a topic is deleted, until nothing changes any more. The log touches
// only what both checkpoints cover. If that holds back much space, the node renews them, but not often, because it is
// work for the loops. A cluster node leaves its newest segments alone for nodes that lag a little. The leader also
// keeps what a follower that is catching up still needs, within a budget of disk space.
//
// Of keys and durable streams, only the records that the state refers to are live. Their list is built from snapshots
// of the loops' trees, which takes a second for ten million keys, so it is kept, and not rebuilt on every pass. A
// cluster node frees nothing by a list until there is a later checkpoint, because a restarted follower briefly serves
// the checkpoint's state, until it learns what is committed.
//
// Beside producers rewriting is slow (see aof.Reclaim). So a pass does only a little of it, and the next follows at
// once with a new plan, in which what has died meanwhile comes first. The same passes compress.
//
// Passes, lists and checkpoints are all put off to save work, but never for longer than the free space allows.

// LogBytesPerCheckpointByte is how much the log must grow, or shrink, to pay for a checkpoint.
const LogBytesPerCheckpointByte = 4

const (
	reclaimPollInterval   = time.Second
	reclaimInterval       = 10 * time.Second // between passes while nothing new has died
	checkpointIntervalMin = 20 * time.Second // between checkpoints that are made to free space
	checkpointIntervalMax = time.Hour        // after which they need only free as much as they take
	waitIntervalMax       = time.Hour        // between passes while segments wait and nothing else happens
	compressPollInterval  = time.Minute      // or CompressAfter, if that is less
	compressTimeSlice     = time.Second      // after which a pass ends its compression, so that dead data gets its turn
	rewriteTimeSlice      = time.Second / 4  // the same for its rewrites, which mostly free less
	keyListInterval       = 30 * time.Second // between lists of the live keys
	keyListPauseFactor    = 10               // Also wait this many times as long as the last list took, with its rests.
	snapshotTimeout       = time.Minute      // for the loops' snapshots
	reclaimSampleBytes    = 256 << 20        // of segments that a pass reads to estimate their dead data
	segmentsPerSlice      = 4096             // a larger log has longer slices, or planning would take most of the time
	segmentsForFollowers  = 2                // the newest ones, which a cluster node leaves alone
	segmentsHeldBlindly   = 4                // of dead data, where the free space is not known
	heldSpaceDivisor      = 3                // free space ÷ this may be dead data that is left for later
)

// reclaimer belongs to one goroutine. Its times are those of Clock.Every.
type reclaimer struct {
	m              *Maintainer
	now            time.Time // of the current tick
	requested      bool      // somebody waits for it, so nothing is left for later
	unfinished     bool      // the time of this pass has run out
	continued      bool      // that of the pass before it has
	freed          uint64    // grows when something dies; at the last pass
	idleAt         progress  // at which a pass has left nothing to do
	waitEnds       time.Time // but for segments that wait at least until then; zero: none does
	waitsFrom      uint64    // see aof.Reclaimed
	lastPass       time.Time // when the last pass ended
	passSealed     uint64    // Checkpoints.Sealed when it began
	lastCheckpoint time.Time // when the last checkpoint was made for the sake of space
	lastError      string    // that was logged
	lastFrontError string

	compressAt        time.Time // when to look for segments to compress
	due               []uint64  // those that there were at the last look
	compressing       bool      // the last pass has compressed some, so there may be more
	lastCompressError string

	keys         *engine.LiveRecords // nil: there has never been a key or a stream
	keysIndex    uint64              // index of the last frame that may be in keys
	keysEnd      uint64              // the ends of all buckets' streams when the last list was made, added up
	keysListedAt time.Time
	keysSealed   uint64 // Checkpoints.Sealed at that time

	lists map[record.Stream]*liveList // the cleaner's, during a tick
}

// progress is what gives a pass something new to find.
type progress struct{ freed, applied, sealed, checkpoint uint64 }

// Reclaim requests a pass, and returns a channel that is closed when it ends. Requests made before a pass starts share
// that pass.
func (m *Maintainer) Reclaim() <-chan struct{} {
	m.cleaner.thorough.Store(true)
	defer m.Wake()
	for {
		if done := m.passWanted.Load(); done != nil {
			return *done
		}
		m.passWanted.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

// tick makes passes until one is finished.
func (r *reclaimer) tick(now time.Time) {
	if r.now.IsZero() {
		r.lastPass = now
	}
	r.requested = r.m.passWanted.Load() != nil
	if r.requested {
		defer close(*r.m.passWanted.Swap(nil))
		// Everything is due.
		r.lastPass = time.Time{}
		r.lastCheckpoint = time.Time{}
		r.keysListedAt = time.Time{}
	}
	began := time.Now()
	r.unfinished = false
	for r.passIfDue(now); r.unfinished && r.m.lifetime.Err() == nil; {
		r.passIfDue(now.Add(time.Since(began)))
	}
}

// passIfDue makes a pass if there is a reason for one.
func (r *reclaimer) passIfDue(now time.Time) {
	r.now = now
	r.continued, r.unfinished = r.unfinished, false
	lists := r.m.cleaner.lists.Load()
	r.lists = lists.of
	defer func() { r.lists = nil }()
	defer r.dropLostFront()
	if r.m.Log.Full() {
		r.endPass(r.fullDiskPass())
		return
	}
	at := r.progress(lists)
	urged := r.continued || r.lastPass.IsZero() || r.compressionDue()
	if !urged && (r.idle(at) ||
		(at.freed == r.freed && r.now.Sub(r.lastPass) < reclaimInterval && !r.fillsUp(r.passSealed))) {
		return
	}
	began := time.Now()
	r.freed, r.idleAt = at.freed, progress{}
	r.passSealed = at.sealed
	r.compressing = false
	stale := r.now.Sub(r.keysListedAt) >= keyListInterval || r.fillsUp(r.keysSealed)
	listed := stale && r.listKeys() // if so, the loops have caught up with at
	finished, err := r.normalPass()
	if listed && finished {
		r.idleAt = at
	}
	r.lastPass = now.Add(time.Since(began))
	r.endPass(err)
}

// idle reports whether a pass would find nothing new.
func (r *reclaimer) idle(at progress) bool {
	return at == r.idleAt && (r.waitEnds.IsZero() || (r.now.Before(r.waitEnds) && !r.m.Log.ShortOfSpace()))
}

// fillsUp reports whether the log has grown by more dead data than the disk could afford, since it had sealed so many
// segments.
func (r *reclaimer) fillsUp(sealed uint64) bool {
	grown := int64(r.m.Node.Checkpoints().Sealed-sealed) * r.m.SegmentBytes
	return grown > 0 && !r.affords(grown)
}

// affords reports whether so many bytes of dead data may stay for a while.
func (r *reclaimer) affords(bytes int64) bool {
	return bytes < r.heldBytesMax() && !r.m.Log.ShortOfSpace()
}

// compressionDue reports whether segments have become old enough, or the last pass has left some.
func (r *reclaimer) compressionDue() bool {
	if r.m.CompressAfter == 0 || (r.now.Before(r.compressAt) && !r.compressing) {
		return r.compressing // a disk that lacks space has some compressed whatever the setting
	}
	before := r.due
	r.due, r.compressAt = r.m.Log.DueForCompression(), r.now.Add(min(r.m.CompressAfter, compressPollInterval))
	return r.compressing || (len(r.due) > 0 && !slices.Equal(r.due, before))
}

// dropLostFront ends the report of lost oldest segments once their messages have been deleted or have expired. The
// cleaner's lists know only the messages that are left. That of keys need not be usable, since no value is freed.
func (r *reclaimer) dropLostFront() {
	if r.m.Log.Incomplete() {
		live := liveness{Floors: floorsOf(r.m.Engine.LocalFloorOf), keys: r.keys}
		r.m.warnOnce(&r.lastFrontError, "cannot give up the missing segments", r.m.Log.DropLostFront(live))
	}
}

func (r *reclaimer) rest() time.Duration {
	if r.compressing {
		return 0
	}
	rest := restMax
	if !r.idle(r.progress(r.m.cleaner.lists.Load())) {
		rest = r.lastPass.Add(reclaimInterval).Sub(r.now)
	} else if !r.waitEnds.IsZero() {
		rest = r.waitEnds.Sub(r.now)
	}
	if r.m.CompressAfter != 0 {
		rest = min(rest, r.compressAt.Sub(r.now))
	}
	return rest
}

func (r *reclaimer) progress(lists *liveLists) progress {
	freed := r.m.Engine.Freed() + lists.version
	applied := r.m.Node.Applied()
	c := r.m.Node.Checkpoints()
	return progress{freed, applied, c.Sealed, c.Newest}
}

// normalPass frees what it can, with new checkpoints if they free much. finished: another pass would do nothing.
func (r *reclaimer) normalPass() (finished bool, err error) {
	done, err := r.pass(false)
	postponed := done.Postponed
	if err == nil && r.awaitsCheckpoint() {
		done, err = r.pass(true)
	}
	heldBack := done.Waiting >= r.m.SegmentBytes/2 &&
		(done.Waiting >= 2*r.m.Node.Checkpoints().Bytes || !r.affords(done.Waiting))
	if err == nil && heldBack && r.checkpoint(done.Waiting) {
		done, err = r.pass(false)
	}
	heldBack = heldBack && r.m.Node.Checkpoints().Both != r.m.Node.Applied()
	return err == nil && !postponed && !done.Postponed && !heldBack, err
}

// fullDiskPass is the pass on a full disk. Writers are waiting, so lists and checkpoints are made as soon as they help,
// in a cluster too, and nothing is kept for other nodes.
func (r *reclaimer) fullDiskPass() error {
	r.lastPass = time.Time{} // a normal pass follows as soon as there is space
	r.listKeys()
	if r.awaitsCheckpoint() {
		r.m.Node.CheckpointBoth()
	}
	e := r.m.Engine
	helps, err := r.reclaimAll(e.LocalFrom)
	if err == nil && !helps && len(e.Pipelines()) > 0 && r.m.Log.Full() {
		// As a last resort: a pipeline releases deleted messages only with its next step, which needs space.
		helps, err = r.reclaimAll(e.LocalFloorOf)
	}
	if err != nil || helps {
		return err
	}
	return r.m.Log.RollIntoReserve(r.liveness(e.LocalFloorOf))
}

// reclaimAll frees everything that is not live, and makes the checkpoints that this requires. It helps if it has freed
// something, or if the next time slice may.
func (r *reclaimer) reclaimAll(first floorFunc) (helps bool, err error) {
	o := aof.ReclaimOptions{SampleBytes: reclaimSampleBytes}
	done, err := r.reclaim(r.liveness(first), o)
	if done.Waiting > 0 && r.m.Node.CheckpointBoth() {
		done, err = r.reclaim(r.liveness(first), o)
	}
	return done.Dropped+done.Rewritten > 0 || r.unfinished, err
}

// reclaim adds compression and the time slices to the options of a pass. One that somebody waits for compresses only
// what it rewrites, unless it is long.
func (r *reclaimer) reclaim(live liveness, o aof.ReclaimOptions) (aof.Reclaimed, error) {
	o.CompressAfter = r.m.CompressAfter
	o.RewriteFor = r.m.rewriteFor * time.Duration(1+r.m.Log.SegmentPieceBytes()/r.m.SegmentBytes/segmentsPerSlice)
	if !r.requested || r.continued {
		o.CompressFor = compressTimeSlice
	}
	done, err := r.m.Log.Reclaim(live, o)
	r.compressing = r.compressing || done.Compressed > 0
	if err == nil {
		r.unfinished = r.unfinished || done.Unfinished
		r.noteWaits(done, o.Dry)
	}
	if done.Compressed > 0 || done.NotCompressed != nil {
		r.m.warnOnce(&r.lastCompressError, "cannot compress a segment", done.NotCompressed)
	}
	return done, err
}

// noteWaits remembers what a pass has put off. A dry one follows a real one, and adds to that.
func (r *reclaimer) noteWaits(done aof.Reclaimed, dry bool) {
	if !dry {
		r.waitEnds, r.waitsFrom = time.Time{}, 0
	}
	ends := r.now.Add(min(done.WaitFor, waitIntervalMax))
	if done.WaitFor > 0 && (r.waitEnds.IsZero() || ends.Before(r.waitEnds)) {
		r.waitEnds = ends
	}
	if done.WaitsFrom > 0 && (r.waitsFrom == 0 || done.WaitsFrom < r.waitsFrom) {
		r.waitsFrom = done.WaitsFrom
	}
}

// listKeys makes a new list of the live records, if something has happened since the last one. False: the loops did not
// answer.
func (r *reclaimer) listKeys() bool {
	r.keysSealed = r.m.Node.Checkpoints().Sealed
	all, ok := AwaitLoops(r.m.lifetime, snapshotTimeout, r.m.broker.LiveSnapshots)
	if !ok {
		return false
	}
	defer engine.ReleaseAll(all)
	began := time.Now()
	end := uint64(0)
	for i := range all {
		end += all[i].Next()
	}
	if end != r.keysEnd {
		r.keys = nil // so that there are never two in memory
		r.keysEnd, r.keysIndex = end, r.m.Node.Applied()
		r.keys = engine.NewLiveRecords(all, r.m.Log.Pauser(slow.Rewrite))
	}
	r.keysListedAt = r.now.Add(keyListPauseFactor * time.Since(began))
	return true
}

// usable reports whether a list of the state at an index may be used.
func (r *reclaimer) usable(index uint64) bool {
	return r.m.Cluster == nil || r.m.Node.Checkpoints().Newest >= index
}

// awaitsCheckpoint reports whether there is a list that may not be used yet.
func (r *reclaimer) awaitsCheckpoint() bool {
	live := r.liveness(r.m.Engine.LocalFrom)
	return live.keys != r.keys || len(live.lists) < len(r.lists)
}

// pass has the log free what it can. A dry one only asks what could be freed, by a list that may not be usable yet.
func (r *reclaimer) pass(dry bool) (aof.Reclaimed, error) {
	held := r.heldBytesMax()
	o := aof.ReclaimOptions{Now: r.now, Dry: dry}
	if !r.requested {
		o.Floors, o.Expiry = r.firstExpiring, r.m.expiry
		o.ExpiringBytes, o.SampleBytes = held, reclaimSampleBytes
	}
	if cl := r.m.Cluster; cl != nil {
		// The next spare comes first.
		o.KeepBytes = min(segmentsForFollowers*r.m.SegmentBytes, held*heldSpaceDivisor-r.m.SegmentBytes)
		o.Needed, o.NeededBytes = cl.Needed, held
	}
	live := r.liveness(r.m.Engine.LocalFrom)
	if dry {
		live.keys, live.lists = r.keys, r.lists
	}
	return r.reclaim(live, o)
}

// heldBytesMax is how much dead data the disk can afford to keep for a while.
func (r *reclaimer) heldBytesMax() int64 {
	free, size := r.m.FS.Space(r.m.Dir)
	if size == 0 { // the file system does not tell
		free = uint64(heldSpaceDivisor * segmentsHeldBlindly * r.m.SegmentBytes)
	}
	return int64(min(free, math.MaxInt64) / heldSpaceDivisor)
}

// firstExpiring is a partition's floor or local floor, or what takes its place for keys and durable streams.
// It only decides what is left for later, so the list need not be usable.
func (r *reclaimer) firstExpiring(s record.Stream) uint64 {
	if r.keys != nil && engine.IsInternal(s) {
		return r.keys.FirstExpiring(s)
	}
	return floorsOf(r.m.Engine.LocalFrom)(s)
}

func (r *reclaimer) liveness(first floorFunc) liveness {
	live := liveness{Floors: floorsOf(first), lists: maps.Clone(r.lists)}
	if r.usable(r.keysIndex) {
		live.keys = r.keys
	}
	maps.DeleteFunc(live.lists, func(_ record.Stream, l *liveList) bool { return !r.usable(l.index) })
	return live
}

// checkpoint renews both to free so many bytes, if that is not too soon and something was applied since the last time.
func (r *reclaimer) checkpoint(frees int64) bool {
	c, interval := r.m.Node.Checkpoints(), checkpointIntervalMin
	switch {
	case !r.affords(frees):
		interval = 0
	case frees < LogBytesPerCheckpointByte*2*c.Bytes:
		interval = checkpointIntervalMax
	}
	if r.now.Sub(r.lastCheckpoint) < interval || r.m.Node.Synced() <= c.Both {
		return false
	}
	r.lastCheckpoint = r.now
	return r.m.Node.CheckpointBoth()
}

func (r *reclaimer) endPass(err error) {
	for _, l := range r.lists {
		l.waits.Store(r.unfinished || (r.waitsFrom > 0 && r.waitsFrom <= l.index))
		l.used.Store(true)
	}
	r.m.warnOnce(&r.lastError, "cannot reclaim disk space", err)
}

// warnOnce logs an error, once for as long as it is the same as the last.
func (m *Maintainer) warnOnce(last *string, message string, err error) {
	text := ""
	if err != nil && !errors.Is(err, aof.ErrClosed) && !errors.Is(err, aof.ErrFailed) {
		text = err.Error()
	}
	if text != "" && text != *last {
		m.Logger.Warn(message, "error", err)
	}
	*last = text
}

// liveness is what the engine still wants of the log.
type liveness struct {
	aof.Floors
	keys  *engine.LiveRecords         // nil: all of them
	lists map[record.Stream]*liveList // of compacted partitions
}

// Count implements aof.Liveness.
func (a liveness) Count(s record.Stream, first, next uint64) uint64 {
	if a.keys != nil && engine.IsInternal(s) {
		return a.keys.Count(s, first, next)
	}
	if l := a.lists[s]; l != nil {
		return l.Count(min(max(first, a.Floors(s)), next), next)
	}
	return a.Floors.Count(s, first, next)
}

// Alive implements aof.Liveness.
func (a liveness) Alive(dst []aof.Range, s record.Stream, first, next uint64) []aof.Range {
	if l := a.lists[s]; l != nil {
		return l.Alive(dst, min(max(first, a.Floors(s)), next), next)
	}
	if a.keys == nil || !engine.IsInternal(s) {
		return a.Floors.Alive(dst, s, first, next)
	}
	a.keys.Each(s, first, next, func(first, next uint64) { dst = append(dst, aof.Range{First: first, Next: next}) })
	return dst
}

// floorFunc is the engine's LocalFloorOf or LocalFrom.
type floorFunc func(record.Stream) (offset uint64, kept bool)

// floorsOf is what is alive of partitions. It reads atomics.
func floorsOf(first floorFunc) aof.Floors {
	return aof.Floors(func(s record.Stream) uint64 {
		floor, kept := first(s)
		if !kept {
			return aof.AllDead
		}
		return floor
	})
}
