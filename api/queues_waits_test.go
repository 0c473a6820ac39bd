package api

import (
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"ayder/api/proxy"
	"ayder/internal/budget"
)

// What holds when a request arrives may not hold when it goes on.

func TestCallThatOutlastsTheTermIsForwarded(t *testing.T) {
	next := scriptedLeader(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"from":"n2"}`) })
	f := newLeader(t, "auto", 1, func(o *settings) {
		o.Proxy = proxy.New(proxy.Options{ConnsMax: 4, IdleTimeout: time.Second, Logger: slog.New(slog.DiscardHandler)})
	})
	f.queueFixture(1, "")
	f.cluster.set(func(c *fakeCluster) { c.leased, c.hold = false, true })
	c, r := f.dial()
	fmt.Fprint(c, post(queuePath+"/redrive", ""))
	waitFor(t, "the barrier", func() bool { return f.cluster.barriers() > 0 })
	f.depose("n2")
	f.believeIn(next)
	f.cluster.pass(nil)
	expect(t, r, `200 "from":"n2"`)
}

// A take that is refused after its commit has cost its jobs an attempt. With one node down, workers would turn the
// whole queue into dead letters without seeing a job.
func TestTakeDoesNotWaitForEveryVoter(t *testing.T) {
	f := newLeader(t, "auto", 1, func(o *settings) { o.WriteDisks = 3 })
	f.queueFixture(1, "")
	f.enqueue("", "1")
	f.enqueue("", "2")
	f.rep.with(func() { f.rep.behind = true })
	first := f.takeOne("")
	second := f.takeOne("ack=" + first.Receipt)

	c, r := f.dial()
	fmt.Fprint(c, post(queuePath+"/ack?receipt="+second.Receipt, ""))
	f.awaitQueue(`"acked":2`)
	if f.parked() != 1 {
		t.Error("a verdict has not waited for every voter")
	}
	f.reach(f.last())
	expect(t, r, `200 "count":1`)
}

func TestWaitingTakesFromAnotherLoopAreBounded(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 2 })
	f.queueFixture(1, "")
	host := f.server.loops[f.broker.Engine().Topic([]byte("t")).Partition(0).Shard()]
	connLoop := f.server.loops[1-host.index]
	var answers []func() (int, string)
	for len(answers) < 2 {
		if c, r := f.dial(); f.connLoop(c) == connLoop {
			fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000&encoding=b64", ""))
			answers = append(answers, func() (int, string) { return answer(t, r, "POST") })
			f.awaitWaiting(len(answers))
		}
	}
	f.fillMemory(mib)
	f.enqueue("", strings.Repeat("x", 7<<20))
	f.awaitMemory("an answer that is not read", func(s budget.SemaphoreStats) bool { return s.Used > s.Limit })
	f.enqueue("", strings.Repeat("x", largeBytes))
	f.outwaitMemory()
	if status, body := answers[1](); status != 503 {
		t.Fatal(status, len(body), "bytes")
	}
	answers[0]()
	if m := f.takeOne(""); m.Offset != 1 || m.Attempt != 1 {
		t.Error(m.Offset, m.Attempt)
	}
}

// A follower cannot drop the jobs, so it leaves them with the leader, which then sees a slow reader.
func TestWaitingTakesThroughAFollowerAreBounded(t *testing.T) {
	leader := newLeader(t, "auto", 1)
	leader.queueFixture(1, "")
	f := newForwarder(t, "auto", leader.addr)
	l := f.server.loops[0]
	c, r := f.dial()
	fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000&encoding=b64", ""))
	leader.awaitWaiting(1)
	free := f.fillMemory(0)
	leader.enqueue("", strings.Repeat("x", 7<<20))
	waitFor(t, "the answer", func() (left bool) {
		l.on(func() {
			for c := range l.conns {
				left = left || (c.call != nil && c.call.awaitsMemory.Load())
			}
		})
		return left
	})
	if leader.broker.ResponseMemory().Stats().Used == 0 {
		t.Fatal("the leader does not keep the answer")
	}
	free()
	if status, body := answer(t, r, "POST"); status != 200 || !strings.Contains(body, `"attempt":1`) {
		t.Error(status, len(body), "bytes")
	}
	f.awaitMemoryReleased()
}

func TestWaitingTakeLearnsThatThereIsMemoryAgain(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 2 })
	f.queueFixture(1, "")
	host := f.server.loops[f.broker.Engine().Topic([]byte("t")).Partition(0).Shard()]
	c, r := f.dial()
	for f.connLoop(c) == host {
		c, r = f.dial()
	}
	fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000", ""))
	f.awaitWaiting(1)
	free := f.fillMemory(0)
	f.enqueue("", strings.Repeat("x", largeBytes))
	f.awaitMemoryWaiters(1)
	free()
	if status, body := answer(t, r, "POST"); status != 200 {
		t.Error(status, body)
	}
}
