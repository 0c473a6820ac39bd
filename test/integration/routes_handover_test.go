package integration

import (
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/tenant"
)

// All clusters get the same files. The owner refuses both, and neither mentions it.
func TestRoutesRememberAnOwnerThatRefusedTwoChanges(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const produce = "POST /broker/topics/shop.t/produce?partition=0 1"
	r := servertest.StartRouted(t, 1, shopAndMetrics, servertest.Options{})
	a, b := firstOf(t, r, "a"), firstOf(t, r, "b")
	a.want(200, produce)
	r.SetRoutes("metrics. b")
	b.want(503, produce, "routes_differ")
	r.SetRoutes("metrics. b\nshop. b")
	a.want(200, produce, `"offset":1`)
	b.want(503, produce, "routes_differ")

	testkit.Must(t, r.Clusters["a"].Kill()) // and given up
	delete(r.Clusters, "a")
	r.SetRoutes("metrics. b\nshop. b\n!lost a")
	r.AwaitSettled()
	b.want(200, produce, `"offset":0`)
}

func TestRoutesRetireTwoClustersAtOnce(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, shopAndMetrics, servertest.Options{})
	r.SetRoutes("")
	r.AwaitSettled()
	if at := firstOf(t, r, "a").want(200, "PUT /kv/shop.n/k v").Header.Get("Ayder-Cluster"); at != "main" {
		t.Errorf("the key is in %q", at)
	}
}

func TestRoutesKeepANewClusterFromNamesThatItsPredecessorHas(t *testing.T) {
	testkit.Slow(t)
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
	for _, way := range []string{"push", "pull"} {
		main.want(201, `PUT /broker/links/l {"remote":"a","`+way+`":"orders"}`)
		testkit.Eventually(t, "the link to stop", func() bool {
			return strings.Contains(string(main.ask("GET /broker/links/l").Body), "into itself")
		})
		main.want(200, "DELETE /broker/links/l")
	}
	main.want(200, "GET /broker/consume/orders/g", `"count":1`)
}

func TestRoutesKeepAFollowerFromDenyingAKeyThatIsElsewhere(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 3, "shop. a", servertest.Options{})
	main, a := r.Clusters["main"], r.Clusters["a"]
	main.MustDo("PUT", "/kv/old.n/k", "v")
	r.SetRoutes("shop. a\nold. a", "a")
	for _, n := range a.Nodes {
		asker{t, n.Addr()}.want(503, "GET /kv/old.n/k")
	}
}

func TestRoutesStrandNoDefinition(t *testing.T) {
	t.Parallel()
	const query = `"query":{"source":{"topic":"t"}},"into":"u"}`
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
	main := firstOf(t, r, "main")
	main.want(200, "POST /broker/topics/t/produce 1")
	main.want(201, `POST /broker/pipelines {"name":"shop.placed",`+query+"\nAyder-Cluster: main")
	for list, request := range map[string]string{
		"schedules": `PUT /broker/schedules/new.x {"cron":"* * * * *","topic":"t"}`,
		"pipelines": `POST /broker/pipelines {"name":"new.x",` + query,
		"links":     `PUT /broker/links/new.x {"remote":"a","push":"t","into":"shop.t"}`,
	} {
		main.want(201, request)
		r.SetRoutes("shop. a\nnew. a")
		main.want(200, "GET /broker/"+list+"/new.x")
		r.SetRoutes("shop. a")
		main.want(200, "DELETE /broker/"+list+"/new.x")
	}
	r.SetRoutes("shop. a\nnew. a")
	r.AwaitSettled()
}

func TestRoutesStrandNoRetentionPattern(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
	main, first := firstOf(t, r, "main"), r.Clusters["main"]
	main.want(200, `POST /broker/retention {"pattern":"other.*","ttl_ms":9000000}`)
	for _, glob := range []string{"new.*", "n*"} {
		main.want(200, `POST /broker/retention {"pattern":"`+glob+`","ttl_ms":9000000}`)
		r.SetRoutes("shop. a\nnew. a", "main")
		first.WaitLog(first.Nodes[0], `the pattern \"`+glob+`\" to another cluster`)
		main.want(200, `POST /broker/retention {"pattern":"`+glob+`","ttl_ms":0}`)
		r.SetRoutes("shop. a", "main")
	}
	r.SetRoutes("shop. a\nnew. a")
	r.AwaitSettled()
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
	testkit.Eventually(t, "the take to move", func() bool {
		return strings.Contains(string(main.ask("GET /metrics").Body), `routed_requests_total{cluster="a"} 1`)
	})
	main.want(200, "POST /broker/topics/new.t/produce job")
	got, err := worker.Receive("POST")
	if err != nil || (!strings.Contains(string(got.Body), `"job"`) && got.ErrorCode() != "routes_differ") {
		t.Fatalf("the take has ended with %s, %v", got.String(), err)
	}
}

// A full disk is one of the reasons to add a cluster.
func TestRoutesBeginOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.NewRouted(t, 1, "shop. a", servertest.Options{})
	main, a := r.Clusters["main"], r.Clusters["a"]
	s := servertest.New(t, servertest.Options{})
	s.Disk().SetSpace(smallDisk)
	s.Start()
	(&tenant.Tenant{TB: t, Addr: s.Addr, AwaitReclaim: func() { s.Pass(time.Second) }}).FillTopic("a")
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
