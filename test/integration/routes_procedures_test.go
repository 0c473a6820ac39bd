package integration

import (
	"os"
	"testing"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

func routesSucceed(t *testing.T, at asker) bool {
	_, code := clitest.Run(t, at.addr, "", "routes")
	return code == 0
}

func TestRoutesBeginAddAndRetireByTheGuide(t *testing.T) {
	t.Parallel()
	r := servertest.NewRouted(t, 1, "shop. a", servertest.Options{})
	main := firstOf(t, r, "main")
	a := r.Clusters["a"]
	s := servertest.New(t, servertest.Options{})
	both, err := os.ReadFile(r.RemotesFile())
	testkit.Must(t, err)
	alone := []byte("main http://" + main.addr)
	change := func(remotes []byte, routes string) {
		testkit.Must(t, os.WriteFile(r.RemotesFile(), remotes, 0o600))
		r.SetRoutes(routes)
		if s.Alive() {
			s.Reload()
		} else {
			s.Start()
		}
		testkit.Eventually(t, "ayder routes", func() bool { return routesSucceed(t, main) })
		main.want(200, "GET /kv/n/k")
	}
	s.Addr = main.addr
	s.Start()
	main.want(200, "PUT /kv/n/k v")
	testkit.Must(t, s.Kill())
	s.Args = []string{
		"--cluster-name=main", "--routes-file=" + r.RoutesFile("main"), "--remotes-file=" + r.RemotesFile(),
	}
	change(alone, "")

	change(both, "")
	a.Start(a.Nodes...)
	change(both, "shop. a")
	main.want(200, "PUT /kv/shop.n/k v")

	main.want(200, "DELETE /kv/shop.n/k")
	change(both, "")
	a.Crash(a.Nodes...)
	change(alone, "")
	main.want(200, "PUT /kv/shop.n/k v")
}

// The guide has a cluster stopped and its remote removed once the command succeeds.
func TestRoutesCommandFailsWhileARetiredClusterHasData(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
	main := firstOf(t, r, "main")
	main.want(200, "PUT /kv/shop.forgotten/k v")
	for name := range r.Clusters {
		testkit.Must(t, os.WriteFile(r.RoutesFile(name), nil, 0o600))
	}
	if routesSucceed(t, main) {
		t.Error("it succeeds before the file is reloaded")
	}
	r.SetRoutes("shop. mian")
	if routesSucceed(t, main) {
		t.Error("it succeeds although every node has refused the file")
	}
}

func TestRoutesSurviveARestoreWhileTheOthersAreDown(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
	a := firstOf(t, r, "a")
	copied := t.TempDir()
	dir := t.TempDir()
	a.want(200, "PUT /kv/shop.n/k v")
	clitest.Must(t, firstOf(t, r, "main").addr, "", "backup", copied, "--cluster", "a")
	_, err := backup.Restore(aof.OS(), copied, dir, backup.Target{})
	testkit.Must(t, err)
	for _, c := range r.Clusters {
		c.Crash(c.Nodes...)
	}
	s := servertest.New(t, servertest.Options{Args: []string{
		"--cluster-name=a", "--routes-file=" + r.RoutesFile("a"), "--remotes-file=" + r.RemotesFile(),
	}})
	s.LoadDir(os.DirFS(dir))
	s.Start()
	asker{t, s.Addr}.want(200, "GET /kv/shop.n/k")
}
