package archive

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"ayder/backup/objstore"
)

// stepObject is a step as it is written.
type stepObject struct {
	summedStep
	name   string
	sealed []byte
}

// nextStep makes s the step that follows a state.
func (a *Archive) nextStep(after *state, s step, inline []byte) (*stepObject, error) {
	s.Seq, s.Prev = after.Seq+1, after.sum
	sealed, sum, err := a.sealStep(&s, inline)
	if err != nil {
		return nil, err
	}
	return &stepObject{summedStep{s, sum}, stepName(s.Seq), sealed}, nil
}

// putStep writes a step, or returns errChanged if another has its number. See objstore.Claim for again.
func (a *Archive) putStep(ctx context.Context, s *stepObject, again bool) error {
	err := objstore.Claim(ctx, a.store, s.name, s.sealed, again)
	if errors.Is(err, objstore.ErrExists) {
		return errChanged
	}
	return err
}

func (w *Writer) writeStep(ctx context.Context, s step, inline []byte) (err error) {
	s.Writer = w.id
	if w.pendingStep, err = w.a.nextStep(&w.newest, s, inline); err != nil {
		return err
	}
	clear(w.uploads.unused)
	if i := slices.IndexFunc(s.Files, func(f file) bool { return f.Damaged }); i >= 0 {
		w.report(damagedInBoth(s.Files[i].Name)) // first, so that it is never healthy with this step
	}
	return w.resolvePendingStep(ctx, false)
}

// resolvePendingStep puts the pending step, and applies it once the store is known to have it.
func (w *Writer) resolvePendingStep(ctx context.Context, again bool) error {
	s := w.pendingStep
	err := w.a.putStep(ctx, s, again)
	if errors.Is(err, errChanged) {
		w.noteStoreChanged()
	}
	if err != nil {
		return err
	}
	w.pendingStep = nil
	if err := w.newest.apply(w.newest.Seq+1, &s.summedStep); err != nil {
		return err
	}
	w.noteStep()
	if w.newest.base.seq == w.newest.Seq {
		if len(w.lost) > 0 { // a loss may have been found while the point was pending
			needed := w.newest.objectSet()
			w.lost = slices.Clone(slices.DeleteFunc(w.lost, func(id objectID) bool { return !needed.hasID(id) }))
		}
		w.needsPoint = len(w.lost) > 0
		w.uploads.reset()
	}
	return nil
}

// writeMarker writes the newest point's marker, if it is missing.
func (w *Writer) writeMarker(ctx context.Context) error {
	if n := len(w.points); w.newest.base.seq > 0 && (n == 0 || w.points[n-1] != w.newest.base) {
		if err := w.putIdempotent(ctx, w.newest.base.object(), []byte("\n")); err != nil {
			return err
		}
		w.points = append(w.points, w.newest.base)
	}
	if !w.needsPoint {
		w.phase.repaired()
	}
	return nil
}

// putIdempotent writes a blob or a marker, whose name decides its contents. A store that forbids overwriting refuses it
// if an earlier try has arrived, which is as good.
func (w *Writer) putIdempotent(ctx context.Context, name string, object []byte) error {
	err := w.a.store.Put(ctx, name, object, false)
	if err == nil || errors.Is(err, objstore.ErrUnavailable) || ctx.Err() != nil {
		return err
	}
	if found, failed := w.a.store.Get(ctx, name); failed == nil && bytes.Equal(found, object) {
		return nil
	} else if _, failed := w.a.unseal(name, found); failed == nil { // with another nonce
		return nil
	}
	return err
}
