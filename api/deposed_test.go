package api

import (
	"fmt"
	"strings"
	"testing"

	"ayder/broker"
	"ayder/raftlog"
)

const (
	anEvent     = `{"specversion":"1.0","id":"1","source":"s","type":"t"}`
	lateReceipt = "?receipt=1-0-0-0-1"
)

// repeats are requests that find their work done, or are refused for what is stored, when they come a second time. They
// are listed by the end of their route's path, as a query and a body. A route that is not listed gets neither.
var repeats = map[string][][2]string{
	"POST /produce":        {{"?idempotency_key=a", "v"}, {"?partition=0&expected_offset=0", "v"}},
	"POST /produce-ndjson": {{"?idempotency_key=b", "1\n2"}},
	"POST /commit":         {{"", `{"topic":"t","group":"g","partition":0,"offset":1}`}},
	"POST /atomic": {
		{"", opsOf(putOp("a", "v", `,"cas":0`))},
		{"?idempotency_key=c", opsOf(produceOp(0, ""))},
		{"", opsOf(`{"check":{"namespace":"a","key":"none","cas":0}}`)},
	},
	"POST /{topic}":     {{"", anEvent}, {"", "[" + anEvent + "]"}},
	"POST /{key...}":    {{"?cas=0", "v"}},
	"PUT /{key...}":     {{"?cas=0", "v"}},
	"PATCH /{key...}":   {{"?increment=1", ""}, {"?increment=1&idempotency_key=d", ""}},
	"POST /{stream...}": {{"", "v"}},
	"POST /take":        {{"?limit=100&lease_ms=3600000", ""}, {"?wait_ms=1", ""}, {"?ack=1-0-0-0-1", ""}},
	"POST /ack":         {{lateReceipt, ""}},
	"POST /nack":        {{lateReceipt, ""}},
	"POST /extend":      {{lateReceipt, ""}},
	"POST /reject":      {{lateReceipt, ""}},
	"POST /release":     {{lateReceipt, ""}},
}

// requestsOf renders the requests with which a route is tried.
func requestsOf(r *route) (all []string) {
	var method string
	for name, m := range methods {
		if m == r.method {
			method = name
		}
	}
	path := strings.NewReplacer("{topic}", "t", "{partition}", "0", "{", "", "...}", "", "}", "").Replace(r.path)
	examples := repeats[method+" "+r.path[strings.LastIndexByte(r.path, '/'):]]
	if r.params.has(pConsistency) {
		examples = [][2]string{{"?consistency=leader", ""}}
	} else if examples == nil {
		examples = [][2]string{{}}
	}
	for _, e := range examples {
		media := "text/plain"
		if strings.Contains(e[1], "specversion") {
			media = map[byte]string{'{': cloudType, '[': cloudBatchType}[e[1][0]]
		}
		all = append(all, fmt.Sprintf("%s %s%s HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer dev\r\n"+
			"Content-Type: %s\r\nContent-Length: %d\r\n\r\n%s", method, path, e[0], media, len(e[1]), e[1]))
	}
	return all
}

// A leader that has been replaced and does not know it has no lease, and no majority confirms it. It may still hear
// that a batch from before was committed. No route may answer from what it remembers, a refusal included.
func TestADeposedLeaderAnswersNothing(t *testing.T) {
	f := newLeader(t, readsOn(t), 1)
	for _, r := range table() {
		mayBeStale := r.access == broker.Anywhere || (r.access == broker.Local && !r.params.has(pConsistency))
		if mayBeStale && r.path != "/leader" {
			continue
		}
		for _, request := range requestsOf(&r) {
			f.create(1)
			if !strings.HasSuffix(r.path, "/tier/resume") && !strings.HasSuffix(r.path, "/tier/prune") {
				c, answers := f.dial() // Those two would wait in vain for a runner, and change nothing.
				fmt.Fprint(c, request)
				answer(t, answers, "POST")
			}
			for _, inFlight := range []int{0, 1} {
				if status, body := f.askDeposed(request, inFlight); status != 0 && status != 503 {
					line, _, _ := strings.Cut(request, " HTTP")
					t.Errorf("%s, with %d batches in flight: %d %.200s", line, inFlight, status, body)
				}
			}
		}
	}
}

// askDeposed returns the status 0 if the request has a batch of its own, which a deposed leader could not commit.
func (f *clusterFixture) askDeposed(request string, inFlight int) (status int, body string) {
	f.rep.with(func() { f.rep.manual = true })
	earlier, _ := f.dial()
	fmt.Fprint(earlier, strings.Repeat(post("/kv/other/key", "v"), inFlight))
	waitFor(f.t, "the earlier batch", func() bool { return f.rep.proposed() == inFlight })
	f.cluster.set(func(c *fakeCluster) { c.leased, c.refusal = false, raftlog.ErrNotLeader })
	c, answers := f.dial()
	fmt.Fprint(c, request)
	answered := make(chan struct{})
	go func() { _, _ = answers.Peek(1); close(answered) }()
	wrote := false
	waitFor(f.t, "an answer or a batch", func() bool {
		select {
		case <-answered:
			return true
		default:
			wrote = f.rep.proposed() > inFlight
			return wrote
		}
	})
	f.cluster.set(func(c *fakeCluster) { c.leased, c.refusal = true, nil })
	f.rep.with(func() { f.rep.manual = false })
	<-answered
	waitFor(f.t, "the commits", func() bool { return f.rep.proposed() == 0 })
	status, body = answer(f.t, answers, "POST")
	if wrote {
		return 0, ""
	}
	return status, body
}

// Without a lease, a write that turns out to be a repeat runs again after a barrier. A new one needs none, and neither
// does one that is not said to be durable.
func TestWritesWithoutALease(t *testing.T) {
	f := newLeader(t, readsOn(t), 6, func(o *settings) { o.Loops = 3 })
	f.expect(201, "POST", "/broker/topics", `{"name":"r","partitions":1,"mode":"rocket"}`)
	var events []string
	for i := range 20 {
		events = append(events, strings.Replace(anEvent, `"1"`, fmt.Sprintf(`"%d"`, i), 1))
	}
	batch := "[" + strings.Join(events, ",") + "]"
	f.cluster.set(func(c *fakeCluster) { c.leased, c.refusal = false, raftlog.ErrNotLeader })
	first := f.expect(200, "POST", "/cloudevents/t", batch, "Content-Type", cloudBatchType)
	f.expect(200, "POST", "/broker/topics/t/produce?timeout_ms=0", "v")
	f.expect(200, "POST", "/broker/topics/r/produce", "v")
	f.cluster.set(func(c *fakeCluster) { c.refusal = nil })
	again := f.expect(200, "POST", "/cloudevents/t", batch, "Content-Type", cloudBatchType)
	if again["duplicates"] != 20.0 || fmt.Sprint(again["offsets"]) != fmt.Sprint(first["offsets"]) {
		t.Errorf("first %v, then %v", first, again)
	}
}
