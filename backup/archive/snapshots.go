package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"ayder/backup"
)

// Snapshots yields every state of the archive, for a repair. ctx also governs later reads.
func (a *Archive) Snapshots(ctx context.Context) (backup.Snapshots, error) {
	points, head, err := a.listPointsWithRetries(ctx)
	if err != nil || head == 0 {
		return nil, fmt.Errorf("%s: %w", a.name, cmp.Or(err, ErrEmpty))
	}
	if m, err := a.findUnmarked(ctx, points, head); err != nil {
		return nil, fmt.Errorf("%s: %w", a.name, err)
	} else if m.seq > 0 {
		points = append(points, m)
	}
	return a.snapshots(ctx, points, head), nil
}

// snapshots yields the last state of each step range up to the step head. Steps only add to a point's
// files, so that state has all that the range has.
func (a *Archive) snapshots(ctx context.Context, points []marker, head uint64) backup.Snapshots {
	ranges := stepRangesOf(points, head)
	var newest *state // every search begins with it; older ones are not kept, since there may be thousands
	return func(log string) iter.Seq2[backup.Snapshot, error] {
		return func(yield func(backup.Snapshot, error) bool) {
			var unusable error
			found := false
			for _, e := range slices.Backward(ranges) {
				if log != "" && e.log != "" && e.log != log {
					continue
				}
				s := &Source{Tolerant: true, readAheadInFile: true, a: a}
				if newest != nil && newest.Seq >= e.seq && newest.Seq <= e.last {
					s.state = *newest
				} else if err := a.applySteps(ctx, &s.state, e.seq, e.last, never); errors.Is(err, errDamaged) {
					unusable = cmp.Or(unusable, err)
				} else if err != nil {
					yield(nil, fmt.Errorf("%s: %w", a.name, err))
					return
				}
				if s.Seq == 0 || (log != "" && s.Point.Log != log) {
					continue
				}
				log = s.Point.Log
				found = true
				newest = cmp.Or(newest, &s.state)
				s.open(ctx)
				if !yield(s, nil) {
					return
				}
			}
			if !found {
				foreign := fmt.Errorf("%w: it has no point of log %s", backup.ErrForeign, log)
				yield(nil, fmt.Errorf("%s: %w", a.name, cmp.Or(unusable, foreign)))
			}
		}
	}
}
