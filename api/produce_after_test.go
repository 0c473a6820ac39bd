package api

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/broker"
	"ayder/broker/brokertest"
	"ayder/internal/congestion"
)

// callKey is the key of the n-th call of a producer that has a session for each.
func callKey(n int) string { return fmt.Sprintf("session-of-%02d.1", n) }

// inTurn makes path the n-th call, which names the one before.
func inTurn(path string, n int) string {
	path += "&idempotency_key=" + callKey(n)
	if n > 0 {
		path += "&after=" + callKey(n-1)
	}
	return path
}

const afterPath = "/broker/topics/t/produce?partition=1"

// sendInTurn makes the n-th call in the background.
func (f *fixture) sendInTurn(calls *sync.WaitGroup, status int, path, body string, n int) {
	req := f.newRequest("POST", inTurn(path, n), body, sessionHeader, "first")
	calls.Go(func() {
		if resp, text, err := f.roundTrip(req); err != nil || resp.StatusCode != status {
			f.t.Errorf("call %d: %s, %v", n, text, err)
		}
	})
}

func (f *fixture) awaitSuccessors(n int64) {
	f.t.Helper()
	waitFor(f.t, fmt.Sprint(n, " held batches"), func() bool {
		var held int64
		for _, l := range f.server.loops {
			held += l.counters.Held.Load()
		}
		return held == n && f.server.successors.count.Load() == n
	})
}

func (f *fixture) appendedMessages() (n uint64) {
	for _, l := range f.server.loops {
		n += l.counters.MessagesAppended.Load()
	}
	return n
}

// The topic is created by a batch that must wait.
func TestBatchesThatArriveBackwardsAreStoredInOrder(t *testing.T) {
	const steps = 6
	for _, loops := range []int{1, 4} {
		for _, tt := range [][2]string{
			{routedPath, "abcdefgh"},
			{routedPath, "a"},
			{routedPath + "&timeout_ms=30000", "abcdefgh"},
			{"/broker/topics/t/produce-ndjson?envelope=1", "b"},
		} {
			subtest(t, fmt.Sprint(loops, " loops, ", tt[1]), func(t *testing.T) {
				f := newFixture(t, "auto", func(o *settings) { o.Loops, o.DefaultPartitions = loops, 3 })
				var calls sync.WaitGroup
				for n := steps - 1; n >= 0; n-- {
					f.awaitSuccessors(int64(steps - 1 - n))
					f.sendInTurn(&calls, 200, tt[0], keyedLines(tt[1], n), n)
				}
				calls.Wait()
				f.keysInOrder(tt[1], 3, steps)
				f.awaitSuccessors(0)
				if held := f.metric("ayder_produces_held_total")[""]; held != fmt.Sprint(steps-1) {
					t.Errorf("batches were held %s times", held)
				}
			})
		}
	}
}

// With several loops, the third batch is for another than the second, and so takes a round.
func TestABatchFollowsOneThatIsInFlight(t *testing.T) {
	other := "b"
	for broker.PartitionOfKey([]byte(other), 3) == broker.PartitionOfKey([]byte("a"), 3) {
		other = string(rune(other[0] + 1))
	}
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		f.log.Set(func(l *brokertest.Log) { l.Hold = true })
		var calls sync.WaitGroup
		for n, key := range []string{"a", "a", other, other} {
			f.sendInTurn(&calls, 200, routedPath, keyedLines(key, n), n)
			waitFor(t, fmt.Sprint("batch ", n), func() bool { return f.appendedMessages() == uint64(n+1) })
		}
		f.log.Release()
		calls.Wait()
	}, func(o *settings) { o.Window = congestion.New(16, 16) })
}

// The first loop's batch is lost, so the second must not have gone on without it.
func TestAProduceWaitsForTheCommitOfAnotherLoop(t *testing.T) {
	f := newClusterFixture(t, "auto", func(o *settings) { o.Loops = 4 })
	f.lead()
	f.create(3)
	f.rep.with(func() { f.rep.manual = true })
	var calls sync.WaitGroup
	f.sendInTurn(&calls, 503, afterPath, "first", 0)
	waitFor(t, "the proposal", func() bool { return f.rep.proposed() == 1 })
	f.sendInTurn(&calls, 503, "/broker/topics/t/produce?partition=2&timeout_ms=100", "second", 1)
	time.Sleep(50 * time.Millisecond) // If it comes later, it finds no predecessor at all.
	f.lose()
	calls.Wait()
	if n := f.appendedMessages(); n != 1 {
		t.Errorf("%d messages were appended", n)
	}
}

func TestOnlyTheNamedCallLetsABatchFollow(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		call := func(status int, key, after string) map[string]any {
			t.Helper()
			path := afterPath + "&timeout_ms=1&idempotency_key=" + key + after
			return f.expect(status, "POST", path, "x", sessionHeader, "first")
		}
		call(200, "session-first.2.a", "")
		waitFor(t, "the commit", func() bool { return f.messagesIn("t") == 1 })
		for _, other := range []string{"first.1.a", "first.2.b", "first.3.a", "other.2.a"} {
			if m := call(503, "session-second.1", "&after=session-"+other); m["error"] != "out_of_order" {
				t.Error(other, m)
			}
		}
		call(200, "session-second.1", "&after=session-first.2.a")
		if m := call(200, "session-second.1", "&after=session-other.1"); m["duplicate"] != true {
			t.Error(m)
		}
		if n := f.metric("ayder_produces_out_of_order_total")[""]; n != "4" || f.appendedMessages() != 2 {
			t.Errorf("%s refusals, and %d messages", n, f.appendedMessages())
		}
	})
}

// The first call may have lost its response. Its retry would be stored in the new topic, and must not come second.
func TestACallInADeletedTopicLetsNoBatchFollow(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		f.expect(200, "POST", inTurn(afterPath, 0), "x", sessionHeader, "first")
		f.expect(200, "DELETE", "/broker/topics/t", "")
		f.create(3)
		f.expect(503, "POST", inTurn(afterPath+"&timeout_ms=1", 1), "x", sessionHeader, "first")
		f.expect(200, "POST", inTurn(afterPath, 0), "x", sessionHeader, "retry_ms=1")
		f.expect(200, "POST", inTurn(afterPath, 1), "x", sessionHeader, "first")
	})
}

// A producer sends a batch again as soon as it has called it back, so two attempts can wait for a round at once.
func TestAttemptsOnBothSidesOfAGrowthAreStoredOnce(t *testing.T) {
	f := newLeader(t, "auto", 3, func(o *settings) { o.Loops, o.Window = 4, congestion.New(1, 1) })
	f.manual()
	var calls sync.WaitGroup
	calls.Go(func() { f.call("POST", "/broker/topics/t/partitions", `{"partitions":7}`) })
	f.await(1)
	f.sendInTurn(&calls, 200, routedPath, keyedLines("uvwxyz", 0), 0)
	f.await(2)
	attempt := func() {
		req := f.newRequest("POST", routedPath+"&idempotency_key=another-session.1", keyedLines(manyKeys, 0),
			sessionHeader, "first")
		calls.Go(func() {
			if resp, text, err := f.roundTrip(req); err != nil || resp.StatusCode != 200 {
				t.Errorf("%s, %v", text, err)
			}
		})
		time.Sleep(50 * time.Millisecond) // If it comes later, the test only shows less.
	}
	attempt()
	f.commit(1)
	waitFor(t, "the growth", func() bool { return f.broker.Engine().Topic([]byte("t")).Grown() })
	attempt()
	f.rep.with(func() { f.rep.manual = false })
	calls.Wait()
	if n := f.messagesIn("t"); n != 6+uint64(len(manyKeys)) {
		t.Errorf("%d messages", n)
	}
}

func TestAHeldBatchEndsWithItsConnection(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		c, _ := f.dial()
		request := strings.Replace(post(inTurn(afterPath, 1), "x"), "Host:", "Ayder-Session: first\r\nHost:", 1)
		if _, err := io.WriteString(c, request); err != nil {
			t.Fatal(err)
		}
		f.awaitSuccessors(1)
		_ = c.Close()
		f.awaitSuccessors(0)
		f.expect(200, "POST", inTurn(afterPath, 0), "x", sessionHeader, "first")
		if n := f.appendedMessages(); n != 1 {
			t.Errorf("%d messages", n)
		}
	}, func(o *settings) { o.CommitTimeoutNs = int64(time.Hour) })
}

func TestHeldBatchesLeaveMemoryForTheirPredecessor(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.UploadBytes = 3 << 20 })
	f.create(3)
	body := strings.Repeat("x", 1<<20)
	var calls sync.WaitGroup
	f.sendInTurn(&calls, 200, afterPath, body, 1)
	f.awaitSuccessors(1)
	if m := f.expect(503, "POST", inTurn(afterPath, 2), body, sessionHeader, "first"); m["error"] != "out_of_order" {
		t.Error(m)
	}
	f.sendInTurn(&calls, 200, afterPath, body, 0)
	calls.Wait()
}

func TestAfterIsRefusedWhereItCannotHold(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(3)
	for _, path := range []string{afterPath, routedPath} {
		refused := func(status int, says, query string, header ...string) {
			t.Helper()
			m := f.expect(status, "POST", path+query, keyedLines("ab", 0), header...)
			if !strings.Contains(fmt.Sprint(m), says) {
				t.Error(query, m)
			}
		}
		refused(400, "Ayder-Session", inTurn("", 1))
		refused(400, "idempotency_key", "&after="+callKey(0), sessionHeader, "first")
		for _, after := range []string{"", "order-17", callKey(0) + ".same-session"} {
			refused(400, "another session", inTurn("", 0)+"&after="+after, sessionHeader, "first")
		}
	}
	if n := f.appendedMessages(); n != 0 {
		t.Errorf("%d messages", n)
	}
}
