package aof

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// ThreadOptions configure a Thread. Any of the functions may be nil.
type ThreadOptions struct {
	// OnDurable is called between two writes, each time the durable prefix grows, by whichever goroutine made the write
	// (the thread, or the caller of Write). It must be short, and must not wait for anything that waits for the
	// thread (Close, Truncate).
	OnDurable func(index uint64)
	// OnFail is called once when the log has stopped, as the last action of the thread's goroutine, so it may call
	// Close.
	OnFail func(err error)
	// OpenMax is how many maximum-size frames may be on their way to Append after one successful CanAppend; 0 means 8.
	OpenMax int
}

// A Thread appends to a replicated log. One goroutine (Raft's) passes it frames, and its own goroutine makes them
// durable.
//
//	Append: place all under one lock ─► seal, copy, index ─► publish: Entry sees them
//	                                                             │
//	WaitDurable, OnDurable ◄── durable ◄── one write per commit ◄─┘
//
// One write is in flight at a time; frames appended in the meantime form the next one (group_write.go).
//
// A caller that would only wait can perform the write on its own goroutine if it can start immediately (Place, Write).
// That saves two wake-ups, a fifth of the total time on a quiet log.
type Thread struct {
	log  *Log
	o    ThreadOptions
	done chan struct{} // closed when the goroutine has done its last write

	places []placement // of the Append under way, its caller's

	// Guarded by Log.mu.
	work     sync.Cond  // the goroutine: a commit has begun, or it is the end
	progress sync.Cond  // everybody else: durable, capacity, idle or closed
	current  groupWrite // is being written; seg nil: nothing is
	inline   bool       // by the caller of Write
	closing  bool
	closed   bool // the goroutine writes no more
}

// NewThread makes the log's Thread and starts its goroutine. A log has either one Thread or Writers.
func (l *Log) NewThread(o ThreadOptions) *Thread {
	if o.OpenMax == 0 {
		o.OpenMax = threadOpenMax
	}
	t := &Thread{log: l, o: o, done: make(chan struct{})}
	t.work.L, t.progress.L = &l.mu, &l.mu
	l.mu.Lock()
	if l.writerCount > 0 || l.thread != nil {
		panic("bug: a Thread beside a Writer or another Thread")
	}
	l.thread = t
	l.space.framesNeeded.Store(int64(o.OpenMax + raftReservedFrames))
	l.space.recount()
	l.mu.Unlock()
	l.allocator.kick()
	if !l.o.manual {
		go t.run()
	}
	return t
}

// Append places, seals, copies, indexes and queues the batches' frames in order, and sets each batch's Index. When it
// returns, LastIndex and Entry see the frames and the batches may be reused. The frames become durable later
// (WaitDurable), and Done is not called. Only one goroutine may call it at a time. If there is no capacity, it logs
// that and waits. The error wraps ErrClosed or ErrFailed; some of the batches may then have been appended.
func (t *Thread) Append(bs []*record.Batch) error { return t.append(bs, false) }

// Place is like Append, but leaves it to Write to begin the frames' write.
func (t *Thread) Place(bs []*record.Batch) error { return t.append(bs, true) }

// Write begins the write of what was placed, unless one is in flight, which it then follows. With wait, the caller's
// goroutine makes that write. Any goroutine.
func (t *Thread) Write(wait bool) {
	l := t.log
	l.mu.Lock()
	wait = wait && !t.closing && l.failure.Load() == nil
	began := t.begin(wait)
	c := t.current
	l.mu.Unlock()
	if began && wait {
		t.write(&c)
	}
}

func (t *Thread) append(bs []*record.Batch, placeOnly bool) error {
	for len(bs) > 0 {
		n, err := t.place(bs)
		if err != nil {
			return err
		}
		for i, b := range bs[:n] {
			t.log.copyFrame(b, &t.places[i])
		}
		bs = bs[n:]
		t.publish(!placeOnly || len(bs) > 0)
	}
	return nil
}

// place reserves places for as many of the batches as there is capacity for, but at least one.
func (t *Thread) place(bs []*record.Batch) (n int, err error) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := t.awaitCapacity(t.frameBytes(bs[0])); err != nil {
		return 0, err
	}
	t.places = t.places[:0]
	for _, b := range bs {
		size := t.frameBytes(b)
		if !t.fits(size) {
			break
		}
		t.places = append(t.places, l.place(size, b.TimeMs))
	}
	return len(t.places), nil
}

// frameBytes is what the batch's frame occupies.
func (t *Thread) frameBytes(b *record.Batch) int64 {
	n := int64(record.AlignedSize(b.Size()))
	if b.Empty() || n > record.FrameBytesMax {
		panic(fmt.Sprintf("bug: batch of %d bytes appended", b.Size()))
	}
	return n
}

// fits reports whether a frame of n bytes can be placed now.
func (t *Thread) fits(n int64) bool {
	l := t.log
	if len(l.ready) > 0 && n <= l.ready[0].freeFrom(BlockBytes) {
		return true
	}
	return l.active != nil && l.nextPos(n)+n <= l.active.Size
}

// awaitCapacity waits, under the lock, until a frame of n bytes fits.
func (t *Thread) awaitCapacity(n int64) error {
	l := t.log
	defer func() { l.space.awaitedBytes = 0 }()
	for {
		switch err := l.Err(); {
		case err != nil:
			return err
		case t.closing:
			return ErrClosed
		case t.fits(n):
			return nil
		}
		if l.space.awaitedBytes > 0 {
			t.progress.Wait()
			continue
		}
		l.space.awaitedBytes = n
		l.allocator.restoreSpares()
		full := l.space.full
		l.mu.Unlock()
		l.o.Logger.Warn("append is waiting for the next segment", "dir", l.dir, "disk_full", full)
		l.mu.Lock()
	}
}

// AppendBlocked reports whether an Append is waiting for capacity. Any goroutine.
func (t *Thread) AppendBlocked() bool {
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	return t.log.space.awaitedBytes > 0
}

// publish makes the copied frames visible. With write, it starts their write if none is in flight.
func (t *Thread) publish(write bool) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range t.places {
		l.queue.at(p.commit).copying--
	}
	l.copied = l.last
	if write {
		t.begin(false)
	}
}

// begin starts the next commit, if one is ready and none is being written.
func (t *Thread) begin(inline bool) bool {
	c, ok := t.log.queue.begin(1)
	if !ok {
		return false
	}
	t.current, t.inline = c, inline
	if !inline {
		t.work.Signal()
	}
	return true
}

// run is the goroutine.
func (t *Thread) run() {
	for {
		c, ok := t.next()
		if !ok {
			break
		}
		t.write(&c)
	}
	t.end()
}

// next waits for a commit to write; false at the end: the log has failed, or Close was called and all is written.
func (t *Thread) next() (groupWrite, bool) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.failure.Load() == nil {
		switch {
		case t.current.seg != nil && !t.inline:
			return t.current, true
		case t.closing && len(l.queue.writes) == 0:
			return groupWrite{}, false
		}
		t.work.Wait()
	}
	return groupWrite{}, false
}

// write makes a commit durable.
func (t *Thread) write(c *groupWrite) {
	l := t.log
	started := time.Now()
	l.kernelWrites.Add(1)
	err := disk.WriteBlocks(c.seg.file, c.blocks(), c.from)
	l.kernelWrites.Add(-1)
	t.completeWrite(c, time.Since(started), err)
}

// completeWrite takes the outcome of a write.
func (t *Thread) completeWrite(c *groupWrite, took time.Duration, err error) {
	t.log.recordWrite(c, took, err)
	if t.advance(c) && t.o.OnDurable != nil {
		t.o.OnDurable(c.last)
	}
}

// advance extends the durable prefix by a commit that was written, unless the log has failed, and begins the next one.
func (t *Thread) advance(c *groupWrite) bool {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	t.current, t.inline = groupWrite{}, false
	t.progress.Broadcast()
	if t.closing {
		t.work.Signal()
	}
	if l.failure.Load() != nil {
		return false
	}
	l.markWriteDone(c.number)
	t.begin(false)
	return true
}

// end tells everybody that nothing more will be written.
func (t *Thread) end() {
	l := t.log
	l.mu.Lock()
	t.closed = true
	t.progress.Broadcast()
	l.mu.Unlock()
	close(t.done)
	if err := l.Err(); err != nil && !errors.Is(err, ErrClosed) && t.o.OnFail != nil {
		t.o.OnFail(err)
	}
}

// wake wakes the goroutine and all waiters. The caller holds Log.mu.
func (t *Thread) wake() {
	t.work.Broadcast()
	t.progress.Broadcast()
}

// WaitDurable waits until index is durable. False means that it will not be: the log has failed, the thread was closed,
// or the log has no such index, for instance because it was cut off. (If that happens meanwhile the answer is true:
// Truncate waits until everything is durable.) Any goroutine.
func (t *Thread) WaitDurable(index uint64) bool {
	l := t.log
	if index <= l.durable.Load() {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	known, cuts := index <= l.last, l.truncations
	for index > l.durable.Load() && cuts == l.truncations {
		if !known || t.closed || l.failure.Load() != nil {
			return false
		}
		t.awaitWrite()
	}
	return true
}

// awaitWrite waits for progress, under the lock. Frames that were only placed must not keep it waiting.
func (t *Thread) awaitWrite() {
	t.begin(false)
	t.progress.Wait()
}

// Close writes everything that was appended and stops the goroutine. An Append that is waiting for capacity, and every
// later one, returns ErrClosed.
func (t *Thread) Close() {
	l := t.log
	l.mu.Lock()
	first := !t.closing
	t.closing = true
	t.begin(false) // of what was only placed
	t.wake()
	l.mu.Unlock()
	if l.o.manual && first {
		t.end()
	}
	<-t.done
	l.mu.Lock()
	if l.thread == t {
		l.thread = nil
	}
	l.mu.Unlock()
}
