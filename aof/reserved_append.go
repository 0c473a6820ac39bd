package aof

import (
	"errors"
	"math"

	"ayder/internal/record"
)

const (
	reserved = math.MaxUint64 // the index of a batch until its frame is placed

	// reservedSlots is how many undelivered batches a writer may have beyond InFlightMax: a reserved one, and the one
	// that was closed to make way for it.
	reservedSlots = 2
)

// reservation is where a reserved batch waits.
type reservation struct {
	writer  *Writer
	pending *pendingBatch
}

// ReserveAppend takes the batch like Append, but leaves it to AppendReserved or CancelReserved on any loop. Until then
// this writer must append nothing.
func (w *Writer) ReserveAppend(b *record.Batch) {
	f := w.enqueueBatch(b)
	f.index.Store(reserved)
	b.Reservation = reservation{w, f}
}

// AppendReserved makes one frame of batches that several writers have reserved. This writer has reserved space for all.
func (w *Writer) AppendReserved(parts []*record.Batch) {
	l := w.log
	if l.Err() != nil {
		w.CancelReserved(parts)
		return
	}
	b, owners := record.Joined(parts), uint64(0)
	for _, part := range parts {
		owners |= part.Reservation.(reservation).writer.bit
	}
	p, refused := w.place(b, owners)
	l.copyFrame(b, &p)
	for _, part := range parts {
		part.SealedIn(b.Bytes())
		part.Reservation.(reservation).pending.index.Store(p.index)
	}
	w.copied(&p, refused)
	if l.Err() != nil { // they may have been woken while their batches were reserved
		l.wakeWriters(owners)
	}
}

// CancelReserved fails the batches. That stops the log, since their writers have assigned offsets in them.
func (w *Writer) CancelReserved(parts []*record.Batch) {
	w.log.fail("append", errors.New("an atomic write across several loops was cancelled"))
	for _, part := range parts {
		p := part.Reservation.(reservation)
		p.pending.index.Store(0)
		p.writer.wake()
	}
}
