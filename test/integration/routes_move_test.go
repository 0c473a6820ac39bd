package integration

import (
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// These are the steps of the guide, with producers at work and a leader killed on either side.
func TestRoutesMoveATopic(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 3, "shop. a", servertest.Options{})
	main, a := r.Clusters["main"], r.Clusters["a"]
	load := main.Load("orders", 2)
	load.More(20)
	main.MustDo("POST", "/broker/topics", `{"name":"shop.orders"}`)
	a.MustDo("PUT", "/broker/links/orders", `{"remote":"a","push":"orders","into":"shop.orders"}`)
	for _, c := range r.Clusters {
		load.More(20)
		leader := c.Leader()
		c.Crash(leader)
		load.More(20)
		c.Start(leader)
	}
	load.Stop()
	testkit.Eventually(t, "the link", func() bool {
		return strings.Contains(string(a.MustDo("GET", "/broker/links/orders", "").Body), `"lag":0,"lost":0`)
	})
	want := [][][]byte{main.Holds(main.Leader(), "orders", 0, 100), main.Holds(main.Leader(), "orders", 1, 100)}
	main.MustDo("POST", "/broker/groups/billing/reset", `{"topic":"shop.orders","to":"latest"}`)
	a.Do("DELETE", "/broker/links/orders", nil)
	a.Do("DELETE", "/broker/topics/orders", nil)
	for partition, old := range want {
		main.Produce("shop.orders", partition, []byte("new"))
		a.MustAllHold("shop.orders", partition, append(old, []byte("new")))
	}
	got := main.MustDo("GET", "/broker/consume/shop.orders/billing", "")
	if !strings.Contains(string(got.Body), `"count":2`) {
		t.Errorf("the group does not go on with the two new messages: %s", got.String())
	}
}
