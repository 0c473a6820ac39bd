package integration

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

const shopAndMetrics = "shop. a\nmetrics. b"

// asker sends requests to one node, each on a connection of its own.
type asker struct {
	t    *testing.T
	addr string
}

func firstOf(t *testing.T, r *servertest.Routed, cluster string) asker {
	return asker{t, r.Clusters[cluster].Nodes[0].Addr()}
}

// ask sends "METHOD target body", after which each line is a header.
func (a asker) ask(request string) testkit.Response {
	a.t.Helper()
	c := testkit.Connect(a.t, a.addr)
	defer c.Close()
	lines := strings.Split(request, "\n")
	if strings.Contains(request, "\nAuthorization") {
		c.Header = strings.Replace(c.Header, testkit.DevToken, "", 1)
	}
	for _, line := range lines[1:] {
		c.Header += line + "\r\n"
	}
	words := append(strings.SplitN(lines[0], " ", 3), "")
	r, err := c.Do(words[0], words[1], []byte(words[2]))
	testkit.Must(a.t, err)
	return r
}

// want is ask for a response with a status, and with texts in its body.
func (a asker) want(status int, request string, texts ...string) testkit.Response {
	a.t.Helper()
	r := a.ask(request)
	body := strings.ReplaceAll(string(r.Body), `\"`, `"`)
	if r.Status != status || slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(body, s) }) {
		a.t.Fatalf("%.300s: %s; want %d with %q", request, r.String(), status, texts)
	}
	return r
}

// events opens a stream.
func (a asker) events(target string) *bufio.Reader {
	a.t.Helper()
	request, err := http.NewRequest("GET", "http://:dev@"+a.addr+target, nil)
	testkit.Must(a.t, err)
	request.Header.Set("Accept", "text/event-stream")
	response, err := (&http.Client{Timeout: testkit.HangGuard}).Do(request)
	testkit.Must(a.t, err)
	a.t.Cleanup(func() { _ = response.Body.Close() })
	return bufio.NewReader(response.Body)
}

func TestRoutesFindEveryKindOfName(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const (
		join  = `{"left":{"topic":"shop.t"},"right":{"topic":"shop.t"},"on":{"left_key":"n","right_key":"n"}}`
		group = "/broker/groups/shop.g"
	)
	padding := strings.Repeat(" ", 40<<10) // so that the body is read off the loop
	for _, backend := range servertest.Backends() {
		r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{Backend: backend})
		wrong := firstOf(t, r, "main")
		for _, request := range []string{
			`POST /broker/topics {"name":"shop.t","partitions":1}`,
			"POST /broker/topics \uFEFF" + `{"name":"sh\u006fp.u"}` + padding,
			`POST /broker/topics/sh%6Fp.t/produce {"n":1}`,
			`GET /broker/consume/shop.t/any/0`,
			`POST /broker/commit {"topic":"shop.t","group":"any","partition":0,"offset":1}`,
			`POST /broker/groups/any/commit {"offsets":[{"topic":"shop.t","partition":0,"offset":1}]}`,
			`POST /broker/groups/any/reset {"topic":"shop.t","to":"earliest"}`,
			`GET /broker/groups?topic=shop.t`,
			"GET /broker/groups/any\nAyder-Cluster: a",
			`POST /broker/groups/any/join {"member":"m","topics":["shop.t"]}` + "\nAyder-Topic: shop.t",
			`POST ` + group + `/join {"member":"m","topics":["shop.t"],"session_ms":300000}`,
			`GET ` + group + `/poll?member=m`,
			`POST ` + group + `/poll?member=m {"offsets":[]}`,
			`POST ` + group + `/leave {"member":"m"}`,
			`POST /broker/queues/shop.t/any/take`,
			`PUT /kv/shop.n/k v`,
			`PUT /v1/stream/shop.s/1`,
			`POST /broker/atomic {"ops":[{"put":{"namespace":"shop.n","key":"k","value":1}}]}`,
			`POST /broker/atomic {"ops":[{"produce":{"topic":"shop.t","value":1}}]}` + padding,
			`POST /broker/query {"source":{"topic":"shop.t"}}`,
			`POST /broker/search {"topic":"shop.t"}`,
			`POST /broker/join ` + join,
			`POST /broker/pipelines {"name":"shop.p","into":"shop.u","join":` + join + `}`,
			`DELETE /broker/pipelines/shop.p`,
			`PUT /broker/schedules/shop.s {"cron":"0 0 29 2 *","topic":"shop.t"}`,
			`GET /broker/schedules/shop.s`,
			`PUT /broker/links/shop.out {"remote":"main","push":"shop.t","into":"copy","paused":true}`,
			`PUT /broker/links/shop.in {"remote":"main","pull":"other","into":"shop.u","paused":true}`,
			`POST /broker/retention {"topic":"shop.t","ttl_ms":3600000}`,
			`POST /broker/delete-before {"topic":"shop.t","partition":0,"before_offset":1}`,
			"GET /registry/subjects\nAyder-Cluster: a",
		} {
			if got := wrong.ask(request); got.Status > 299 || got.Header.Get("Ayder-Cluster") != "a" {
				t.Errorf("%.200s: %s from %q", request, got.String(), got.Header.Get("Ayder-Cluster"))
			}
		}
		wrong.want(200, "GET /broker/topics", `"count":0`)
		if at := wrong.want(201, "PUT /v1/stream/shop.s/2").Header.Get("Location"); strings.Contains(at,
			firstOf(t, r, "a").addr) {
			t.Errorf("the stream is at %s, where the client has not asked", at)
		}

		const produce = "/broker/topics/shop.t/produce?partition=0"
		moved := wrong.want(307, "POST "+produce+" x\nAyder-Forward: 0", "redirect_to_cluster")
		if at := moved.Header.Get("Location"); at != "http://"+firstOf(t, r, "a").addr+produce {
			t.Errorf("redirected to %s", at)
		}
		events := wrong.events("/broker/consume/shop.t/any/0?offset=latest&limit=1")
		wrong.want(200, "POST "+produce+" live")
		if all, err := io.ReadAll(events); err != nil || !strings.Contains(string(all), `"live"`) {
			t.Errorf("the stream has %q, %v", all, err)
		}
	}
}

func TestRoutesKeepPipelinedWritesInOrder(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{Args: []string{"--loops=4", "--shards=3"}})
	c, topics := testkit.Connect(t, firstOf(t, r, "main").addr), []string{"x", "y", "shop.x", "z", "shop.y"}
	defer c.Close()
	var all []byte
	for i := range 100 {
		all = c.AppendRequest(all, "POST", fmt.Sprintf("/broker/topics/%s/produce?partition=%d", topics[i%5], i%5), nil)
	}
	testkit.Must(t, c.Send(all))
	for i := range 100 {
		var a struct{ Partition, Offset int }
		got, err := c.Receive("POST")
		if err != nil || got.Status != 200 || got.JSON(&a) != nil || a.Partition != i%5 || a.Offset != i/5 {
			t.Fatalf("response %d: %s, %v", i, got.String(), err)
		}
	}
}

func TestRoutesRefuseTwoClustersByName(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, shopAndMetrics, servertest.Options{})
	main := firstOf(t, r, "main")
	main.want(200, "POST /broker/topics/shop.t/produce 1")
	for _, at := range []asker{main, firstOf(t, r, "a")} {
		for _, request := range []string{
			`POST /broker/join {"left":{"topic":"shop.t"},"right":{"topic":"metrics.x"}}`,
			`POST /broker/pipelines {"name":"shop.p","query":{"source":{"topic":"shop.t"}},"into":"metrics.x"}`,
			`POST /broker/pipelines {"name":"shop.p","into":"shop.u","dead_letter_topic":"metrics.x"}`,
			`PUT /broker/pipelines/shop.p {"into":"shop.u","dead_letter_topic":"metrics.x"}`,
			`POST /broker/pipelines {"name":"metrics.x","query":{"source":{"topic":"shop.t"}},"into":"shop.u"}`,
			`POST /broker/atomic {"ops":[{"produce":{"topic":"shop.u","value":1}},` +
				`{"put":{"namespace":"metrics.x","key":"k","value":1}}]}`,
			`POST /broker/groups/shop.g/join {"topics":["shop.t","metrics.x"]}`,
			`POST /broker/groups/metrics.x/join {"topics":["shop.t"]}`,
			`PUT /broker/schedules/metrics.x {"cron":"* * * * *","topic":"shop.t"}`,
			`PUT /broker/queues/shop.t/g {"dead_letter_topic":"metrics.x"}`,
			"PUT /v1/stream/shop.s\nStream-Forked-From: /v1/stream/metrics.x",
			"PUT /kv/metrics.x/k v\nAyder-Cluster: a",
		} {
			at.want(400, request, "two_clusters", `"metrics.x"`, "cluster b")
		}
	}
	main.want(200, "GET /broker/topics?clusters=all", `"count":1`)
	main.want(200, "POST /broker/topics/shop/produce 1")
	main.want(400, "POST /broker/queues/shop/g/take", `dead_letter_topic "shop.g.dead" belongs to cluster a`)
	main.want(400, "GET /broker/topics\nAyder-Cluster: c", "unknown_cluster")
	main.want(400, "GET /admin/backup\nAyder-Cluster: a", "about one node")
}

func TestRoutesUseTheClientsToken(t *testing.T) {
	t.Parallel()
	r := servertest.NewRouted(t, 1, shopAndMetrics, servertest.Options{})
	for name, c := range r.Clusters {
		only := "only-" + name
		c.Nodes[0].Options.Env = []string{"AYDER_BEARER_TOKENS=dev:tenant@read+write/shop.t:" + only + "@read+write"}
		c.Start(c.Nodes...)
	}
	r.AwaitSettled()
	const tenant = "\nAuthorization: Bearer tenant"
	main := firstOf(t, r, "main")
	main.want(200, "POST /broker/topics/shop.other/produce 1")
	main.want(200, "POST /broker/topics/shop.t/produce 1"+tenant)
	main.want(403, `POST /broker/query {"source":{"topic":"shop.other"}}`+tenant)
	main.want(401, "POST /broker/topics/shop.t/produce 1\nAuthorization: Bearer only-main")
	main.want(200, "GET /broker/topics?clusters=all"+tenant, `"count":1`)
	if got := main.want(200, "GET /broker/routes"+tenant, "shop."); strings.Contains(string(got.Body), "metrics.") {
		t.Errorf("a tenant sees another's prefix: %s", got.Body)
	}
	var ticket struct{ URL string }
	issued := main.want(200, `POST /broker/tickets {"method":"POST","url":"/broker/topics/shop.t/produce"}`+tenant)
	testkit.Must(t, issued.JSON(&ticket))
	main.want(200, "POST "+ticket.URL+" 1\nAuthorization: none")
	main.want(200, "GET "+ticket.URL+"\nAuthorization: none") // a provider tests its webhook
	issued = main.want(200, `POST /broker/tickets {"url":"/broker/topics"}`)
	testkit.Must(t, issued.JSON(&ticket))
	main.want(200, "GET "+ticket.URL+"\nAuthorization: none\nAyder-Cluster: a", `"count":0`)
}

func TestRoutesListsSpanClusters(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 1, shopAndMetrics, servertest.Options{})
	main := firstOf(t, r, "main")
	for i, name := range []string{"shop.1", "z", "metrics.1", "a", "shop.2"} {
		main.want(201, fmt.Sprintf(`POST /broker/topics {"name":%q,"partitions":%d}`, name, i+1))
		main.want(201, "PUT /v1/stream/"+name)
		main.want(201, "PUT /broker/queues/"+name+"/q {}")
		main.want(200, "POST /broker/topics/"+name+"/produce?partition=0 1")
		main.want(200, `POST /broker/commit {"topic":"`+name+`","group":"g","partition":0,"offset":1}`)
	}
	for query, want := range map[string]string{
		"topics?":                         "main:a b:metrics.1 a:shop.1 a:shop.2 main:z ",
		"topics?limit=2&after=a":          "b:metrics.1 a:shop.1 more",
		"topics?limit=2&after=shop.1":     "a:shop.2 main:z ",
		"topics?limit=2&sort=-name":       "main:z a:shop.2 more",
		"topics?limit=3&sort=-partitions": "a:shop.2 main:a b:metrics.1 more",
		"topics?search=.1":                "b:metrics.1 a:shop.1 ",
		"groups?limit=1":                  "a:g b:g main:g ",
		"queues?limit=1&after=shop.1/q":   "a:shop.2q more",
		"streams?limit=2":                 "main:a b:metrics.1 metrics.1",
		"streams?limit=2&after=shop.1":    "a:shop.2 main:z ",
		"pipelines?":                      "", "schedules?": "", "links?": "", "runners?": "",
	} {
		var a struct {
			Topics, Groups, Queues, Streams []struct{ Cluster, Topic, Group, Path string }
			Truncated                       bool
			Next                            string `json:"next_after"`
		}
		response, got := main.want(200, "GET /broker/"+query+"&clusters=all", `"unreachable":[]`), ""
		testkit.Must(t, response.JSON(&a))
		for _, item := range slices.Concat(a.Topics, a.Groups, a.Queues, a.Streams) {
			got += item.Cluster + ":" + item.Topic + item.Group + item.Path + " "
		}
		got += a.Next
		if a.Truncated {
			got += "more"
		}
		if got != want {
			t.Errorf("%s: %q, want %q", query, got, want)
		}
	}
	main.want(400, "GET /broker/topics?clusters=all&offset=1", "page with after")
	testkit.Must(t, r.Clusters["a"].Kill())
	main.want(200, "GET /broker/topics?clusters=all&sort=name", `"total":3`, `"unreachable":[{"cluster":"a","reason":"`)
}

// The likeliest mistake: all clusters get a file that one of them must refuse.
func TestRoutesNeverGiveANameTwoHomes(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const changed = "shop. a\nold. a"
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
	main := firstOf(t, r, "main")
	a := firstOf(t, r, "a")
	first := r.Clusters["main"]
	main.want(200, "POST /broker/topics/t/produce 1")
	for kind, request := range map[string]string{
		"namespace": "/kv/old.x/k v", "stream": "/v1/stream/old.x",
		"dead-letter topic": `/broker/queues/t/g {"dead_letter_topic":"old.x"}`,
	} {
		testkit.Must(t, testkit.Succeeded(main.ask("PUT "+request), nil))
		r.SetRoutes(changed, "main")
		first.WaitLog(first.Nodes[0], "the routes give "+kind+` \"old.x\" to cluster a`)
		r.SetRoutes("shop. a", "main")
		testkit.Must(t, testkit.Succeeded(main.ask("DELETE "+strings.Fields(request)[0]), nil))
	}

	const produce = "POST /broker/topics/old.x/produce?partition=0 1"
	main.want(200, produce)
	r.SetRoutes(changed)
	main.want(200, produce, `"offset":1`)
	main.want(503, "PUT /kv/shop.n/k v", "routes_differ", "same routes")
	a.want(200, "PUT /kv/shop.n/k v")
	a.want(200, "GET /broker/routes?check=1", `"state":"changing"`, `"state":"routes_differ"`)

	// A restart puts the file into effect, and still hands nothing over.
	for _, c := range r.Clusters {
		c.Crash(c.Nodes...)
		c.Start(c.Nodes...)
	}
	first.WaitLog(first.Nodes[0], "the routes are not settled")
	a.want(503, produce, "routes_differ", `topic "old.x"`)
	a.want(200, "GET /metrics", "ayder_routes_settled 0")

	r.SetRoutes("shop. a", "main")
	main.want(200, produce, `"offset":2`)
	main.want(200, "DELETE /broker/topics/old.x")
	watch := main.events("/kv/old.empty?watch=1")
	r.SetRoutes(changed)
	r.AwaitSettled()
	main.want(200, produce, `"offset":0`)
	if _, err := io.ReadAll(watch); err != nil {
		t.Errorf("a watch of a namespace that was given away has not ended well: %v", err)
	}

	// Nor does a cluster take names back by itself, even from one that its routes no longer mention.
	r.SetRoutes("", "main")
	main.want(503, produce, "routes_differ")
}

func TestRoutesRouteARequestOnce(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, shopAndMetrics, servertest.Options{})
	main, b := firstOf(t, r, "main"), firstOf(t, r, "b")
	alone := servertest.Start(t, servertest.Options{})
	for _, mistaken := range []string{main.addr, b.addr, alone.Addr} {
		remotes := fmt.Sprintf("main http://%s\na http://%s\nb http://%s", main.addr, mistaken, b.addr)
		testkit.Must(t, os.WriteFile(r.RemotesFile(), []byte(remotes), 0o600))
		r.SetRoutes(shopAndMetrics)
		main.want(503, "PUT /kv/shop.n/k v", "routes_differ")
	}
	main.want(503, "PUT /kv/shop.n/k v\nAyder-Forwarded: 0", "routes_differ") // as from a follower with other routes
	main.want(200, "GET /metrics", `routed_requests_total{cluster="a"} 3`, `routed_failures_total{cluster="a"} 3`)
}

func TestRoutesOfASingleNode(t *testing.T) {
	t.Parallel()
	s, routes := servertest.Start(t, servertest.Options{}), t.TempDir()+"/routes"
	at := asker{t, s.Addr}
	at.want(200, "GET /broker/routes", `"cluster":null`)
	at.want(200, "PUT /kv/shop.n/k v")
	testkit.Must(t, s.Kill())
	s.Args = append(testkit.MustPushFlags(t, "main http://"+s.Addr+"\na http://"+testkit.MustFreeAddr(t)),
		"--routes-file="+routes)
	for text, want := range map[string]string{
		"shop. a": `namespace "shop.n" to cluster a`, "new. c": `remote "c" is not`, "\nnew.* a": "line 2",
	} {
		testkit.Must(t, os.WriteFile(routes, []byte(text), 0o600))
		if err := s.Launch(); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("%q: %v", text, err)
		}
	}
	testkit.Must(t, os.WriteFile(routes, []byte("shop. a\nshop.n main"), 0o600))
	s.Start()
	at.want(200, "GET /broker/routes", `"cluster":"main"`)
	at.want(200, "GET /kv/shop.n/k")
	at.want(503, "GET /kv/shop.m/k", "cluster_unreachable")
}

// A node of 0.4.0 checks a request before it forwards it, and refuses these if they have a history.
func TestRoutesGiveNoHistoryThatAnOlderClusterWouldRefuse(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
	main, a := firstOf(t, r, "main"), firstOf(t, r, "a")
	main.want(200, "POST /broker/topics/shop.t/produce job")
	report := strings.Fields(a.want(200, "GET /leader").Header.Get("Ayder-Routes"))
	asOlder := "\nAyder-Routed: " + report[0] + " " + report[1]
	for name, c := range map[string]struct {
		asker
		header  string
		history bool
	}{"direct": {a, "", true}, "routed": {main, "", true}, "older": {a, asOlder, false}} {
		taken := c.want(200, "POST /broker/queues/shop.t/"+name+"/take"+c.header, `"receipt"`)
		group := "/broker/groups/shop." + name
		c.want(200, "POST "+group+`/join {"member":"m","topics":["shop.t"]}`+c.header)
		polled := c.want(200, "GET "+group+"/poll?member=m"+c.header, `"next_offset":1`)
		_, receipt, _ := strings.Cut(string(taken.Body), `"receipt"`)
		hasHistory := strings.Contains(string(polled.Body), `"history"`)
		if strings.Contains(receipt, ".") != c.history || hasHistory != c.history {
			t.Errorf("%s: %s, %s", name, taken.Body, polled.Body)
		}
		stream, header := " /v1/stream/shop."+name, "\nContent-Type: text/plain"+c.header
		for _, request := range []string{"PUT" + stream, "POST" + stream + " x", "GET" + stream, "HEAD" + stream} {
			offset := c.ask(request + header).Header.Get("Stream-Next-Offset")
			if offset == "" || strings.Contains(offset, ".") != c.history {
				t.Errorf("%s: %q", request, offset)
			}
		}
	}
}
