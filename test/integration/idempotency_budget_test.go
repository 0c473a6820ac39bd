package integration

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// keyedEvents is a batch in which every event has its own idempotency key.
func keyedEvents(first, count int) []byte {
	events := make([]string, count)
	for i := range events {
		events[i] = fmt.Sprintf(`{"specversion":"1.0","type":"t","source":"s","id":"%d"}`, first+i)
	}
	return []byte("[" + strings.Join(events, ",") + "]")
}

func awaitMetricLine(t *testing.T, addr, line string) {
	t.Helper()
	testkit.Eventually(t, addr+" has the metric "+line, func() bool {
		r, err := testkit.Ask(addr, "GET", "/metrics", nil)
		return err == nil && bytes.Contains(r.Body, []byte("\n"+line+"\n"))
	})
}

func TestKeysThatGoEarlyAreAProblemForAWhile(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for arg, advice := range map[string]string{
		"--idempotency-bytes=1MiB": "--idempotency-bytes",
		"--idempotency-keys=13099": "--idempotency-keys", // as many as fit in the other
	} {
		s := servertest.Start(t, servertest.Options{Args: []string{arg, "--partitions=1"}})
		c := s.Connect(t)
		const pay = "/broker/topics/t/produce?idempotency_key=paid"
		c.MustDo(t, "POST", pay, "1")
		awaitProblems(t, s.Addr)
		c.Header += "Content-Type: application/cloudevents-batch+json\r\n"
		for first := 0; first < 14_000; first += 1000 {
			r, err := c.Do("POST", "/cloudevents/t", keyedEvents(first, 1000))
			testkit.Must(t, testkit.Succeeded(r, err))
		}
		awaitMetricLine(t, s.Addr, "ayder_idempotency_keys 13099")
		awaitMetricLine(t, s.Addr, "ayder_idempotency_keys_dropped_total 902")
		if r := c.MustDo(t, "GET", "/admin/problems", ""); !bytes.Contains(r.Body, []byte(advice)) {
			t.Fatalf("%s: %s", arg, r.Body)
		}
		c.MustDo(t, "GET", "/ready", "")
		testkit.Must(t, s.Stop())
		s.Start()
		awaitProblems(t, s.Addr, "idempotency ")
		s.Pass(time.Hour)
		awaitProblems(t, s.Addr)
		awaitMetricLine(t, s.Addr, "ayder_idempotency_reach_seconds 3600")
	}
}

func TestNodesUseTheSmallestBudgetOfKeys(t *testing.T) {
	t.Parallel()
	c := newThree(t, keepingTheLeader)
	small, args := c.Nodes[2], c.Nodes[2].Options.Args
	startWith := func(mib int, nodes ...*cluster.Node) {
		small.Options.Args = slices.Concat(args, []string{fmt.Sprintf("--idempotency-bytes=%dMiB", mib)})
		c.Start(nodes...)
		c.Lead(c.Nodes[0])
		for _, n := range c.Nodes {
			awaitMetricLine(t, n.Addr(), fmt.Sprint("ayder_idempotency_key_memory_limit_bytes ", float64(mib<<20)))
		}
	}
	startWith(1, c.Nodes...)
	c.Crash(small)
	startWith(2, small)
}
