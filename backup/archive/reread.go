package archive

import (
	"context"
	"errors"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// rereadSchedule has a Writer read all objects that the archive keeps again, since a listing does not show that their
// bytes have changed.
//
// Each period takes the objects whose names hash to the next range of 32-bit numbers, which wraps around, and reads
// them at an even rate. The first range begins at random, so a server that is often restarted reads all objects, too.
// An audit finds the objects, because only a listing has those of the earlier states. If a range has too many, it and
// its period are shortened.
type rereadSchedule struct {
	nextRangeStart *uint32
	unread         []object
	plannedAt      time.Time
	period         time.Duration // that began then
	readPause      time.Duration
	readAt         time.Time
	changedUpTo    uint64          // the newest step when an object of its state was last found changed
	changed        map[string]bool // objects that only earlier states need, until they expire
}

func (w *Writer) rereadPeriod() time.Duration { return min(w.maintenanceInterval(), w.o.Reread) }

// rereadPlanDue reports that the next audit is to plan a period.
func (w *Writer) rereadPlanDue() bool {
	r := &w.rereads
	return w.rereadPeriod() > 0 && len(r.unread) == 0 && w.o.Now().Sub(r.plannedAt).Abs() >= r.period
}

// rereadPlan collects the objects of one period. A nil one takes none.
type rereadPlan struct {
	start, width uint32
	period       time.Duration
	objects      map[objectID]object
}

// newRereadPlan begins with the objects of the newest state, which a listing may not show yet. It returns nil if no
// plan is due.
func (w *Writer) newRereadPlan() *rereadPlan {
	if !w.rereadPlanDue() || w.phase.isBroken() {
		return nil
	}
	if w.rereads.nextRangeStart == nil {
		w.rereads.nextRangeStart = new(rand.Uint32())
	}
	period := w.rereadPeriod()
	width := uint32(float64(period) / float64(w.o.Reread) * math.MaxUint32)
	p := &rereadPlan{start: *w.rereads.nextRangeStart, width: width, period: period, objects: map[objectID]object{}}
	for o := range w.newest.objects() {
		p.offer(o)
	}
	return p
}

func (p *rereadPlan) covers(id objectID) bool { return uint32(id>>32)-p.start <= p.width }

func (p *rereadPlan) offer(o object) {
	if p.covers(o.id()) {
		p.objects[o.id()] = o
	}
	if len(p.objects) > rereadsMax {
		p.width, p.period = p.width/2, p.period/2
		maps.DeleteFunc(p.objects, func(id objectID, _ object) bool { return !p.covers(id) })
	}
}

// offerListed does not replace a step of the newest state, whose sum is known.
func (p *rereadPlan) offerListed(o object) {
	if p == nil {
		return
	}
	if _, has := p.objects[o.id()]; !has {
		p.offer(o)
	}
}

// beginRereads begins the period of a plan, which may be nil.
func (w *Writer) beginRereads(p *rereadPlan) {
	if p == nil {
		return
	}
	w.rereads.unread = slices.Collect(maps.Values(p.objects))
	*w.rereads.nextRangeStart += p.width + 1
	w.rereads.period = p.period
	w.rereads.readPause = p.period / time.Duration(2*len(w.rereads.unread)+1)
	w.rereads.readAt, w.rereads.plannedAt = w.o.Now(), w.audits.beganAt
}

// reread reads the objects that are due.
func (w *Writer) reread(ctx context.Context) error {
	now := w.o.Now()
	due := min(int(now.Sub(w.rereads.readAt).Abs()/max(w.rereads.readPause, 1)), len(w.rereads.unread), rereadsPerRound)
	if due > 0 {
		w.rereads.readAt = now
	}
	for ; due > 0 && w.o.Now().Sub(now).Abs() < w.o.Every; due-- { // on a slow connection, new writes go first
		o := w.rereads.unread[0]
		w.rereads.unread = w.rereads.unread[1:]
		err := w.a.verify(ctx, o)
		if !unreadable(err) && err != nil {
			return err
		}
		if err != nil && w.newest.objectSet().has(o) {
			w.rereads.changedUpTo = w.newest.Seq
			w.warnOfEarlierStates(true)
			w.noteLost(objectSet{o.id()})
			return nil
		}
		if errors.Is(err, errDamaged) { // a missing one may have expired, which the audit can tell
			w.rereads.changed[o.name()] = true
			w.warnOfEarlierStates(true)
		}
	}
	return nil
}
