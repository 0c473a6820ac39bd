package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"ayder/backup/objstore"
)

// probeName is that of a test object. If a test is cut short, expiry removes it.
func probeName(id string) string { return blobs + "/" + number(0) + "-" + id }

func (w *Writer) probeName() string { return probeName(w.id) }

// probeStore tries each kind of request that an upload or a restore needs, so that even an idle server with a small
// backup names what the store lacks.
func (w *Writer) probeStore(ctx context.Context) error {
	if w.storeState.probed {
		return nil
	}
	if err := w.putIdempotent(ctx, w.probeName(), []byte(w.id)); err != nil {
		return err
	}
	if err := w.a.readProbe(ctx, w.id); err != nil {
		return err
	}
	if _, err := w.a.store.Get(ctx, probeName(w.id+"-none")); !errors.Is(err, objstore.ErrNotFound) {
		return cmp.Or(err, errors.New("the store returns an object that was never written"))
	}
	if err := w.probePaging(ctx); err != nil {
		return err
	}
	w.storeState.probed = true
	w.probeConditions(ctx)
	return nil
}

func (a *Archive) readProbe(ctx context.Context, id string) error {
	b, err := a.store.Get(ctx, probeName(id))
	if errors.Is(err, objstore.ErrUnlisted) {
		return errors.New("the store refuses to return what was written to it: allow the key to get objects")
	} else if err != nil || string(b) != id {
		return cmp.Or(err, errors.New("the store does not return what was written to it"))
	}
	return nil
}

// probePaging adds a second test object, and wants a listing to reach its second page. Any two names will do, since a
// listing may lag. After a failure both objects stay for the next round.
func (w *Writer) probePaging(ctx context.Context) error {
	second := probeName(w.id + "-2")
	if err := w.putIdempotent(ctx, second, []byte(w.id)); err != nil {
		return err
	}
	enough, first := errors.New("two names have been listed"), ""
	err := w.pagesOfOne.List(ctx, blobs, number(0), func(e objstore.Entry) error {
		if first = cmp.Or(first, e.Name); e.Name != first {
			return enough
		}
		return nil
	})
	if !errors.Is(err, enough) {
		return fmt.Errorf("a restore could not list the backup: %w",
			cmp.Or(err, fmt.Errorf("%w: it does not list what was written to it", objstore.ErrUnavailable)))
	}
	_ = w.a.store.Delete(ctx, second) // probeConditions warns if deleting fails
	return nil
}

// probeReading shows that the key can read objects, in an archive that seems to have none.
func (a *Archive) probeReading(ctx context.Context) error {
	id := rand.Text()
	if err := a.store.Put(ctx, probeName(id), []byte(id), false); err != nil {
		return fmt.Errorf("the store refuses to read, and a test object cannot show why: %w", err)
	}
	err := a.readProbe(ctx, id)
	_ = a.store.Delete(ctx, probeName(id)) // expiry removes it otherwise
	return err
}

// probeConditions writes the test object again. No backup depends on the answer. A store that allows one write of a
// name in a second is asked again in the next rounds.
func (w *Writer) probeConditions(ctx context.Context) {
	err := w.a.store.Put(ctx, w.probeName(), []byte(w.id), true)
	if errors.Is(err, objstore.ErrUnavailable) && w.storeState.probeTries < probeTriesMax {
		w.storeState.probeTries++
		return
	}
	w.storeState.probeTries, w.storeState.unconditional = 0, err == nil || errors.Is(err, objstore.ErrUnavailable)
	if err == nil {
		w.o.Logger.Warn("the store ignores conditional writes: a second server that backs up to the same destination "+
			"would overwrite this backup", "to", w.a.name)
	} else if !errors.Is(err, objstore.ErrExists) {
		w.o.Logger.Warn("cannot tell whether the store has conditional writes", "to", w.a.name, "error", err)
	}
	if err := w.a.store.Delete(ctx, w.probeName()); err != nil {
		w.o.Logger.Warn("cannot delete from the backup, so nothing will expire", "to", w.a.name, "error", err)
	}
}
