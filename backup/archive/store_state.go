package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ayder/aof"
)

// storeState is what a Writer needs to notice that its store has changed, and what it has found out about the store.
//
// A write tells nothing about the objects before it, so now and then the Writer reads the step that was the newest at
// its last check. If that is gone or differs, the disk was changed, the bucket was emptied, or another server has
// written there for long, and the Writer loads the archive again.
type storeState struct {
	earlierWritersEnd *step // its Index and TimeMs are as far as earlier writers of this log can have come

	checkedAt    time.Time
	stepToCheck  stepSum // was the newest at the last check
	firstWritten stepSum // by this Writer

	probed        bool
	probeTries    int  // of the second write, that the store was unavailable for
	unconditional bool // the store ignores conditional writes
}

// syncStoreState makes sure that the next step can build on the state.
func (w *Writer) syncStoreState(ctx context.Context, hasNewFrames bool) error {
	// A point that is put into an emptied store would pass for whole at the next load, although its blobs are gone.
	if w.pendingStep != nil {
		if err := w.checkStoreUnchanged(ctx); err != nil {
			return err
		}
	}
	if w.pendingStep != nil { // unless the check has given it up
		if err := w.resolvePendingStep(ctx, true); err != nil {
			return err
		}
	}
	interval := min(idleStoreCheckInterval, w.maintenanceInterval())
	if hasNewFrames {
		interval = min(interval, roundsPerStoreCheck*w.o.Every)
	}
	if w.phase.isLoaded() && w.o.Now().Sub(w.storeState.checkedAt).Abs() >= interval {
		if err := w.checkStoreUnchanged(ctx); err != nil {
			return err
		}
	}
	if !w.phase.isLoaded() {
		return w.load(ctx)
	}
	if w.storeState.probeTries > 0 {
		w.probeConditions(ctx)
	}
	return nil
}

// checkStoreUnchanged reads a step again. If that has changed, the Writer is no longer loaded.
func (w *Writer) checkStoreUnchanged(ctx context.Context) error {
	wanted := []stepSum{w.storeState.stepToCheck}
	// Without conditional writes, the last request of a killed server may yet replace its successor's first step.
	first := w.storeState.firstWritten
	if w.storeState.unconditional && first.seq >= w.newest.base.seq && first != w.storeState.stepToCheck {
		wanted = append(wanted, first)
	}
	for _, s := range wanted {
		if s.seq == 0 {
			continue
		}
		err := w.a.verify(ctx, s.object())
		if unreadable(err) {
			w.noteStoreChanged()
			w.storeState.firstWritten = stepSum{}
			return nil
		} else if err != nil {
			return err
		}
	}
	w.storeState.checkedAt = w.o.Now()
	if !w.phase.isBroken() {
		w.storeState.stepToCheck = stepSum{w.newest.Seq, w.newest.sum}
	}
	return nil
}

// noteStoreChanged gives up the pending step, as a restart does. It builds on objects that may be gone, and a load
// would take a point for whole without reading its blobs.
func (w *Writer) noteStoreChanged() {
	w.phase.storeChanged()
	w.pendingStep = nil
}

// noteStep is called after this Writer has written a step.
func (w *Writer) noteStep() {
	w.storeState.stepToCheck = cmp.Or(w.storeState.stepToCheck, stepSum{w.newest.Seq, w.newest.sum})
	w.storeState.firstWritten = cmp.Or(w.storeState.firstWritten, stepSum{w.newest.Seq, w.newest.sum})
}

// load reads where the archive stands.
func (w *Writer) load(ctx context.Context) error {
	w.phase.loadBegan()
	points, head, err := w.a.listPoints(ctx)
	if err != nil {
		return err
	}
	s, err := w.a.newest(ctx, points, head)
	broken := unreadable(err)
	if broken {
		err = w.identifyBrokenArchive(ctx, &s, points, head, err)
	}
	if err != nil {
		return err
	}
	reusable, err := w.a.findReusableBlobs(ctx, &s)
	if err != nil {
		return err
	}
	if w.uploads.reusableBlobs == nil {
		w.o.Logger.Info("backing up", "to", w.a.name, "every", w.o.Every, "has_index", s.Index)
	}
	if head < w.newest.Seq { // numbers never go back, because a request of ours may still arrive
		s.Seq, broken = w.newest.Seq, true
	}
	known := w.newest
	w.newest, w.points = s, points
	w.needsPoint = w.needsPoint || broken
	w.uploads.reset()
	w.uploads.reusableBlobs = reusable
	w.storeState.stepToCheck = stepSum{}
	w.storeState.checkedAt = w.o.Now()
	w.audits.beganAt = time.Time{}
	if !broken {
		w.storeState.stepToCheck = stepSum{s.Seq, s.sum}
		w.phase.loadedWhole()
		return nil
	}
	w.phase.loadMetLoss()
	w.report(w.checkRestorable())
	if _, err := w.auditObjects(ctx, oldestPoint{}, false); err != nil { // the next point takes over only what is left
		w.newest = known // or the next load would take these steps for this Writer's
		return err
	}
	w.phase.loadedBroken()
	return nil
}

// identifyBrokenArchive completes s, which has the steps before the first one that is lost, with what tells whose
// archive this is. It returns the loss as an error if nothing does, because a new point would have the rest expire.
func (w *Writer) identifyBrokenArchive(ctx context.Context, s *state, points []marker, head uint64, loss error) error {
	last, sum, err := w.a.lastReadable(ctx, s.Seq, head)
	if err != nil {
		return err
	}
	c, err := w.log.Contents()
	if err != nil {
		return err
	}
	knownKey := s.Seq > 0 || last != nil || w.newest.Seq > 0 || !errors.Is(loss, errKey)
	if s.Seq == 0 && len(points) > 0 {
		s.base = points[len(points)-1]
		s.Point, s.Index = &point{Log: s.base.log}, s.base.index
	}
	if s.Point != nil && !w.mayContinue(s.Point.Log, c) && (last == nil || last.Point == nil) {
		s.Seq = head
		return w.deleteStraySteps(ctx, s.base.seq, head) // checkDivergence does the rest
	}
	ours := last == nil && w.newest.Seq >= head
	if last != nil {
		point, files := cmp.Or(last.Point, s.Point), s.Files
		if s.Point != nil && s.Point.Log != point.Log {
			files = nil // they are those of the log before a restore
		}
		s.step, s.sum = *last, sum
		s.Point, s.Files = point, files
		if ours = last.Writer == w.id; !ours && sum != w.o.Origin {
			if ours, err = w.logHasFramesOf(last, c); err != nil {
				return err
			}
		}
	}
	if ours && (s.Point == nil || s.Point.Log != c.Log) {
		s.Point, s.Files = &point{Log: c.Log}, nil
	}
	if s.Point == nil || !knownKey {
		return fmt.Errorf("%w; if that cannot be fixed, give --backup-to an empty destination", loss)
	}
	s.Seq = head
	return nil
}

// logHasFramesOf reports whether a step adds frames of this log. The segment's id does not tell, since a restored log
// may share it with the one before. Only if the log cannot be read there does the id decide.
func (w *Writer) logHasFramesOf(s *step, c *aof.Contents) (bool, error) {
	if s.Point != nil || len(s.Files) != 1 || len(s.Files[0].Chunks) == 0 {
		return false, nil
	}
	f := &s.Files[0]
	p, last := byKey(c)[keyOf(&f.Piece)], f.Chunks[len(f.Chunks)-1]
	if p == nil || p.Size < f.Size {
		return p != nil && w.knownDamaged(p), nil
	}
	has, err := w.logHas(p, f.Size-last.size(), last)
	if unreadable(err) {
		return true, nil
	}
	return has || w.knownDamaged(p), err
}

// mayContinue is false for a log that is neither this one nor can be the one that this was restored from.
func (w *Writer) mayContinue(log string, c *aof.Contents) bool {
	if w.newest.Point == nil {
		return log == c.Log || w.o.Origin != ""
	}
	return log == c.Log || log == w.newest.Point.Log || log == w.newest.Point.Parent
}

// deleteStraySteps deletes the steps that this Writer has put into another log's archive before it noticed, since they
// hide that log's newest state. Those before its newest point hide nothing, and may be what it was restored from.
func (w *Writer) deleteStraySteps(ctx context.Context, point, head uint64) error {
	for _, s := range w.newest.sums {
		if s.seq > head || s.seq < max(w.storeState.stepToCheck.seq, point) {
			continue
		}
		err := w.a.verify(ctx, s.object())
		if err == nil {
			err = w.a.store.Delete(ctx, stepName(s.seq))
		}
		if err != nil && !unreadable(err) {
			return err
		}
	}
	return nil
}

// lastReadable returns the newest of the last few steps after a number that can be read, or nil.
func (a *Archive) lastReadable(ctx context.Context, after, head uint64) (_ *step, sum string, err error) {
	for seq := head; seq > after && seq+lastStepsTried > head; seq-- {
		if s, err := a.getStep(ctx, seq, nil); err == nil {
			return &s.step, s.sum, nil
		} else if !unreadable(err) {
			return nil, "", err
		}
	}
	return nil, "", nil
}
