package manual

import (
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The nine nodes and the balancer of deploy/scale-out are started by the commands of its page.
func TestThreeClustersOnThreeMachines(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	proc.NotEmulated(t, "nine nodes are too many")
	tool(t, "haproxy")
	const name = "deploy/scale-out/README.md"
	page := readPage(name, read(t, name))
	d := &deployment{t: t, dir: newPageReader(t, page).dir, page: page}
	if err := inOwnNetwork(d.try); err != nil {
		t.Skip("the ports of the example may be taken in the network that is there: ", err)
	}
}

type deployment struct {
	t    *testing.T
	dir  string
	page *commandPage
}

func (d *deployment) try() {
	const curl = "curl -sf -o /dev/null -u :change-me -w '%{http_code} %header{Ayder-Cluster}' "
	const front = "127.0.0.1:8080"
	mustRun(d.t, d.dir, "sh", "-c", d.page.find("certs.sh").script)
	first := d.startMachine(1)
	d.startMachine(2)
	d.startMachine(3)
	d.start(d.page.find("haproxy").script)
	spread := d.page.find("check=1")
	d.await(spread.script, spread.answer)

	// An answer names a cluster only if it was forwarded, which the balancer's choice should make needless.
	write := func() {
		for _, topic := range []string{"other", "shop.orders", "metrics.heat"} {
			d.await(curl+"-d v "+front+"/broker/topics/"+topic+"/produce", "200")
			d.await(curl+"-d v "+front+"/kv/"+topic+"/k", "200")
			d.await(curl+`-w '%{http_code}' -d '{"topic":"`+topic+`"}' `+front+"/broker/search", "200")
		}
	}
	write()
	d.await(curl+"-X PUT -w '%{http_code}' "+front+"/v1/stream/shop.s", "200")
	if got, _ := shell(d.t.Context(), d.dir, curl+front+"/v1/stream/shop.s"); strings.Contains(got, " a") {
		d.t.Error("a stream of cluster a is reached through main, and so fails with it")
	}
	d.await(curl+`-X PUT -d '{"remote":"a","push":"other","into":"shop.copy"}' `+front+"/broker/links/other", "200")
	testkit.Eventually(d.t, "the link of a move", func() bool {
		got, _ := shell(d.t.Context(), d.dir, "curl -s -u :change-me "+front+"/broker/links/other")
		refused := strings.Contains(got, "unauthorized") || strings.Contains(got, "token")
		if refused {
			d.t.Errorf("no topic can be moved: %s", got)
		}
		return refused || strings.Contains(got, `"lag":0,`)
	})
	d.await(curl+"-d v 127.0.0.1:8001/broker/topics/metrics.heat/produce", "200 b")
	d.await(curl+"-H 'Ayder-Cluster: b' "+front+"/ha/membership", "200")
	d.await("curl -s -u :change-me '"+front+`/broker/topics?clusters=all' | jq -r '.topics[] | .topic+" "+.cluster'`,
		"metrics.heat b\nother main\nshop.copy a\nshop.orders a")
	// At first the founders lead, whatever their priorities.
	for _, leader := range []string{"127.0.0.1:7001", "127.0.0.2:8001", "127.0.0.3:9001"} {
		d.await("curl -s -u :change-me -H 'Accept: application/json' "+leader+
			"/metrics_ha | jq '.peers | max_by(.priority).self and all(.voter and (.self or .connected))'", "true")
	}

	for _, kill := range first {
		kill()
	}
	write()
	d.startMachine(1)
	d.await(spread.script, spread.answer)
}

func (d *deployment) startMachine(n int) (kills []func()) {
	for line := range strings.SplitSeq(d.page.find("node.sh").script, "\n") {
		kills = append(kills, d.start(fmt.Sprintf("%s %d --raft-priority-hold-ms=500 %s",
			strings.TrimSuffix(line, " 1"), n, strings.Join(testkit.SmallLog, " "))))
	}
	return kills
}

func (d *deployment) start(command string) (kill func()) {
	cmd, said, err := startShell(d.t.Context(), d.dir, "exec "+command)
	testkit.Must(d.t, err)
	kill = func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
	d.t.Cleanup(func() {
		kill()
		if d.t.Failed() {
			d.t.Logf("%s said:\n%s", command, said)
		}
	})
	return kill
}

// await repeats a script until it prints exactly this. A page's reader would ignore the numbers in addresses.
func (d *deployment) await(script, want string) {
	d.t.Helper()
	var got string
	if !testkit.Within(testkit.HangGuard, func() bool {
		got, _ = shell(d.t.Context(), d.dir, script)
		return strings.TrimSpace(got) == want
	}) {
		d.t.Fatalf("%s\ngot: %s\nwant: %s", script, got, want)
	}
}
