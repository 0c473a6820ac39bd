package cli

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"sync"
	"time"
)

// printedRange is messages of one partition that have been written out.
type printedRange struct {
	partition   uint32
	first, last uint64
	history     string
}

// committer commits what one reader has printed, in the background and one commit at a time.
type committer struct {
	c         *consumer
	ctx       context.Context // for the reader; it also ends when a commit has failed
	interrupt context.CancelFunc
	timer     *time.Timer

	mu         sync.Mutex
	due        *printedRange
	wholePages *printedRange // the part of due that is before the page being printed

	sending sync.Mutex // held during a commit
	failure error      // under sending; nothing is committed after it
}

func (c *consumer) newCommitter(ctx context.Context) *committer {
	k := &committer{c: c}
	k.ctx, k.interrupt = context.WithCancel(ctx)
	return k
}

// add has the group's offset committed past more messages.
func (k *committer) add(printed printedRange) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.due != nil {
		printed.first = k.due.first
	} else if !k.c.commitEachPage {
		k.timer = time.AfterFunc(commitDelay, func() { _ = k.commitDue(true) }) // finish returns the failure.
	}
	k.due = &printed
}

func (k *committer) beginPage() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.wholePages = k.due
}

// dropPage takes back what was added since beginPage, unless its commit has been sent.
func (k *committer) dropPage() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.due = k.wholePages
}

// finish commits all that was added, and returns the failure of any commit.
func (k *committer) finish() error {
	defer k.interrupt()
	if k.timer != nil {
		k.timer.Stop()
	}
	return k.commitDue(false)
}

func (k *committer) commitDue(linger bool) error {
	k.sending.Lock()
	defer k.sending.Unlock()
	k.mu.Lock()
	due := k.due
	k.due, k.wholePages = nil, nil
	k.mu.Unlock()
	if due == nil || k.failure != nil {
		return k.failure
	}
	if err := k.c.commitPast(due, linger); err != nil {
		k.failure = fmt.Errorf("offsets %d to %d were printed; commit: %w", due.first, due.last, err)
		k.interrupt()
	}
	return k.failure
}

// commitPast commits the group's offset past some messages. A server expects either the next offset or, with
// --commit-is=last, that of the last message, and does not say which. Sending the lower one skips nothing in either
// case, and the resulting position shows whether it was enough.
func (c *consumer) commitPast(printed *printedRange, linger bool) error {
	if c.commitIsNext.Load() {
		return c.commitOffset(printed, printed.last+1, linger)
	}
	if err := c.commitOffset(printed, printed.last, linger); err != nil {
		return err
	}
	var pg page
	next := c.pageCall(printed.partition, url.Values{"limit": {"1"}, "consistency": {"leader"}})
	body, err := c.s.doUninterrupted(next)
	if err == nil {
		err = decode(body, &pg)
	}
	if err != nil || len(pg.Messages) == 0 || pg.Messages[0].Offset != printed.last {
		return err
	}
	c.commitIsNext.Store(true)
	return c.commitOffset(printed, printed.last+1, false)
}

// commitOffset may linger, which lets the server put the commit into another's write.
func (c *consumer) commitOffset(printed *printedRange, offset uint64, linger bool) error {
	q, err := commitCall(c.group, c.topic, printed.partition, offset, printed.history)
	if err != nil {
		return err
	}
	if linger && !c.lingerRefused.Load() {
		lingering := q
		lingering.query = url.Values{"linger_ms": {strconv.FormatInt(commitLinger.Milliseconds(), 10)}}
		lingering.wait = commitLinger
		if _, err := c.s.doUninterrupted(lingering); refusal(err).Code != "unknown_parameter" {
			return err
		}
		c.lingerRefused.Store(true)
	}
	_, err = c.s.doUninterrupted(q)
	return err
}
