package archive

import (
	"context"
	"errors"
	"maps"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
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
	unread         [][2]string // objects and their sums, where those are known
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
	sums         map[string]string
}

// newRereadPlan begins with the objects of the newest state, which a listing may not show yet. It returns nil if no
// plan is due.
func (w *Writer) newRereadPlan(newest map[string]string) *rereadPlan {
	if !w.rereadPlanDue() || w.phase.isBroken() {
		return nil
	}
	if w.rereads.nextRangeStart == nil {
		w.rereads.nextRangeStart = new(rand.Uint32())
	}
	period := w.rereadPeriod()
	width := uint32(float64(period) / float64(w.o.Reread) * math.MaxUint32)
	p := &rereadPlan{start: *w.rereads.nextRangeStart, width: width, period: period, sums: map[string]string{}}
	for object, sum := range newest {
		p.offer(object, sum)
	}
	return p
}

func (p *rereadPlan) covers(object string) bool {
	at, _ := strconv.ParseUint(sumOf([]byte(object))[:8], 16, 32)
	return uint32(at)-p.start <= p.width
}

func (p *rereadPlan) offer(object, sum string) {
	if p.covers(object) {
		p.sums[object] = sum
	}
	if len(p.sums) > rereadsMax {
		p.width, p.period = p.width/2, p.period/2
		maps.DeleteFunc(p.sums, func(object, _ string) bool { return !p.covers(object) })
	}
}

// offerListed takes a step or a blob, whose name has its sum. It leaves out the unfinished files of a directory.
func (p *rereadPlan) offerListed(object string) {
	if p != nil && p.sums[object] == "" && !strings.Contains(object, ".") {
		_, sum, _ := strings.Cut(object, "-")
		p.offer(object, sum)
	}
}

// beginRereads begins the period of a plan, which may be nil.
func (w *Writer) beginRereads(p *rereadPlan) {
	if p == nil {
		return
	}
	for object, sum := range p.sums {
		w.rereads.unread = append(w.rereads.unread, [2]string{object, sum})
	}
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
		object, sum := w.rereads.unread[0][0], w.rereads.unread[0][1]
		w.rereads.unread = w.rereads.unread[1:]
		err := w.a.verify(ctx, object, sum)
		if !unreadable(err) && err != nil {
			return err
		}
		if err != nil && w.newest.objects()[object] != "" {
			w.rereads.changedUpTo = w.newest.Seq
			w.warnOfEarlierStates(true)
			w.noteLost(map[string]string{object: sum})
			return nil
		}
		if errors.Is(err, errDamaged) { // a missing one may have expired, which the audit can tell
			w.rereads.changed[object] = true
			w.warnOfEarlierStates(true)
		}
	}
	return nil
}
