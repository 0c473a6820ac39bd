package archive

import (
	"context"
	"math"
	"math/rand/v2"
	"strconv"
	"time"
)

// rereading reads the newest state's objects again, since a listing does not show that their bytes have changed.
//
// The objects lie on a ring, by their sums. Each period takes the next arc, whose objects are read evenly within it.
// The first arc begins anywhere, so a server that is often restarted gets round, too.
type rereading struct {
	ringAt      *uint32
	unread      [][2]string // objects and their sums
	planned     time.Time
	readPause   time.Duration
	readAt      time.Time
	changedUpTo uint64 // the newest step when an object was last found changed
}

func (w *Writer) planRereading() {
	now, period := w.o.Now(), min(w.maintenanceInterval(), w.o.Reread)
	if period == 0 || len(w.unread) > 0 || now.Sub(w.planned).Abs() < period {
		return
	}
	if w.ringAt == nil {
		w.ringAt = new(rand.Uint32())
	}
	arc := uint32(float64(period) / float64(w.o.Reread) * math.MaxUint32)
	for object, sum := range w.objects() {
		if at, _ := strconv.ParseUint(sum[:min(len(sum), 8)], 16, 32); uint32(at)-*w.ringAt <= arc {
			w.unread = append(w.unread, [2]string{object, sum})
		}
	}
	*w.ringAt += arc + 1
	w.readPause, w.readAt, w.planned = period/time.Duration(2*len(w.unread)+1), now, now
}

// reread reads the objects that are due.
func (w *Writer) reread(ctx context.Context) error {
	w.planRereading()
	now := w.o.Now()
	due := min(int(now.Sub(w.readAt).Abs()/max(w.readPause, 1)), len(w.unread), rereadsPerRound)
	if due > 0 {
		w.readAt = now
	}
	for ; due > 0 && w.o.Now().Sub(now).Abs() < w.o.Every; due-- { // a slow line is for new writes first
		object, sum := w.unread[0][0], w.unread[0][1]
		w.unread = w.unread[1:]
		err := w.a.verify(ctx, object, sum)
		if !unreadable(err) && err != nil {
			return err
		}
		if err != nil && w.objects()[object] != "" {
			w.changedUpTo = w.Seq
			w.warnOfHistory(true)
			w.noteLost(map[string]string{object: sum})
			return nil
		}
	}
	return nil
}
