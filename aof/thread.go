package aof

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// ThreadOptions configure a Thread. Any of the functions may be nil.
type ThreadOptions struct {
	// OnDurable is called each time the durable prefix grows, by the goroutine that has made the write, so calls may
	// overlap and overtake each other. It must be short, and must not wait for anything that waits for the thread
	// (Close, Truncate).
	OnDurable func(index uint64)
	// OnCapacity is called when CanAppend may have another answer. Any goroutine; must not block.
	OnCapacity func()
	// OnFail is called once when the log has stopped, as the last action of the thread's goroutines, so it may
	// call Close.
	OnFail func(err error)
	// OpenMax is how many maximum-size frames may be on their way to Append after one successful CanAppend; 0 means 8.
	OpenMax int
	// Ring submits the writes that overlap others through io_uring. The files must be the kernel's.
	Ring bool
}

// A Thread appends to a replicated log. One goroutine (Raft's) passes it frames, and its own goroutines make them
// durable: one for each write in flight, or for all but the first one with a ring (thread_ring_linux.go).
//
//	Append: place all under one lock ─► seal, copy, index ─► publish: Entry sees them
//	                                                             │
//	WaitDurable, OnDurable ◄── durable ◄── one write per commit ◄─┘
//
// Writes overlap as far as the window admits; frames that have to wait form the next one (group_write.go).
//
// On a quick disk, a caller that would only wait can perform the write on its own goroutine if it can start immediately
// (Place, Write). That saves two wake-ups, a fifth of the total time on a quiet log.
type Thread struct {
	log  *Log
	o    ThreadOptions
	done chan struct{} // closed when the goroutines have done their last writes

	places []placement // of the Append under way, its caller's

	// Guarded by Log.mu.
	work     sync.Cond    // the goroutines: a commit has begun, or it is the end
	progress sync.Cond    // everybody else: durable, capacity, idle or closed
	begun    []groupWrite // that no goroutine has taken yet
	forRing  []groupWrite // the same, for the one with the ring
	wakeRing func()       // nil without one
	running  int          // goroutines
	idle     int          // of those without a ring, how many are not writing
	closing  bool
	closed   bool // the goroutines write no more
}

// NewThread makes the log's Thread and starts its first goroutine. A log has either one Thread or Writers.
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
	l.thread, l.queue.window = t, l.o.newWindow(threadInFlightMin)
	t.addGoroutine()
	l.space.framesNeeded.Store(int64(o.OpenMax + raftReservedFrames))
	l.space.recount()
	l.mu.Unlock()
	l.allocator.kick()
	if o.Ring {
		if err := t.startRing(); err != nil {
			l.o.Logger.Warn("the log has no io_uring, and writes with a thread for each commit in flight", "error", err)
		}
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

// Write begins the write of what was placed, or else has it follow those in flight. With wait, the caller's goroutine
// makes that write if the disk is quick. On a slow one it would miss the frames that come meanwhile. Any goroutine.
func (t *Thread) Write(wait bool) {
	l := t.log
	l.mu.Lock()
	var own groupWrite
	if wait = wait && l.queue.window.Quick() && !t.closing && l.failure.Load() == nil; wait {
		own, wait = l.queue.begin()
	}
	t.begin()
	l.mu.Unlock()
	if wait {
		t.write(&own, false)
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

// publish makes the copied frames visible. With write, it starts their write if it may.
func (t *Thread) publish(write bool) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range t.places {
		l.queue.at(p.commit).copying--
	}
	l.copied = l.last
	if write {
		t.begin()
	}
}

// begin hands the commits that may start to the goroutines. Under Log.mu.
func (t *Thread) begin() {
	for !t.closed && t.log.failure.Load() == nil {
		c, ok := t.log.queue.begin()
		if !ok {
			return
		}
		if t.wakeRing != nil && t.log.queue.begun > 1 { // A lone write is sooner done without the ring's hand-overs.
			t.forRing = append(t.forRing, c)
			t.wakeRing()
			continue
		}
		if t.begun = append(t.begun, c); len(t.begun) > t.idle {
			t.addGoroutine()
		}
		t.work.Signal()
	}
}

// addGoroutine is called under Log.mu. The window limits how many there can be.
func (t *Thread) addGoroutine() {
	if !t.log.o.manual {
		t.running++
		t.idle++
		go t.run()
	}
}

// run is a goroutine.
func (t *Thread) run() {
	for c, ok := t.next(); ok; c, ok = t.next() {
		t.write(&c, true)
	}
	t.leave()
}

// next waits for a commit to write. There is none at the end.
func (t *Thread) next() (c groupWrite, ok bool) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for !t.ends() && len(t.begun) == 0 {
		t.work.Wait()
	}
	t.idle--
	if t.ends() {
		return c, false
	}
	c = t.begun[0]
	t.begun = slices.Delete(t.begun, 0, 1)
	return c, true
}

// ends reports that the log has failed, or that Close was called and all is written. Under Log.mu.
func (t *Thread) ends() bool {
	return t.log.failure.Load() != nil || (t.closing && len(t.log.queue.writes) == 0)
}

// leave is the last action of each goroutine.
func (t *Thread) leave() {
	t.log.mu.Lock()
	t.running--
	last := t.running == 0
	t.log.mu.Unlock()
	if last {
		t.end()
	}
}

// write makes a commit durable. own says that the caller is one of the thread's goroutines.
func (t *Thread) write(c *groupWrite, own bool) {
	l := t.log
	l.kernelWrites.Add(1)
	err := disk.WriteBlocks(c.seg.file, c.blocks(), c.from)
	l.kernelWrites.Add(-1)
	t.completeWrite(c, own, err)
}

// completeWrite takes the outcome of a write.
func (t *Thread) completeWrite(c *groupWrite, own bool, err error) {
	t.log.recordWrite(c, err)
	if durable, grew := t.advance(c, own); grew && t.o.OnDurable != nil {
		t.o.OnDurable(durable)
	}
}

// advance marks a commit as written, unless the log has failed, and begins the next ones. The durable prefix grows only
// once all before it are written too.
func (t *Thread) advance(c *groupWrite, own bool) (durable uint64, grew bool) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if own {
		t.idle++
	}
	t.progress.Broadcast()
	if t.closing {
		t.wake()
	}
	before := l.durable.Load()
	l.markWriteDone(c.number)
	t.begin()
	return l.durable.Load(), l.durable.Load() > before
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

// wake wakes the goroutines and all waiters. The caller holds Log.mu.
func (t *Thread) wake() {
	t.work.Broadcast()
	t.progress.Broadcast()
	if t.wakeRing != nil {
		t.wakeRing()
	}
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
	t.begin()
	t.progress.Wait()
}

// Close writes everything that was appended and stops the goroutines. An Append that is waiting for capacity, and every
// later one, returns ErrClosed.
func (t *Thread) Close() {
	l := t.log
	l.mu.Lock()
	unattended := !t.closing && l.o.manual && t.wakeRing == nil // no goroutine will end it
	t.closing = true
	t.begin() // of what was only placed
	t.wake()
	l.mu.Unlock()
	if unattended {
		t.end()
	}
	<-t.done
	l.mu.Lock()
	if l.thread == t {
		l.thread = nil
	}
	l.mu.Unlock()
}
