package objstore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"
)

// A call is limited by its progress, not by its total time, so that a slow connection gets through and a dead one does
// not.
const (
	stallMax      = time.Minute
	progressBytes = 16 << 10 // what must move in that time; a trickle would never end

	// What is sent vanishes into buffers, of the kernel or of a proxy, where its progress cannot be seen.
	buffersBytes       = 4 << 20
	slowBytesPerSecond = 16 << 10
)

var errStalled = fmt.Errorf("%w: no answer in time", ErrUnavailable)

// watchdog ends its context with errStalled when a call makes no progress.
type watchdog struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	timer   *time.Timer
	timeout time.Duration
}

// watch begins a call that sends so many bytes. The caller must stop it.
func watch(ctx context.Context, sends int) *watchdog {
	w := &watchdog{timeout: stallMax + time.Duration(min(sends, buffersBytes))*time.Second/slowBytesPerSecond}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	w.timer = time.AfterFunc(w.timeout, func() { w.cancel(errStalled) })
	return w
}

func (w *watchdog) progress() { w.timer.Reset(w.timeout) }

func (w *watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// ended says why the call to a target has been given up, or returns nil.
func (w *watchdog) ended(target string) error {
	if context.Cause(w.ctx) == errStalled {
		return fmt.Errorf("%w from %s", errStalled, target)
	} else if err := w.ctx.Err(); err != nil {
		return fmt.Errorf("waiting for %s: %w", target, err)
	}
	return nil
}

// watchedReader reports to a watchdog what is read.
type watchedReader struct {
	from  io.Reader
	w     *watchdog
	moved int // bytes since the last report
}

func (r *watchedReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p[:min(len(p), 16*progressBytes)]) // a file's Read returns only when p is full
	r.moved += n
	if r.moved >= progressBytes {
		r.moved = 0
		r.w.progress()
	}
	return n, err
}

const (
	// workersMax bounds the threads, and the copies of objects, that a file system which hangs can hold.
	workersMax = 8

	// cancelGrace lets a call end that is only busy, so that it does not touch files after it has returned.
	cancelGrace = 500 * time.Millisecond
)

// workers runs what no context can interrupt, such as system calls, on goroutines that the caller can leave behind.
type workers chan struct{}

func newWorkers() workers { return make(workers, workersMax) }

// start waits for a free worker, and gives it the work. It returns nil if the call ends first.
func (ws workers) start(w *watchdog, work func() error) (done <-chan error) {
	if w.ctx.Err() != nil {
		return nil
	}
	select {
	case ws <- struct{}{}:
	case <-w.ctx.Done():
		return nil
	}
	result := make(chan error, 1)
	go func() {
		result <- work()
		<-ws
	}()
	return result
}

// await returns the result of some work on a target, unless the call ends first.
func await[T any](ws workers, w *watchdog, target string, work func() (T, error)) (T, error) {
	var value, none T
	done := ws.start(w, func() (err error) {
		value, err = work()
		return err
	})
	if done == nil {
		return none, w.ended(target)
	}
	var err error
	select {
	case err = <-done:
	case <-w.ctx.Done():
		select {
		case err = <-done:
		case <-time.After(cancelGrace):
			return none, w.ended(target)
		}
	}
	if err != nil {
		return none, cmp.Or(w.ended(target), err)
	}
	return value, nil
}
