package integration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/internal/health"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
)

// The list of problems, with real causes.

// awaitProblems waits until a node lists exactly these, each as "KIND NODE REASON" or the beginning of that.
func awaitProblems(t *testing.T, addr string, want ...string) {
	t.Helper()
	var got []string
	if !testkit.Within(testkit.HangGuard, func() bool {
		var list health.List
		r, err := testkit.Ask(addr, "GET", "/admin/problems", nil)
		if err != nil || r.Status != 200 || r.JSON(&list) != nil {
			return false
		}
		got = nil
		for _, p := range list.Problems {
			got = append(got, fmt.Sprintf("%s %s %s", p.Kind, p.Node, p.Reason))
		}
		return slices.EqualFunc(got, want, strings.HasPrefix)
	}) {
		t.Fatalf("%s lists %q, want %q", addr, got, want)
	}
}

func awaitProblemMetric(t *testing.T, addr string, kind health.Kind) {
	t.Helper()
	testkit.Eventually(t, "the metric counts "+string(kind), func() bool {
		r, err := testkit.Ask(addr, "GET", "/metrics", nil)
		_, rest, _ := strings.Cut(string(r.Body), fmt.Sprintf("ayder_problems{kind=%q", kind))
		line, _, _ := strings.Cut(rest, "\n")
		return err == nil && strings.HasSuffix(line, "} 1")
	})
}

func TestEveryNodeListsTheProblemsOfAll(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := newThree(t, keepingTheLeader)
	c.Nodes[2].Options.Args = slices.Concat(c.Nodes[2].Options.Args,
		[]string{"--backup-to", filepath.Join(t.TempDir(), "not-mounted")})
	c.Start(c.Nodes...)
	c.Lead(c.Nodes[0])
	c.MustDo("PUT", "/broker/schedules/tick", `{"cron":"@daily","topic":"jobs"}`)
	c.MustDo("DELETE", "/broker/topics/jobs", "")
	c.Pass(time.Minute)
	c.Machine(c.Nodes[1]).SetMemoryFull(true)
	const backup = "backup n3 the backup is failing: "
	for _, n := range c.Nodes {
		awaitProblems(t, n.Addr(), backup, "memory_full n2", "runner n")
	}
	clitest.AwaitStatus(t, c.Nodes[1].Addr(), 1, "not-mounted", "the schedule tick is failing: ", "faults found: 3")
	awaitProblemMetric(t, c.Nodes[2].Addr(), health.Backup)

	c.Machine(c.Nodes[1]).SetMemoryFull(false)
	c.MustDo("DELETE", "/broker/schedules/tick", "")
	c.Machine(c.Nodes[1]).SkewClock(time.Hour)
	awaitProblemMetric(t, c.Leader().Addr(), health.Clock)
	c.Machine(c.Nodes[1]).SkewClock(0)

	c.Crash(c.Nodes[2])
	awaitProblems(t, c.Nodes[1].Addr(), "unreachable n3 it does not respond at "+c.Nodes[2].Addr()+": dial")
	awaitProblemMetric(t, c.Leader().Addr(), health.Unreachable)
	c.Nodes[2].Options.Args = c.Nodes[1].Options.Args
	c.Start(c.Nodes[2])
	c.Lead(c.Nodes[1])
	awaitProblems(t, c.Nodes[0].Addr())
}

func TestProblemsOfASingleNode(t *testing.T) {
	t.Parallel()
	const tokens = "AYDER_BEARER_TOKENS=dev:shop@read/shop.:writer@write"
	s := servertest.Start(t, servertest.Options{Env: []string{tokens}})
	awaitProblems(t, s.Addr)
	doctor := func(token string, code int, parts ...string) {
		t.Helper()
		clitest.Await(t, s.Addr, []string{"doctor", "--token", token}, code, parts...)
	}
	doctor("dev", 0, "Node single\n  Host\n", "The server may open", "no faults found")

	c := s.Connect(t)
	c.MustDo(t, "POST", "/broker/topics", `{"name":"bank.in"}`)
	c.MustDo(t, "POST", "/broker/pipelines",
		`{"name":"bank.copy","query":{"source":{"topic":"bank.in"}},"into":"bank.out"}`)
	c.MustDo(t, "PUT", "/broker/schedules/bank.tick", `{"cron":"@daily","topic":"bank.in"}`)
	c.MustDo(t, "DELETE", "/broker/topics/bank.in", "")
	s.Pass(time.Minute)
	awaitProblems(t, s.Addr, "runner single the schedule bank.tick is failing: ",
		"pipeline single the pipeline bank.copy has failed: an input topic was deleted")
	doctor("dev", 1, "bank.tick", "bank.copy", "faults found: 2")
	doctor("shop", 0, "Could not see the host: ", "note: the token has a prefix", "no faults found, but")
	doctor("writer", 6, "cannot see problems", "lacks the read role")

	testkit.Eventually(t, "a write fails", func() bool { // work in the background may use up a fault
		s.Disk().FailWrite(1)
		r, err := testkit.Ask(s.Addr, "POST", "/broker/topics/bank.out/produce", []byte("x"))
		return err == nil && r.ErrorCode() == "storage_failed"
	})
	awaitProblemMetric(t, s.Addr, health.LogStopped)
}

func TestAPipelineThatIsHeldUpIsAProblem(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	c.MustDo(t, "POST", "/broker/topics", `{"name":"in"}`)
	const table = `{"name":"t","compact":true}`
	c.MustDo(t, "POST", "/broker/topics", table)
	c.MustDo(t, "POST", "/broker/sql",
		`CREATE PIPELINE copy INTO out AS SELECT t.a FROM "in" i JOIN TABLE t ON t._key = i.a`)
	c.MustDo(t, "DELETE", "/broker/topics/t", "")
	c.MustProduce(t, "in", 0, []byte(`{"a":1}`))
	awaitProblems(t, s.Addr, `pipeline single the pipeline copy is held up: topic "t"`)
	c.MustDo(t, "POST", "/broker/topics", table)
	awaitProblems(t, s.Addr)
}

func TestABackupThatHangsIsAProblem(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Args: []string{"--backup-to", servertest.BackupDir}})
	s.Pass(time.Hour)
	awaitProblems(t, s.Addr) // there is nothing to back up
	s.HoldBackground()
	s.Connect(t).MustProduce(t, "t", 0, []byte("x"))
	s.SetClock(s.Now().Add(time.Hour))
	awaitProblems(t, s.Addr, "backup single the backup is behind")
}

func TestACertificateIsAProblemNearItsEnd(t *testing.T) {
	t.Parallel()
	c, ca := newThree(t, keepingTheLeader), certstest.New(t)
	ca.ServeHTTPS(c.Nodes[1])
	c.Start(c.Nodes...)
	awaitProblems(t, c.Nodes[0].Addr()) // it lasts only for a day, but that has just begun
	m := c.Machine(c.Nodes[1])
	m.SetClock(m.Now().Add(20 * time.Hour))
	awaitProblems(t, c.Nodes[0].Addr(), "certificate n2 its https certificate expires on")
}

func TestAnUnreachableClusterIsAProblem(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a\nbank. b", servertest.Options{})
	a, b := r.Clusters["a"], r.Clusters["b"]
	awaitProblems(t, a.Nodes[0].Addr())
	b.Crash(b.Nodes...)
	awaitProblems(t, a.Nodes[0].Addr(), "routes n1 the route to cluster b fails: ")
	awaitProblemMetric(t, a.Nodes[0].Addr(), health.Routes)
}

func TestCheckOfRoutesLeavesNoConnectionToItself(t *testing.T) {
	t.Parallel()
	node := servertest.StartRouted(t, 1, "shop. main", servertest.Options{}).Clusters["main"].Nodes[0]
	c := testkit.Connect(t, node.Addr())
	c.MustDo(t, "GET", "/admin/problems", "")
	if !testkit.Within(30*time.Second, func() bool { // an idle connection would end by itself after 90
		return strings.Contains(string(c.MustDo(t, "GET", "/metrics", "").Body), "\nayder_http_connections 1\n")
	}) {
		t.Error("there are other connections than the test's")
	}
}

func TestADiskThatHangsIsAProblem(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	s.Connect(t).MustProduce(t, "t", 0, []byte("x"))
	thaw := make(chan struct{})
	end := sync.OnceFunc(func() { close(thaw) })
	defer end()
	s.Disk().Pace(func(int) { <-thaw })
	c := s.Connect(t)
	testkit.Must(t, c.Send(c.AppendRequest(nil, "POST", "/broker/topics/t/produce", []byte("y"))))
	awaitProblems(t, s.Addr, "stalled single a write has been waiting")
	end()
	awaitProblems(t, s.Addr)
}

func TestAFollowersDiskThatHangsIsAProblem(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.StartCluster(t, 3, servertest.Options{})
	c.MustAllHold("t", 0, c.ProduceCounted("t", 0, 1, 10))
	follower, thaw := c.Follower(), make(chan struct{})
	end := sync.OnceFunc(func() { close(thaw) })
	defer end()
	c.Machine(follower).Disk().Pace(func(int) { <-thaw })
	c.Produce("t", 0, []byte("x"))
	testkit.Eventually(t, "the leader lists it", func() bool { // it may list that the follower is behind as well
		return strings.Contains(string(c.Do("GET", "/admin/problems", nil).Body), "no write has reached its disk")
	})
	end()
	awaitProblems(t, follower.Addr())
}
