package api

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/internal/testkit"
)

// TestUnreadPagesAreBounded: clients that ask for large pages and do not read them are refused more once the loop keeps
// enough for them. All others go on with what is small; what is large waits until those clients read, go, or have hung
// for long enough.
func TestUnreadPagesAreBounded(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend, func(o *settings) { o.IdleNs = int64(time.Hour) })
		f.createTopic("t", 3)
		f.put(1, "small")
		f.put(0, strings.Repeat("x", 7<<20))
		for range 3 {
			f.put(2, strings.Repeat("y", 200<<10))
		}
		f.call("PUT", "/kv/n/k", "small")
		l := f.server.loops[0]
		taken := testkit.BriefOrLong(unreadBytesMax-10<<20, 0) // so that a few pages fill the rest
		l.on(func() { l.unread.making += taken })
		// stalled is for how long clients have taken nothing, whatever the machine needed to get here.
		stalled := func(d time.Duration) {
			l.on(func() {
				for c, u := range l.unread.conns {
					l.unread.conns[c] = unreadConn{u.queued, l.net.Now() - int64(d)}
				}
			})
		}
		// Sockets fill over several turns, so a loop counts as full only once they take no more.
		full := func() (full bool) {
			for before := -1; ; time.Sleep(50 * time.Millisecond) {
				queued := 0
				l.on(func() {
					for c := range l.unread.conns {
						queued += c.net.Queued()
					}
					full = !l.unread.mayMake()
				})
				if !full || queued == before {
					return full
				}
				before = queued
			}
		}
		large := "/broker/consume/t/g/0?offset=0&max_bytes=16777216&encoding=b64"
		for _, end := range []func(slow []net.Conn){
			func(slow []net.Conn) {
				for _, c := range slow {
					_ = c.Close()
				}
			},
			func([]net.Conn) { stalled(unreadStallMax) },
		} {
			s := f.follow("/broker/consume/t/g/1?offset=latest", wire.LinesType)
			var slow []net.Conn
			for ; !full(); slow = append(slow, f.hang(large)) {
				if stalled(0); len(slow) == 60 {
					t.Fatal("sixty unread pages of ten megabytes were all kept")
				}
			}
			stalled(0)
			if status, m := f.call("GET", large, ""); status != 503 || m["error"] != "overloaded" {
				t.Error("another large message: ", status, m["error"])
			}
			for _, path := range []string{
				"/broker/consume/t/g/1?offset=0", "/kv/n/k", "/kv/n", "/feed/t?n=3&cursor1=_first",
			} {
				if status, text, _ := f.raw("GET", path, ""); status != 200 {
					t.Errorf("%s: %d %s", path, status, text)
				}
			}
			stalled(0)
			status, m := f.call("GET", "/broker/consume/t/g/2?offset=0", "")
			if status != 200 || m["count"] != 1.0 || m["truncated"] != true {
				t.Error("a page that would be large: ", status, m["count"], m["truncated"])
			}
			stalled(0)
			f.put(1, "news")
			if e, err := s.next(); err != nil || !strings.Contains(e.data, "news") {
				t.Error("a stream: ", e, err)
			}
			end(slow)
			waitFor(t, "room", func() bool { return !full() })
		}
	})
}

// hang asks for a page and does not read it.
func (f *fixture) hang(path string) net.Conn {
	c, _ := f.dial()
	fmt.Fprint(c, get(path))
	waitFor(f.t, "the answer", func() (made bool) {
		home := f.home(c)
		home.on(func() {
			for x := range home.conns {
				made = made || x.net.RemoteAddr() == c.LocalAddr().String() && x.net.Queued() > 0
			}
		})
		return made
	})
	return c
}

// TestStreamsWithoutRoomShowThatTheyLive: a stream whose next message has no room may wait for minutes, in which its
// client has to hear something.
func TestStreamsWithoutRoomShowThatTheyLive(t *testing.T) {
	f := newFixture(t, "auto")
	f.createTopic("t", 1)
	l := f.server.loops[0]
	s := f.follow("/broker/consume/t/g/0?offset=latest", wire.EventsType)
	l.on(func() { l.unread.making += unreadBytesMax })
	f.put(0, strings.Repeat("x", 2*unreadPageBytes))
	waitFor(t, "the stream to lack room", func() (starved bool) {
		l.on(func() {
			for c := range l.conns {
				if s := c.stream; s != nil && s.starved {
					s.wroteAt, starved = l.net.Now()-int64(heartbeatEvery), true
				}
			}
		})
		return starved
	})
	for line := ""; line != ":\n"; {
		_ = s.conn.SetReadDeadline(time.Now().Add(testkit.HangGuard))
		var err error
		if line, err = s.r.ReadString('\n'); err != nil {
			t.Fatal("instead of a comment: ", err)
		}
	}
	l.on(func() { l.unread.making -= unreadBytesMax })
	s.message(0)
}
