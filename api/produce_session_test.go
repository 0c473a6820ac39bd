package api

import (
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/broker/brokertest"
	"ayder/engine"
)

const sessionHeader = "Ayder-Session"

// sessionWrites are the kinds of call, each with a place for its key.
var sessionWrites = [][2]string{
	{"/broker/topics/t/produce?idempotency_key=@", "x"},
	{"/broker/topics/t/produce?key=k@&idempotency_key=@", "x"},
	{"/broker/topics/t/produce-ndjson?idempotency_key=@", "1\n2"},
	{routedPath + "&idempotency_key=@", keyedLines("abcdefgh", 0)},
	{routedPath + "&timeout_ms=30000&idempotency_key=@", keyedLines("abcdefgh", 0)},
	{"/broker/atomic?idempotency_key=@", opsOf(produceOp(0, ""), produceOp(1, ""))},
	{"/broker/atomic", withKey("@", opsOf(putOp(ns0, "v", "")))},
}

// sessionCall makes the i-th kind of call in a session of its own.
func (f *fixture) sessionCall(status, i int, number, header string) map[string]any {
	f.t.Helper()
	fill := strings.NewReplacer("@", fmt.Sprintf("session-of-%02d.%s", i, number)).Replace
	m := f.expect(status, "POST", fill(sessionWrites[i][0]), fill(sessionWrites[i][1]), sessionHeader, header)
	if status == 409 && m["error"] != "uncertain" {
		f.t.Fatal(sessionWrites[i][0], m)
	}
	return m
}

func (f *fixture) messagesIn(topic string) (n uint64) {
	t := f.broker.Engine().Topic([]byte(topic))
	for i := range t.Partitions() {
		n += t.Partition(i).Next()
	}
	return n
}

func TestASessionStoresEachCallOnce(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		for round, size := range []int{3, 4, 9} {
			number, firsts := fmt.Sprint(round+1, ".a"), map[int]map[string]any{}
			for i := range sessionWrites {
				if firsts[i] = f.sessionCall(200, i, number, "first"); firsts[i]["duplicate"] != false {
					t.Fatal(sessionWrites[i][0], firsts[i])
				}
			}
			stored := f.messagesIn("t")
			f.call("POST", "/broker/topics/t/partitions", fmt.Sprintf(`{"partitions":%d}`, size))
			for i, first := range firsts {
				again := f.sessionCall(200, i, number, "retry_ms=10")
				for _, field := range []string{"partition", "offset", "first_offset", "offsets", "partitions"} {
					if again["duplicate"] != true || !reflect.DeepEqual(again[field], first[field]) {
						t.Errorf("%s: %v, and then %v", sessionWrites[i][0], first, again)
					}
				}
				f.sessionCall(409, i, fmt.Sprint(round, ".a"), "first")   // an attempt that was long on its way
				f.sessionCall(409, i, fmt.Sprint(round+1, ".b"), "first") // a copy of the process
			}
			bare := fmt.Sprint("/broker/topics/t/produce?idempotency_key=session-of-00.", number)
			if m := f.expect(200, "POST", bare, "x"); m["duplicate"] != true {
				t.Error("a retry without the header:", m)
			}
			if now := f.messagesIn("t"); now != stored {
				t.Errorf("%d messages after the retries, not %d", now, stored)
			}
		}
		if st := f.broker.Engine().Sessions(); st.Count != int64(len(sessionWrites)) {
			t.Errorf("%+v", st)
		}
	})
}

func TestARetryOfAForgottenSessionIsRefused(t *testing.T) {
	oneSession := func(o *settings) { o.Engine = engine.New(engine.Config{Shards: 3, SessionBytesMax: 1}) }
	f := newFixture(t, "auto", stopClock, oneSession, func(o *settings) { o.Loops = 4 })
	f.create(3)
	for i := range sessionWrites {
		f.sessionCall(200, i, "1", "first")
	}
	f.expect(200, "POST", "/broker/topics/t/produce?idempotency_key=the-last-session.1", "x", sessionHeader, "first")
	stored := f.messagesIn("t")
	f.advance(10 * time.Minute)
	for i := range sessionWrites {
		f.sessionCall(409, i, "1", "retry_ms=600000")
	}
	if now := f.messagesIn("t"); now != stored {
		t.Errorf("%d messages after the refusals, not %d", now, stored)
	}
	// All that is forgotten is older than this call, so its first attempt has not arrived.
	if m := f.sessionCall(200, 0, "2", "retry_ms=10000"); m["duplicate"] != false {
		t.Error(m)
	}
}

// Without a session, a batch with a timeout is stored loop by loop.
func TestACallWithATimeoutIsOneFrame(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 4 })
	f.create(3)
	frames := f.frameCount()
	f.log.Set(func(l *brokertest.Log) { l.Hold = true })
	path := routedPath + "&timeout_ms=0&idempotency_key=" + callKey(0)
	m := f.expect(200, "POST", path, keyedLines("abcdefgh", 0), sessionHeader, "first")
	if m["durable"] != false || m["count"] != 8.0 {
		t.Error(m)
	}
	f.log.Release()
	waitFor(t, "the commit", func() bool { return f.messagesIn("t") == 8 })
	if n := f.frameCount() - frames; n != 1 {
		t.Errorf("%d frames", n)
	}
}

func TestSessionsGoOnWhileMemoryIsFull(t *testing.T) {
	var full atomic.Bool
	f := newFixture(t, "auto", func(o *settings) { o.brokerOptions.MemoryFull = full.Load })
	f.create(3)
	full.Store(true)
	for i := range len(sessionWrites) - 1 { // the last adds a key
		f.sessionCall(200, i, "1", "first")
	}
	f.expect(507, "POST", "/broker/topics/t/produce?idempotency_key=ordinary", "x")
}

func TestMalformedSessionsAreRefused(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(3)
	for _, header := range []string{"1", "retry", "retry_ms=", "retry_ms=-1", "First"} {
		f.sessionCall(400, 0, "1", header)
	}
	for i := range sessionWrites {
		f.sessionCall(400, i, "x1", "first")
	}
	for _, query := range []string{"", "idempotency_key=short.1", "idempotency_key=a-name-without-a-number"} {
		m := f.expect(400, "POST", "/broker/topics/t/produce?"+query, "x", sessionHeader, "first")
		if !strings.Contains(fmt.Sprint(m["message"]), "SESSION.NUMBER") {
			t.Error(query, m)
		}
	}
	if n := f.messagesIn("t"); n != 0 {
		t.Errorf("%d messages are stored", n)
	}
}
