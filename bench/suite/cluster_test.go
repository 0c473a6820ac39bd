package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// trio is a cluster of three in this process, which answers only for its status. The first node leads.
type trio struct {
	servers []*httptest.Server
	lag     atomic.Uint64 // of every follower
}

func startTrio(t *testing.T) *trio {
	t.Helper()
	c := &trio{}
	for i := range 3 {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /ready", func(http.ResponseWriter, *http.Request) {})
		mux.HandleFunc("GET /metrics_ha", func(w http.ResponseWriter, _ *http.Request) { c.metrics(w, i) })
		s := httptest.NewServer(mux)
		t.Cleanup(s.Close)
		c.servers = append(c.servers, s)
	}
	return c
}

func (c *trio) group() *group {
	g := &group{Cluster: &cluster.Cluster{Dial: testkit.Dial}}
	for _, s := range c.servers {
		port := s.Listener.Addr().(*net.TCPAddr).Port
		g.Nodes = append(g.Nodes, &cluster.Node{Host: testkit.Loopback, HTTPPort: port})
	}
	return g
}

func (c *trio) metrics(w http.ResponseWriter, node int) {
	role, lag := "follower", c.lag.Load()
	if node == 0 {
		role, lag = "leader", 0
	}
	fmt.Fprintf(w, `{"role":%q,"term":1,"fresh_quorum":true,"last_index":10,"applied_index":%d,"lag":%d}`,
		role, 10-lag, lag)
}

func TestNodesDoNotShareABackup(t *testing.T) {
	vault := t.TempDir()
	c, err := cluster.New(clusterNodes, proc.Options{Args: []string{"--backup-to", vault, "--loops", "1"}})
	testkit.Must(t, err)
	testkit.Must(t, separateBackups(c))
	for _, n := range c.Nodes {
		own := filepath.Join(vault, n.ID)
		if got := n.Settings().Args; !slices.Equal(got, []string{"--backup-to", own, "--loops", "1"}) {
			t.Errorf("%s starts with %q", n.ID, got)
		}
		_, err := os.Stat(own) // the server does not make it
		testkit.Must(t, err)
	}
}

func TestAckGaps(t *testing.T) {
	t0 := time.Now()
	at := func(ms int) time.Time { return t0.Add(time.Duration(ms) * time.Millisecond) }
	g := ackGaps{last: t0}
	g.record(at(10))
	g.record(at(40))
	g.record(at(42))
	if longest := g.longestGap(); longest != 30*time.Millisecond || g.count() != 3 {
		t.Errorf("the longest of %d gaps is %v", g.count(), longest)
	}
	g.reset()
	g.record(at(60))
	if longest := g.longestGap(); longest != 18*time.Millisecond {
		t.Errorf("after a reset the longest is %v; the gap begins before the reset", longest)
	}
}

func TestCaughtUp(t *testing.T) {
	c := startTrio(t)
	c.lag.Store(3)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Millisecond)
	defer cancel()
	g := c.group()
	follower := g.Nodes[1]
	if err := g.awaitCaughtUp(ctx, follower, 5); err == nil {
		t.Error("a follower with a lag has caught up")
	}
	c.lag.Store(0)
	if err := g.awaitCaughtUp(context.Background(), follower, 10); err != nil {
		t.Error(err)
	}
	gone, end := context.WithTimeout(context.Background(), 30*time.Millisecond)
	defer end()
	if err := g.awaitCaughtUp(gone, follower, 11); err == nil {
		t.Error("an index that nobody has is applied")
	}
	c.servers[1].Close()
	if err := g.awaitCaughtUp(gone, follower, 0); err == nil {
		t.Error("nobody has caught up")
	}
}

func TestAwaitIdleFiles(t *testing.T) {
	t.Parallel()
	l := testLab(t, settings{bench: "x", calm: 50 * time.Millisecond})
	dir := t.TempDir()
	spare := filepath.Join(dir, "spare-1.tmp")
	if err := os.WriteFile(spare, []byte("0"), 0o600); err != nil {
		t.Fatal(err)
	}
	idle := make(chan error, 1)
	go func() { idle <- l.awaitIdleFiles(dir) }()
	time.Sleep(2 * idlePollInterval)
	select {
	case err := <-idle:
		t.Fatalf("a spare is being made: %v", err)
	default:
	}
	if err := os.Rename(spare, filepath.Join(dir, "spare-1.ready")); err != nil {
		t.Fatal(err)
	}
	if err := <-idle; err != nil {
		t.Error(err)
	}
	before, _, err := filesOf(dir)
	if err != nil || before == "" {
		t.Fatal(before, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "more"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if after, busy, err := filesOf(dir); after == before || busy || err != nil {
		t.Errorf("%q, %t, %v", after, busy, err)
	}
}

func TestTrafficWaitsForANewServersSpares(t *testing.T) {
	t.Parallel()
	l, dir := testLab(t, settings{ayder: role(t, "serve-role"), calm: time.Millisecond}), t.TempDir()
	spare := filepath.Join(dir, "spare-1.tmp")
	testkit.Must(t, os.WriteFile(spare, nil, 0o600))
	time.AfterFunc(5*idlePollInterval, func() { _ = os.Remove(spare) })
	_, err := startTraffic(l, loadPart, func() (string, error) { return dir, nil })
	if _, busy, _ := filesOf(dir); busy || err != nil {
		t.Errorf("a spare is being made: %t; %v", busy, err)
	}
	testkit.Must(t, l.stopAll())
}

func TestARepeatAlsoWaitsForIdleFiles(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	l := testLab(t, settings{bench: role(t, "bench-role"), calm: time.Second / 2, repeatFor: time.Hour})
	l.dirs[disk] = t.TempDir()
	begin := time.Now()
	testkit.Must(t, l.measureWhenIdle("cluster", []cell{newCell(disk, "a", "disturbed")}, 0))
	if took := time.Since(begin); took < (1+repeatsMax)*l.calm {
		t.Errorf("all attempts took %v, so some did not wait", took)
	}
}

// TestClusterRounds plays the part with everything faked but the orchestration.
func TestClusterRounds(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	l := testLab(t, settings{
		bench: role(t, "bench-role"), ayder: role(t, "serve-role"), rounds: 2,
		duration: time.Second,
	})
	p, _ := findPart("cluster")
	if err := l.runPart(p); err != nil {
		t.Fatal(err)
	}
	var order []string
	for _, r := range l.runs {
		order = append(order, fmt.Sprint(r.Round, " ", r.Server, " ", r.Load))
	}
	want := []string{
		"0 ayder ×3, mTLS 1", "0 ayder ×3, mTLS 64", "0 ayder ×3, mTLS 400",
		"0 ayder ×3 1", "0 ayder ×3 64", "0 ayder ×3 400", "0 ayder ×3 " + smallBatches,
		"0 ayder ×3 async", "0 ayder ×3 sync-all",
	}
	if len(order) != 2*len(want) || !slices.Equal(order[:len(want)], want) || order[len(want)] != "1"+want[0][1:] {
		t.Errorf("order %q", order)
	}
	args := l.runs[4].Result.Workload
	addrs := strings.Split(strings.Fields(args)[1], ",")
	if len(addrs) != 3 || strings.Count(strings.Fields(args)[3], ",") != 2 ||
		!strings.Contains(args, `"durable":true`) {
		t.Errorf("arguments %q", args)
	}
	if len(l.groups) != 0 || len(l.servers) != 0 {
		t.Error("something is left running")
	}
	if left, _ := filepath.Glob(filepath.Join(l.work, "*")); len(left) > 0 {
		t.Errorf("data left behind: %v", left)
	}
}

// TestClusterGoesOnWithoutOne: a cluster that fails is told and does not cost the others.
func TestClusterGoesOnWithoutOne(t *testing.T) {
	t.Parallel()
	l := testLab(t, settings{
		bench: role(t, "bench-role"), ayder: role(t, "serve-role"), floor: "/no/such/program", rounds: 1,
		duration: time.Second,
	})
	if err := runCluster(l); err == nil || !strings.Contains(err.Error(), floorThree) {
		t.Errorf("error %v", err)
	}
	if l.find("cluster", threePlain, "400").rounds != 1 {
		t.Error("the others were not measured")
	}
}

func TestTargetsOfAGroup(t *testing.T) {
	l := testLab(t, settings{bench: "x", ayder: role(t, "serve-role")})
	if err := l.start(threePlain); err != nil {
		t.Fatal(err)
	}
	g := l.groups[threePlain]
	if err := g.Nodes[1].Server.Kill(); err != nil {
		t.Fatal(err)
	}
	args := g.target()
	if strings.Contains(args[1], g.Nodes[1].Addr()) || strings.Count(args[1], ",") != 1 {
		t.Errorf("without a node: %q", args)
	}
	if err := g.boot(t.Context(), g.Nodes[1]); err != nil || strings.Count(g.target()[1], ",") != 2 {
		t.Errorf("%q, %v", g.target(), err)
	}
	l.groups[natsR3] = g
	if args := l.target(natsR3); !slices.Equal(args[4:], []string{"-target", "nats"}) {
		t.Errorf("nats: %q", args)
	}
	delete(l.groups, natsR3)
	if err := l.stop(threePlain); err != nil {
		t.Error(err)
	}
	if slices.ContainsFunc(g.Nodes, (*cluster.Node).Running) {
		t.Error("a node is left running")
	}
}

// TestClusterReport goes from runs to the tables.
func TestClusterReport(t *testing.T) {
	l := testLab(t, settings{bench: "x"})
	add := func(server, load string, rate, p50 float64, followers ...float64) {
		r := &result.Result{
			RequestsPerS: rate, Latency: result.Percentiles{P50: p50, P99: 2 * p50},
			ClientCPU: result.CPU{PerMillionS: 3},
			Server:    &result.Server{CPU: result.CPU{PerMillionS: 12}},
		}
		for _, f := range followers {
			r.Followers = append(r.Followers, result.Server{CPU: result.CPU{PerMillionS: f}})
		}
		l.runs = append(l.runs, sample{"cluster", server, load, 0, r})
	}
	add(floorThree, "1", 4000, 200, 1, 1)
	add(threePlain, "1", 2000, 500, 7, 9)
	add(threePlain, "64", 60_000, 900, 7, 9)
	add(threePlain, asyncConcern, 70_000, 800, 7, 9)
	add(natsR3, "1", 1100, 900, 1, 1)
	add(natsR3, "64", 31_000, 2000, 1, 1)
	add(natsR3, "400", 7000, 9000, 1, 1)
	l.runs[6].Result.LeaderMoved = true
	var b strings.Builder
	reportCluster(l, &b)
	for _, want := range []string{
		"| ayder ×3 | ayder-bench | 2.0 k | 500 µs | 1000 µs | 12.0 + 8.0 (3.0) | 60 k |",
		"| async: the leader's disk | 70 k |", "| sync-majority: two disks of three | 60 k |",
		"- nats R3, 400, round 1: **another node led in the end**",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in\n%s", want, b.String())
		}
	}
	if strings.Contains(b.String(), "| wrk |") || strings.Contains(b.String(), "sync-all") {
		t.Errorf("what was never measured:\n%s", b.String())
	}
}
