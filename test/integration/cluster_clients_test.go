package integration

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// What a client notices of a cluster when it talks to any node: nothing, if possible.

// slowToElect lets a transfer take its time on a loaded machine, and makes requests wait long for a leader.
var slowToElect = servertest.Options{Args: []string{cluster.IgnorePriorities, "--raft-election-ms=3000"}}

func TestAClientOfAFollowerSeesItsOwnWrites(t *testing.T) {
	t.Parallel()
	c := startThree(t, slowToElect)
	followers := c.Others(c.Leader())
	own, other := c.Machine(followers[0]).Connect(t), c.Machine(followers[1]).Connect(t)
	header := other.Header
	const queue, commit = "/broker/queues/t/q", `{"topic":"t","group":"g","partition":0,"offset":1}`
	for _, step := range []struct{ write, body, read, want string }{
		{"POST /broker/topics", `{"name":"t","partitions":1}`, "/broker/topics/t", `"topic":"t"`},
		{"POST /broker/topics/t/produce", "a", "/broker/consume/t/g/0", `"count":1`},
		{"POST /broker/topics/t/produce?concern=async", "b", "/broker/consume/t/g", `"count":2`},
		{"POST /broker/commit", commit, "/broker/consume/t/g/0", `"count":1`},
		{"POST /broker/groups/m/join", `{"member":"one","topics":["t"]}`, "/broker/groups/m", `"one"`},
		{"PUT /kv/n/k", "v", "/kv/n", `"key":"k"`},
		{"DELETE /kv/n/k", "", "/kv/n", `"count":0`},
		{"POST " + queue + "/take", "", queue, `"in_flight":1`},
		{"PUT /v1/stream/s", "", "/broker/streams", `"s"`},
		{"POST /broker/topics", `{"name":"r","partitions":1,"mode":"rocket"}`, "/broker/topics", `"r"`},
		{"POST /broker/topics/r/produce", "fast", "/broker/consume/r/g/0", "fast"},
	} {
		method, target, _ := strings.Cut(step.write, " ")
		var wrote testkit.Response
		testkit.Eventually(t, step.write, func() bool {
			r, err := own.Do(method, target, []byte(step.body))
			wrote = r
			return err == nil && r.Status != 503
		})
		other.Header = header + "Ayder-Min-Batch-Id: " + wrote.Header.Get("Ayder-Batch-Id") + "\r\n"
		readers := []*testkit.Client{own, other}
		if len(step.body)%2 == 0 { // the first one's wait would hide the second one's fault
			readers = []*testkit.Client{other, own}
		}
		for _, reader := range readers {
			if r, err := reader.Do("GET", step.read, nil); err != nil || !bodyHas(r, step.want) {
				t.Errorf("%s: %s\nthen %s: %s, %v", step.write, &wrote, step.read, &r, err)
			}
		}
	}
}

// A node that starts from a checkpoint has applied no frame yet, but has all the batches.
func TestABatchIsKnownAfterARestart(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	batch := s.Connect(t).MustProduce(t, "t", 0, []byte("v")).BatchID
	testkit.Must(t, s.Stop())
	s.Start()
	for named, want := range map[uint64]int{batch: 0, batch + 100: 1} {
		if out, got := clitest.Run(t, s.Addr, "", "consume", "t", "--min-batch-id", fmt.Sprint(named)); got != want {
			t.Errorf("batch %d: exit code %d: %s", named, got, out)
		}
	}
}

func TestWritesWaitForTheNextLeader(t *testing.T) {
	t.Parallel()
	c := startThree(t, slowToElect)
	testkit.Retry(t, func() error {
		old := c.Leader()
		client := c.Machine(c.Follower()).Connect(t)
		c.Crash(old)
		began := time.Now()
		r, err := client.Do("PUT", "/kv/n/k", []byte("v"))
		if waited := time.Since(began); r.Status == 503 && waited >= 2*time.Second { // the vote may have been split
			c.Start(old)
			return fmt.Errorf("after %v: %s", waited, &r)
		}
		if err != nil || r.Status != 200 {
			t.Error(&r, err)
		}
		return nil
	})
}

// waiters starts every kind of long poll on each of the nodes, and returns their connections once all wait.
func (c testCluster) waiters(leader *cluster.Node, nodes ...*cluster.Node) (all []*testkit.Client) {
	c.MustDo("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	c.MustDo("PUT", "/v1/stream/s", "")
	for _, n := range nodes {
		var joined struct{ Generation int }
		r := c.MustDo("POST", "/broker/groups/"+n.ID+"/join", `{"member":"m","topics":["t"],"session_ms":120000}`)
		testkit.Must(c.t, r.JSON(&joined))
		for _, request := range []string{
			"POST /broker/queues/t/" + n.ID + "/take?wait_ms=30000",
			"GET /broker/consume/t/g/0?wait_ms=30000&consistency=leader",
			fmt.Sprintf("GET /broker/groups/%s/poll?member=m&generation=%d&wait_ms=30000", n.ID, joined.Generation),
			fmt.Sprintf(`POST /broker/groups/%s/poll?member=m&generation=%d&wait_ms=30000 {"offsets":[]}`,
				n.ID, joined.Generation),
			"GET /v1/stream/s?offset=-1&live=long-poll",
		} {
			method, target, _ := strings.Cut(request, " ")
			target, body, _ := strings.Cut(target, " ")
			client := testkit.Connect(c.t, n.Addr())
			testkit.Must(c.t, client.Send(client.AppendRequest(nil, method, target, []byte(body))))
			all = append(all, client)
		}
	}
	testkit.Eventually(c.t, "all wait at the leader", func() bool {
		c.Lead(leader)
		r, err := c.Ask(leader, "GET", "/metrics", nil)
		return err == nil && bodyHas(r, fmt.Sprintf("ayder_long_polls_waiting %d\n", len(all)))
	})
	return all
}

func (c testCluster) wakeWaiters() {
	c.Produce("t", 0, []byte("news"))
	client := c.Machine(c.Leader()).Connect(c.t)
	client.Header += "Content-Type: application/octet-stream\r\n"
	client.MustDo(c.t, "POST", "/v1/stream/s", "news")
}

func TestATransferFailsNoWaiter(t *testing.T) {
	t.Parallel()
	testkit.Retry(t, func() error {
		c := startThree(t, slowToElect)
		old, began := c.Leader(), time.Now()
		all := c.waiters(old, c.Nodes...)
		c.Lead(c.Others(old)[0])
		c.wakeWaiters()
		took := time.Since(began)
		for i, client := range all {
			r, err := client.Receive("GET")
			if err == nil && r.Status == 200 && bodyHas(r, "news") {
				continue
			}
			if took > 15*time.Second {
				c.Crash(c.Nodes...)
				return fmt.Errorf("the transfer took %v, so waiter %d may have timed out: %s, %v", took, i, &r, err)
			}
			t.Errorf("waiter %d: %s, %v", i, &r, err)
		}
		return nil
	})
}

func TestAStoppingLeaderFailsNoWaiter(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, slowToElect)
	old := c.Leader()
	all := c.waiters(old, old, c.Others(old)[0])
	c.Stop(old)
	c.wakeWaiters()
	for i, client := range all {
		if r, err := client.Receive("GET"); err != nil || r.Status/100 != 2 {
			t.Errorf("waiter %d: %s, %v", i, &r, err)
		}
	}
}

// The writes are pipelined, so a batch is often open when the transfer begins. On a loaded machine a commit may take
// too long for it, or an election may come in between, and those may fail writes.
func TestATransferFailsNoWrite(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, slowToElect)
	c.MustDo("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	c.Delay(5 * time.Millisecond)
	for range 6 {
		old := c.Leader()
		before, err := c.Status(old)
		testkit.Must(t, err)
		client := c.Machine(old).Connect(t)
		write := client.AppendRequest(nil, "POST", "/broker/topics/t/produce", []byte("v"))
		var stop atomic.Bool
		var answered, failed atomic.Int32
		var both sync.WaitGroup
		sent := make(chan struct{}, 100)
		both.Go(func() {
			for ; !stop.Load() && client.Send(write) == nil; time.Sleep(time.Millisecond) {
				sent <- struct{}{}
			}
			close(sent)
		})
		both.Go(func() {
			for range sent {
				if r, err := client.Receive("POST"); err == nil && bodyHas(r, "no_leader") {
					failed.Add(1)
				}
				answered.Add(1)
			}
		})
		testkit.Eventually(t, "writes are under way", func() bool { return answered.Load() > 20 })
		c.Lead(c.Others(old)[0])
		stop.Store(true)
		both.Wait()
		if after, err := c.Status(c.Leader()); err == nil && after.Term == before.Term+1 && failed.Load() > 0 {
			t.Fatalf("%d of %d writes failed", failed.Load(), answered.Load())
		}
	}
}
