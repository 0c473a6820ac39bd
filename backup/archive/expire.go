package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ayder/backup/objstore"
)

// expire deletes what no restore to a time within Keep needs, and notices objects that somebody else has deleted.
//
// A point takes its chunks from the state before it, or from blobs written since the point before. So an object is
// garbage if its number is at most that of the oldest point that is kept, and that point does not name it.
func (w *Writer) expire(ctx context.Context) error {
	now, old := w.o.Now(), 0
	for i := 1; i < len(w.points); i++ {
		if made := time.UnixMilli(w.points[i].madeMs); now.Sub(made) > w.o.Keep {
			old = i
		} else if !made.After(now) { // one from a clock that was ahead must not hold up all later ones
			break
		}
	}
	if len(w.points) == 0 || (old == 0 && w.expiredAt == w.Seq) || now.Sub(w.expired).Abs() < w.maintenanceInterval() {
		return nil
	}
	w.expired = now // a failure, too, is repeated only after a period
	for ; old > 0; old-- {
		if err := w.a.store.Delete(ctx, w.points[0].object()); err != nil {
			return fmt.Errorf("expiry: %w", err)
		}
		w.points = w.points[1:]
	}
	if err := w.deleteExpired(ctx); err != nil {
		return fmt.Errorf("expiry: %w", err)
	}
	w.expiredAt = w.Seq
	return nil
}

func (w *Writer) deleteExpired(ctx context.Context) error {
	var oldest state // if it is lost, nothing is deleted, but other losses must still be found
	err := w.a.applySteps(ctx, &oldest, w.points[0].seq, w.points[0].seq, never)
	if err != nil && !errors.Is(err, errDamaged) {
		return err
	}
	kept, unseen := oldest.objects(), w.objects()
	for _, folder := range []string{steps, blobs} {
		err := w.a.store.List(ctx, folder, "", func(e objstore.Entry) error {
			name := e.Name
			object := folder + "/" + name
			delete(unseen, object)
			if seq, ours := numberOf(name); ours && seq <= oldest.Seq && !kept[object] {
				if err := w.a.store.Delete(ctx, object); err != nil {
					return err
				}
			}
			return w.uploadIfDue(ctx)
		})
		if err != nil {
			return err
		}
	}
	if len(unseen) > 0 {
		w.o.Logger.Error("objects of the backup have been deleted, perhaps by a lifecycle rule; uploading them again",
			"to", w.a.name, "objects", len(unseen))
		w.Files = slices.DeleteFunc(w.Files, func(f file) bool {
			return slices.ContainsFunc(f.Chunks, func(c chunk) bool { return unseen[c.object()] })
		})
		w.needsPoint, w.reusableBlobs, w.nextPointFiles = true, map[string]uint64{}, map[string]file{}
	}
	return nil
}

// objects names all that a restore of s reads.
func (s *state) objects() map[string]bool {
	names := map[string]bool{}
	for seq := s.since.seq; seq <= s.Seq; seq++ {
		names[stepName(seq)] = true
	}
	for _, f := range s.Files {
		for _, c := range f.Chunks {
			names[c.object()] = true
		}
	}
	return names
}
