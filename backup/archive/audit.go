package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ayder/backup/objstore"
)

// audits is the schedule of a Writer's audits. An audit lists the store, notices the objects that somebody has deleted
// or archived, and only then deletes what no restore to a time within Keep needs.
type audits struct {
	beganAt time.Time // of the last one
	failed  bool
}

// maintain does the audit and the reading that are due. It reports that it has found a loss, which a point must repair.
// While uploads are failing, what can expire does so without delay.
func (w *Writer) maintain(ctx context.Context, failing bool) (mustCatchUp bool) {
	if !w.phase.isLoaded() || w.phase.isBroken() || len(w.lost) > 0 || len(w.points) == 0 {
		return false
	}
	interval := w.maintenanceInterval()
	if w.audits.failed || (failing && (w.expirable() > 0 || len(w.uploads.unused) > 0)) {
		interval /= auditRetriesPerInterval
	}
	mustPlan := w.rereadPlanDue() && !failing && !w.audits.failed
	if now := w.o.Now(); mustPlan || now.Sub(w.audits.beganAt).Abs() >= interval {
		w.audits.beganAt = now
		err := w.audit(ctx, failing)
		w.audits.failed = err != nil
		if outage := failing && errors.Is(err, objstore.ErrUnavailable); !outage && ctx.Err() == nil {
			w.warn(WarnAudit, wrap("it cannot be checked, or nothing expires", err))
		}
	} else if !failing {
		if err := w.reread(ctx); err != nil && ctx.Err() == nil {
			w.audits.failed = true
			w.warn(WarnAudit, wrap("it cannot be checked", err))
		}
	}
	return !w.phase.isLoaded() || len(w.lost) > 0 || w.pendingStep != nil || w.needsPoint
}

func wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", what, err)
}

func (w *Writer) audit(ctx context.Context, failing bool) error {
	if err := w.checkStoreUnchanged(ctx); err != nil || !w.phase.isLoaded() {
		return err
	}
	points, head, err := w.a.listPoints(ctx)
	if err != nil {
		return err
	}
	// If the head is lower instead, auditObjects finds out why.
	if head > w.newest.Seq && (w.pendingStep == nil || head != w.newest.Seq+1) {
		w.noteStoreChanged()
		return nil
	}
	w.points = points
	if err := w.writeMarker(ctx); err != nil && !failing {
		return err
	}
	if len(w.points) == 0 {
		return nil
	}
	return errors.Join(w.expire(ctx, !failing), w.deleteUnused(ctx))
}

// expirable is how many points are followed by one that is older than Keep.
func (w *Writer) expirable() (old int) {
	if w.checkRestorable() != nil {
		return 0 // older points may have what the newest state lacks
	}
	for i := 1; i < len(w.points); i++ {
		if age, dated := w.ageOf(w.points[i]); age > w.o.Keep {
			old = i
		} else if dated { // one from a clock that was ahead must not hold up all later ones
			break
		}
	}
	return old
}

// ageOf goes by Options.Ages, but is no more than the wall clock allows: a restored server has no notes of the jumps
// before. dated is false for a point that lies in the future.
func (w *Writer) ageOf(m marker) (age time.Duration, dated bool) {
	stamp := uint64(m.madeMs)
	if m.stampMs != 0 {
		stamp = m.stampMs
	}
	ms := w.o.Ages.AgeMs(stamp)
	if byWall := w.o.Now().UnixMilli() - m.madeMs; byWall >= 0 {
		ms = min(ms, uint64(byWall))
	}
	return time.Duration(min(ms, uint64(2*w.o.Keep.Milliseconds()))) * time.Millisecond, stamp <= w.o.Ages.StampMs()
}

// expire deletes the points that are expirable, and the garbage.
//
// A point takes its chunks from the state before it, or from blobs written since the point before. So an object is
// garbage if its number is at most that of the oldest point that is kept, and that point does not name it.
func (w *Writer) expire(ctx context.Context, uploading bool) error {
	old := w.expirable()
	oldest, err := w.readOldest(ctx, w.points[old].seq) // if it is lost, only markers are deleted
	if err != nil && !unreadable(err) {
		return err
	}
	for more := true; more; old = 0 {
		garbage, err := w.auditObjects(ctx, oldest, uploading)
		if err != nil || len(w.lost) > 0 {
			return err
		}
		for range old {
			if err := w.a.store.Delete(ctx, w.points[0].object()); err != nil {
				return err
			}
			w.points = w.points[1:]
		}
		for _, object := range garbage {
			if err := w.a.store.Delete(ctx, object); err != nil {
				return err
			}
			if err := w.uploadIf(ctx, uploading); err != nil {
				return err
			}
		}
		more = len(garbage) == garbageMax
	}
	return nil
}

// oldestPoint is the first point to keep. The zero value stands for one that cannot be read.
type oldestPoint struct {
	seq     uint64
	objects objectSet // that a restore of it reads
}

func (w *Writer) readOldest(ctx context.Context, seq uint64) (oldestPoint, error) {
	ids := append(make([]objectID, 0, w.newest.chunkCount+1), stepSum{seq: seq}.object().id())
	s, err := w.a.getStep(ctx, seq, func(c chunk) { ids = append(ids, c.object().id()) })
	if err != nil {
		return oldestPoint{}, w.a.judgeStepError(ctx, seq, err)
	}
	if s.Seq != seq || s.Point == nil {
		return oldestPoint{}, fmt.Errorf("%w: %s is not that point", errDamaged, stepName(seq))
	}
	return oldestPoint{seq, newObjectSet(ids)}, nil
}

func (w *Writer) uploadIf(ctx context.Context, uploading bool) error {
	if !uploading {
		return nil
	}
	return w.uploadIfDue(ctx)
}

// finding is what an audit has seen of an object that the newest state needs.
type finding uint8

const (
	unlisted finding = iota
	unusable
	present
)

// auditObjects lists the steps and blobs. It notes what the newest state has lost, warns if earlier ones have, plans
// the rereads that are due, and returns some of the objects that are garbage if oldest is the first point to keep.
func (w *Writer) auditObjects(ctx context.Context, oldest oldestPoint, uploading bool) (garbage []string, err error) {
	needed, head := w.newest.objectSet(), w.newest.Seq
	findings := make([]finding, len(needed))
	plan := w.newRereadPlan()
	earlier := len(oldest.objects) + int(head-oldest.seq) // objects of earlier states that are yet to be seen
	for _, folder := range []string{steps, blobs} {
		err := w.a.store.List(ctx, folder, "", func(e objstore.Entry) error {
			name := folder + "/" + e.Name
			seq, ours := numberOf(e.Name)
			o, isObject := parseObject(folder, e.Name)
			isKept := isObject && oldest.objects.has(o)
			bad := e.Archived || w.rereads.changed[name]
			if i, isNeeded := needed.find(o); isObject && isNeeded && bad {
				findings[i] = unusable
			} else if isObject && isNeeded {
				findings[i] = present
			}
			switch {
			case !ours || seq > head:
			case !isKept && seq <= oldest.seq:
				delete(w.rereads.changed, name)
				if oldest.seq > 0 && len(garbage) < garbageMax &&
					(w.storeState.probeTries == 0 || name != w.probeName()) {
					garbage = append(garbage, name)
				}
			case (isKept || (isObject && o.isStep)) && !bad:
				earlier--
				plan.offerListed(o)
			case !isKept && folder == blobs && bad:
				earlier++
			case isObject && folder == blobs && !bad:
				plan.offerListed(o)
			}
			return w.uploadIf(ctx, uploading)
		})
		if err != nil {
			return nil, err
		}
	}
	late, err := w.findUnlisted(ctx, needed, findings)
	if err != nil {
		return nil, err
	}
	for _, o := range late {
		i, _ := needed.find(o)
		findings[i] = present
		if oldest.objects.has(o) || (o.isStep && o.seq > oldest.seq) {
			earlier--
		}
	}
	if !w.phase.isBroken() {
		w.warnOfEarlierStates(earlier > 0 || oldest.seq == 0)
	}
	lost := needed[:0]
	for i, id := range needed {
		if findings[i] != present {
			lost = append(lost, id)
		}
	}
	w.noteLost(lost)
	w.beginRereads(plan)
	return garbage, nil
}

// findUnlisted reads objects that a listing lacks, because it may lag. It begins with the newest, and ends with the
// first that is really lost.
func (w *Writer) findUnlisted(ctx context.Context, needed objectSet, findings []finding) (found []object, err error) {
	var missing []object
	for o := range w.newest.objects() {
		if i, isNeeded := needed.find(o); isNeeded && findings[i] == unlisted { // the state may have grown
			missing = append(missing, o)
		}
	}
	slices.SortFunc(missing, func(a, b object) int {
		return cmp.Or(cmp.Compare(b.seq, a.seq), cmp.Compare(a.id(), b.id()))
	})
	missing = slices.CompactFunc(missing, func(a, b object) bool { return a.id() == b.id() })
	for i, o := range missing {
		if err := w.a.verify(ctx, o); unreadable(err) {
			return missing[:i], nil
		} else if err != nil {
			return nil, err
		}
	}
	return missing, nil
}

func (w *Writer) warnOfEarlierStates(damaged bool) {
	if damaged = damaged || w.rereads.changedUpTo >= w.points[0].seq; !damaged {
		w.warn(WarnEarlier, nil)
		return
	}
	w.warn(WarnEarlier, errors.New("objects of its earlier states have been deleted, archived or changed"))
}

// noteLost has the next point replace objects that the newest state needs.
func (w *Writer) noteLost(objects objectSet) {
	if len(objects) == 0 {
		return
	}
	w.o.Logger.Error("objects of the backup have been deleted, archived or changed, perhaps by a lifecycle rule; "+
		"uploading them again", "to", w.a.name, "objects", len(objects))
	w.lost = newObjectSet(slices.Concat(w.lost, objects))
	// If a step is among them, the next point cannot be reached from the one before.
	if slices.ContainsFunc(w.newest.sums, func(s stepSum) bool { return w.lost.has(s.object()) }) {
		w.phase.lostStep()
	}
	w.needsPoint = true
	clear(w.uploads.nextPointFiles)
	w.report(w.checkRestorable())
}

// deleteUnused deletes the blobs that were uploaded for pieces which left the log before their step was written. They
// would otherwise keep a full store full.
func (w *Writer) deleteUnused(ctx context.Context) error {
	if len(w.uploads.unused) == 0 {
		return nil
	}
	c, err := w.log.Contents()
	if err != nil {
		return err
	}
	pieces := byKey(c)
	for key, unused := range w.uploads.unused {
		if pieces[key] != nil {
			continue
		}
		for _, blob := range unused {
			delete(w.uploads.reusableBlobs, blob.sum)
			maps.DeleteFunc(w.uploads.nextPointFiles, func(_ string, f file) bool { // it may have the same bytes
				return slices.ContainsFunc(f.Chunks, func(c chunk) bool { return c.Sum == blob.sum })
			})
			if err := w.a.store.Delete(ctx, blob.name()); err != nil {
				return err
			}
		}
		delete(w.uploads.unused, key)
	}
	return nil
}
