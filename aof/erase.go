package aof

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// Erasure says what must leave the log's files. Erasing is reclaiming without a threshold, and takes the same steps on
// the disk, so a crash may interrupt it anywhere. The owner
//
//  1. calls SealForErasure, which returns an index;
//  2. has two more frames appended, unless there are some, and writes both checkpoints at those or later;
//  3. calls Erase with that index.
type Erasure struct {
	Live Liveness
	// Obsolete reports whether a command may hold something that was deleted. Other commands are no reason to rewrite.
	Obsolete func(*record.Section) bool
	// Only, if set, alone gives a reason to rewrite: it reports whether some of a stream's messages may have to go. It
	// is not told their bytes.
	Only func(record.Stream, Usage) bool
}

// Unerased is a file that may still hold deleted data.
type Unerased struct {
	Name string // in the log's directory
	Err  error  // wraps ErrDamaged, or is one for NoSpace
}

// SealForErasure prepares to erase the log up to index last, which is durable and committed. Checkpoints cannot cover
// the segments of the last two frames, so it looks at those: upTo is the end of the newest that holds something dead,
// or else the index before them. If that segment was the active one, it is sealed now, or left if the disk
// has no space for another. It blocks.
func (l *Log) SealForErasure(e Erasure, last uint64) (upTo uint64, left []Unerased, err error) {
	r := &l.reclaimer
	r.erasing.Add(1)
	defer r.erasing.Add(-1)
	r.mu.Lock()
	defer r.mu.Unlock()
	for upTo = last; upTo > 0 && upTo+2 > last; {
		s := l.segmentFrom(upTo)
		if s == nil || s.First > upTo {
			break
		}
		dead, err := r.holdsDead(s, e, last)
		if dead || errors.Is(err, ErrDamaged) {
			if upTo, err = r.seal(s, e.Live); NoSpace(err) {
				return upTo, []Unerased{{filepath.Base(s.Path()), err}}, nil
			}
			return upTo, nil, err
		}
		if err != nil {
			return 0, nil, fmt.Errorf("aof: erase: %w", err)
		}
		upTo = s.First - 1
	}
	return upTo, nil, nil
}

// seal makes sure that s takes no more frames, and returns its last index, or after an error the index before it.
func (r *reclaimer) seal(s *segment, live Liveness) (last uint64, err error) {
	l := r.l
	l.reserve.mu.Lock() // waits for a spare that is being made
	defer l.reserve.mu.Unlock()
	l.mu.Lock()
	active, spares := l.active == s, len(l.ready)
	l.mu.Unlock()
	if active && spares == 0 {
		err = r.addSmallSpare(live)
	}
	if active && err == nil && !l.rollEarly() {
		err = ErrBusy
	}
	if err != nil {
		return s.First - 1, fmt.Errorf("aof: seal a segment: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return s.Last, nil
}

// addSmallSpare makes a spare with capacity for commands. On a full disk it takes the space from the reserve, if that
// leaves enough to rewrite the active segment, which pays it back. Under reserve.mu.
func (r *reclaimer) addSmallSpare(live Liveness) error {
	l := r.l
	defer l.allocator.kick()
	if l.Full() {
		_, keep := l.reserve.targetBytes()
		keep += disk.BlockUp(r.activeKeptBytes(live))
		if keep > l.reserve.size() || l.BlockedOnSpace() {
			return syscall.ENOSPC
		}
		if err := l.reserve.resize(keep); err != nil {
			return err
		}
	}
	size := disk.BlockUp(BlockBytes + l.space.largestFrameBytes() + 3*l.o.SegmentBytes/levelDivisor)
	spare, err := l.allocator.makeSpare(min(max(size, format.SegmentBytesMin), l.o.SegmentBytes))
	if err == nil {
		l.allocator.addReady(spare)
	}
	return err
}

// Erase removes or rewrites each segment up to index upTo that holds something dead, and returns how many those were.
// Nothing is kept for other nodes. It returns ErrBusy if checkpoints do not cover them. It blocks, and lets Reclaim
// work between two segments.
func (l *Log) Erase(e Erasure, upTo uint64) (erased int, left []Unerased, err error) {
	l.reclaimer.erasing.Add(1)
	defer l.reclaimer.erasing.Add(-1)
	if err = l.indexer.nameSegments(); err == nil {
		for l.indexer.finishNext() { // the indexer may not have come to it
			l.indexer.announcer.kick()
		}
	}
	var done Reclaimed
	for next := uint64(1); err == nil && next <= upTo; {
		var s *segment
		if s, err = l.reclaimer.eraseFrom(next, upTo, e, &done); s == nil {
			break
		}
		if NoSpace(err) || errors.Is(err, ErrDamaged) {
			left, err = append(left, Unerased{filepath.Base(s.Path()), err}), nil
		}
		next = s.Last + 1
	}
	if err == nil {
		err = l.FinishRemovals()
	}
	if disk.Failed(err) {
		l.fail("erase", err)
		err = l.Err()
	}
	if err != nil {
		err = fmt.Errorf("aof: erase: %w", err)
	}
	return done.Dropped + done.Rewritten, left, err
}

// FinishRemovals makes sure that no file is left of a segment that has gone, whenever that was, even after a power cut.
func (l *Log) FinishRemovals() error {
	defer l.budget.AwaitFreed()
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	return errors.Join(l.removeSegments(nil), l.fs.SyncDir(l.dir))
}

// eraseFrom erases the segment that holds index, or the next one, and returns it; nil if it starts after upTo.
func (r *reclaimer) eraseFrom(index, upTo uint64, e Erasure, done *Reclaimed) (*segment, error) {
	l := r.l
	r.mu.Lock()
	defer r.mu.Unlock()
	s := l.segmentFrom(index)
	if s == nil || s.First > upTo {
		return nil, nil
	}
	limit, err := l.checkpoints.covered(format.CheckpointsKept)
	if err = errors.Join(err, r.preserveLogStart()); err != nil {
		return nil, err
	}
	if l.sealedAt(s.First) != s || s.Last >= limit { // a new leader has cut it, or a checkpoint is missing
		return nil, ErrBusy
	}
	if dead, err := r.holdsDead(s, e, s.Last); !dead && !errors.Is(err, ErrDamaged) {
		return s, err
	}
	defer l.allocator.kick()
	runs, err := l.table(s)
	if err != nil {
		return s, err
	}
	w := countLive(runs, e.Live)
	switch kept := w.keptBytes(); {
	case s.partlyIndexed || (kept > 0 && s.unreadable()):
	case kept == 0 && l.segmentFrom(0) == s && s.Last < r.keepFrom:
		err = r.dropDead([]*segment{s}, func(*segment) bool { return false }, done)
	default:
		mode := rewriteMode{cold: s.Cold() && BlockBytes+kept >= l.o.coldBytesMin, forced: true}
		_, err = r.rewrite([]*segment{s}, mode, e.Live, done)
	}
	if err == nil && !s.removed.Load() { // rewrite leaves alone what it cannot read, or what is being refilled
		err = ErrDamaged
	}
	return s, err
}

// segmentFrom returns the segment that holds index or, if that was dropped, the oldest. It is nil in an empty log.
func (l *Log) segmentFrom(index uint64) *segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.segs) == 0 {
		return nil
	}
	return l.segmentOf(max(index, l.segs[0].First))
}

// holdsDead reports whether a frame of s up to index last has a dead record or an obsolete command. It reads the
// segment unless the index can tell.
func (r *reclaimer) holdsDead(s *segment, e Erasure, last uint64) (bool, error) {
	l := r.l
	if err := r.stopErr(); err != nil {
		return false, err
	}
	if s.partlyIndexed { // A lost front has no file, but a refill may bring what another node has yet to erase.
		return s.lost == nil || (l.o.Refillable && e.Only == nil), nil
	}
	// A summary's gaps count as messages, or those of one member could hide the dead of another.
	if y := s.summary.Load(); y != nil && e.Only != nil && !slices.ContainsFunc(y.Runs, func(r format.StreamRun) bool {
		return e.Only(r.Stream, Usage{First: r.First, Next: r.Next, Messages: r.Next - r.First})
	}) {
		return false, nil
	}
	sealed := l.sealedAt(s.First) == s
	runs, err := l.table(s)
	if err != nil {
		return false, err
	}
	if sealed && e.Only != nil {
		return slices.ContainsFunc(runs, func(r *format.StreamRun) bool {
			return e.Only(r.Stream, Usage{First: r.First, Next: r.Next, Messages: r.Messages})
		}), nil
	}
	if sealed {
		size := BlockBytes + record.FrameHeaderBytes*s.frames()
		for _, run := range runs {
			// Count includes any gaps above a floor, but then the first message is dead.
			if e.Live.Count(run.Stream, run.First, run.Next) < run.Messages ||
				e.Live.Count(run.Stream, run.First, run.First+1) == 0 {
				return true, nil
			}
			size += run.Bytes
		}
		if size == uint64(s.End) { // no bytes are left that could be commands
			return false, nil
		}
	}
	err = l.visitFrames(s, last, func(f *format.Frame) error {
		it := f.Iter()
		for sec, ok := it.Next(); ok; sec, ok = it.Next() {
			if e.removesFrom(&sec) {
				return errDead
			}
		}
		return r.stopErr()
	})
	if errors.Is(err, errDead) {
		return true, nil
	}
	return false, l.reportDamage(s, err)
}

// These end a scan early.
var (
	errDead      = errors.New("a section is dead")
	errLastFrame = errors.New("the last frame was visited")
)

// removesFrom reports whether anything in a section must go.
func (e *Erasure) removesFrom(sec *record.Section) bool {
	count := uint64(sec.Count)
	if e.Only != nil {
		return sec.Type == record.SectionRecords &&
			e.Only(sec.Stream, Usage{First: sec.Base, Next: sec.Base + count, Messages: count})
	}
	if sec.Type != record.SectionRecords {
		return e.Obsolete(sec)
	}
	return e.Live.Count(sec.Stream, sec.Base, sec.Base+uint64(sec.Count)) < uint64(sec.Count)
}

// frames is how many a sealed segment has.
func (s *segment) frames() uint64 {
	if s.Rewritten() {
		return s.Extent.Frames
	}
	return s.Last - s.First + 1
}

// visitFrames visits the frames of s up to index last, which is durable. The segment may be the active one.
func (l *Log) visitFrames(s *segment, last uint64, visit func(*format.Frame) error) error {
	l.mu.Lock()
	last, end := min(last, s.Last), s.End
	l.mu.Unlock()
	var w *format.Walker
	if img := s.acquireImage(); img != nil {
		defer img.release()
		w = format.ImageWalker(img.mem[:end], s.Seed)
	} else {
		file, err := l.openFor(l.budget.Job(slow.Rewrite), s)
		if err != nil {
			return err
		}
		defer file.Close()
		defer disk.DropCache(file)
		w = s.Walk(file)
	}
	stop, err := s.Scan(w, func(f *format.Frame) error {
		if err := visit(f); err != nil || f.Index < last {
			return err
		}
		return errLastFrame // a later frame may be half copied
	})
	switch {
	case errors.Is(err, errLastFrame):
		return nil
	case err == nil && stop.Expect <= last:
		return &Damage{File: s.Path(), Pos: stop.Pos, Index: stop.Expect, Lost: last, Reason: fmt.Sprint(stop.Reason)}
	}
	return err
}
