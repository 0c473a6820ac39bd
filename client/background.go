package client

import (
	"context"
	"time"
)

// signal tells one goroutine that something has changed. That one then looks at the state, so signals need no count.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// await returns true once ready does, and false if ctx ends or the deadline passes first. A zero deadline never does.
func (s signal) await(ctx context.Context, deadline time.Time, ready func() bool) bool {
	var late <-chan time.Time
	for !ready() {
		if late == nil && !deadline.IsZero() {
			late = time.After(time.Until(deadline))
		}
		select {
		case <-s:
		case <-late:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// inBackground calls run on another goroutine. Calling stop ends its context, and waits until it has returned.
func inBackground(ctx context.Context, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		run(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

// outlast returns a context that ends d after ctx, or d from now if ctx has ended already.
func outlast(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(d, cancel) })
	return later, func() {
		stop()
		cancel()
	}
}
