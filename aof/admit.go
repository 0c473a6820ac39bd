package aof

import "ayder/aof/internal/disk"

// Admit reports whether a batch may be opened. It returns nil, ErrNoSpace, ErrBusy (wake is called when it is worth
// trying again), or the log's failure.
//
// A batch must never run into a full disk, so its space is reserved before it is filled. Admit keeps capacity for two
// maximum-size frames, however many writers there are. Writers share that capacity: each claims what its open batch
// needs, until the batch is placed.
func (w *Writer) Admit() error {
	l := w.log
	if err := l.Err(); err != nil {
		return err
	}
	if l.space.hasCapacity() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.space.hasCapacity() {
		return nil
	}
	l.space.refused |= w.bit
	l.stats.Refused.Add(1)
	if l.space.full {
		return ErrNoSpace
	}
	return ErrBusy
}

// ReserveSpace reserves capacity for the admitted batch to grow to the given size, until Append or Release. If it
// returns false, the earlier claim stands, and wake is called when it is worth trying again. A log's only writer need
// not call it.
func (w *Writer) ReserveSpace(bytes int) bool {
	l := w.log
	want := disk.BlockUp(int64(min(bytes, l.o.FrameBytesMax)))
	if want <= w.claim {
		return true
	}
	l.mu.Lock()
	others, free := l.space.claimed-w.claim, l.space.capacity(l.active, l.ready)
	// The last capacity is for deletions on a full disk. Only a new batch may have it: one that is open may still take
	// data.
	if l.space.claimed > 0 || l.Shortage() == NoShortage {
		free -= l.space.largestFrameBytes()
	}
	ok := others+want <= free || (others == 0 && l.space.hasCapacity())
	if ok {
		l.space.claimed, w.claim = others+want, want
	} else {
		l.space.refused |= w.bit
	}
	l.mu.Unlock()
	return ok
}

// Release gives up the claim of a batch that will not be appended.
func (w *Writer) Release() {
	l := w.log
	l.mu.Lock()
	refused := w.release()
	l.mu.Unlock()
	l.wakeWriters(refused)
}

// release ends w's claim, and returns the writers that may have been waiting for it. The caller holds mu.
func (w *Writer) release() (refused uint64) {
	l := w.log
	if w.claim > 0 {
		l.space.claimed, w.claim = l.space.claimed-w.claim, 0
		refused, l.space.refused = l.space.refused, 0
	}
	return refused
}
