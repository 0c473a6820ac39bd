package integration

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// replaceCluster kills a cluster, and prepares an empty single node in its place.
func replaceCluster(t *testing.T, r *servertest.Routed, name string) *servertest.Server {
	s := servertest.New(t, servertest.Options{Args: []string{
		"--cluster-name=" + name, "--routes-file=" + r.RoutesFile(name), "--remotes-file=" + r.RemotesFile(),
	}})
	s.Addr = firstOf(t, r, name).addr
	r.Clusters[name].Crash(r.Clusters[name].Nodes...)
	return s
}

// restoredCopy backs a node up, and returns a directory that is restored from that.
func restoredCopy(t *testing.T, of asker) string {
	copied, dir := t.TempDir(), t.TempDir()
	clitest.Must(t, of.addr, "", "backup", copied)
	_, err := backup.Restore(aof.OS(), copied, dir, backup.Target{})
	testkit.Must(t, err)
	return dir
}

func TestRoutesLoseAClusterAndThenMainByTheGuide(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, shopAndMetrics, servertest.Options{})
	main := firstOf(t, r, "main")
	main.want(200, "PUT /kv/metrics.n/k v")
	check := func() {
		testkit.Eventually(t, "ayder routes", func() bool { return routesSucceed(t, main) })
		main.want(200, "PUT /kv/shop.n/k v")
		main.want(200, "GET /kv/metrics.n/k")
	}
	r.Clusters["a"].Crash(r.Clusters["a"].Nodes...)
	r.SetRoutes("!lost a\nmetrics. b")
	check()
	r.SetRoutes("metrics. b")
	check()
	replaceCluster(t, r, "main").Start()
	check()
}

// All files give a prefix back to main. Its owner has refused that, and then main is lost.
func TestRoutesKeepAnEmptyMainFromAPrefixThatWasNotReleased(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const produce = "POST /broker/topics/old.t/produce?partition=0 1"
	r := servertest.StartRouted(t, 1, "shop. a\nold. a", servertest.Options{})
	main, a := firstOf(t, r, "main"), firstOf(t, r, "a")
	a.want(200, produce)
	r.SetRoutes("shop. a")
	main.want(503, produce, "routes_differ")
	replaceCluster(t, r, "main").Start()
	a.want(200, produce, `"offset":1`)
	main.want(503, produce, "routes_differ")
}

func TestRoutesRestoreFromBeforeAChangeByTheGuide(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for change, present := range map[string]string{
		"a prefix has moved": "shop. a\nmetrics. b\nold. b", "a cluster has retired": "metrics. b\nold. b",
	} {
		t.Run(change, func(t *testing.T) {
			r := servertest.StartRouted(t, 1, shopAndMetrics, servertest.Options{})
			main := firstOf(t, r, "main")
			main.want(200, "PUT /kv/old.n/k v")
			dir := restoredCopy(t, main)
			main.want(200, "DELETE /kv/old.n/k")
			r.SetRoutes(present)
			r.AwaitSettled()
			if !strings.Contains(present, "shop.") {
				r.Clusters["a"].Crash(r.Clusters["a"].Nodes...)
				r.SetRoutes(present+"\n!lost a", "main")
			}

			s := replaceCluster(t, r, "main")
			s.LoadDir(os.DirFS(dir))
			routed := s.Args
			s.Args = nil
			s.Start()
			main.want(200, "DELETE /kv/old.n/k")
			testkit.Must(t, s.Kill())
			s.Args = routed
			s.Start()
			testkit.Eventually(t, "ayder routes", func() bool {
				if strings.Contains(s.Log(), "gone for good") {
					t.Fatalf("main waits for the retired cluster: %s", main.ask("PUT /kv/shop.n/k v").Body)
				}
				return routesSucceed(t, main)
			})
			main.want(200, "PUT /kv/shop.n/k v")
		})
	}
}

// A topic whose creation is lost gets the name recovered-N, which has none of its cluster's prefixes.
func TestRoutesLetANodeStartAfterACut(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for lost, text := range map[string]string{"the record": `"owners"`, "a creation": "shop.damaged"} {
		t.Run(lost, func(t *testing.T) {
			r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
			a := firstOf(t, r, "a")
			a.want(201, `POST /broker/topics {"name":"shop.damaged"}`)
			for range 20 {
				a.want(200, "POST /broker/topics/shop.damaged/produce?partition=0 1")
			}
			a.want(200, "PUT /kv/shop.n/k v")
			dir := restoredCopy(t, a)
			files, _ := filepath.Glob(dir + "/*.aof")
			for _, file := range files {
				if data, _ := os.ReadFile(file); bytes.Contains(data, []byte(text)) {
					data = bytes.ReplaceAll(data, []byte(text), []byte(strings.ToUpper(text)))
					testkit.Must(t, os.WriteFile(file, data, 0o600))
				}
			}
			_, err := backup.Repair{Cut: true, Apply: true}.Run(dir, t.Output())
			testkit.Must(t, err)
			testkit.Must(t, os.RemoveAll(dir+"/quarantine"))
			s := replaceCluster(t, r, "a")
			r.SetRoutes("shop. a\nrecovered-1 a") // as the guide says
			s.LoadDir(os.DirFS(dir))
			s.Start()
			testkit.Eventually(t, "the key", func() bool { return a.ask("GET /kv/shop.n/k").Status == 200 })
		})
	}
}
