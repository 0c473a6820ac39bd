package api

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/api/proxy"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/raftlog"
)

const (
	relayedWrite = "/broker/topics/t/produce?partition=0"
	relayedRead  = "/broker/consume/t/g/0?consistency=leader&offset=0"
)

// newForwarder starts a follower that forwards to addr, over four connections at most.
func newForwarder(t *testing.T, backend, addr string, change ...func(*settings)) *clusterFixture {
	f := newClusterFixture(t, backend, append(change, func(o *settings) {
		o.Proxy = proxy.New(proxy.Options{
			ConnsMax: 4, IdleTimeout: 100 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		})
	})...)
	f.believeIn(addr)
	return f
}

func (f *clusterFixture) believeIn(addr string) {
	f.cluster.set(func(c *fakeCluster) { c.status.LeaderHTTP = addr })
}

// scriptedLeader does what a real leader cannot be made to do at a chosen moment.
func scriptedLeader(t *testing.T, h http.HandlerFunc) (addr string) {
	s := httptest.NewServer(h)
	t.Cleanup(func() { s.CloseClientConnections(); s.Close() })
	return s.Listener.Addr().String()
}

func TestRelayOfEveryRoute(t *testing.T) {
	f := newForwarder(t, "auto", scriptedLeader(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprint(w, r.Method+r.RequestURI+r.Header.Get("Authorization")+string(body))
	}))
	eachRoute(func(r *route, path, body string) {
		if r.access != broker.LeaderOnly && r.access != broker.Coordinated {
			return
		}
		method := r.method.String()
		if _, text, _ := f.rawNoFollow(method, path, body); string(text) != method+path+"Bearer dev"+body {
			t.Errorf("%s %s: %s", method, path, text)
		}
		if status, _, _ := f.rawNoFollow(method, path, body, "Ayder-Forward", "0"); status != 307 {
			t.Errorf("%s %s, not to be forwarded: %d", method, path, status)
		}
	})
}

func TestRelayKeepsRequestsAndAnswers(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		leader := newLeader(t, backend, 1)
		f := newForwarder(t, backend, leader.addr)
		c, r := f.dial()
		fmt.Fprint(c, post(relayedWrite, "a")+get("/health")+post(relayedWrite+"&no=1", "")+post(relayedWrite, "b"))
		expect(t, r, `200 "offset":0`, `200 {"ok":true}`, "400 unknown_parameter", `200 "offset":1`)

		fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer dev\r\nExpect: 100-continue\r\n"+
			"X-Ayder-H-z: 1\r\nX-Ayder-H-a: 2\r\nTransfer-Encoding: chunked\r\n\r\n", relayedWrite)
		if interim, _ := r.Peek(len(continueLine)); !bytes.Equal(interim, continueLine) {
			t.Fatalf("%q", interim)
		}
		_, _ = r.Discard(len(continueLine))
		fmt.Fprint(c, "1\r\nc\r\n0\r\n\r\n"+get(relayedRead))
		expect(t, r, `200 "offset":2`, `200 {"z":"1","a":"2"}`)

		leader.must("PUT", "/kv/n/a%2Fb", "value")
		for _, method := range []string{"HEAD", "GET"} {
			const path = "/kv/n/a%2Fb?raw=1&consistency=leader"
			_, want, direct := leader.rawNoFollow(method, path, "")
			_, got, relayed := f.rawNoFollow(method, path, "")
			for _, name := range []string{"Date", "Server-Timing"} {
				direct[name] = relayed[name][:len(direct[name])]
			}
			if !bytes.Equal(got, want) || fmt.Sprint(relayed) != fmt.Sprint(direct) {
				t.Errorf("%s: %q %v, want %q %v", method, got, relayed, want, direct)
			}
		}
	})
}

// A node that finds out late that it does not lead has inflated the body already, perhaps on another loop.
func TestRelayOfGzip(t *testing.T) {
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	fmt.Fprint(z, "unpacked")
	z.Close()
	leader := newLeader(t, "auto", 1)
	f := newForwarder(t, "auto", leader.addr)
	for _, late := range []bool{false, true} {
		f.cluster.set(func(c *fakeCluster) { c.leading = late })
		for i := range 8 {
			path := fmt.Sprintf("/kv/n%d/%v", i, late)
			status, _, _ := f.rawNoFollow("PUT", path, packed.String(), "Content-Encoding", "gzip")
			if _, text, _ := leader.raw("GET", path+"?raw=1", ""); status != 200 || string(text) != "unpacked" {
				t.Errorf("%s: %d %q", path, status, text)
			}
		}
	}
}

func TestRelayMakesOneHop(t *testing.T) {
	leader := newLeader(t, "auto", 1)
	f := newForwarder(t, "auto", newForwarder(t, "auto", leader.addr).addr)
	c, r := f.dial()
	fmt.Fprint(c, post(relayedWrite, "a"))
	expect(t, r, "503 no_leader")

	f.believeIn(scriptedLeader(t, func(w http.ResponseWriter, _ *http.Request) {
		f.believeIn(leader.addr)
		w.WriteHeader(http.StatusTemporaryRedirect)
	}))
	fmt.Fprint(c, post(relayedWrite, "b"))
	expect(t, r, `200 "offset":0`)
}

func TestRelayWithoutAnAnswer(t *testing.T) {
	var requests atomic.Int32
	f := newForwarder(t, "auto", scriptedLeader(t, func(_ http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch body, _ := io.ReadAll(r.Body); string(body) {
		case "good":
		case "hang":
			<-r.Context().Done()
		default:
			panic(http.ErrAbortHandler)
		}
	}))
	c, r := f.dial()
	fmt.Fprint(c, post(relayedWrite, "good")+post(relayedWrite, "cut")+get(relayedRead)+post(relayedWrite, "hang"))
	expect(t, r, "200", "503 leadership_lost", "503 no_leader")
	waitFor(t, "the last request", func() bool { return requests.Load() >= 4 })
	f.depose("")
	expect(t, r, "503 leadership_lost")
	if requests.Load() != 4 {
		t.Errorf("4 requests arrived as %d", requests.Load())
	}
}

func TestRelayOfStreamsAndLongPolls(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		leader := newLeader(t, backend, 1)
		f := newForwarder(t, backend, leader.addr)
		waiting := func(want int64) func() bool {
			return func() bool {
				n := int64(0)
				for _, l := range leader.server.loops {
					n += l.counters.Waiting.Load() + l.counters.Streams.Load()
				}
				return n == want
			}
		}
		events, lines := f.follow(relayedRead, wire.EventsType), f.follow(relayedRead, wire.LinesType)
		c, r := f.dial()
		fmt.Fprint(c, get(relayedRead+"&wait_ms=30000"))
		waitFor(t, "three readers", waiting(3))
		if status, _, _ := f.rawNoFollow("GET", relayedRead, ""); status != 307 {
			t.Errorf("%d: the last connection is for writes", status)
		}
		for i, value := range []string{"first", strings.Repeat("x", 300<<10), "last"} {
			if status, text, _ := f.rawNoFollow("POST", relayedWrite, value); status != 200 {
				t.Fatalf("%d %s", status, text)
			}
			events.message(i)
			lines.message(i)
		}
		expect(t, r, "200 first")

		fmt.Fprint(c, get("/broker/consume/t/g/0?consistency=leader&offset=3&wait_ms=30000"))
		waitFor(t, "three readers", waiting(3))
		c.Close()
		lines.conn.Close()
		waitFor(t, "the leader to see two of them go", waiting(1))
		leader.depose("")
		leader.broker.EndTerm()
		events.ended("")
	})
}

func TestRelayToASlowReader(t *testing.T) {
	stalled := make(chan bool, 1)
	f := newForwarder(t, "auto", scriptedLeader(t, func(w http.ResponseWriter, _ *http.Request) {
		line, control := strings.Repeat("1", 10_000)+"\n", http.NewResponseController(w)
		err := control.Flush()
		for i := 0; i < 20_000 && err == nil; i++ {
			_ = control.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
			_, err = io.WriteString(w, line)
		}
		stalled <- err != nil
	}))
	s := f.follow(relayedRead, wire.LinesType)
	if !<-stalled || f.queuedMost() > 4*streamQueuedMax {
		t.Fatalf("the follower keeps %d bytes", f.queuedMost())
	}
	if n, err := io.Copy(io.Discard, s.r); n%10_001 != 0 || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("want whole lines and a stream that breaks off: %d bytes, %v", n, err)
	}
}

func TestAnElectedNodeHoldsWrites(t *testing.T) {
	for _, wins := range []bool{true, false} {
		f := newClusterFixture(t, "auto")
		f.cluster.set(func(c *fakeCluster) { c.status.Role, c.status.Leader = raftlog.RoleLeader, "n1" })
		c, r := f.dial()
		fmt.Fprint(c, get("/leader")+post("/kv/n/k", "v")+get("/leader"))
		expect(t, r, `503 "leader":false`)
		waitFor(t, "the write to wait", func() bool {
			_, text, _ := f.raw("GET", "/metrics", "")
			return regexp.MustCompile(`reads_unconfirmed.*} 1\n`).Match(text)
		})
		if wins {
			f.lead()
			expect(t, r, "200", `200 "leader":true`)
		} else {
			f.depose("")
			expect(t, r, "503 no_leader", `503 "leader":false`)
		}
	}
}

type onWrite func()

func (f onWrite) Write(p []byte) (int, error) { f(); return len(p), nil }

// Connecting to a dead machine takes longer than an election. A redirect would then cost many clients their token.
func TestRelayToTheLeaderElectedMeanwhile(t *testing.T) {
	leader := newLeader(t, "auto", 1)
	var follower atomic.Pointer[clusterFixture]
	f := newClusterFixture(t, "auto", func(o *settings) {
		elect := onWrite(func() { follower.Load().believeIn(leader.addr) }) // when the failure is logged
		o.Proxy = proxy.New(proxy.Options{ConnsMax: 4, Logger: slog.New(slog.NewTextHandler(elect, nil))})
	})
	follower.Store(f)
	f.believeIn("127.0.0.1") // without a port, so no connection is made
	c, r := f.dial()
	fmt.Fprint(c, post(relayedWrite, "a"))
	expect(t, r, `200 "offset":0`)
}

func TestAnEventSourceOutlastsALeaderThatFailsLate(t *testing.T) {
	unsure := newLeader(t, "auto", 1)
	unsure.cluster.set(func(c *fakeCluster) { c.leased, c.refusal = false, raftlog.ErrNotLeader })
	dies := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	for name, f := range map[string]*clusterFixture{
		"dies":       newForwarder(t, "auto", scriptedLeader(t, dies)),
		"is deposed": newForwarder(t, "auto", newClusterFixture(t, "auto").addr),
		"is unsure":  unsure,
	} {
		if s := f.tryFollow(relayedRead, wire.EventsType, "Last-Event-ID", "0"); s.resp.StatusCode != 200 {
			t.Errorf("the leader %s: %s", name, s.resp.Status)
		}
	}
}

func TestRelayEndsBehindAHeartbeat(t *testing.T) {
	leader := newLeader(t, "auto", 1)
	f := newForwarder(t, "auto", leader.addr)
	lines := f.follow(relayedRead, wire.LinesType)
	leader.eachStream(func(s *eventStream) { s.heartbeat(s.conn.loop) })
	if b, err := lines.r.Peek(1); string(b) != " " {
		t.Fatalf("%q, %v", b, err)
	}
	f.eachStream((*eventStream).end)
	lines.ended("stream_ended")
}

func TestRelayOfTicketsAndChosenHeaders(t *testing.T) {
	leader := newLeader(t, "auto", 1, func(o *settings) { o.LikeC = true })
	f := newForwarder(t, "auto", leader.addr)
	hook := f.ticket("dev", `{"method":"POST","url":"`+relayedWrite+`&keep_headers=x-event"}`)
	c, r := f.dial()
	fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: x\r\nX-Event: push\r\nAuthorization: its own\r\n\r\n", hook)
	fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", f.ticket("reader", `{"url":"`+relayedRead+`"}`))
	expect(t, r, `200 "offset":0`, `200 "headers":{"X-Event":"push"}`)

	for value, want := range map[string]int{"off": 404, "on": 200} {
		if got, _, _ := f.rawNoFollow("GET", "/kv/n/k?consistency=leader", "", "Ayder-Compat", value); got != want {
			t.Errorf("Ayder-Compat: %s: %d", value, got)
		}
	}
	fmt.Fprint(c, post(relayedWrite+"&keep_headers=a,Host", "")) // the leader would store its own address
	expect(t, r, "400 keep_headers")
}

func TestRelayOfHeadKeepsTheLength(t *testing.T) {
	f := newForwarder(t, "auto", newLeader(t, "auto", 1).addr)
	const path = "/cloudevents/t?partition=0&consistency=leader"
	_, body, _ := f.rawNoFollow("GET", path, "")
	if _, _, h := f.rawNoFollow("HEAD", path, ""); h.Get("Content-Length") != fmt.Sprint(len(body)) {
		t.Errorf("%q has the length %s", body, h.Get("Content-Length"))
	}
}

func TestNoRedirectBehindABalancer(t *testing.T) {
	var waiting atomic.Int32
	busy := newForwarder(t, "auto", scriptedLeader(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadAll(r.Body)
		waiting.Add(1)
		<-r.Context().Done()
	}))
	for range 4 {
		c, _ := busy.dial()
		fmt.Fprint(c, post(relayedWrite, "a"))
	}
	defer busy.depose("")
	waitFor(t, "all connections are in use", func() bool { return waiting.Load() == 4 })
	cutOff := newForwarder(t, "auto", "127.0.0.1:1")
	for code, f := range map[string]*clusterFixture{"overloaded": busy, "no_leader": cutOff} {
		f.expect(307, "POST", relayedWrite, "a")
		f.expect(307, "POST", relayedWrite, "a", "Ayder-Redirect", "0", "Ayder-Forward", "0")
		got := f.expect(503, "POST", relayedWrite, "a", "Ayder-Redirect", "0")
		if got["error"] != code || strings.Contains(fmt.Sprint(got), "127.0.0.1") {
			t.Errorf("got %v, want %s", got, code)
		}
	}
}
