package api

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/broker"
)

func naming(batch any, request string) string {
	return strings.Replace(request, "\r\n", fmt.Sprintf("\r\nAyder-Min-Batch-Id: %v\r\n", batch), 1)
}

// numberingLeader answers every request with the batch that the test has stored, or like an older version if that is 0.
func numberingLeader(t *testing.T, batch *atomic.Uint64) string {
	return scriptedLeader(t, func(w http.ResponseWriter, _ *http.Request) {
		if n := batch.Load(); n > 0 {
			w.Header().Set("Ayder-Batch-Id", fmt.Sprint(n))
		}
		fmt.Fprint(w, "from the leader")
	})
}

func TestEveryWriteNamesItsBatch(t *testing.T) {
	f := newLeader(t, "auto", 1)
	eachRoute(func(r *route, path, body string) {
		for range 2 { // the second one changes nothing, or is refused
			if r.access != broker.LeaderOnly {
				return
			}
			least := f.broker.Applied()
			status, text, h := f.rawNoFollow(r.method.String(), path, body)
			if status == 201 || strings.Contains(string(text), `"synced":true`) {
				least++
			}
			got, _ := strconv.ParseUint(h.Get("Ayder-Batch-Id"), 10, 64)
			if status < 500 && (got < least || got > f.broker.Applied()) {
				t.Errorf("%s %s: batch %d, want %d: %s", r.method, path, got, least, text)
			}
		}
	})
	for _, request := range [][]string{
		{"PUT", "/kv/n/k?timeout_ms=0"},
		{"PUT", "/kv/n/k", "Ayder-Compat", "off", "Authorization", "Bearer reader"},
		{"GET", "/broker/topics"},
	} {
		if _, _, h := f.raw(request[0], request[1], "", request[2:]...); h.Get("Ayder-Batch-Id") != "" {
			t.Errorf("%v names a batch", request)
		}
	}
}

func TestEveryReadWaitsForItsConnectionsWrite(t *testing.T) {
	eachWay(t, func(t *testing.T, backend string, loops int) {
		var batch atomic.Uint64
		f := newClusterFixture(t, backend, patient, forwarding, func(o *settings) { o.Loops = loops })
		f.believeIn(numberingLeader(t, &batch))
		other := newOtherNode(2)
		f.foreign(other.create(t, "t", 4))
		c, r := f.dial()
		eachRoute(func(route *route, path, body string) {
			if route.access != broker.Local && route.access != broker.LocalOrConfirmed {
				return
			}
			read := strings.Replace(post(path, body), "POST", route.method.String(), 1)
			frame := other.produce(t, "t", "v", "")
			batch.Store(other.index)
			fmt.Fprint(c, post(relayedWrite, "v")+get("/health")+read)
			expect(t, r, "200 from the leader", "200")
			named, r2 := f.dial()
			fmt.Fprint(named, naming(other.index, read))
			f.awaitHeld(2)
			f.must("GET", "/broker/topics", "") // a reader that has written nothing
			f.foreign(frame)
			_, first := answer(t, r, "GET")
			if _, second := answer(t, r2, "GET"); strings.Contains(first+second, "from the leader") {
				t.Errorf("%s was forwarded", path)
			}
		})
	})
}

// A read may look at any loop's state from outside, so it is not enough that the write's own loop has applied it.
func TestAReadWaitsForEveryLoop(t *testing.T) {
	f := newClusterFixture(t, "auto", func(o *settings) { o.Loops = 3 })
	other := newOtherNode(1)
	f.foreign(other.create(t, "t", 16))
	last, release := f.server.loops[len(f.server.loops)-1], make(chan struct{})
	last.net.Post(func() { <-release })
	applied := make(chan struct{})
	go func() { f.foreign(other.produce(t, "t", "v", "")); close(applied) }()
	if len(f.server.loops) > 1 {
		waitFor(t, "one loop to apply it", func() bool { return f.broker.Applied() == 2 })
	}
	reached, epoch := f.broker.HasApplied(2)
	close(release)
	<-applied
	if reached || epoch.Err() == nil {
		t.Errorf("reached %v, woken by %v", reached, epoch.Err())
	}
}

func TestAFollowerThatIsBehindLeavesReadsToTheLeader(t *testing.T) {
	var batch atomic.Uint64
	f := newForwarder(t, "auto", numberingLeader(t, &batch))
	other := newOtherNode(1)
	f.foreign(other.create(t, "t", 1))
	const local, forwarded = `200 "role":"follower"`, "200 from the leader"
	write, read := post(relayedWrite, "v"), get("/broker/topics")
	c, r := f.dial()

	fmt.Fprint(c, read+write+read+read) // an older leader names no batch
	expect(t, r, local, forwarded, forwarded, forwarded)
	batch.Store(9)
	fmt.Fprint(c, write+read+read)
	expect(t, r, forwarded, forwarded, forwarded)
	batch.Store(1) // the write was lost before its commit, and the log is shorter now
	fmt.Fprint(c, read+read+naming(2, read)+read)
	expect(t, r, forwarded, local, forwarded, local)

	fmt.Fprint(c, naming("2\r\nAyder-Forward: 0", read))
	expect(t, r, "307")
	fmt.Fprint(c, strings.Replace(read, "\r\n", "\r\nAyder-Forward: 0\r\nAyder-Forwarded: 0\r\n", 1))
	expect(t, r, "307") // another follower took this node for the leader
}

func TestABatchThatDoesNotCome(t *testing.T) {
	read := get("/broker/topics")
	single := newFixture(t, "auto", func(o *settings) { o.Recovered = 7 })
	c, r := single.dial()
	fmt.Fprint(c, naming(7, read)+naming(8, read)+naming("x", read)+naming(8, get("/health")))
	expect(t, r, "200", "416 the log ends at 7", "400 Ayder-Min-Batch-Id", "200")

	f := newClusterFixture(t, "auto", func(o *settings) { o.CommitTimeoutNs = int64(time.Millisecond) })
	f.lead()
	f.cluster.set(func(c *fakeCluster) { c.status.LastIndex, c.status.AppliedIndex = 2, 1 })
	c, r = f.dial()
	fmt.Fprint(c, naming(1, read)+naming(2, read)+naming(3, read))
	expect(t, r, "200", "504 batch 2", "416 unknown_batch")
}

// The connection moves to the loop that it writes to, and must remember the write there.
func TestAReadWaitsForAWriteThatWasAnsweredBeforeItsCommit(t *testing.T) {
	f := newLeader(t, "auto", 1, patient, func(o *settings) { o.Loops = 3 })
	f.manual()
	for i := range 3 { // they begin on one loop after the other
		c, r := f.dial()
		fmt.Fprint(c, post(relayedWrite+"&concern=async", "v")+get("/broker/consume/t/g/0"))
		waitFor(t, "the write to be proposed", func() bool { return f.rep.proposed() == 1 })
		f.sync(1)
		expect(t, r, `200 "durable":false`)
		f.awaitHeld(1)
		f.commit(1)
		expect(t, r, fmt.Sprint(`200 "count":`, i+1))
	}
}

// The followers' disks are slow, so the commit takes longer than a node waits before it asks the leader.
func TestAReadWaitsForAWriteWhoseCommitIsSlow(t *testing.T) {
	leader := newLeader(t, "auto", 1, func(o *settings) { o.CommitTimeoutNs = int64(time.Hour) })
	leader.manual()
	follower := newForwarder(t, "auto", leader.addr)
	for i, f := range []*clusterFixture{leader, follower} {
		c, r := f.dial()
		fmt.Fprint(c, post(relayedWrite+"&concern=async", "v"))
		leader.await(1)
		leader.cluster.set(func(c *fakeCluster) { c.status.LastIndex = leader.broker.Applied() + 1 })
		leader.sync(1)
		expect(t, r, `200 "durable":false`)
		follower.must("GET", relayedRead, "") // another client, on the same connection to the leader
		fmt.Fprint(c, get("/broker/consume/t/g/0"))
		leader.awaitHeld(1)
		leader.commit(1)
		expect(t, r, fmt.Sprint(`200 "count":`, i+1))
	}
}
