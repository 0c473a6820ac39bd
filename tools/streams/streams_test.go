package streams

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

var (
	writeFor = flag.Duration("write-for", 5*time.Second, "how long the clients would write if nothing held them up")
	killsMax = flag.Int("kills", testkit.BriefOrLong(2, 5), "after so many the clients finish in peace")
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func need(t *testing.T, installed string) {
	t.Helper()
	testkit.Slow(t)
	proc.NotEmulated(t, "the clients assume some speed")
	if _, err := os.Stat(installed); err != nil {
		t.Skipf("run tools/streams/install.sh first: %v", err)
	}
}

// site is one server or a cluster.
type site struct{ *cluster.Fixture }

func start(t *testing.T, nodes int, o proc.Options) site {
	o.Args = append(o.Args, "--cors-origin", "*", "--stream-poll-timeout", "500ms", "--segment-bytes", "32MiB")
	s := site{cluster.Prepare(t, nodes, o)}
	if nodes == 1 {
		s.Nodes[0].Members = nil
	}
	s.Start(s.Nodes...)
	return s
}

func (s site) leader() *cluster.Node {
	if len(s.Nodes) == 1 {
		return s.Nodes[0]
	}
	return s.Leader()
}

func urlOf(n *cluster.Node) string { return "http://" + n.Addr() }

// The suite has 338 cases. Six are about subscriptions, which the server does not offer.
func TestConformance(t *testing.T) {
	t.Parallel()
	need(t, "node_modules/.bin/vitest")
	if testing.Short() {
		t.Skip("its cases have time limits")
	}
	backends := proc.Backends(t)
	for i, backend := range backends[:testkit.BriefOrLong(1, len(backends))] {
		for _, where := range []string{"alone", "leader", "follower"}[:testkit.BriefOrLong(1, 3-i)] {
			t.Run(backend+"/"+where, func(t *testing.T) {
				t.Parallel()
				nodes := map[string]int{"alone": 1, "leader": 3, "follower": 3}[where]
				s := start(t, nodes, proc.Options{Backend: backend})
				node := s.leader()
				if where == "follower" {
					node = s.Follower()
				}
				conform(t, urlOf(node))
			})
		}
	}
}

// conform repeats a case that fails: some sleep until shortly before a stream expires, which a slow machine misses.
func conform(t *testing.T, url string) {
	file := filepath.Join(t.TempDir(), "report.json")
	cmd := exec.CommandContext(t.Context(), "node_modules/.bin/vitest", "run", "--retry=5", "--testTimeout=120000",
		"--reporter=dot", "--reporter=json", "--outputFile.json="+file, "conformance.test.mjs")
	cmd.Env = append(os.Environ(), "STREAMS_SERVER="+url, "NO_COLOR=1")
	out, err := cmd.CombinedOutput()
	text, unread := os.ReadFile(file)
	var report struct{ NumPassedTests int }
	if err = errors.Join(err, unread, json.Unmarshal(text, &report)); err != nil || report.NumPassedTests != 332 {
		t.Fatalf("%d passed: %v\n%s", report.NumPassedTests, err, out)
	}
	t.Log(report.NumPassedTests, "passed")
}

func TestOfficialClientsOutliveKills(t *testing.T) {
	t.Parallel()
	need(t, "node_modules/@durable-streams/client")
	need(t, "site-packages/durable_streams")
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			s := start(t, nodes, proc.Options{})
			ctx, cancel := context.WithTimeout(t.Context(), *writeFor+2*testkit.HangGuard)
			defer cancel()
			done := make(chan error, 2)
			go func() { done <- s.runClient(ctx, "node", "crash.mjs") }()
			go func() { done <- s.runClient(ctx, "python3", "crash.py") }()
			// On a slow machine the kills would otherwise be over before the clients have started.
			for _, stream := range []string{"js/0", "py/0"} {
				testkit.Eventually(t, stream+" exists", func() bool {
					return len(done) > 0 || s.Do("HEAD", "/v1/stream/"+stream, nil).Status == 200
				})
			}
			kills := 0
			for ; len(done) < 2 && kills < *killsMax; kills++ {
				time.Sleep(2500 * time.Millisecond)
				leader := s.leader()
				testkit.Must(t, leader.Server.Kill())
				s.Begin(leader)
			}
			if err := errors.Join(<-done, <-done); err != nil {
				t.Fatal(err)
			}
			t.Log(kills, "kills")
		})
	}
}

func (s site) runClient(ctx context.Context, program, script string) error {
	streams := testkit.BriefOrLong(10, 100)
	cmd := exec.CommandContext(ctx, program, script, fmt.Sprint(streams), fmt.Sprint(writeFor.Seconds()))
	for _, n := range s.Nodes {
		cmd.Args = append(cmd.Args, urlOf(n))
	}
	cmd.Env = append(os.Environ(), "PYTHONPATH=site-packages", "NO_PROXY=*")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	s.TB.Logf("%s: %s", script, out)
	return nil
}
