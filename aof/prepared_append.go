package aof

import (
	"errors"
	"math"

	"ayder/internal/record"
)

const (
	prepared = math.MaxUint64 // the index of a batch until its frame is placed

	// preparedSlots is how many undelivered batches each joined frame adds to a writer's InFlightMax: a prepared one,
	// and the one that was closed to make way for it. Up to InFlightMax such frames may be in flight.
	preparedSlots = 2
)

// preparedBatch is where a prepared batch waits.
type preparedBatch struct {
	writer  *Writer
	pending *pendingBatch
}

// PrepareAppend takes the batch like Append, but leaves it to AppendPrepared or CancelPrepared on any loop. Until then
// this writer must append nothing.
func (w *Writer) PrepareAppend(b *record.Batch) {
	f := w.enqueueBatch(b)
	f.index.Store(prepared)
	b.Prepared = preparedBatch{w, f}
}

// AppendPrepared makes one frame of batches that several writers have prepared. This writer has reserved space for all.
func (w *Writer) AppendPrepared(parts []*record.Batch) {
	l := w.log
	if l.Err() != nil {
		w.CancelPrepared(parts)
		return
	}
	b, owners := record.Joined(parts), uint64(0)
	for _, part := range parts {
		owners |= part.Prepared.(preparedBatch).writer.bit
	}
	p, refused := w.place(b, owners)
	l.copyFrame(b, &p)
	for _, part := range parts {
		part.SealedIn(b.Bytes())
		part.Prepared.(preparedBatch).pending.index.Store(p.index)
	}
	w.copied(&p, refused)
	if l.Err() != nil { // they may have been woken while their batches were prepared
		l.wakeWriters(owners)
	}
}

// CancelPrepared fails the batches. That stops the log, since their writers have assigned offsets in them.
func (w *Writer) CancelPrepared(parts []*record.Batch) {
	w.log.fail("append", errors.New("an atomic write across several loops was cancelled"))
	for _, part := range parts {
		p := part.Prepared.(preparedBatch)
		p.pending.index.Store(0)
		p.writer.wake()
	}
}
