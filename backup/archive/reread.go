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
// The objects lie on a ring, by their sums. Each audit takes the next arc, whose objects are read evenly until the next
// audit. The first arc begins anywhere, so a server that is often restarted gets round, too.
type rereading struct {
	ringAt      *uint32
	unread      [][2]string // objects and their sums
	readPause   time.Duration
	readAt      time.Time
	changedUpTo uint64 // the newest step when an object was last found changed
}

func (w *Writer) planRereading() {
	if w.o.Reread == 0 || len(w.unread) > 0 {
		return
	}
	if w.ringAt == nil {
		w.ringAt = new(rand.Uint32())
	}
	interval := w.maintenanceInterval()
	arc := uint32(min(1, float64(interval)/float64(w.o.Reread)) * math.MaxUint32)
	for object, sum := range w.objects() {
		if at, _ := strconv.ParseUint(sum[:min(len(sum), 8)], 16, 32); uint32(at)-*w.ringAt <= arc {
			w.unread = append(w.unread, [2]string{object, sum})
		}
	}
	*w.ringAt += arc + 1
	w.readPause, w.readAt = min(interval, w.o.Reread)/time.Duration(2*len(w.unread)+1), w.o.Now()
}

// reread reads the objects that are due.
func (w *Writer) reread(ctx context.Context) error {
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
