package e2e

import (
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"

	"ayder/internal/certs/authority"
	"ayder/internal/testkit/proc"
)

// newForwardingGroup prepares three nodes that forward, as nodes do by default.
func newForwardingGroup(t *testing.T) *group {
	g := newGroup(t, 3, proc.Options{Args: []string{ignorePriorities}})
	for _, n := range g.nodes {
		n.options.Env = slices.DeleteFunc(n.options.Env, func(v string) bool { return v == redirecting })
	}
	return g
}

func TestOrdinaryClients(t *testing.T) {
	proc.NotEmulated(t, "the script runs what it builds itself")
	if _, err := exec.LookPath("python3"); err != nil || testing.Short() {
		t.Skip("needs python3, and starts many programs")
	}
	t.Parallel()
	g := newForwardingGroup(t)
	g.start(g.nodes...)
	g.steadily(func(*groupNode) error {
		cmd := exec.Command("python3", "../../tools/clients/run.py", "--messages=12", g.addr(0), g.addr(1), g.addr(2))
		cmd.Env = append(append(cmd.Environ(), proc.BuildEnv()...), "AYDER_TOKEN=dev")
		out, err := cmd.CombinedOutput()
		t.Logf("\n%s", out)
		return err
	})
}

// One follower trusts the leader's authority. The other does not, so it sends nothing there and redirects.
func TestForwardingOverTLS(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs SSL_CERT_FILE")
	}
	t.Parallel()
	g, dir := newForwardingGroup(t), t.TempDir()
	a := mustAuthority(t, dir)
	for _, n := range g.nodes {
		n.serveHTTPS(t, a, dir)
	}
	leader, trusting, wary := g.nodes[0], g.nodes[1], g.nodes[2]
	trusting.options.Env = append(trusting.options.Env, "SSL_CERT_FILE="+authority.CAFile(dir))
	g.start(g.nodes...)
	for n, want := range map[*groupNode]int{trusting: 200, wary: 307} {
		g.eventually(fmt.Sprintf("%s answers %d", n.id, want), func() bool {
			g.lead(leader)
			r, _ := post(t, httpsClient(t, dir, false), "https://"+n.https+"/broker/topics/t/produce?key=s3cret", "x")
			return r.StatusCode == want
		})
	}
	g.eventually("the log says why", func() bool { return strings.Contains(wary.Log(), "unknown authority") })
	if strings.Contains(wary.Log(), "s3cret") {
		t.Error("the query is in the log:", wary.Log())
	}
}

func TestForwardingToTheReleasedProgram(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the released program")
	}
	t.Parallel()
	g := newForwardingGroup(t)
	old, follower := g.nodes[0], g.nodes[1]
	old.options.Bin = proc.V01.Binary(t)
	g.start(g.nodes...)
	g.eventually("a write is forwarded", func() bool {
		g.lead(old)
		r, err := follower.ask("PUT", "/kv/n/k", []byte("forwarded"))
		return err == nil && r.Status == 200
	})
	g.eventually("the released client writes through the follower", func() bool {
		client := exec.Command(old.options.Bin, "kv", "put", "n", "k", "v", "--server", follower.http, "--token", "dev")
		return client.Run() == nil
	})
}
