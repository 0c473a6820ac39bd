package console_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"ayder/internal/slow"
	"ayder/test/testkit"
)

// change runs a statement on the data of each later response to a path.
func (p *tab) change(path, statement string) {
	p.Helper()
	p.run(`const real = fetch;
		window.fetch = async (url, options) => {
			const response = await real(url, options);
			if (!url.split("?")[0].endsWith(` + quoted(path) + `)) return response;
			const data = await response.json();
			` + statement + `;
			return Response.json(data);
		}`)
}

// latency opens the latency page once responses to a path are changed.
func (p *tab) latency(addr, path, statement string) {
	p.Helper()
	p.open(addr, "dev", "#/kv")
	p.change(path, statement)
	p.view("#/latency")
}

// The parts of the latency page's last panel.
const (
	routeChoice = `document.querySelector("main > :last-child select")`
	stagesTable = `document.querySelector("main > :last-child tbody")`
)

func TestLatencyOpensOnTheBusiestRouteThatCommits(t *testing.T) {
	p, s := newTab(t), server(t)
	const chosen = routeChoice + `?.value`
	for range 9 {
		_, _ = s.Connect(t).Post("/broker/topics/t/produce?partition=bad", nil)
		_, _ = s.Connect(t).Get("/no/such")
		_, _ = s.Connect(t).Get("/nor/such")
	}
	p.open(s.Addr, "dev", "#/latency")
	p.until(chosen + `?.endsWith("/produce")`)
	for range 3 {
		post(t, s, "/broker/topics/t/produce-ndjson?partition=0", "1")
	}
	p.until(chosen + `.endsWith("/produce-ndjson")`)
	p.until(stagesTable + `.innerText.includes("commit")`)
	for range 9 {
		post(t, s, "/kv/a/b", "1")
	}
	p.until(routeChoice + `.textContent.includes("/kv/")`)
	p.until(chosen + `.endsWith("/produce-ndjson")`)
	p.mustBeClean()
}

// slowHour is a history in which writes took 2 ms, then ceased, and in the last minute took 900 ms.
const slowHour = `const times = (us) => ({ count: us && 10, p50_us: us, p99_us: us, max_us: us }), now = data.now_ms;
	Object.assign(data, { started_ms: 0, since_ms: 36e5, covers_ms: 36e5, step_ms: 6e4 });
	data.total = { ...data.total, from_ms: now - 36e5, to_ms: now, writes: times(9e5), reads: times(0) };
	data.steps = Array.from({ length: 60 }, (_, i) => ({
		from_ms: now - (60 - i) * 6e4, to_ms: now - (59 - i) * 6e4,
		writes: times(i < 30 ? 2000 : i === 59 ? 9e5 : 0), reads: times(0),
	}));
	data.causes = [{ cause: "follower", count: 10, last_ms: now, meaning: "It waited.", advice: "Look.", worst: {
		route: "Kafka Produce", total_us: 9e5, follower: "n3", filled_by: { topic: "imports", bytes: 2 << 20 },
	} }, { cause: "gc", count: 2 }]`

func TestOverviewShowsLatencyAndItsMainCause(t *testing.T) {
	p, s := newTab(t), server(t)
	p.open(s.Addr, "dev", "")
	p.sees("since it started")
	post(t, s, "/broker/topics/t/produce?partition=0", "1")
	p.fill("Covering", "120000")
	p.until(`document.querySelector(".history .plot")`)

	p.change("/admin/history", slowHour)
	p.fill("Covering", "3600000")
	for _, want := range []string{
		"writes in the last 1 h, in steps of 1 min", "Main cause: follower", "10 of 12 requests over 10 ms",
		"imports filled the commits with 2 MiB as stored; waited for n3", "Also: gc (2)",
	} {
		p.sees(want)
	}
	p.until(`document.querySelector(".history .plot path").getAttribute("d").split("M").length === 3`) // it has a gap
	p.size(320, 700)
	p.until(`document.documentElement.scrollWidth <= innerWidth`)
	p.fill("Times of", "reads")
	p.sees("This node has had no reads in the last 1 h.")
	p.mustBeClean()
}

func TestAHistoryThatFailsLeavesTheRestOfItsView(t *testing.T) {
	p, s := newTab(t), server(t)
	p.open(s.Addr, "dev", "#/kv")
	p.run(`const real = fetch; window.fetch = (url, o) => real(url.replace("/admin/history", "/admin/none"), o)`)
	for _, v := range [][2]string{{"#/", "single (this node)"}, {"#/latency", "recv_parse"}} {
		p.view(v[0])
		p.sees(v[1])
		p.sees("The history is unknown")
		p.until(`!document.querySelector("main .notice").checkVisibility()`)
	}
	p.mustBeClean()
}

func TestSlowRequestsOfTheServerAreShown(t *testing.T) {
	p, s := newTab(t), server(t)
	// The body comes late. A server that reads it together with the head may not notice.
	testkit.Eventually(t, "a slow request", func() bool {
		conn, err := net.Dial("tcp", s.Addr)
		testkit.Must(t, err)
		defer conn.Close()
		fmt.Fprint(conn, "POST /broker/topics/t/produce HTTP/1.1\r\nHost: x\r\n",
			"Authorization: Bearer dev\r\nContent-Length: 1\r\n\r\n")
		time.Sleep(2 * slow.AfterDefault)
		fmt.Fprint(conn, "x")
		_, _ = conn.Read(make([]byte, 1))
		r, err := s.Connect(t).Get("/admin/slow")
		return err == nil && strings.Contains(string(r.Body), "/produce")
	})
	p.open(s.Addr, "dev", "#/latency")
	p.until(`document.querySelector(".stages")?.textContent`)
	p.run(`document.querySelector(".entries .more").click()`) // Loading the page may have been slow too.
	p.until(`document.querySelector(".entries tbody")?.innerText.includes("/produce")`)
	p.sees("token #1@read+write+admin")
	p.until(`document.querySelector(".lanes .bars") && document.querySelector(".causes dd").textContent`)
	p.mustBeClean()
}

func TestNoSlowRequests(t *testing.T) {
	p, s := newTab(t), server(t)
	p.latency(s.Addr, "/admin/slow", `data.slow = []; data.causes.forEach((c) => { c.count = 0 })`)
	p.sees("No request on this node has taken more than 10 ms")
	p.press("Causes that have not occurred")
	p.sees("paused")
	p.until(`!document.querySelector(".lanes") && !document.querySelector(".entries").checkVisibility()`)
	p.mustBeClean()
}

// fullSlowLog has 512 entries of two requests. Pairs are alike, ten seconds apart, and take turns with the causes.
const fullSlowLog = `window.start ??= data.now_ms;
	data.now_ms = start;
	data.causes.forEach((c) => { c.count = 1000 });
	data.slow = Array.from({ length: 512 }, (_, i) => ({
		at_ms: start - 1e4 * (i >> 1), cause: ["disk", "paused", "gc", "cpu"][(i >> 1) % 4], count: 2,
		route: "POST /broker/topics/{topic}/produce-ndjson", total_us: 503000, housekeeping: ["checkpoint"],
		topic: "a-topic-with-a-name-that-is-rather-long-for-a-phone.events.v2", request_bytes: 2048, token: "#2@write",
		filled_by: { topic: "imports", bytes: 1 << 20 },
		stages: { unread_us: 103000, server_us: 40, commit_us: 400000, batching_us: 5, own_disk_us: 399000 },
	}));
	window.polls = (window.polls ?? 0) + 1`

func TestAFullSlowLog(t *testing.T) {
	p, s := newTab(t), server(t)
	p.size(320, 700)
	p.latency(s.Addr, "/admin/slow", fullSlowLog)
	p.sees("1,024 requests over 10 ms")
	p.sees("are only counted")
	p.sees("1,000 requests since the start")
	p.sees("commit 400 ms (own_disk 399 ms)\nunread 103 ms\n")
	p.sees("Writes to imports had a part in 1,024 of them.")
	p.sees("imports filled the commits with 1 MiB")
	p.sees("events.v2, 2 KiB in as sent\ntoken #2@write\nhousekeeping: checkpoint")
	p.until(`document.querySelector(".entries tbody tr").getBoundingClientRect().top < innerHeight`)
	p.until(`document.querySelector(".lanes").ariaLabel.includes("paused: 256 requests, up to 503 ms.")`)
	p.until(`document.querySelectorAll(".entries tbody tr").length === 10`)
	p.until(`document.querySelectorAll(".lanes *").length < 40 && document.documentElement.scrollWidth <= innerWidth`)
	for _, width := range []int64{1240, 900, 320} {
		p.size(width, 700)
		p.until(`[...document.querySelectorAll(".table")].every((table) => table.scrollWidth <= table.clientWidth)`)
	}
	if axe, err := readAxe(); err == nil {
		p.run(axe)
		p.look("a full slow log")
	}

	// A refresh leaves the rows, the legend and the focus alone, so a screen reader keeps its place.
	p.run(`document.querySelector("main").focus()`)
	p.to("Show more of the 512")
	p.run(`window.changes = polls = 0;
		for (const part of document.querySelectorAll(".entries tbody, .causes")) {
			new MutationObserver(() => changes++).observe(part, { childList: true, subtree: true });
		}`)
	p.until(`polls > 0`)
	p.keys(enter)
	p.until(`changes === 1 && document.querySelectorAll(".entries tbody tr").length === 110`)

	p.fill("Period", "60000")
	p.fill("Cause", "gc")
	p.column("Slow requests, newest first", 1, "gc gc gc gc")
	p.fill("Cause", "election")
	p.sees("No slow request matches.")
	p.mustBeClean()
}
