package archive

import (
	"context"
	"encoding/json"
	"slices"

	"ayder/backup/objstore"
)

// newestPoint reads the newest point, and finds its oldest segment.
func (a *Archive) newestPoint(ctx context.Context) (s state, oldest int, err error) {
	points, _, err := a.listPoints(ctx)
	if err == nil {
		seq := points[len(points)-1].seq
		err = a.applySteps(ctx, &s, seq, seq, never)
	}
	return s, slices.IndexFunc(s.Files, func(f file) bool { return !f.IsCheckpoint() }), err
}

// LoseOldestSegment deletes the objects of the newest point's oldest segment.
func (a *Archive) LoseOldestSegment(ctx context.Context, store objstore.Store) error {
	s, i, err := a.newestPoint(ctx)
	for j := 0; err == nil && j < len(s.Files[i].Chunks); j++ {
		err = store.Delete(ctx, s.Files[i].Chunks[j].object().name())
	}
	return err
}

// ForgetOldestSegment replaces the newest point by one without that segment, and deletes the steps after it.
func (a *Archive) ForgetOldestSegment(ctx context.Context, store objstore.Store) error {
	s, i, err := a.newestPoint(ctx)
	if err != nil {
		return err
	}
	s.Files = slices.Delete(s.Files, i, i+1)
	head, _ := json.Marshal(s.step)
	object, err := a.seal(stepName(s.Seq), append(head, '\n'))
	if err != nil {
		return err
	}
	if err := store.Put(ctx, stepName(s.Seq), object, false); err != nil {
		return err
	}
	return store.List(ctx, steps, number(s.Seq), func(e objstore.Entry) error {
		return store.Delete(ctx, steps+"/"+e.Name)
	})
}
