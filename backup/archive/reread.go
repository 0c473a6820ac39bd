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
	if period == 0 || len(w.unread) > 0 || now.Sub(w.plannedAt).Abs() < period {
		return
	}
	if w.nextRangeStart == nil {
		w.nextRangeStart = new(rand.Uint32())
	}
	width := uint32(float64(period) / float64(w.o.Reread) * math.MaxUint32)
	for object, sum := range w.objects() {
		if at, _ := strconv.ParseUint(sum[:min(len(sum), 8)], 16, 32); uint32(at)-*w.nextRangeStart <= width {
			w.unread = append(w.unread, [2]string{object, sum})
		}
	}
	*w.nextRangeStart += width + 1
	w.readPause, w.readAt, w.plannedAt = period/time.Duration(2*len(w.unread)+1), now, now
}

// reread reads the objects that are due.
func (w *Writer) reread(ctx context.Context) error {
	w.planRereads()
	now := w.o.Now()
	due := min(int(now.Sub(w.readAt).Abs()/max(w.readPause, 1)), len(w.unread), rereadsPerRound)
	if due > 0 {
		w.readAt = now
	}
	for ; due > 0 && w.o.Now().Sub(now).Abs() < w.o.Every; due-- { // on a slow connection, new writes go first
		object, sum := w.unread[0][0], w.unread[0][1]
		w.unread = w.unread[1:]
		err := w.a.verify(ctx, object, sum)
		if !unreadable(err) && err != nil {
			return err
		}
		if err != nil && w.objects()[object] != "" {
			w.changedUpTo = w.Seq
			w.warnOfEarlierStates(true)
			w.noteLost(map[string]string{object: sum})
			return nil
		}
	}
	return nil
}
