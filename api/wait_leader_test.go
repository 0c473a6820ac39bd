package api

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/api/proxy"
	"ayder/broker"
	"ayder/test/testkit"
)

// Requests that need the leader while there is none.

// patient lets nothing but an event end a hold.
func patient(o *settings) { o.ElectionNs, o.CatchUpNs = int64(time.Hour), int64(time.Hour) }

func forwarding(o *settings) {
	o.Proxy = proxy.New(proxy.Options{ConnsMax: 8, IdleTimeout: time.Second, Logger: slog.New(slog.DiscardHandler)})
}

func (f *fixture) awaitHeld(want int) {
	f.t.Helper()
	waitFor(f.t, fmt.Sprint(want, " held requests"), func() bool {
		n := int64(0)
		for _, l := range f.server.loops {
			n += l.counters.Held.Load()
		}
		return n == int64(want)
	})
}

func (f *fixture) connections() (n int) {
	for _, l := range f.server.loops {
		runOn(l.net, func() { n += len(l.conns) })
	}
	return n
}

// elect makes this node hear of a leader.
func (f *clusterFixture) elect(addr string) {
	f.cluster.set(func(c *fakeCluster) { c.status.Leader, c.status.LeaderHTTP = "n3", addr })
}

func TestEveryRequestForTheLeaderOutlastsAnElection(t *testing.T) {
	f := newClusterFixture(t, "auto", patient)
	eachRoute(func(r *route, path, body string) {
		if r.access != broker.LeaderOnly && r.access != broker.Coordinated {
			return
		}
		f.depose("")
		c, answers := f.dial()
		fmt.Fprint(c, strings.Replace(post(path, body), "POST", r.method.String(), 1))
		f.awaitHeld(1)
		f.elect(leaderAddr)
		expect(t, answers, "307 "+leaderAddr)
	})
}

func TestHeldWritesKeepTheirOrder(t *testing.T) {
	eachWay(t, func(t *testing.T, backend string, loops int) {
		leader := newLeader(t, backend, 1)
		f := newLeader(t, backend, 1, patient, forwarding, func(o *settings) { o.Loops = loops })
		for _, elect := range []func(){f.lead, func() { f.elect(leader.addr) }} {
			f.depose("")
			before := f.connections()
			left, _ := f.dial()
			fmt.Fprint(left, post(relayedWrite, "its client has left"))
			f.awaitHeld(1)
			testkit.Must(t, left.(*net.TCPConn).SetLinger(0))
			left.Close()
			waitFor(t, "the client to be gone", func() bool { return f.connections() <= before })

			c, r := f.dial()
			head, _, _ := strings.Cut(post(relayedWrite, "a"), "\r\n\r\n")
			fmt.Fprint(c, head+"\r\nExpect: 100-continue\r\n\r\n")
			if _, err := io.ReadFull(r, make([]byte, len(continueLine))); err != nil {
				t.Fatal(err)
			}
			fmt.Fprint(c, "a"+post(relayedWrite, "b")+get(relayedRead))
			f.awaitHeld(2)
			elect()
			expect(t, r, `200 "offset":0`, `200 "offset":1`, `200 "value":"a"`)
			f.awaitHeld(0)
		}
	})
}

func TestHoldsAreBounded(t *testing.T) {
	f := newClusterFixture(t, "auto", patient)
	f.depose("")
	f.refuses(503, "no_leader", "POST", relayedWrite+"&timeout_ms=1", "v")

	const each = heldBytesMax/4 - 2*heldOverheadBytes
	for i := range 4 {
		c, _ := f.dial()
		fmt.Fprint(c, post(relayedWrite, strings.Repeat("x", each)))
		f.awaitHeld(i + 1)
	}
	f.refuses(503, "no_leader", "POST", relayedWrite, strings.Repeat("x", 4*heldOverheadBytes))
	f.elect(leaderAddr)
	f.awaitHeld(0)
	if f.server.heldBytes.Load() != 0 {
		t.Error(f.server.heldBytes.Load(), "bytes are still counted")
	}
}

func TestANodeLongWithoutALeaderHoldsNothing(t *testing.T) {
	f := newClusterFixture(t, "auto", patient)
	f.depose("")
	f.broker.NextLeaderChange().Began -= ElectionRounds * int64(time.Hour)
	f.awaitLoops()
	f.refuses(503, "no_leader", "POST", relayedWrite, "v")
}

func TestOnlyANodeThatHearsOthersHoldsForASecondRound(t *testing.T) {
	f := newClusterFixture(t, "auto", patient)
	f.depose("")
	f.broker.NextLeaderChange().Began -= int64(time.Hour)
	f.awaitLoops()
	c, _ := f.dial()
	fmt.Fprint(c, post(relayedWrite, "v"))
	f.awaitHeld(1)
	f.cluster.set(func(c *fakeCluster) { c.status.Members[1].LastContact = time.Now().Add(-time.Hour) })
	f.refuses(503, "no_leader", "POST", relayedWrite, "v")
}

func TestWhatWasNotDoneWaitsForTheNextLeader(t *testing.T) {
	var arrived atomic.Int32
	dies := scriptedLeader(t, func(http.ResponseWriter, *http.Request) { arrived.Add(1); panic(http.ErrAbortHandler) })
	deposed := newClusterFixture(t, "auto", patient)
	deposed.depose("")
	leader := newLeader(t, "auto", 1)
	f := newClusterFixture(t, "auto", patient, forwarding)
	c, r := f.dial()
	for _, try := range [][3]string{
		{"127.0.0.1", post(relayedWrite, "a"), `200 "offset":0`}, // without a port, so no connection is made
		{deposed.addr, post(relayedWrite, "b"), `200 "offset":1`},
		{dies, get(relayedRead), `200 "count":2`},
	} {
		f.elect(try[0])
		fmt.Fprint(c, try[1])
		f.awaitHeld(1)
		f.elect(leader.addr)
		expect(t, r, try[2])
	}
	f.elect(dies)
	fmt.Fprint(c, post(relayedWrite, "c"))
	expect(t, r, "503 leadership_lost")
	if arrived.Load() != 2 {
		t.Errorf("2 requests arrived as %d", arrived.Load())
	}
}

// Raft may reach a leader whose HTTP port this node cannot reach. Only the first requests wait to find that out.
func TestALeaderThatStaysUnreachableIsNotWaitedFor(t *testing.T) {
	f := newClusterFixture(t, "auto", patient, forwarding, func(o *settings) { o.Loops = 1 })
	f.elect("127.0.0.1")
	c, r := f.dial()
	fmt.Fprint(c, post(relayedWrite+"&timeout_ms=1", "a"))
	expect(t, r, "307")
	l := f.server.loops[0]
	runOn(l.net, func() { l.held.failingSince -= ElectionRounds * int64(time.Hour) })
	fmt.Fprint(c, post(relayedWrite, "b"))
	expect(t, r, "307")
}

func TestALongPollGoesOnWithTheTimeThatIsLeft(t *testing.T) {
	var waited atomic.Int64
	f := newLeader(t, "auto", 1, patient, forwarding)
	c, r := f.dial()
	fmt.Fprint(c, strings.Replace(get(relayedRead+"&wait_ms=30000"), "\r\n", "\r\nAyder-Forwarded: 30000\r\n", 1))
	expect(t, r, `200 "count":0`)

	fmt.Fprint(c, get(relayedRead+"&wait_ms=30000"))
	f.awaitWaiting(1)
	time.Sleep(5 * time.Millisecond)
	f.depose("")
	f.broker.EndTerm()
	f.awaitHeld(1)
	f.elect(scriptedLeader(t, func(_ http.ResponseWriter, r *http.Request) {
		ms, _ := strconv.ParseInt(r.Header.Get("Ayder-Forwarded"), 10, 64)
		waited.Store(ms)
	}))
	expect(t, r, "200")
	if waited.Load() < 5 || waited.Load() > testkit.HangGuard.Milliseconds() {
		t.Errorf("it has waited for %d ms", waited.Load())
	}
}

// The next leader would begin at its own end, and skip what came in between.
func TestALongPollFromTheEndIsToldItsPosition(t *testing.T) {
	f := newLeader(t, "auto", 1, patient, func(o *settings) { o.StreamPollNs = int64(time.Hour) })
	f.put(0, "old")
	f.raw("PUT", "/v1/stream/s", "")
	for path, want := range map[string]string{
		"/broker/consume/t/g/0?offset=latest&wait_ms=30000&consistency=leader": `200 "next_offset":1`,
		"/broker/consume/t/g?offset=latest&wait_ms=30000&consistency=leader":   `200 "cursor"`,
		"/v1/stream/s?offset=now&live=long-poll":                               "204",
	} {
		c, r := f.dial()
		fmt.Fprint(c, get(path))
		f.awaitWaiting(1)
		f.depose("n2")
		f.broker.EndTerm()
		expect(t, r, want)
		f.lead()
	}
}

// Only the leader knew that position, so an answer from the next one would hide a gap.
func TestALongPollFromTheEndIsNotRepeatedAfterItsLeaderDied(t *testing.T) {
	dies := scriptedLeader(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	f := newClusterFixture(t, "auto", patient, forwarding, func(o *settings) { o.StreamPollNs = int64(time.Hour) })
	f.elect(dies)
	c, r := f.dial()
	for _, path := range []string{
		"/broker/consume/t/g/0?offset=latest&wait_ms=30000&consistency=leader",
		"/broker/consume/t/g?offset=latest&wait_ms=30000&consistency=leader",
		"/v1/stream/s?offset=now&live=long-poll",
	} {
		fmt.Fprint(c, get(path))
		expect(t, r, "503")
	}
}

// A follower that stops cannot wait for the leader's messages, so it asks again without waiting.
func TestAStoppingFollowerEndsLongPollsInGoodOrder(t *testing.T) {
	leader := newLeader(t, "auto", 1)
	f := newForwarder(t, "auto", leader.addr)
	c, r := f.dial()
	fmt.Fprint(c, get(relayedRead+"&wait_ms=30000"))
	leader.awaitWaiting(1)
	go func() { _ = f.net.Drain(t.Context()) }()
	expect(t, r, `200 "count":0`)
}

// A take cannot be broken off and sent again, so a leader that hands over in order to stop must not let it wait.
func TestANodeThatIsAboutToStopForwardsTakesWithoutTheirWait(t *testing.T) {
	var waited atomic.Value
	f := newForwarder(t, "auto", scriptedLeader(t, func(_ http.ResponseWriter, r *http.Request) {
		waited.Store(r.Header.Get("Ayder-Forwarded"))
	}))
	f.server.BeginStop()
	f.rawNoFollow("POST", queuePath+"/take?wait_ms=30000", "")
	if waited.Load() != fmt.Sprint(proxy.WaitedMax.Milliseconds()) {
		t.Errorf("it has waited for %v ms", waited.Load())
	}
}

// Its request was broken off by this node, which says nothing about the leader.
func TestAClientThatLeavesIsNoFailureOfTheLeader(t *testing.T) {
	leader := newLeader(t, "auto", 1)
	f := newClusterFixture(t, "auto", patient, forwarding, func(o *settings) { o.Loops = 1 })
	f.elect(leader.addr)
	c, _ := f.dial()
	fmt.Fprint(c, get(relayedRead+"&wait_ms=30000"))
	leader.awaitWaiting(1)
	l := f.server.loops[0]
	var left *conn
	runOn(l.net, func() {
		for left = range l.conns {
		}
	})
	c.Close()
	waitFor(t, "the relay to end", func() (ended bool) {
		runOn(l.net, func() { ended = left.call == nil })
		return ended
	})
	runOn(l.net, func() {
		if held := l.counters.Held.Load(); held != 0 || l.held.failingIn != nil {
			t.Errorf("%d requests are held, and forwarding has failed: %v", held, l.held.failingIn != nil)
		}
	})
}

func TestHeldRequestsDoNotHoldUpAStop(t *testing.T) {
	f := newClusterFixture(t, "auto", patient)
	f.depose("")
	c, r := f.dial()
	fmt.Fprint(c, post(relayedWrite, "v"))
	f.awaitHeld(1)
	go func() { _ = f.net.Drain(t.Context()) }()
	expect(t, r, "503 no_leader")
}
