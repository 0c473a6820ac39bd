package client

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// committer commits a member's handled offsets in the background, one request at a time. It has a goroutine only while
// there is something to commit. Its methods are for the member's loop, and it tells the program nothing itself.
type committer struct {
	ctx   context.Context // which does not end with the loop's
	delay time.Duration   // from the first offset that is added until its commit
	send  func(context.Context, []partitionOffset) error

	cancel context.CancelFunc // of the latest goroutine
	done   chan struct{}      // closed when that has ended
	failed atomic.Bool        // failure is set; the loop asks this before each record

	mu        sync.Mutex
	running   bool
	due       []*progress
	dueAt     time.Time
	confirmed []partitionOffset // since the loop last took them
	failure   error             // Nothing more is sent until the loop has taken it.
	interrupt func()            // ends the loop's latest poll
}

// add has what was handled in some partitions committed.
func (c *committer) add(partitions []*progress) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, at := range partitions {
		if at.handled.offset <= at.committed {
			continue
		}
		if at.due.offset == 0 {
			c.enlist(at)
		}
		at.due = at.handled
	}
}

func (c *committer) enlist(at *progress) {
	if len(c.due) == 0 {
		c.dueAt = time.Now().Add(c.delay)
	}
	c.due = append(c.due, at)
	if c.running || c.failure != nil {
		return
	}
	ctx, cancel := context.WithCancel(c.ctx)
	done := make(chan struct{})
	c.running = true
	c.cancel, c.done = cancel, done
	go func(wait time.Duration) {
		defer close(done)
		defer cancel()
		for more := true; more && (wait <= 0 || sleep(ctx, wait)); {
			offsets := c.takeDue()
			wait, more = c.settle(ctx, offsets, c.send(ctx, offsets))
		}
	}(c.delay)
}

func (c *committer) takeDue() []partitionOffset {
	c.mu.Lock()
	defer c.mu.Unlock()
	offsets := make([]partitionOffset, len(c.due))
	for i, at := range c.due {
		offsets[i], at.due = at.entry(at.due), historyOffset{}
	}
	c.due = c.due[:0]
	return offsets
}

// settle records how a commit has ended, and returns whether another is to follow, and when.
func (c *committer) settle(ctx context.Context, offsets []partitionOffset, err error) (wait time.Duration, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		c.confirmed = append(c.confirmed, offsets...)
	case ctx.Err() == nil:
		c.failure = err
		c.failed.Store(true)
		if c.interrupt != nil {
			c.interrupt()
		}
	}
	c.running = err == nil && len(c.due) > 0
	return time.Until(c.dueAt), c.running
}

func (c *committer) takeConfirmed() (offsets []partitionOffset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	offsets, c.confirmed = c.confirmed, nil
	return offsets
}

// failedInOutage reports whether a commit has used up its time for retries.
func (c *committer) failedInOutage() bool {
	return c.failed.Load() && isOutage(c.failure) // Only stop changes a failure that is set.
}

// await returns when all that was added is committed, a commit has failed, or ctx has ended.
func (c *committer) await(ctx context.Context) {
	if c.done != nil {
		select {
		case <-c.done:
		case <-ctx.Done():
		}
	}
}

// untilFailure returns a context that also ends when a commit has failed.
func (c *committer) untilFailure(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.interrupt = cancel
	if c.failure != nil {
		cancel()
	}
	return ctx, cancel
}

// stop drops what is due, gives up the commit that is under way, and returns the failure of an earlier one. Afterwards
// the committer is as new, but for what it has confirmed.
func (c *committer) stop() (failure error) {
	if c.done == nil {
		return nil
	}
	c.cancel()
	<-c.done
	c.takeDue()
	c.running, c.done = false, nil
	failure, c.failure = c.failure, nil
	c.failed.Store(false)
	return failure
}
