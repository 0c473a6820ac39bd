package aof

import (
	"errors"
	"math"

	"ayder/internal/record"
)

const (
	pledged = math.MaxUint64 // the index of a batch until its frame is placed

	// pledgePlaces is how many undelivered batches a writer may have beyond InFlightMax: a pledged one, and the one
	// that was closed to make way for it.
	pledgePlaces = 2
)

// pledge is where a pledged batch waits.
type pledge struct {
	writer  *Writer
	pending *pendingBatch
}

// Pledge takes the batch like Append, but leaves it to AppendPledged or CancelPledged on any loop. Until then this
// writer must append nothing.
func (w *Writer) Pledge(b *record.Batch) {
	f := w.park(b)
	f.index.Store(pledged)
	b.Pledge = pledge{w, f}
}

// AppendPledged makes one frame of batches that several writers have pledged. This writer has claimed room for all.
func (w *Writer) AppendPledged(parts []*record.Batch) {
	l := w.log
	if l.Err() != nil {
		w.CancelPledged(parts)
		return
	}
	b, owners := record.Joined(parts), uint64(0)
	for _, part := range parts {
		owners |= part.Pledge.(pledge).writer.bit
	}
	p, refused := w.place(b, owners)
	l.fill(b, &p)
	for _, part := range parts {
		part.SealedIn(b.Bytes())
		part.Pledge.(pledge).pending.index.Store(p.index)
	}
	w.copied(&p, refused)
	if l.Err() != nil { // they may have been woken while their batches were pledged
		l.wakeWriters(owners)
	}
}

// CancelPledged fails the batches. That stops the log, since their writers have assigned offsets in them.
func (w *Writer) CancelPledged(parts []*record.Batch) {
	w.log.fail("append", errors.New("a frame of several loops was given up"))
	for _, part := range parts {
		p := part.Pledge.(pledge)
		p.pending.index.Store(0)
		p.writer.wake()
	}
}
