package integration

import (
	"encoding/json"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/internal/slow"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The topic belongs to another cluster than the one that is asked, and every commit there is slow.
func TestBenchAtRateHasTheCausesOfTheTopicsCluster(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 3, "bench- far", servertest.Options{})
	r.Clusters["far"].Delay(slow.AfterDefault)
	const command = "bench --rate 100 --duration 200ms --writers 20 -o json"
	out := clitest.Must(t, r.Clusters["main"].Addrs()[0], "", strings.Fields(command)...)
	var report struct {
		Answered int
		Latency  map[string]int64
		Nodes    []struct {
			Causes []struct {
				Cause string
				Count int
			}
		}
	}
	testkit.Must(t, json.Unmarshal([]byte(out), &report))
	explained := 0
	for _, n := range report.Nodes {
		for _, c := range n.Causes {
			if c.Cause != "leader" { // which is all that a forwarding node can say
				explained += c.Count
			}
		}
	}
	if report.Answered != 20 || explained < 20 || report.Latency["p50_us"] < slow.AfterDefault.Microseconds() {
		t.Error(out)
	}
}
