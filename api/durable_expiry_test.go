package api

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/engine"
)

// onChat shows the stream at chat, with the changes in flight, on its loop. It may be nil.
func (f *fixture) onChat(look func(*engine.DurableStream)) {
	l := f.streamsLoop()
	l.on(func() { look(l.broker.Shard().Streams().Pending([]byte(strings.TrimPrefix(chat, "/v1/stream/")))) })
}

// After the log has stopped, what was in flight is never applied, and there is no batch to wait for.
func TestForkOfAStreamWhoseReplacementFailedIsRefused(t *testing.T) {
	f := newFixture(t, "auto")
	f.onStream(201, "PUT", chat, `"old"`)
	f.log.Set(func(l *memLog) { l.Hold = true })
	for i, method := range []string{"DELETE", "PUT"} {
		c, _ := f.dial()
		fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer dev\r\nContent-Length: 0\r\n\r\n",
			method, chat)
		waitFor(t, "the change is in flight", func() bool { return f.parked() == i+1 })
	}
	f.log.Set(func(l *memLog) { l.Failure = errors.New("the disk is broken") })
	f.log.Release()
	waitFor(t, "both have failed", func() bool { return !f.busy() })
	if status, body, _ := f.raw("PUT", chat+"/fork", "", "Stream-Forked-From", chat); status < 500 {
		t.Errorf("%d %s", status, body)
	}
}

// A disk that is too full for renewals still takes deletions.
func TestStreamThatIsReadOutlivesAFullDisk(t *testing.T) {
	f := newFixture(t, "auto", stopClock, func(o *settings) {
		o.Shortage, o.ShortBatchBytes = func() aof.Shortage { return aof.NoCommits }, aof.ShortBatchBytes
	})
	f.onStream(201, "PUT", chat, "1", "Stream-TTL", "2")
	f.log.Set(func(l *memLog) { l.Refusal = aof.ErrNoSpace })
	for range 20 {
		f.advance(250 * time.Millisecond)
		f.onStream(200, "GET", chat, "")
	}
}

// A log that has stopped refuses writes, and reads go on.
func TestStreamThatIsReadOutlivesABrokenDisk(t *testing.T) {
	f := newFixture(t, "auto", stopClock)
	f.onStream(201, "PUT", chat, "1", "Stream-TTL", "2")
	f.log.Set(func(l *memLog) { l.Failure = errors.New("the disk is broken") })
	for range 20 {
		f.advance(250 * time.Millisecond)
		f.onStream(200, "GET", chat, "")
		_, list, _ := f.raw("GET", "/broker/streams", "")
		if !strings.Contains(string(list), strings.TrimPrefix(chat, "/v1/stream/")) {
			t.Fatalf("after %v the list is %s", time.Duration(f.clock().passed.Load()), list)
		}
	}
}

// chatExpiresIn returns the time left until the logged expiry of the stream at chat, or 0 if it is gone.
func (f *fixture) chatExpiresIn() (left time.Duration) {
	f.onChat(func(s *engine.DurableStream) {
		if s != nil {
			left = time.UnixMilli(int64(s.ExpiryMs)).Sub(f.clock().Now())
		}
	})
	return left
}

// Or the stream could be gone when the server is back, a moment after it was read.
func TestReadDuringAShutdownRenewsItsStream(t *testing.T) {
	const ttl = 10 * time.Second
	f := newFixture(t, "auto", stopClock, func(o *settings) { o.Loops, o.LastCallNs = 1, int64(time.Hour) })
	f.onStream(201, "PUT", chat, "1", "Stream-TTL", "10")
	greeted := func() (net.Conn, *bufio.Reader) {
		c, r := f.dial()
		fmt.Fprint(c, get("/health"))
		answer(t, r, "GET")
		return c, r
	}
	c, r := greeted()
	idle, _ := greeted() // keeps the server from ending
	defer idle.Close()
	f.advance(ttl / 2) // so a read must be logged
	go func() { _ = f.net.Shutdown(context.Background()) }()
	waitFor(t, "the drain", func() bool { return f.net.Loops()[0].Draining() })
	fmt.Fprint(c, get(chat))
	status, body := answer(t, r, "GET")
	if d := f.chatExpiresIn(); status != 200 || d < ttl {
		t.Errorf("%d %s, and the stream expires %v after this read", status, body, d)
	}
}

// The log's expiry is all that the next leader, or this node after a restart, knows of a reader that was waiting.
func TestFollowedStreamHasTimeLeftForAFailOver(t *testing.T) {
	f := newFixture(t, "auto", stopClock)
	f.onStream(201, "PUT", chat, "", "Stream-TTL", "5")
	c, r := f.dial()
	fmt.Fprint(c, get(chat+"?offset=now&live=sse"))
	readHead(t, r, "GET")
	for range 120 {
		f.advance(50 * time.Millisecond)
		if left := f.chatExpiresIn(); left < 200*time.Millisecond {
			t.Fatalf("a stream with a reader and a TTL of 5s would not outlive a pause of %v", left)
		}
	}
}

// Without memory pages become small, and only a message that is large by itself waits.
func TestPagesBecomeSmallOnEveryLoop(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 3 })
	f.createTopic("t", 1)
	f.onStream(201, "PUT", chat, "", "Content-Type", "text/plain")
	for range 20 {
		small := strings.Repeat("x", 3000)
		f.onStream(204, "POST", chat, small, "Content-Type", "text/plain")
		f.put(0, small)
	}
	f.fillMemory(0)
	for _, connLoop := range f.server.loops {
		c, r := f.dial()
		for f.connLoop(c) != connLoop {
			c, r = f.dial()
		}
		for _, path := range []string{chat, "/broker/consume/t/g/0?offset=0"} {
			fmt.Fprint(c, get(path))
			if status, body := answer(t, r, "GET"); status != 200 {
				t.Errorf("%s on loop %d: %d %s", path, connLoop.index, status, body)
			}
		}
	}
}

// Like the start, an inherited offset is good for the next fork at the path too, which has other data behind it.
func TestPageOfAForkFromAnInheritedOffsetIsNotKeptByBrowsers(t *testing.T) {
	f := newFixture(t, "auto")
	const fork = chat + "/fork"
	_, h := f.onStream(201, "PUT", chat, `"question"`)
	url := fork + "?offset=" + h.Get("Stream-Next-Offset")
	f.onStream(201, "PUT", fork, `"first answer"`, "Stream-Forked-From", chat, "Stream-Closed", "true")
	first, h := f.onStream(200, "GET", url, "")
	f.onStream(204, "DELETE", fork, "")
	f.onStream(201, "PUT", fork, `"second answer"`, "Stream-Forked-From", chat)
	second, _ := f.onStream(200, "GET", url, "")
	if strings.Contains(h.Get("Cache-Control"), "max-age") {
		t.Errorf("one URL gave %s with %q, and then %s", first, h.Get("Cache-Control"), second)
	}
}
