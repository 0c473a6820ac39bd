package aof

import (
	"fmt"
	"math/bits"
	"slices"
	"sync/atomic"

	"ayder/aof/internal/disk"
	"ayder/internal/invariant"
	"ayder/internal/record"
)

// Submitter starts one writer's durable writes. RingSubmitter and PoolSubmitter implement it.
type Submitter interface {
	// Start is called once, by NewWriter: complete must be called on the writer's loop, once per Write, never from
	// inside Write.
	Start(complete func(token uint64, n int, err error))
	// Write starts a durable write of p, whole blocks from page-aligned memory, at off of f, and returns at
	// once. p belongs to the submitter until the completion; n is how many bytes are durable.
	Write(token uint64, f File, p []byte, off int64)
}

// soloTerm is the term of every frame written without Raft.
const soloTerm = 1

// A Writer appends batches for one loop; all its methods belong to that loop. The life of a batch:
//
//	Admit, ReserveSpace ─► (the owner fills the batch) ─► Append: place, seal, copy into the image, index
//	                                                   │ one write with the frames of other loops (group_write.go)
//	                                                   ▼
//	              Done, in log order  ◄── Deliver ◄── the durable prefix grows
//
// There is no thread between a loop and the disk: whichever loop finds a commit ready writes it through its own
// submitter. The completion wakes the other loops that have frames in it. They deliver, and append what they have
// gathered in the meantime; the last of them starts the next write. Each writer keeps its batches in a ring in log
// order, so delivery needs no lock.
type Writer struct {
	log  *Log
	bit  uint64 // in sets of writers
	sub  Submitter
	wake func() // any thread

	ring       []pendingBatch // by position modulo length
	head, tail uint64         // parked batches are [head, tail)
	delivering bool
	claim      int64 // bytes; written under Log.mu

	writes  []write // by the commit's number, which is the submitter's token, modulo length
	writing int     // how many are at the disk
}

// pendingBatch is one batch from Append to Done.
type pendingBatch struct {
	batch *record.Batch
	// index is 0 if the batch was never placed, because the log had failed. Another loop sets that of a prepared batch.
	index atomic.Uint64
}

// write is a commit at the disk.
type write struct {
	groupWrite
	written int // bytes
}

// NewWriter registers a loop. wake is called from any thread when Deliver has work or when Admit, having refused, is
// worth asking again; it must not block.
func (l *Log) NewWriter(sub Submitter, wake func()) *Writer {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writerCount == l.o.WritersMax {
		panic(fmt.Sprintf("bug: more than %d writers", l.o.WritersMax))
	}
	w := &Writer{
		log: l, bit: 1 << l.writerCount, sub: sub, wake: wake,
		ring: make([]pendingBatch, l.o.InFlightMax*(1+preparedSlots)), writes: make([]write, l.o.InFlightMax),
	}
	l.writers[l.writerCount] = w
	l.writerCount++
	l.space.framesNeeded.Store(admitFramesMin)
	l.space.recount()
	sub.Start(w.complete)
	l.allocator.kick()
	return w
}

// InFlight is how many batches were appended and not delivered.
func (w *Writer) InFlight() int { return int(w.tail - w.head) }

// Delivered reports whether the writers, whose loops must have ended, have run Done for all their batches.
func (l *Log) Delivered() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !slices.ContainsFunc(l.writers[:l.writerCount], func(w *Writer) bool { return w.InFlight() > 0 })
}

// Writing reports whether a write is at the disk through this writer's submitter. It may hold only other writers'
// frames.
func (w *Writer) Writing() bool { return w.writing > 0 }

// Append takes the batch; its Done is called later, once, in log order, on this loop. Append never blocks and, after
// Admit and ReserveSpace, never fails for space. It is a bug to overfill the ring: see preparedSlots.
func (w *Writer) Append(b *record.Batch) {
	l := w.log
	f := w.enqueueBatch(b)
	if l.Err() != nil {
		w.wake()
		return
	}
	p, refused := w.place(b, w.bit)
	f.index.Store(p.index)
	l.copyFrame(b, &p)
	w.copied(&p, refused)
}

// copied lets the commit of a frame that is in the image begin.
func (w *Writer) copied(p *placement, refused uint64) {
	l := w.log
	l.mu.Lock()
	l.queue.at(p.commit).copying--
	w.beginWrites()
	l.mu.Unlock()
	l.wakeWriters(refused)
}

// place exchanges w's claim for a place. owners wait for the frame, and refused are the writers to wake now.
func (w *Writer) place(b *record.Batch, owners uint64) (p placement, refused uint64) {
	l := w.log
	if b.Empty() || b.Size() > l.o.FrameBytesMax {
		panic(fmt.Sprintf("bug: batch of %d bytes appended, the limit is %d", b.Size(), l.o.FrameBytesMax))
	}
	if invariant.Enabled && w.claim > 0 && int64(b.Size()) > w.claim {
		panic(fmt.Sprintf("bug: batch of %d bytes appended, %d were claimed", b.Size(), w.claim))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	p = l.place(int64(record.AlignedSize(b.Size())), b.TimeMs)
	l.queue.at(p.commit).writers |= owners
	return p, w.release()
}

// Flush signals that the loop appends nothing more for now. It must be called before the loop sleeps, because other
// writers' frames may be waiting for it.
func (w *Writer) Flush() {
	if l := w.log; l.awaitedWriters.Load()&w.bit != 0 {
		l.mu.Lock()
		w.beginWrites()
		l.mu.Unlock()
	}
}

// beginWrites submits the commits that are ready, unless another writer is about to add to them. It is called under
// Log.mu, and lets go of it around each submission.
func (w *Writer) beginWrites() {
	l := w.log
	l.awaitedWriters.And(^w.bit)
	for l.awaitedWriters.Load() == 0 && l.failure.Load() == nil {
		c, ok := l.queue.begin()
		if !ok {
			return
		}
		l.mu.Unlock()
		x := w.write(c.number)
		*x = write{groupWrite: c}
		w.submit(x)
		l.mu.Lock()
	}
}

// enqueueBatch puts the batch at the end of the ring.
func (w *Writer) enqueueBatch(b *record.Batch) *pendingBatch {
	if w.InFlight() == len(w.ring) {
		panic(fmt.Sprintf("bug: more than %d batches in flight", len(w.ring)))
	}
	f := w.at(w.tail)
	w.tail++
	f.batch = b
	f.index.Store(0)
	return f
}

func (w *Writer) at(position uint64) *pendingBatch { return &w.ring[position%uint64(len(w.ring))] }

func (w *Writer) write(number uint64) *write { return &w.writes[number%uint64(len(w.writes))] }

func (w *Writer) submit(x *write) {
	w.writing++
	w.log.kernelWrites.Add(1)
	w.sub.Write(x.number, x.seg.file, x.blocks()[x.written:], x.from+int64(x.written))
}

// complete handles a completion. A short write of whole blocks is continued, since nothing has been acknowledged for it
// yet. Any other shortfall stops the log.
func (w *Writer) complete(token uint64, n int, err error) {
	l := w.log
	w.writing--
	l.kernelWrites.Add(-1)
	if l.Err() != nil {
		w.Deliver()
		return
	}
	x := w.write(token)
	left := int(x.to-x.from) - x.written
	if err == nil && n > 0 && n < left && n%BlockBytes == 0 {
		x.written += n
		w.submit(x)
		return
	}
	if err == nil && n != left {
		err = fmt.Errorf("%w: %d of %d bytes", disk.ErrShortWrite, n, left)
	}
	l.recordWrite(&x.groupWrite, err)
	w.acknowledge(token)
}

// acknowledge extends the durable prefix and wakes the writers to deliver.
func (w *Writer) acknowledge(number uint64) {
	l := w.log
	l.mu.Lock()
	writers := l.markWriteDone(number)
	l.mu.Unlock()
	l.wakeWriters(writers &^ w.bit)
	w.Deliver()
}

// wakeWriters wakes a set of writers.
func (l *Log) wakeWriters(set uint64) {
	for ; set != 0; set &= set - 1 {
		l.writers[bits.TrailingZeros64(set)].wake()
	}
}

// Deliver runs Done for every batch whose outcome is known. Done may append again.
func (w *Writer) Deliver() {
	if w.delivering {
		return
	}
	w.delivering = true
	for w.head != w.tail {
		f := w.at(w.head)
		index := f.index.Load()
		if index == prepared { // even after a failure, because another loop may be reading the batch
			break
		}
		err, known := w.log.outcome(index)
		if !known {
			break
		}
		b := f.batch
		f.batch = nil
		w.head++
		b.Done(b, err)
	}
	w.delivering = false
}

// outcome reports whether index is durable (nil), lost (the failure), or not yet decided.
func (l *Log) outcome(index uint64) (err error, known bool) {
	if index != 0 && index <= l.durable.Load() {
		return nil, true
	}
	if err = l.Err(); err == nil {
		return nil, false
	}
	// durable may have advanced between the two loads; after a failure it no longer does.
	if index != 0 && index <= l.durable.Load() {
		return nil, true
	}
	return err, true
}
