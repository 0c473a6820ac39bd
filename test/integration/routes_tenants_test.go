package integration

import (
	"strings"
	"testing"
	"time"

	"ayder/broker"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// One tenant reads none of its responses, and has used up its part of the room. The rest of the room is free.
func TestRoutesKeepAStalledTenantFromDelayingAnother(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{
		Args: []string{"--memory-limit=256MiB"},
		Env:  []string{"AYDER_BEARER_TOKENS=dev:stalled@read/shop.stalled"},
	})
	main, c := firstOf(t, r, "main"), r.Clusters["main"]
	for _, namespace := range []string{"shop.stalled", "shop.other", "local"} {
		main.want(200, "PUT /kv/"+namespace+"/k "+strings.Repeat("x", 900<<10))
	}
	for range 40 {
		stalled := testkit.Connect(t, main.addr)
		defer stalled.Close()
		stalled.Header = strings.Replace(stalled.Header, "Bearer dev", "Bearer stalled", 1)
		var requests []byte
		for range 20 {
			requests = stalled.AppendRequest(requests, "GET", "/kv/shop.stalled/k", nil)
		}
		testkit.Must(t, stalled.Send(requests))
	}
	room := c.Machine(c.Nodes[0]).Broker().ResponseMemory()
	testkit.Eventually(t, "the tenant to lack room", func() bool { return room.Stats().Waiting > 1 })
	read := func(namespace string) time.Duration {
		began := time.Now()
		main.want(200, "GET /kv/"+namespace+"/k")
		return time.Since(began)
	}
	for range 5 { // a local read shows how slow the machine is
		if local, routed := read("local"), read("shop.other"); routed > broker.StallMax/3+20*local {
			t.Fatalf("a local read takes %v, and a routed one %v", local, routed)
		}
	}
}
