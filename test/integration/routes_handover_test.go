package integration

import (
	"strings"
	"testing"
	"time"

	"ayder/internal/testkit"
	"ayder/internal/testkit/tenant"
	"ayder/server/servertest"
)

// awaitRelease waits until a cluster has logged the routes that its file has.
func awaitRelease(t *testing.T, c *servertest.Cluster) {
	t.Helper()
	testkit.Eventually(t, "the routes to be logged", func() bool {
		report := c.Do("GET", "/leader", nil).Header.Get("Ayder-Routes")
		return report != "" && !strings.HasSuffix(report, " releasing")
	})
}

// All clusters get the same files. The owner refuses both, and neither mentions it.
func TestRoutesRememberAnOwnerThatRefusedTwoChanges(t *testing.T) {
	t.Parallel()
	const produce = "POST /broker/topics/shop.t/produce?partition=0 1"
	r := servertest.StartRouted(t, 1, shopAndMetrics, servertest.Options{})
	a, b := firstOf(t, r, "a"), firstOf(t, r, "b")
	a.want(200, produce)
	for _, routes := range []string{"metrics. b", "metrics. b\nshop. b"} {
		r.SetRoutes(routes)
		awaitRelease(t, r.Clusters["main"])
		awaitRelease(t, r.Clusters["b"])
	}
	a.want(200, produce, `"offset":1`)
	b.want(503, produce, "routes_differ")
}

func TestRoutesKeepANewClusterFromNamesThatItsPredecessorHas(t *testing.T) {
	t.Parallel()
	const produce = "POST /broker/topics/shop.t/produce?partition=0 1"
	r := servertest.NewRouted(t, 1, shopAndMetrics, servertest.Options{})
	start := func(name string) { r.Clusters[name].Start(r.Clusters[name].Nodes...) }
	r.SetRoutes("shop. a")
	start("main")
	start("a")
	a := firstOf(t, r, "a")
	testkit.Eventually(t, "the topic", func() bool { return a.ask(produce).Status == 200 })
	r.SetRoutes("shop. b")
	start("b")
	a.want(200, produce)
	firstOf(t, r, "b").want(503, produce, "routes_differ")
}

// A cluster that was just added has no prefix, and forwards everything back.
func TestRoutesKeepALinkToAClusterWithoutPrefixesFromFeedingItself(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
	r.SetRoutes("")
	r.AwaitSettled()
	main := firstOf(t, r, "main")
	main.want(200, "POST /broker/topics/orders/produce?partition=0 1")
	main.ask(`PUT /broker/links/orders {"remote":"a","push":"orders"}`) // it may be refused, or stop later
	const consume = "GET /broker/consume/orders/g/0?offset=1&wait_ms=500"
	main.want(200, consume, `"count":0`)
}

func TestRoutesKeepAFollowerFromDenyingAKeyThatIsElsewhere(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 3, "shop. a", servertest.Options{})
	main, a := r.Clusters["main"], r.Clusters["a"]
	main.MustDo("PUT", "/kv/old.n/k", "v")
	r.SetRoutes("shop. a\nold. a", "a")
	for _, n := range a.Nodes {
		asker{t, n.Addr()}.want(503, "GET /kv/old.n/k")
	}
}

// The routes may be refused or the definition be found, but it must not run on where its name does not lead.
func TestRoutesStrandNoDefinition(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
	main := firstOf(t, r, "main")
	main.want(200, "POST /broker/topics/t/produce 1")
	for _, request := range []string{
		`PUT /broker/schedules/new.s {"cron":"* * * * *","topic":"t"}`,
		`POST /broker/pipelines {"name":"new.p","query":{"source":{"topic":"t"}},"into":"u"}`,
		`PUT /broker/links/new.l {"remote":"a","push":"t","into":"shop.t"}`,
		`POST /broker/groups/new.g/join {"member":"m","topics":["t"],"session_ms":300000}`,
	} {
		testkit.Must(t, testkit.Succeeded(main.ask(request), nil))
	}
	r.SetRoutes("shop. a\nnew. a")
	for _, request := range []string{
		"GET /broker/schedules/new.s", "GET /broker/pipelines/new.p", "GET /broker/links/new.l",
		"GET /broker/groups/new.g/poll?member=m", `POST /broker/groups/new.g/join {"member":"m","topics":["t"]}`,
	} {
		if got := main.ask(request); got.Status != 200 {
			t.Errorf("%s: %s", request, got.String())
		}
	}
}

func TestRoutesSendAWaitingTakeAfterItsTopic(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
	main := firstOf(t, r, "main")
	worker := testkit.Connect(t, main.addr)
	defer worker.Close()
	// The node reads both at once, so the take waits by the time that the first is answered.
	both := worker.AppendRequest(nil, "GET", "/health", nil)
	testkit.Must(t, worker.Send(worker.AppendRequest(both, "POST", "/broker/queues/new.t/g/take?wait_ms=30000", nil)))
	testkit.Must(t, testkit.Succeeded(worker.Receive("GET")))
	r.SetRoutes("shop. a\nnew. a", "a", "main")
	r.AwaitSettled()
	main.want(200, "POST /broker/topics/new.t/produce job")
	began := time.Now()
	got, err := worker.Receive("POST")
	if err != nil || got.Status == 400 || time.Since(began) > 25*time.Second {
		t.Fatalf("the take ended %v after the job came: %s, %v", time.Since(began), got.String(), err)
	}
}

// A full disk is one of the reasons to add a cluster.
func TestRoutesBeginOnAFullDisk(t *testing.T) {
	t.Parallel()
	r := servertest.NewRouted(t, 1, "shop. a", servertest.Options{})
	main, a := r.Clusters["main"], r.Clusters["a"]
	s := servertest.New(t, servertest.Options{})
	s.Disk().SetSpace(smallDisk)
	s.Start()
	(&tenant.Tenant{TB: t, Addr: s.Addr, Settle: func() { s.Pass(time.Second) }}).FillTopic("a")
	testkit.Must(t, s.Kill())
	s.Disk().SetSpace(0) // another program takes the rest
	s.Addr = main.Nodes[0].Addr()
	s.Args = []string{
		"--cluster-name=main", "--routes-file=" + r.RoutesFile("main"), "--remotes-file=" + r.RemotesFile(),
	}
	s.Start()
	a.Start(a.Nodes...)
	testkit.Eventually(t, "the new cluster to serve its prefix", func() bool {
		if _, why, has := strings.Cut(s.Log(), "the routes are not settled"); has && strings.Contains(why, "disk") {
			t.Fatalf("main cannot give up the prefix%s", why)
		}
		return firstOf(t, r, "a").ask("PUT /kv/shop.n/k v").Status == 200
	})
}
