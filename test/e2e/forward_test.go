package e2e

import (
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// forwarding is for nodes that forward to the leader, as they do by default, and keep that leader.
var forwarding = proc.Options{Args: []string{cluster.IgnorePriorities}}

func TestOrdinaryClients(t *testing.T) {
	testkit.Slow(t)
	proc.NotEmulated(t, "the script runs what it builds itself")
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("not here: ", err)
	}
	t.Parallel()
	c := cluster.Run(t, 3, forwarding)
	c.Steadily(func(*cluster.Node) error {
		cmd := exec.Command("python3", append([]string{"../../tools/clients/run.py", "--messages=12"}, c.Addrs()...)...)
		cmd.Env = append(append(cmd.Environ(), proc.BuildEnv()...), "AYDER_TOKEN=dev")
		out, err := cmd.CombinedOutput()
		t.Logf("\n%s", out)
		return err
	})
}

// One follower's system trusts the leader's authority. The other's does not, so it sends nothing there and redirects.
func TestForwardingOverTLS(t *testing.T) {
	testkit.Slow(t)
	if runtime.GOOS != "linux" {
		t.Skip("needs SSL_CERT_FILE")
	}
	t.Parallel()
	c, ca := cluster.Prepare(t, 3, forwarding), certstest.New(t)
	leader := c.Nodes[0]
	trusting := c.Nodes[1]
	wary := c.Nodes[2]
	ca.ServeHTTPS(leader)
	statuses := map[string]int{ca.ServeHTTPS(trusting): 200, ca.ServeHTTPS(wary): 307}
	trusting.Options.Env = append(trusting.Options.Env, "SSL_CERT_FILE="+ca.File())
	c.Start(c.Nodes...)
	for addr, want := range statuses {
		testkit.Eventually(t, fmt.Sprint(addr, " responds ", want), func() bool {
			c.Lead(leader)
			return ca.Post("https://"+addr+"/broker/topics/t/produce?key=s3cret", "x").Status == want
		})
	}
	c.WaitLog(wary, "unknown authority")
	if strings.Contains(wary.Server.Log(), "s3cret") {
		t.Error("the query is in the log")
	}
}

func TestForwardingToAnOldRelease(t *testing.T) {
	t.Parallel()
	released := proc.V08.Binary(t)
	c := cluster.Prepare(t, 3, forwarding)
	old, follower := c.Nodes[0], c.Nodes[1]
	old.Options.Bin = released
	c.Start(c.Nodes...)
	testkit.Eventually(t, "a write is forwarded", func() bool {
		c.Lead(old)
		r, err := c.Ask(follower, "PUT", "/kv/n/k", []byte("forwarded"))
		return err == nil && r.Status == 200
	})
	client := testkit.Connect(t, follower.Addr())
	for i := range 10 {
		r, err := client.Do("PUT", "/kv/n/own", fmt.Append(nil, i))
		if err != nil || r.Status != 200 {
			continue
		}
		if r, err = client.Get("/kv/n/own?raw=1"); err != nil || (r.Status != 503 && string(r.Body) != fmt.Sprint(i)) {
			t.Errorf("after write %d: %s, %v", i, &r, err)
		}
	}
	testkit.Eventually(t, "the released client writes through the follower", func() bool {
		client := exec.Command(released, "kv", "put", "n", "k", "v", "--server", follower.Addr(), "--token", "dev")
		return client.Run() == nil
	})
}
