package integration

import (
	"fmt"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// A leader is killed on either side while the command runs, and a producer goes on until it is refused.
func TestRoutesMoveATopic(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 3, "shop. a", servertest.Options{Args: []string{"--loops=2"}})
	main, a := r.Clusters["main"], r.Clusters["a"]
	servers := strings.Join(main.Addrs(), ",")
	main.MustDo("POST", "/broker/topics", `{"name":"orders","partitions":2}`)
	main.Produce("orders", 1, []byte("read"))
	main.MustDo("POST", "/broker/groups/billing/reset", `{"topic":"orders","to":"latest"}`)
	var stored [][]byte
	var refusal string
	produced, moved := make(chan bool), make(chan bool)
	go func() {
		defer close(produced)
		for i := 0; t.Context().Err() == nil; i++ {
			out, code := clitest.Run(t, servers, fmt.Sprint(i), "produce", "orders", "--partition=0", "--retry=1m")
			if code != 0 {
				refusal = out
				return
			}
			stored = append(stored, fmt.Append(nil, i))
		}
	}()
	go func() {
		defer close(moved)
		for code := 1; code != 0 && t.Context().Err() == nil; {
			_, code = clitest.Run(t, servers, "", "topic", "move", "orders", "shop.orders", "--retry=1m")
		}
	}()
	for _, c := range r.Clusters {
		leader := c.Leader()
		c.Crash(leader)
		c.Leader(leader)
		c.Start(leader)
	}
	<-moved
	<-produced
	if !strings.Contains(refusal, "has moved to shop.orders") {
		t.Fatal(refusal)
	}
	// The last one may have been stored by a leader that was killed before it could answer.
	if held := main.Holds(main.Leader(), "orders", 0, len(stored)); len(held) == len(stored)+1 {
		stored = append(stored, fmt.Append(nil, len(stored)))
	}
	main.Produce("shop.orders", 0, []byte("new"))
	a.MustAllHold("shop.orders", 0, append(stored, []byte("new")))
	got := main.MustDo("GET", "/broker/consume/shop.orders/billing/1", "")
	if !strings.Contains(string(got.Body), `"count":0`) {
		t.Errorf("the group reads a message again: %s", got.String())
	}
}
