package aof

import (
	"fmt"
	"runtime"

	"ayder/aof/internal/disk"
	"ayder/internal/uring"
)

// ringWrites are the writes that a Thread has in its ring. One thread waits for all of them, where blocking calls would
// each keep one of Go's processors from other goroutines, for up to 10 ms.
type ringWrites struct {
	thread    *Thread
	submitter *RingSubmitter
	writes    [inFlightMaxLimit]groupWrite // by number, modulo
	inFlight  int
}

// startRing gives the thread a goroutine with a ring.
func (t *Thread) startRing() error {
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // A ring belongs to its thread, and both end with this goroutine.
		ring, err := uring.New(uring.Config{Entries: inFlightMaxLimit})
		if err != nil {
			started <- err
			return
		}
		err = t.attachRing(ring)
		started <- err
		if err == nil {
			(&ringWrites{thread: t, submitter: NewRingSubmitter(ring)}).run(ring)
		}
		_ = ring.Close() // Every write has reported its own result.
		if err == nil {
			t.leave()
		}
	}()
	return <-started
}

func (t *Thread) attachRing(ring *uring.Ring) error {
	waker, err := ring.NewWaker(func() {})
	if err != nil {
		return err
	}
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	t.wakeRing = waker.Wake
	t.running++
	return nil
}

func (r *ringWrites) run(ring *uring.Ring) {
	t, l := r.thread, r.thread.log
	r.submitter.Start(r.complete)
	var begun []groupWrite
	for {
		l.mu.Lock()
		ends := t.ends()
		begun, t.forRing = t.forRing, begun[:0]
		l.mu.Unlock()
		for i := 0; i < len(begun) && !ends; i++ {
			r.submit(begun[i])
		}
		clear(begun)
		if ends && r.inFlight == 0 {
			return
		}
		if err := ring.Wait(-1); err != nil {
			l.fail("wait for the log's writes", err)
			return
		}
		ring.Dispatch()
	}
}

func (r *ringWrites) submit(c groupWrite) {
	r.writes[c.number%inFlightMaxLimit] = c
	r.inFlight++
	r.thread.log.kernelWrites.Add(1)
	r.submitter.Write(c.number, c.seg.file, c.blocks(), c.from)
}

// complete finishes a short write of whole blocks with a blocking call, since those are rare.
func (r *ringWrites) complete(number uint64, n int, err error) {
	c := r.writes[number%inFlightMaxLimit]
	r.writes[number%inFlightMaxLimit] = groupWrite{}
	switch size := int(c.to - c.from); {
	case err != nil || n == size:
	case n > 0 && n%BlockBytes == 0:
		err = disk.WriteBlocks(c.seg.file, c.blocks()[n:], c.from+int64(n))
	default:
		err = fmt.Errorf("%w: %d of %d bytes", disk.ErrShortWrite, n, size)
	}
	r.inFlight--
	r.thread.log.kernelWrites.Add(-1)
	r.thread.completeWrite(&c, false, err)
}
