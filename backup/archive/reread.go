package archive

import (
	"context"
	"math"
	"math/rand/v2"
	"strconv"
	"time"
)

// rereadSchedule has a Writer read the newest state's objects again, since a listing does not show that their bytes
// have changed.
//
// Each period takes the objects whose sums begin with the next range of 32-bit numbers, which wraps around, and reads
// them at an even rate. The first range begins at random, so a server that is often restarted reads all objects, too.
type rereadSchedule struct {
	nextRangeStart *uint32
	unread         [][2]string // objects and their sums
	plannedAt      time.Time
	readPause      time.Duration
	readAt         time.Time
	changedUpTo    uint64 // the newest step when an object was last found changed
}

func (w *Writer) planRereads() {
	now, period := w.o.Now(), min(w.maintenanceInterval(), w.o.Reread)
	if period == 0 || len(w.rereads.unread) > 0 || now.Sub(w.rereads.plannedAt).Abs() < period {
		return
	}
	if w.rereads.nextRangeStart == nil {
		w.rereads.nextRangeStart = new(rand.Uint32())
	}
	width := uint32(float64(period) / float64(w.o.Reread) * math.MaxUint32)
	for object, sum := range w.newest.objects() {
		if at, _ := strconv.ParseUint(sum[:min(len(sum), 8)], 16, 32); uint32(at)-*w.rereads.nextRangeStart <= width {
			w.rereads.unread = append(w.rereads.unread, [2]string{object, sum})
		}
	}
	*w.rereads.nextRangeStart += width + 1
	w.rereads.readPause = period / time.Duration(2*len(w.rereads.unread)+1)
	w.rereads.readAt, w.rereads.plannedAt = now, now
}

// reread reads the objects that are due.
func (w *Writer) reread(ctx context.Context) error {
	w.planRereads()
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
	}
	return nil
}
