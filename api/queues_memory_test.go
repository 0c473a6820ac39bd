package api

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/internal/budget"
	"ayder/test/testkit"
)

// The leader has committed the leases and answered. It is not silent, so a new leader is no reason to give up on it.
func TestAnswerThatWaitsForMemoryOutlastsItsLeader(t *testing.T) {
	testkit.Slow(t)
	leader := newLeader(t, "auto", 1)
	leader.queueFixture(1, "")
	f := newForwarder(t, "auto", leader.addr)
	l := f.server.loops[0]
	c, r := f.dial()
	fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000", ""))
	leader.awaitWaiting(1)
	free := f.fillMemory(0)
	leader.enqueue("", strings.Repeat("x", largeBytes))
	waitFor(t, "the answer", func() (left bool) {
		l.on(func() {
			for c := range l.conns {
				left = left || (c.call != nil && c.call.awaitsMemory.Load())
			}
		})
		return left
	})
	f.believeIn("127.0.0.1") // without a port, so no connection is made
	time.Sleep(3 * relayCheckEvery)
	free()
	if status, body := answer(t, r, "POST"); status != 200 {
		leader.awaitQueue(`"in_flight":1`)
		t.Errorf("the job is leased, and its worker got %d %s", status, body)
	}
}

// A worker that leaves while its job is read from the disk must not use up an attempt, whatever loop it is on.
func TestWorkerThatLeftDuringAReadGetsNoJob(t *testing.T) {
	for name, elsewhere := range map[string]bool{"same loop": false, "another loop": true} {
		subtest(t, name, func(t *testing.T) {
			f := newFixture(t, "auto", func(o *settings) { o.Loops = 2 })
			f.queueFixture(1, "")
			host := f.server.loops[f.broker.Engine().Topic([]byte("t")).Partition(0).Shard()]
			c, _ := f.dial()
			for (f.connLoop(c) != host) != elsewhere {
				c, _ = f.dial()
			}
			connLoop := f.connLoop(c)
			fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000", ""))
			f.awaitWaiting(1)
			var worker *conn
			host.on(func() {
				for lp := range host.longPolls.waiting {
					worker = lp.conn
				}
			})
			release := f.enqueueAndHoldRead(t)
			_ = c.Close()
			waitFor(t, "the close", func() (gone bool) {
				connLoop.on(func() { gone = worker.gone() })
				return gone
			})
			release()
			if got := f.takeNow("wait_ms=20000").Messages; len(got) != 1 {
				f.awaitQueue(`"in_flight":1`)
				t.Error("the job went to a connection that was known to be closed")
			}
		})
	}
}

// Memory is about the bytes of the answer, which may be six times those of its messages.
func TestTakeWithoutMemoryIsSmallAsItIsSent(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	for range 5 {
		f.enqueue("", strings.Repeat("\x01", 4<<10))
	}
	f.fillMemory(0)
	_, page, _ := f.raw("GET", "/broker/consume/t/g/0?offset=0", "")
	status, text, _ := f.raw("POST", queuePath+"/take?limit=5", "")
	if status != 200 || len(text) > 2*budget.SmallBytes {
		t.Errorf("a take: %d with %d bytes; a read has %d", status, len(text), len(page))
	}
}

// A message that is not due is part of no answer, so its size is no reason to refuse one.
func TestLargeDelayedMessageNeedsNoMemory(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	f.enqueue("delay_ms=3600000", strings.Repeat("x", largeBytes))
	f.enqueue("", "small")
	f.fillMemory(0)
	if status, text, _ := f.raw("POST", queuePath+"/take", ""); !strings.Contains(string(text), `"small"`) {
		t.Errorf("%d %s", status, text)
	}
}

// A loop learns of a reset early in its turn, and calls Close only after the posts and timers of that turn.
func TestWorkerThatLeftInThisTurnGetsNoJob(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	l := f.server.loops[0]
	c, _ := f.dial()
	fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000", ""))
	f.awaitWaiting(1)
	release := f.enqueueAndHoldRead(t)
	l.on(func() { // a long turn, so that the next has both the reset and the end of the read
		_ = c.(*net.TCPConn).SetLinger(0)
		_ = c.Close()
		release()
		time.Sleep(200 * time.Millisecond)
	})
	time.Sleep(100 * time.Millisecond)
	if got := f.takeNow("wait_ms=20000").Messages; len(got) != 1 {
		f.awaitQueue(`"in_flight":1`)
		t.Error("the job went to a connection that was known to be closed")
	}
}

// enqueueAndHoldRead adds a job, and returns once a waiting take is reading it from the disk. release ends that read.
func (f *fixture) enqueueAndHoldRead(t *testing.T) (release func()) {
	t.Helper()
	var reading atomic.Bool
	gate := make(chan struct{})
	release = sync.OnceFunc(func() { close(gate) })
	t.Cleanup(release)
	f.log.Set(func(l *memLog) { l.Cold, l.Gate = true, func() { reading.Store(true); <-gate } })
	f.enqueue("", "v")
	waitFor(t, "the read", reading.Load)
	return release
}

// The answer to a take is sent without a copy from some size on, and writes may be pipelined behind it.
func TestLargeTakeIsAnsweredBeforeTheWriteBehindIt(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	for _, size := range []int{1, lendBytesMin, 2 * mib} {
		f.enqueue("", strings.Repeat("x", size))
		c, r := f.dial()
		fmt.Fprint(c, post(queuePath+"/take", "")+post("/kv/n/k", "v"))
		if _, first := answer(t, r, "POST"); !strings.HasPrefix(first, takenStart) {
			t.Errorf("a take of %d bytes got %.80s", size, first)
		}
		if _, second := answer(t, r, "POST"); !strings.Contains(second, `"cas"`) {
			t.Errorf("the write behind %d bytes got %.80s", size, second)
		}
	}
}
