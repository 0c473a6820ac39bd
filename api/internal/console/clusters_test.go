package console_test

import (
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestSeveralClusters(t *testing.T) {
	p := newTab(t)
	r := servertest.StartRouted(t, 1, "shop. a\nshop.metrics. b\nmetrics. b", servertest.Options{Env: tokens})
	of := func(name string) *servertest.Server { return r.Clusters[name].Machine(r.Clusters[name].Nodes[0]) }
	a, b := of("a"), of("b")
	leads := func(label, href string) {
		t.Helper()
		p.until(`[...document.links].some((a) => a.text === ` + quoted(label) + ` && a.href === ` + quoted(href) + `)`)
	}

	// By their names, the group, pipeline, schedule and link would belong to main.
	c := a.Connect(t)
	c.Header += "Ayder-Cluster: a\r\n"
	c.MustProduce(t, "shop.orders", 0, []byte("{}"))
	c.MustDo(t, "POST", "/broker/groups/billing/join",
		`{"member":"worker-1","topics":["shop.orders"],"session_ms":300000}`)
	c.MustDo(t, "POST", "/broker/pipelines",
		`{"name":"copy","query":{"source":{"topic":"shop.orders"}},"into":"shop.c"}`)
	c.MustDo(t, "PUT", "/broker/schedules/nightly", `{"cron":"@daily","topic":"shop.orders","value":"v"}`)
	c.MustDo(t, "PUT", "/broker/links/up", `{"remote":"centre","push":"shop.orders","paused":true}`)
	p.open(a.Addr, "dev", "#/groups/billing")
	p.sees("worker-1")
	p.sees("cluster a · ")
	p.shown(view{hash: "#/pipelines/copy", shows: "running"})
	for _, runner := range [][2]string{{"nightly", "@daily"}, {"up", "on centre"}} {
		p.view("#/runners")
		p.press(runner[0])
		p.sees(runner[1])
	}

	for _, hash := range []string{
		"#/topics/shop.metrics.heat", "#/messages/metrics.heat", "#/queues/metrics.heat/q", "#/queries/metrics.heat",
		"#/kv/metrics.k", "#/streams/metrics.s%2F1",
	} {
		p.view(hash)
		leads("Open the console of b", "http://"+b.Addr+"/console"+hash)
	}
	p.view("#/topics")
	p.press("Create a topic")
	p.fill("Name", "metrics.new")
	p.press("Create")
	p.sees(`This is the console of cluster a, and the topic "metrics.new" belongs to cluster b.`)
	p.view("#/groups/elsewhere")
	p.sees("this is the console of cluster a")
	p.view("#/cluster")
	leads("b", "http://"+b.Addr+"/console#/cluster")
	p.sees("a (this cluster)\tshop.\tok\thttp://" + a.Addr)

	testkit.Must(t, r.Clusters["b"].Nodes[0].Server.Kill())
	p.shown(view{hash: "#/", shows: "main\tall other names\tok"})
	p.sees("metrics.\tunreachable\tunknown")
	p.sees("Cluster b: ")
	p.size(320, 640)
	p.until(`document.documentElement.scrollWidth <= innerWidth`)

	p.open(server(t).Addr, "dev", "#/cluster")
	p.sees("This server runs alone")
	p.until(`document.getElementById("node").textContent === "single node · ready" &&
		!document.body.innerText.includes("All clusters")`)
	p.mustBeClean()
}

// A node runs without its routes during a restore, while an operator's console may be open.
func TestConsoleOutlastsARestartWithoutRoutes(t *testing.T) {
	p := newTab(t)
	c := servertest.StartRouted(t, 1, "", servertest.Options{Env: tokens}).Clusters["main"]
	addr := c.Addrs()[0]
	p.open(addr, "dev", "#/topics")
	p.sees("cluster main · ")
	c.Crash(c.Nodes...)
	s := servertest.New(t, servertest.Options{Env: tokens})
	s.Addr = addr
	s.Start()
	s.Connect(t).MustProduce(t, "restored", 0, []byte("{}"))
	p.until(`/restored|no --routes-file/.test(document.body.innerText)`)
	if strings.Contains(p.ask(`document.body.innerText`), "no --routes-file") {
		t.Error("every call is refused until the page is reloaded")
	}
}
