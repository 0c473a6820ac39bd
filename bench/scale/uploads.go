package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const (
	sendersPer1000Topics = 3
	uploadBytes          = 8 << 20
	keptShare            = 0.1 // of the memory that uploads took; with less than this left, it counts as returned
	returnMax            = 90 * time.Second
)

// slowUploads has many senders stall one byte before the end of a large body, and then hang up.
func (t *trial) slowUploads() error {
	small, err := testkit.Dial(t.server.Addr)
	if err != nil {
		return err
	}
	defer small.Close()
	if _, err := small.Produce("t", 0, []byte("x")); err != nil {
		return err
	}
	before, err := proc.UsageOf(t.server.Pid())
	if err != nil {
		return err
	}
	senders, refused := t.topics*sendersPer1000Topics/1000, 0
	var stalled []*testkit.Client
	for range senders {
		c, err := t.stall()
		switch {
		case err == errRefused:
			refused++
		case err != nil:
			return err
		default:
			stalled = append(stalled, c)
		}
	}
	if _, err := small.Produce("t", 0, []byte("x")); err != nil {
		return fmt.Errorf("a small request beside slow uploads: %w", err)
	}
	during, err := proc.UsageOf(t.server.Pid())
	if err != nil {
		return err
	}
	for _, c := range stalled {
		c.Close()
	}
	took := time.Duration(0)
	if len(stalled) > 0 {
		took, err = t.awaitMemory(before.RSS + int64(keptShare*float64(during.RSS-before.RSS)))
	}
	t.note("senders", float64(senders))
	t.note("senders refused", float64(refused))
	t.note("upload MiB", float64(during.RSSPeak>>20))
	t.note("upload memory returned s", took.Seconds())
	t.add("slow uploads", fmt.Sprintf("%d of %d refused, %d MiB held, returned after %s ms",
		refused, senders, during.RSSPeak>>20, ms(took)))
	return err
}

// stall sends all of an upload but its last byte.
func (t *trial) stall() (*testkit.Client, error) {
	c, err := testkit.Dial(t.server.Addr)
	if err != nil {
		return nil, err
	}
	request := c.AppendRequest(nil, "POST", "/broker/topics/t/produce-ndjson", make([]byte, uploadBytes))
	_ = c.Send(request[:len(request)-1]) // a refusal may cut this short; the answer tells
	c.Timeout = 50 * time.Millisecond    // a refusal was sent long before the last byte
	r, err := c.Receive("POST")
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return c, nil
	}
	c.Close()
	if err == nil && r.Status == http.StatusServiceUnavailable {
		return nil, errRefused
	}
	return nil, cmp.Or(err, fmt.Errorf("an unfinished upload was answered with %s", &r))
}

// awaitMemory returns how long the server takes to shrink to rss bytes, or returnMax.
func (t *trial) awaitMemory(rss int64) (_ time.Duration, err error) {
	began := time.Now()
	testkit.Within(returnMax, func() bool {
		var u proc.Usage
		u, err = proc.UsageOf(t.server.Pid())
		return err != nil || u.RSS <= rss
	})
	return min(time.Since(began), returnMax), err
}
