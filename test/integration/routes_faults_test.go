package integration

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// Every producer asks the wrong cluster. Half of them retry with an idempotency key. The others never send a message
// twice, and so would show a node that does, or that refuses a message which it has passed on.
func TestRoutesThroughLeaderKills(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 3, "shop. a", servertest.Options{})
	type producer struct {
		topic, home, through string
		partition            int
		acked                atomic.Int64
		times                map[string][2]int // by message, how often it must be there at least and at most
	}
	var producers []*producer
	for i := range 6 {
		producers = append(producers, &producer{topic: "shop.t", home: "a", through: "main", partition: i},
			&producer{topic: "t", home: "main", through: "a", partition: i})
	}
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer running.Wait()
	defer stop()
	for _, p := range producers {
		p.times = map[string][2]int{}
		running.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				message, keyed := fmt.Sprint(i), p.partition%2 == 0
				target := fmt.Sprintf("/broker/topics/%s/produce?partition=%d", p.topic, p.partition)
				if keyed {
					target += fmt.Sprintf("&idempotency_key=%d-%d", p.partition, i)
				}
				n := i
				_ = testkit.Poll(ctx, func() bool {
					n++
					got, err := testkit.Ask(r.Clusters[p.through].Addrs()[n%3], "POST", target, []byte(message))
					if err == nil && got.Status == 200 {
						p.times[message] = [2]int{1, 1}
						p.acked.Add(1)
						return true
					}
					if err != nil || got.Status == 504 || got.ErrorCode() == "leadership_lost" {
						p.times[message] = [2]int{0, 1}
						return !keyed
					}
					return false // nothing was done, so it is safe to try again
				})
			}
		})
	}
	more := func() {
		for _, p := range producers {
			before := p.acked.Load()
			testkit.Eventually(t, "more messages", func() bool { return p.acked.Load() > before+1 })
		}
	}
	kills := testkit.BriefOrLong(2, 40)
	for round := range kills {
		more()
		c := r.Clusters[[]string{"a", "main"}[round%2]]
		leader := c.Leader()
		testkit.Must(t, c.Machine(leader).PowerCut())
		more()
		c.Start(leader)
	}
	stop()
	running.Wait()
	var acked int64
	for _, p := range producers {
		c, found := r.Clusters[p.home], map[string]int{}
		end := c.Produce(p.topic, p.partition, []byte("end")).Offset
		for _, message := range c.Holds(c.Leader(), p.topic, p.partition, int(end))[:end] {
			found[string(message)]++
			if found[string(message)] > p.times[string(message)][1] {
				t.Errorf("%s/%d has message %s too often", p.topic, p.partition, message)
			}
		}
		for message, times := range p.times {
			if found[message] < times[0] {
				t.Errorf("%s/%d has lost message %s", p.topic, p.partition, message)
			}
		}
		acked += p.acked.Load()
	}
	t.Logf("%d messages were acknowledged through %d kills", acked, kills)
}

func TestRoutesNeedNoOtherCluster(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 3, "shop. a", servertest.Options{})
	main, a := r.Clusters["main"], r.Clusters["a"]
	main.Crash(main.Nodes[1:]...)
	a.Crash(a.Nodes...)
	a.Start(a.Nodes...)
	for _, request := range []string{
		`POST /broker/topics {"name":"shop.t"}`,
		`POST /broker/atomic {"ops":[{"produce":{"topic":"shop.t","value":1}}]}`,
	} {
		testkit.Eventually(t, "an answer through a cluster without a leader", func() bool {
			return firstOf(t, r, "main").ask(request).Status < 300
		})
	}
	testkit.Eventually(t, "a refusal", func() bool {
		return strings.Contains(string(firstOf(t, r, "a").ask("GET /kv/n/k").Body), "none of its listed nodes leads")
	})
	firstOf(t, r, "a").want(200, "GET /kv/n?watch=1\nAccept: text/event-stream\nLast-Event-ID: 0") // it will retry
}

// A frozen process accepts connections, and says nothing.
func TestRoutesPastAFrozenCluster(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 1, shopAndMetrics, servertest.Options{Args: []string{"--upload-bytes=1MiB"}})
	main := firstOf(t, r, "main")
	testkit.Must(t, r.Clusters["a"].Kill())
	var frozen net.Listener
	testkit.Eventually(t, "the port", func() bool {
		frozen, _ = net.Listen("tcp", firstOf(t, r, "a").addr)
		return frozen != nil
	})
	defer frozen.Close()

	large, stuck := strings.Repeat("x", 100<<10), testkit.Connect(t, main.addr)
	defer stuck.Close()
	testkit.Must(t, stuck.Send(stuck.AppendRequest(nil, "PUT", "/kv/shop.n/k", []byte(large))))
	testkit.Eventually(t, "the request", func() bool {
		return strings.Contains(string(main.ask("GET /metrics").Body), `routed_requests_total{cluster="a"} 1`)
	})
	if got := main.want(503, "PUT /kv/shop.n/k "+large); got.ErrorCode() == "leadership_lost" {
		t.Error("the cluster holds more than its part of the room for uploads")
	}
	main.want(200, "PUT /kv/metrics.n/k "+large)
	main.want(200, "PUT /kv/n/k "+large)
	if got, err := stuck.Receive("PUT"); err != nil || got.ErrorCode() != "leadership_lost" {
		t.Fatalf("a write whose outcome is unknown: %s, %v", got.String(), err)
	}
	main.want(503, "GET /kv/shop.n/k", "cluster_unreachable", "does not respond")

	testkit.Must(t, frozen.Close())
	r.Clusters["a"].Start(r.Clusters["a"].Nodes...)
	testkit.Eventually(t, "the cluster's return", func() bool { return main.ask("PUT /kv/shop.n/k v").Status == 200 })
}
