package api

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/engine"
)

// streamsLoop is the loop that owns the durable streams.
func (f *fixture) streamsLoop() *loop {
	return f.server.loops[f.broker.Engine().ShardOf(engine.StreamLog)]
}

// The poll ends after the TTL has run out, and before the next look for expired streams.
func TestStreamOutlivesTheLongPollThatWaitsOnIt(t *testing.T) {
	const ttl, wait = 1000 * time.Second, 1300 * time.Second
	f := newFixture(t, "auto", stopClock, func(o *settings) { o.StreamPollNs = int64(wait) })
	c, r := f.dial()
	f.onStream(201, "PUT", chat, "", "Stream-TTL", "1000")
	fmt.Fprint(c, get(chat+"?offset=now&live=long-poll"))
	f.awaitWaiting(1)
	f.advance(ttl)
	l := f.streamsLoop()
	l.on(func() { // advance would also look for expired streams
		f.clock().passed.Add(int64(wait - ttl))
		l.longPolls.wakeAll(true)
	})
	if status, body := answer(t, r, "GET"); status != 204 {
		t.Errorf("a reader that has waited all the time gets %d %s", status, body)
	}
}

func TestOffsetOfADeletedForkIsRefused(t *testing.T) {
	f := newFixture(t, "auto")
	const fork = chat + "/fork"
	f.onStream(201, "PUT", chat, `"question"`)
	_, h := f.onStream(201, "PUT", fork, `"old 1"`, "Stream-Forked-From", chat)
	f.onStream(204, "DELETE", fork, "")
	f.onStream(201, "PUT", fork, `"new 1"`, "Stream-Forked-From", chat)
	f.onStream(204, "POST", fork, `"new 2"`)
	f.onStream(410, "GET", fork+"?offset="+h.Get("Stream-Next-Offset"), "")
}

// A fork that comes while its source is being replaced is of the old source or of the new one, not of both.
func TestForkHasTheSettingsOfTheSourceThatItReads(t *testing.T) {
	f := newFixture(t, "auto")
	const fork = chat + "/fork"
	f.onStream(201, "PUT", chat, `"old"`, "Stream-TTL", "3600")
	f.log.Set(func(l *memLog) { l.Hold = true })
	c, r := f.dial()
	await := func(path string, exists bool) {
		l := f.streamsLoop()
		waitFor(t, "a change in flight", func() (ok bool) {
			l.on(func() { ok = (l.broker.Shard().Streams().Pending([]byte(path)) != nil) == exists })
			return ok
		})
	}
	request := func(method, path, header, body string) string {
		return fmt.Sprintf("%s %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer dev\r\n%sContent-Length: %d\r\n\r\n%s",
			method, path, header, len(body), body)
	}
	source := strings.TrimPrefix(chat, "/v1/stream/")
	deleter, _ := f.dial()
	fmt.Fprint(deleter, request("DELETE", chat, "", ""))
	await(source, false)
	creator, _ := f.dial()
	fmt.Fprint(creator, request("PUT", chat, "Content-Type: application/json\r\n", `"new"`))
	await(source, true)
	fmt.Fprint(c, request("PUT", fork, "Stream-Forked-From: "+chat+"\r\n", ""))
	waitFor(t, "the fork's request", func() (owed bool) {
		l := f.connLoop(c)
		l.on(func() {
			for x := range l.conns {
				owed = owed || (x.net.RemoteAddr() == c.LocalAddr().String() && x.pending > 0)
			}
		})
		return owed
	})
	f.log.Release()
	if status, body := answer(t, r, "PUT"); status != 201 {
		t.Fatal(status, body)
	}
	body, _ := f.onStream(200, "GET", fork, "")
	if _, h := f.onStream(200, "HEAD", fork, ""); body != `["new"]` || h.Get("Stream-TTL") != "" {
		t.Errorf("the fork reads %s and has the TTL %q", body, h.Get("Stream-TTL"))
	}
}

func TestForkIsRepeatedAfterItsSourceHasGone(t *testing.T) {
	f := newFixture(t, "auto")
	f.onStream(201, "PUT", chat, "1", "Stream-Expires-At", "2999-01-01T00:00:00Z")
	f.onStream(201, "PUT", chat+"/fork", "", "Stream-Forked-From", chat)
	f.onStream(204, "DELETE", chat, "")
	f.onStream(200, "PUT", chat+"/fork", "", "Stream-Forked-From", chat)
}

// Events that just end tell the client to connect again, so it would do that for ever.
func TestFollowerOfAStreamHearsOfDamage(t *testing.T) {
	f := newFixture(t, "auto")
	f.onStream(201, "PUT", chat, "1")
	f.log.Set(func(l *memLog) { l.Cold, l.Damage = true, errors.New("a checksum is wrong") })
	if status, body, _ := f.raw("GET", chat+"?offset=-1&live=sse", ""); !strings.Contains(string(body), "damaged") {
		t.Errorf("%d %q", status, body)
	}
}

func TestLocationOfAForwardedStreamIsWhereTheClientAsked(t *testing.T) {
	leader := newLeader(t, "auto", 1)
	f := newForwarder(t, "auto", leader.addr)
	if _, h := f.onStream(201, "PUT", chat, ""); h.Get("Location") != f.url+chat && h.Get("Location") != chat {
		t.Errorf("asked %s, and was sent to %s", f.url, h.Get("Location"))
	}
}

// Readers get a message inside an array, which is one level more.
func TestDeepestMessageOfAStreamCanBeShown(t *testing.T) {
	f := newFixture(t, "auto")
	f.onStream(201, "PUT", chat, "")
	deep := strings.Repeat(`{"a":`, 10_000) + "1" + strings.Repeat("}", 10_000)
	if status, _, _ := f.raw("POST", chat, deep, "Content-Type", "application/json"); status != 400 {
		f.onStream(200, "GET", "/broker/streams/allowed.chat/1", "")
	}
}

// An answer that nobody reads is kept by the connection's loop, whichever loop has made it.
func TestUnreadPagesOfStreamsAreBoundedOnEveryLoop(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 3 })
	f.onStream(201, "PUT", chat, strings.Repeat("x", 3<<20), "Content-Type", "text/plain")
	c, r := f.dial()
	for f.connLoop(c) == f.streamsLoop() {
		c, r = f.dial()
	}
	f.fillMemory(0)
	fmt.Fprint(c, get(chat))
	f.outwaitMemory()
	if status, body := answer(t, r, "GET"); status != 503 {
		t.Errorf("a loop without memory took an answer of %d bytes: %d", len(body), status)
	}
}
