package e2e

import (
	"bytes"
	"fmt"
	"testing"

	"ayder/internal/testkit/proc"
)

func TestRepeatsAreFoundAfterGrowthAndAChangeOfLeaders(t *testing.T) {
	t.Parallel()
	g := runGroup(t, 3, proc.Options{Args: []string{ignorePriorities}})
	post := func(target, body string) []byte {
		r := g.any("POST", target, []byte(body))
		if r.Status/100 != 2 {
			t.Fatal(target, r)
		}
		return r.Body
	}
	write := func() (stored int) {
		for i := range 10 {
			answer := post(fmt.Sprint("/broker/topics/t/produce?idempotency_key=", i), "x")
			if !bytes.Contains(answer, []byte(`"duplicate":true`)) {
				stored++
			}
		}
		return stored
	}
	post("/broker/topics", `{"name":"t","partitions":2}`)
	write()
	post("/broker/topics/t/partitions", `{"partitions":7}`)
	g.lead(g.follower())
	if n := write(); n > 0 {
		t.Errorf("%d were stored again", n)
	}
}
