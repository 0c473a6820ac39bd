package api

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/test/testkit"
)

// oneOwner has loop 0 own everything.
func oneOwner(o *settings) { o.Loops, o.Shards = 4, 1 }

// dialAfar opens a connection on another loop than the first.
func (f *fixture) dialAfar() (net.Conn, *bufio.Reader) {
	f.t.Helper()
	for {
		if c, r := f.dial(); f.connLoop(c).index != 0 {
			return c, r
		}
	}
}

// away is the bytes of all forwarded writes in flight.
func (f *fixture) away() (n int) {
	f.onLoops(func(l *loop) { n += l.forwarder.inFlightBytes })
	return n
}

func (f *fixture) holdCommits() { f.log.Set(func(l *memLog) { l.Hold = true }) }

func TestPipelinedWritesTravelTogether(t *testing.T) {
	for _, tls := range []string{"", overTLS} {
		f := newFixture(t, readsOn(t)+tls, oneOwner)
		f.create(1)
		c, r := f.dialAfar()
		connLoop := f.connLoop(c)
		f.holdCommits()
		const each = 50
		pair := post("/broker/topics/t/produce", "x") + post("/kv/ns/key", "x")
		fmt.Fprint(c, strings.Repeat(pair, each)+post("/broker/topics/t/produce?expected_offset=0", "x")+
			get("/broker/consume/t/g/0"))
		waitFor(t, "all writes and the refusal to wait at once", func() bool { return f.parked() == 2*each+1 })
		f.log.Release()
		for i := range each {
			expect(t, r, fmt.Sprintf(`200 "offset":%d,`, i), `200 "cas":`)
		}
		expect(t, r, "412 unexpected_offset", fmt.Sprintf(`200 "count":%d`, each))
		if f.connLoop(c) != connLoop || f.away() != 0 {
			t.Errorf("the connection has moved, or %d bytes are still away", f.away())
		}
	}
}

// The owner does not look at the head of a produce, so all that it says must come along.
func TestForwardedProduceKeepsItsParameters(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner)
	f.create(1)
	c, r := f.dialAfar()
	const query = "?key=a%20b&idempotency_key=i%2F1&ts_ms=5&keep_headers=Via"
	first := withHeader(post("/broker/topics/%74/produce"+query, "1"), "X-Ayder-H-Trace: abc\r\nVia: me")
	fmt.Fprint(c, first+
		withHeader(post("/broker/topics/t/produce-ndjson?key=k&timing=1", compress(t, "2\n3\n")),
			"Content-Encoding: gzip\r\nX-Ayder-H-Other: def")+
		post("/broker/topics/t/produce-ndjson?envelope=1", `{"key":"own","value":4}`)+first+
		get("/broker/consume/t/g/0"))
	expect(t, r, `200 "duplicate":false`, `200 "sync_wait_us"`, `200 "first_offset":3`, `200 "duplicate":true`)
	_, page := answer(t, r, "GET")
	for part, want := range map[string]int{
		`"a b"`: 1, `"ts_ms":5,`: 1, `"abc"`: 1, `"me"`: 1, `"def"`: 2, `"k"`: 2, `"own"`: 1, `"count":4`: 1,
	} {
		if strings.Count(page, part) != want {
			t.Errorf("want %d times %s in %s", want, part, page)
		}
	}
}

// haltedForwardQueue returns a connection with three writes that wait for their commits, one that waits for a batch,
// and two small ones behind it, which would fit.
func (f *fixture) haltedForwardQueue() *bufio.Reader {
	t := f.t
	f.create(1)
	c, r := f.dialAfar()
	f.holdCommits()
	const path = "/broker/topics/t/produce"
	large := post(path, strings.Repeat("l", 600<<10))
	for i := range 3 {
		fmt.Fprint(c, large)
		waitFor(t, "the write", func() bool { return f.parked() == i+1 })
	}
	fmt.Fprint(c, large)
	waitFor(t, "the stall", func() bool { return f.heldBack() == 1 })
	before := f.forwarded()
	fmt.Fprint(c, post(path, "small")+post(path, "small"))
	waitFor(t, "the small writes", func() bool { return f.forwarded() > before })
	f.onLoops(func(*loop) {})
	f.onLoops(func(*loop) {})
	return r
}

func TestStalledWriteHaltsItsForwardQueue(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner)
	r := f.haltedForwardQueue()
	f.log.Release()
	for i := range 6 {
		expect(t, r, fmt.Sprintf(`200 "offset":%d,`, i))
	}
}

func TestTokenIsRevokedWhileItsForwardQueueIsHalted(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner)
	r := f.haltedForwardQueue()
	f.server.options.Tokens.Swap(mustTokens(t, "other"))
	f.log.Release()
	expect(t, r, "200 ", "200 ", "200 ", "401 ", "401 ", "401 ")
}

func TestBodyThatGrowsInAForwardQueueNeedsMemory(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner, func(s *settings) { s.UploadBytes = uploadBytes })
	f.broker.Uploads().Writers.Claim(nil).Resize(uploadBytes)
	c, r := f.dialAfar()
	zipped := func(size int) string {
		return withHeader(post("/kv/ns/key", compress(t, strings.Repeat("x", size))), "Content-Encoding: gzip")
	}
	f.holdCommits()
	fmt.Fprint(c, post("/kv/ns/key", "x")+zipped(10)+zipped(uploadBytes))
	waitFor(t, "the writes", func() bool { return f.parked() >= 2 })
	f.log.Release()
	expect(t, r, "200 ", "200 ", "503 --upload-bytes")

	event := goodBodies["/cloudevents/{topic}"]
	events := withHeader(post("/cloudevents/t", "["+strings.Repeat(event+",", 700)+event+"]"),
		"Content-Type: "+cloudBatchType)
	fmt.Fprint(c, post("/kv/ns/key", "x")+events)
	expect(t, r, "200 ", "503 --upload-bytes")
}

// A forwardQueue halts only after the next request has begun to come in.
func TestUploadBehindAHaltedForwardQueueKeepsItsMemory(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner)
	c, r := f.dialAfar()
	const path = "/broker/topics/new/produce"
	large := post(path, strings.Repeat("x", uploadBytes))
	fmt.Fprint(c, post(path, "x")+post(path, "x")+large[:1000])
	expect(t, r, "200 ", "200 ")
	waitFor(t, "the upload's memory", func() bool { return f.broker.Uploads().Writers.Stats().Used >= uploadBytes })
	fmt.Fprint(c, large[1000:])
	expect(t, r, "200 ")
	waitFor(t, "all memory is back", func() bool { return f.broker.Uploads().Writers.Stats().Used == 0 })
}

func TestForwardedRequestsCountTheirEnvelopes(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner)
	f.create(1)
	c, _ := f.dialAfar()
	f.holdCommits()
	const lines = 2000
	fmt.Fprint(c, post("/broker/topics/t/produce-ndjson?envelope=1", strings.Repeat(`{"value":1}`+"\n", lines)))
	waitFor(t, "the write", func() bool { return f.parked() == 1 })
	if n := f.away(); n < lines*decodedBytes {
		t.Errorf("%d bytes are away", n)
	}
	f.log.Release()
}

// Pipelined writes fill a busy owner's queue by the thousand. That is no reason to refuse a request on its second hop.
func TestSecondHopToABusyLoop(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner)
	c, r := f.dialAfar()
	var over atomic.Bool
	defer over.Store(true)
	owner := f.server.loops[0].net
	var again func()
	again = func() {
		if !over.Load() {
			owner.Post(again)
		}
	}
	for range 1 << 16 {
		again()
	}
	for i := range 8 { // each waits for its topic, and goes on from home
		fmt.Fprint(c, post(fmt.Sprintf("/broker/topics/t%d/produce", i), "x"))
		expect(t, r, "200 ")
	}
}

// Writes of every kind in one stream of bytes: some for the connection's own loop, some that wait for a topic or a
// worker, some that are refused at home or by the owner. Each expects the offset that the order gives it.
func TestForwardQueuesKeepTheOrder(t *testing.T) {
	for _, shards := range []int{1, 2, 4} {
		f := newFixture(t, readsOn(t), func(o *settings) {
			o.Loops = 4
			o.Shards = shards
			o.DefaultPartitions = 3
		})
		random := rand.New(rand.NewPCG(uint64(shards), 1))
		for n := range 4 {
			c, r := f.dial()
			var requests, want []string
			next := map[string]int{}
			topic := 0
			partition := 0
			for range testkit.BriefOrLong(150, 3000) {
				if random.IntN(8) == 0 {
					topic, partition = random.IntN(4), random.IntN(3)
				}
				at := fmt.Sprintf("/broker/topics/t%d-%d/produce?partition=%d", n, topic, partition)
				path := fmt.Sprint(at, "&expected_offset=", next[at])
				request := post(path, "x")
				outcome := fmt.Sprintf(`200 offset":%d,`, next[at])
				stored := 1
				switch random.IntN(16) {
				case 0:
					request = post(strings.Replace(path, "?", "-ndjson?", 1), "1"+strings.Repeat(" ", inlineLinesBytes))
				case 1:
					request = post(path+"&timeout_ms=0", "x")
				case 2:
					request = post(path+"&unknown=1", "x")
					outcome = "400 unknown"
					stored = 0
				case 3:
					request = post(at+"&expected_offset=99999", "x")
					outcome = "412 unexpected_offset"
					stored = 0
				case 4:
					request = post(fmt.Sprintf("/kv/ns%d/key", topic), "x")
					outcome = `200 "cas"`
					stored = 0
				}
				next[at] += stored
				requests, want = append(requests, request), append(want, outcome)
			}
			go fmt.Fprint(c, strings.Join(requests, ""))
			expect(t, r, want...)
		}
		if n := f.away(); n != 0 {
			t.Errorf("%d shards: %d bytes are still away", shards, n)
		}
	}
}

func TestForwardQueueOfADeposedLeader(t *testing.T) {
	f := newLeader(t, readsOn(t), 1, oneOwner)
	c, r := f.dialAfar()
	f.manual()
	write := post("/broker/topics/t/produce", "x")
	fmt.Fprint(c, write+write)
	waitFor(t, "the writes", func() bool { return f.parked() == 2 })
	f.depose("n2")
	fmt.Fprint(c, write+write)
	expect(t, r, lostEitherWay, lostEitherWay, "307 redirect_to_leader", "307 redirect_to_leader")
}

func TestTopicIsDeletedWhileARequestIsForwarded(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner, func(o *settings) { o.AutoCreate = false })
	f.create(1)
	c, r := f.dialAfar()
	connLoop := f.connLoop(c)
	deleter, deleted := f.dial()
	for f.connLoop(deleter) == connLoop {
		deleter, deleted = f.dial()
	}
	// The loop stops with the write in its outbox.
	packed, free := make(chan struct{}), make(chan struct{})
	connLoop.net.Post(func() {
		for hc := range connLoop.conns {
			if hc.net.RemoteAddr() == c.LocalAddr().String() {
				hc.data([]byte(post("/broker/topics/t/produce", "x")))
			}
		}
		close(packed)
		<-free
	})
	<-packed
	fmt.Fprint(deleter, strings.Replace(get("/broker/topics/t"), "GET", "DELETE", 1))
	expect(t, deleted, "200 ")
	close(free)
	expect(t, r, "404 unknown_topic")
}

func TestForwardedRequestsAreBounded(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner)
	f.create(1)
	const (
		most   = 100 << 10
		size   = 30 << 10
		writes = 10
	)
	f.onLoops(func(l *loop) { l.forwarder.bytesMax = most })
	requests := strings.Repeat(post("/broker/topics/t/produce", strings.Repeat("x", size)), writes)
	stopped := func() net.Conn {
		c, _ := f.dialAfar()
		go fmt.Fprint(c, requests)
		waitFor(t, "the limit", func() bool { return f.away() > most })
		if n := f.away(); n > most+2*size {
			t.Errorf("%d bytes are away", n)
		}
		return c
	}
	f.holdCommits()
	c := stopped()
	f.onLoops(func(l *loop) {
		for hc := range l.conns {
			if hc.net.RemoteAddr() == c.LocalAddr().String() {
				hc.net.Abort()
			}
		}
	})
	waitFor(t, "a closed connection to count for nothing", func() bool { return f.away() == 0 })
	r := bufio.NewReader(stopped())
	f.log.Release()
	expect(t, r, slices.Repeat([]string{"200 "}, writes)...)

	idle := func() (n int) {
		f.onLoops(func(l *loop) { n = max(n, l.forwarder.idleBytes) })
		return n
	}
	if n := idle(); n == 0 || n > most || f.away() != 0 {
		t.Errorf("%d bytes are kept for reuse, and %d away", n, f.away())
	}
	waitFor(t, "the forwarded requests to be freed", func() bool {
		f.broker.AdvanceTimers(forwardPoolIdleAfter + time.Second)
		return idle() == 0
	})
}

func TestStopAnswersForwardedRequests(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner)
	f.create(1)
	c, r := f.dialAfar()
	f.holdCommits()
	fmt.Fprint(c, strings.Repeat(post("/broker/topics/t/produce", "x"), 3))
	waitFor(t, "the writes", func() bool { return f.parked() == 3 })
	go f.net.Drain(t.Context())
	waitFor(t, "the drain", f.server.loops[0].net.Draining)
	f.log.Release()
	expect(t, r, `200 "offset":0`, `200 "offset":1`, `200 "offset":2`)
}

// That memory may have grown for a large produce, and no limit counts it once it has left the pool.
func TestALongPollKeepsNoMemoryOfItsForwarding(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner)
	f.create(1)
	c, r := f.dialAfar()
	connLoop, pooled := f.connLoop(c), make([]byte, 64<<10)
	f.onLoops(func(l *loop) {
		if l == connLoop {
			fw := &l.forwarder
			large := fw.take()
			large.bytes = pooled
			fw.idle, fw.idleBytes = append(fw.idle, large), fw.idleBytes+large.memory()
		}
	})
	fmt.Fprint(c, get("/broker/consume/t/g/0?wait_ms=30000"))
	f.awaitWaiting(1)
	f.onLoops(func(l *loop) {
		for lp := range l.longPolls.waiting {
			if &lp.head[0] == &pooled[0] {
				t.Errorf("a head of %d bytes keeps %d", len(lp.head), len(pooled))
			}
		}
	})
	f.put(0, "a")
	expect(t, r, `200 "count":1`)
}
