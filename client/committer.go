package client

import (
	"context"
	"fmt"
	"net/url"
	"sync/atomic"
	"time"
)

// committer commits what is done, one request at a time. Its methods are for the loop, except for soon.
type committer struct {
	progress *progress
	resets   *resets
	wake     signal // the loop's
	// send makes q, which has only its query and its wait, a commit of offsets.
	send func(ctx context.Context, q Request, offsets []partitionOffset) error

	stopRun func() // nil unless it commits in the background
	due     atomic.Bool
	dueAt   chan time.Time        // has room for the one time that is sent while due is set
	failure atomic.Pointer[error] // of the latest automatic commit; none follows in the background
}

func newCommitter(p *progress, r *resets, wake signal) *committer {
	return &committer{progress: p, resets: r, wake: wake, dueAt: make(chan time.Time, 1)}
}

// start begins to commit in the background, which goes on after ctx has ended.
func (c *committer) start(ctx context.Context) {
	c.stopRun = inBackground(context.WithoutCancel(ctx), c.run)
}

func (c *committer) runs() bool { return c.stopRun != nil }

// stop gives up the commit that is under way, and forgets a failure.
func (c *committer) stop() {
	if c.runs() {
		c.stopRun()
	}
	c.stopRun = nil
	c.failure.Store(nil)
	select {
	case <-c.dueAt:
	default:
	}
	c.due.Store(false)
}

// soon has what is done committed in the background. It is for any goroutine.
func (c *committer) soon() {
	if !c.due.Load() && !c.due.Swap(true) {
		select {
		case c.dueAt <- time.Now().Add(commitDelay):
		default: // It has raced with stop, and the time that is there will do.
		}
	}
}

func (c *committer) run(ctx context.Context) {
	for {
		select {
		case at := <-c.dueAt:
			sleep(ctx, time.Until(at))
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return
		}
		c.due.Store(false)
		if err := c.commitLingering(ctx, c.progress.finished()); err != nil {
			c.failure.Store(&err)
			c.wake.send()
			return
		}
	}
}

// commitLingering makes a commit that nobody waits for, so the server may let it share another's write.
func (c *committer) commitLingering(ctx context.Context, offsets []partitionOffset) error {
	q := Request{Query: url.Values{"linger_ms": {millis(commitLinger)}}, Wait: commitLinger}
	return c.request(ctx, q, offsets)
}

// failed returns the error of an automatic commit, until stop or the next commit.
func (c *committer) failed() error {
	if err := c.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// failedInOutage reports whether a commit has used up its time for retries. If that was while the program worked, the
// server may be back.
func (c *committer) failedInOutage() bool {
	err := c.failure.Load()
	return err != nil && isOutage(*err)
}

// flush commits what is done, and waits for that.
func (c *committer) flush(ctx context.Context) error {
	err := c.commit(ctx, c.progress.finished())
	if err != nil {
		c.stop()
		c.failure.Store(&err)
	}
	return err
}

// commit overtakes the background's commit, and waits for its own, for up to cleanupTimeout after ctx has ended.
func (c *committer) commit(ctx context.Context, offsets []partitionOffset) error {
	if c.runs() {
		c.stop()
		defer c.soon()
		defer c.start(ctx)
	}
	if len(offsets) == 0 {
		return nil
	}
	ctx, cancel := outlast(ctx, cleanupTimeout)
	defer cancel()
	err := c.request(ctx, Request{}, offsets)
	if err != nil && ctx.Err() != nil { // This must not pass for the quiet end that the caller has asked for.
		return fmt.Errorf("the last commit was not confirmed within %v; %w", cleanupTimeout, ErrUncertain)
	}
	return err
}

func (c *committer) request(ctx context.Context, q Request, offsets []partitionOffset) error {
	if len(offsets) == 0 {
		return nil
	}
	if err := c.send(ctx, q, offsets); err != nil {
		return explainOldServer(err, "not_found")
	}
	for _, o := range offsets {
		c.progress.noteCommit(topicPartition{o.Topic, o.Partition}, o.Offset)
		c.resets.noteCommit(topicPartition{o.Topic, o.Partition}, historyOffset{o.Offset, o.History})
	}
	return nil
}
