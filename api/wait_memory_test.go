package api

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/internal/budget"
	"ayder/test/testkit"
)

const (
	mib        = 1 << 20
	largeBytes = 512 << 10
)

// fillMemory takes all memory but for some bytes, in nobody's name.
func (f *fixture) fillMemory(left int) (free func()) {
	claim := f.broker.ResponseMemory().Claim(new(int))
	claim.Resize(f.broker.ResponseMemory().Stats().Limit - left)
	f.t.Cleanup(claim.Release)
	return claim.Release
}

func (f *fixture) awaitMemory(what string, reached func(budget.SemaphoreStats) bool) {
	f.t.Helper()
	waitFor(f.t, what, func() bool { return reached(f.broker.ResponseMemory().Stats()) })
}

func (f *fixture) awaitMemoryWaiters(n int) {
	f.t.Helper()
	f.awaitMemory("those that wait for memory", func(s budget.SemaphoreStats) bool { return s.Waiting == n })
}

func (f *fixture) awaitMemoryReleased() {
	f.t.Helper()
	f.awaitMemory("all memory to be free", func(s budget.SemaphoreStats) bool { return s.Used == 0 && s.Waiting == 0 })
}

// outwaitMemory ends the patience of the one request that waits for memory.
func (f *fixture) outwaitMemory() {
	f.t.Helper()
	f.awaitMemoryWaiters(1)
	f.broker.AdvanceTimers(memoryWaitMax)
}

// mustHoldNoMemory is for a server that has stopped. Only work on other goroutines, which could no longer report to its
// loop, may have kept some.
func (f *fixture) mustHoldNoMemory() {
	cutOff := len(f.sharedChunks()) > 0 || f.server.options.Proxy != nil
	for _, l := range f.server.loops {
		cutOff = cutOff || l.calls > 0
	}
	if s := f.broker.ResponseMemory().Stats(); !cutOff && (s.Waiting > 0 || s.Used > 0) {
		f.t.Errorf("memory has leaked: %+v", s)
	}
}

// sharedChunks returns the number of members of each.
func (f *fixture) sharedChunks() (members []int) {
	ps := &f.server.sharedChunks
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.all {
		members = append(members, len(p.members))
	}
	return members
}

// askSlowly sends a request from a client whose socket takes little.
func (f *fixture) askSlowly(request string) (net.Conn, *bufio.Reader) {
	c, r := f.dial()
	_ = c.(*net.TCPConn).SetReadBuffer(64 << 10)
	fmt.Fprint(c, request)
	return c, r
}

func getEvents(path, more string) string {
	return strings.Replace(get(path), "\r\n", "\r\nAccept: "+wire.EventsType+"\r\n"+more, 1)
}

// storeLarge gives the topic t, a durable stream and a key one large value each.
func (f *fixture) storeLarge(size int) {
	f.queueFixture(1, "")
	f.put(0, strings.Repeat("x", size))
	f.onStream(201, "PUT", chat, strings.Repeat("x", size), "Content-Type", "text/plain")
	f.call("PUT", "/kv/n/k", strings.Repeat("x", mib))
}

var largeStreams = map[string]string{
	"topic":       getEvents("/broker/consume/t/g/0?offset=0", ""),
	"CloudEvents": getEvents("/cloudevents/t?partition=0&offset=0", ""),
	"durable":     get(chat + "?offset=-1&live=sse"),
	"changes":     getEvents("/kv/n?watch=1", "Last-Event-ID: -1\r\n"),
	"state":       getEvents("/kv/n?watch=1", "Last-Event-ID: 99\r\n"),
}

func TestLargeReadsWaitForMemoryAndGiveItBack(t *testing.T) {
	testkit.Slow(t)
	for _, cold := range []bool{false, true} {
		f := newFixture(t, "auto", func(o *settings) { o.Loops = 2 })
		f.storeLarge(2 * mib)
		f.log.Set(func(m *memLog) { m.Cold = cold })
		_, joined := f.call("POST", "/broker/groups/members/join", `{"topics":["t"],"session_ms":300000}`)
		for _, request := range []string{
			get("/broker/consume/t/g/0?offset=0"), get("/broker/consume/t/g?offset=0"), get(chat), get("/kv/n/k"),
			get("/cloudevents/t?partition=0&offset=0"), get("/feed/t?n=1&cursor0=_first"),
			get(fmt.Sprint("/broker/groups/members/poll?member=", joined["member"])), post(queuePath+"/take", ""),
		} {
			free := f.fillMemory(0)
			leaves, _ := f.askSlowly(request)
			f.awaitMemoryWaiters(1)
			_ = leaves.(*net.TCPConn).SetLinger(0)
			_ = leaves.Close()
			if strings.HasPrefix(request, "POST") { // evio sees no other client go while it waits
				f.awaitMemoryWaiters(0)
			}
			free()
			f.awaitMemoryReleased()

			free = f.fillMemory(0)
			_, r := f.askSlowly(request)
			f.awaitMemoryWaiters(1)
			free()
			if status, body := answer(t, r, "GET"); status != 200 || len(body) < mib {
				t.Errorf("%.40s: %d with %d bytes", request, status, len(body))
			}
			f.awaitMemoryReleased()
		}
	}
}

func TestWithoutMemoryPagesShrink(t *testing.T) {
	f := newFixture(t, "auto")
	f.createTopic("t", 1)
	for i := range 40 {
		f.put(0, strings.Repeat("x", 1000))
		f.call("PUT", fmt.Sprint("/kv/n/", strings.Repeat("k", 1000), i), "v")
	}
	f.fillMemory(0)
	for _, path := range []string{"/broker/consume/t/g/0?offset=0", "/broker/consume/t/g?offset=0", "/kv/n"} {
		status, text, _ := f.raw("GET", path, "")
		if status != 200 || len(text) > 2*budget.SmallBytes || !strings.Contains(string(text), `"truncated":true`) {
			t.Errorf("%s: %d with %d bytes", path, status, len(text))
		}
	}
	s := f.follow("/broker/consume/t/g/0?offset=0", wire.LinesType)
	for i := range 40 {
		s.message(i)
	}
}

func TestFollowersShareALargeMessage(t *testing.T) {
	testkit.Slow(t)
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		f.storeLarge(2 * mib)
		for name, request := range largeStreams {
			free := f.fillMemory(0)
			first, _ := f.askSlowly(request)
			second, _ := f.askSlowly(request)
			f.awaitMemoryWaiters(2)
			_ = first.Close()
			f.awaitMemoryWaiters(1)
			free()
			f.awaitMemory("the chunk", func(s budget.SemaphoreStats) bool { return s.Used > 0 && s.Waiting == 0 })

			free = f.fillMemory(0) // a latecomer needs none
			late, r := f.askSlowly(request)
			for got := 0; got < mib; {
				line, err := r.ReadString('\n')
				got += len(line)
				if err != nil {
					t.Fatal(name, err)
				}
			}
			free()
			if len(f.sharedChunks()) != 1 {
				t.Errorf("%s: members of chunks: %v", name, f.sharedChunks())
			}
			_, _ = second.Close(), late.Close()
			f.awaitMemoryReleased()
			waitFor(t, "the end of the chunk", func() bool { return len(f.sharedChunks()) == 0 })
		}
	})
}

func TestMemoryComesBackWhenClientsLeaveDuringTheRead(t *testing.T) {
	f := newFixture(t, "auto")
	f.storeLarge(2 * mib)
	free := f.occupyReaders()
	conns := []net.Conn{}
	for _, request := range []string{get("/broker/consume/t/g/0?offset=0"), largeStreams["topic"]} {
		before := f.broker.ResponseMemory().Stats().Used
		c, _ := f.askSlowly(request)
		conns = append(conns, c)
		f.awaitMemory("a reservation", func(s budget.SemaphoreStats) bool { return s.Used > before })
	}
	for _, c := range conns {
		_ = c.(*net.TCPConn).SetLinger(0)
		_ = c.Close()
	}
	free()
	f.awaitMemoryReleased()
}

func TestStalledClientsAreCutOffOnlyWhenOthersWait(t *testing.T) {
	for _, request := range []string{get("/broker/consume/t/g/0?offset=0"), largeStreams["topic"]} {
		f := newFixture(t, "auto", func(o *settings) { o.IdleNs = int64(time.Hour) })
		f.storeLarge(2 * mib)
		_, r := f.askSlowly(request)
		if _, err := r.Peek(1000); err != nil {
			t.Fatal(err)
		}
		for range 4 {
			f.broker.AdvanceTimers(broker.StallMax)
		}
		if f.broker.ResponseMemory().Stats().Used < 2*mib {
			t.Fatal("cut off although nobody waits")
		}
		f.fillMemory(mib)
		_, other := f.askSlowly(largeStreams["durable"])
		f.awaitMemoryWaiters(1)
		f.awaitMemory("the cut", func(s budget.SemaphoreStats) bool {
			f.broker.AdvanceTimers(time.Second)
			return f.broker.ResponseMemory().Stats().Waiting == 0
		})
		if _, err := other.Discard(2 * mib); err != nil {
			t.Error(err)
		}
	}
}

func TestLargeJobIsTakenAloneAndWhole(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	values := []string{"before", strings.Repeat("x", 2*mib), "after"}
	f.put(0, values...)
	for _, want := range values {
		_, m := f.call("POST", queuePath+"/take?limit=3&max_bytes=16777216", "")
		if got, _ := m["messages"].([]any); len(got) != 1 || got[0].(map[string]any)["value"] != want {
			t.Fatalf("%d messages, want one of %d bytes", len(got), len(want))
		}
	}
}

func TestSmallAnswersDoNotPileUp(t *testing.T) {
	f := newFixture(t, "auto")
	f.call("PUT", "/kv/n/k", strings.Repeat("x", 8<<10))
	c, r := f.askSlowly(strings.Repeat(get("/kv/n/k"), 200))
	for range 200 {
		connLoop := f.connLoop(c)
		connLoop.on(func() {
			for c := range connLoop.conns {
				if n := c.net.Queued(); n > 3*budget.SmallBytes {
					t.Errorf("%d bytes are queued", n)
				}
			}
		})
		answer(t, r, "GET")
	}
}

// A stream whose next message has no memory may wait for minutes, in which its client has to hear something.
func TestStreamsWithoutMemoryShowThatTheyLive(t *testing.T) {
	for _, size := range []int{2 * budget.SmallBytes, largeBytes} {
		f := newFixture(t, "auto")
		f.createTopic("t", 1)
		s := f.follow("/broker/consume/t/g/0?offset=latest", wire.EventsType)
		free := f.fillMemory(0)
		f.put(0, strings.Repeat("x", size))
		f.awaitMemoryWaiters(1)
		f.onLoops(func(l *loop) {
			for c := range l.conns {
				if c.stream != nil {
					c.stream.wroteAt -= int64(heartbeatEvery)
				}
			}
		})
		f.broker.AdvanceTimers(heartbeatEvery)
		for line := ""; line != ":\n"; {
			_ = s.conn.SetReadDeadline(time.Now().Add(testkit.HangGuard))
			var err error
			if line, err = s.r.ReadString('\n'); err != nil {
				t.Fatal("instead of a comment: ", err)
			}
		}
		free()
		s.message(0)
	}
}

// A message that is too large for the loop must not be passed over for what other partitions have.
func TestPollReachesALargeMessageBesideABusyPartition(t *testing.T) {
	f := newFixture(t, "auto")
	f.createTopic("t", 2)
	f.put(0, strings.Repeat("x", turnRenderBytes))
	f.put(1, strings.Repeat("y", 2*budget.SmallBytes))
	_, joined := f.call("POST", "/broker/groups/members/join", `{"topics":["t"],"session_ms":300000}`)
	largest := 0
	for range 2 { // each partition comes first once
		_, text, _ := f.raw("GET", fmt.Sprint("/broker/groups/members/poll?member=", joined["member"]), "")
		largest = max(largest, len(text))
	}
	if largest < turnRenderBytes {
		t.Errorf("the largest page has %d bytes", largest)
	}
}

// Slow followers keep a shared chunk for as long as they like. That must cost their token, not the one that made it.
func TestSlowFollowersDoNotKeepAnotherTokensMemory(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t) // it must end before the server hangs up on clients that read nothing
	const path, left = "/broker/consume/t/g/0?offset=", 8 * mib
	f := newFixture(t, "auto")
	f.createTopic("t", 1)
	free := f.fillMemory(left)
	var slows []*bufio.Reader
	quick := f.follow(path+"0", wire.EventsType)
	for i := 0; i < 8; i += 2 {
		_, slow := f.askSlowly(strings.Replace(getEvents(fmt.Sprint(path, i), ""), "Bearer dev", "Bearer reader", 1))
		if _, err := slow.Peek(1); err != nil {
			t.Fatal(err)
		}
		slows = append(slows, slow)
		f.put(0, strings.Repeat("x", 2*mib), "small")
		quick.message(i)
		quick.message(i + 1)
		if s := f.broker.ResponseMemory().Stats(); s.Limit-s.Used < left/3 {
			t.Fatalf("%d slow followers of one token have left %d of %d bytes", i/2+1, s.Limit-s.Used, left)
		}
	}
	free()
	for _, slow := range slows { // also those that have missed their chunk
		if _, err := slow.Discard(2 * mib); err != nil {
			t.Fatal(err)
		}
	}
}

// Metrics are how an operator sees that memory is lacking, and many servers have only one token.
func TestMetricsDoNotQueueBehindTheirTokensReaders(t *testing.T) {
	f := newFixture(t, "auto")
	f.createTopic("t", 200)
	token, err := f.server.options.Tokens.Load().Check([]byte("Bearer dev"))
	testkit.Must(t, err)
	for _, size := range []int{budget.SmallBytes, largeBytes} {
		for fits := true; fits; {
			reader := f.broker.ClaimMemory(token)
			t.Cleanup(reader.Release)
			fits = reader.Reserve(size, func() {})
		}
	}
	if status, text, _ := f.raw("GET", "/metrics", ""); status != 200 || len(text) < budget.SmallBytes {
		t.Errorf("%d with %d bytes", status, len(text))
	}
}

func TestTimingsAreResetOnceWhileTheyWaitForMemory(t *testing.T) {
	f := newFixture(t, "auto")
	f.direct()
	for _, r := range routes {
		if r.access != broker.Anywhere && !r.is(global) { // enough for an answer that needs memory
			method, _, _ := strings.Cut(Routes()[r.id], " ")
			f.raw(method, strings.NewReplacer("{", "", "}", "", "...", "").Replace(r.path), "")
		}
	}
	free := f.fillMemory(0)
	_, r := f.askSlowly(get("/admin/timing?reset=1"))
	f.awaitMemoryWaiters(1)
	free()
	if status, body := answer(t, r, "GET"); status != 200 || !strings.Contains(string(body), "/broker/commit") {
		t.Errorf("%d: the timings before the reset are lost: %.200s", status, body)
	}
}

// Clients such as nc close their end after the request, and cannot know that it will wait.
func TestHalfClosedClientIsAnsweredAfterAWaitForMemory(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		f.storeLarge(largeBytes)
		for _, request := range []string{
			get("/broker/consume/t/g/0?offset=0"), get("/kv/n/k"), get("/openapi.json"),
		} {
			free := f.fillMemory(0)
			c, r := f.dial()
			fmt.Fprint(c, request)
			f.awaitMemoryWaiters(1)
			_ = c.(*net.TCPConn).CloseWrite()
			f.call("GET", "/health", "") // by now the loop has seen that
			free()
			if _, err := r.Peek(1); err != nil {
				t.Errorf("%.30q: %v", request, err)
			} else if status, body := answer(t, r, "GET"); status != 200 || len(body) < budget.SmallBytes {
				t.Errorf("%.30q: %d %.100s", request, status, body)
			}
		}
	})
}
