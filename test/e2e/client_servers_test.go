package e2e

import (
	"fmt"
	"strings"
	"testing"

	"ayder/internal/testkit/proc"
)

func TestClientIsNotMisledByCompat(t *testing.T) {
	t.Parallel()
	u := typist{t, runSmall(t, proc.Options{Env: []string{"RF_COMPAT=c"}}).Addr}
	u.pipe("", "kv put n k v")
	for command, want := range map[string]int{
		"kv get n missing": 4, "kv put n k v --cas 0": 5, "consume missing --partition 0": 4, "produce t --json": 1,
	} {
		if out, code := ask(t, u.addr, "no JSON", strings.Fields(command)...); code != want {
			t.Errorf("%s: status %d: %s", command, code, out)
		}
	}
}

func TestClientAndServerAgreeOnBlankLines(t *testing.T) {
	u := newTypist(t)
	u.pipe("1\n \r\n\uFEFF\n\uFEFF\uFEFF\n2\n", "produce t --json --idempotency-prefix p")
	mustBeSameLines(t, u.pipe("", "consume t"), "1\n2\n")
}

// Only the leader has the messages of a rocket topic, and knows where they end.
func TestClientReadsTheLastMessagesThroughAFollower(t *testing.T) {
	t.Parallel()
	g := newForwardingGroup(t)
	g.start(g.nodes...)
	round := 0
	g.steadily(func(*groupNode) error {
		round++
		topic := fmt.Sprint("t", round)
		for _, command := range []string{"topic create --mode rocket --partitions 1 ", "produce "} {
			if out, code := ask(t, g.addr(1), "1\n2\n3\n", strings.Fields(command+topic)...); code != 0 {
				return fmt.Errorf("%s: %s", command, out)
			}
		}
		for i := range g.nodes {
			g.eventually("the topic is known", func() bool {
				_, code := ask(t, g.addr(i), "", "topic", "describe", topic)
				return code == 0
			})
			if out, _ := ask(t, g.addr(i), "", "consume", topic, "--offset=-1"); out != "3\n" {
				return fmt.Errorf("node %d: %q", i, out)
			}
		}
		return nil
	})
}
