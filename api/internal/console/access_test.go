package console_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"ayder/docs"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The console is for everybody: with the keyboard alone, on a phone, in the dark, by voice.

// view is a page, as a server has it that furnish has filled.
type view struct {
	hash    string
	shows   string   // once it has its data
	dialogs []string // buttons that open one
}

var views = []view{
	{"#/", "billing", nil},
	{"#/messages/orders", "customer-7", []string{"Send again"}},
	{"#/messages/orders?start=time&in=field&name=order", "customer-7", nil},
	{"#/topics", "orders", []string{"Create a topic"}},
	{
		"#/topics/orders", "billing",
		[]string{"Add partitions", "Change retention", "Change tiering", "Delete old messages", "Delete"},
	},
	{"#/groups", "billing", nil},
	{"#/groups/billing", "worker-1", []string{"Reset offsets"}},
	{"#/queues", "jobs/mail", nil},
	{"#/queues/jobs/mail", "Give dead letters back", []string{"Give dead letters back", "Change settings", "Purge"}},
	{"#/produce/orders", "Add a header", nil},
	{"#/sql/orders", "Statement", nil},
	{"#/queries/orders", "Keep running", []string{"Keep running"}},
	{"#/pipelines", "copy", nil},
	{"#/pipelines/copy", "to copies", nil},
	{"#/runners", "plant-7", []string{"Forget"}},
	{"#/runners/nightly", "Next tick", []string{"Run now"}},
	{"#/runners/link/up", "Last contact", nil},
	{"#/schemas", "Schema 1", []string{"Add a schema"}},
	{"#/schemas/1", "Order", nil},
	{"#/streams", "chat/1", nil},
	{"#/streams/chat/1", "hello", []string{"Delete"}},
	{"#/kv", "theme", nil},
	{"#/kv/settings/theme", "Value (JSON)", nil},
	{"#/cluster", "Commit index", []string{"Erase deleted data"}},
	{"#/latency", "recv_parse", nil},
}

// furnish gives a server something of everything.
func furnish(t *testing.T, s *servertest.Server) {
	t.Helper()
	post(t, s, "/broker/topics", `{"name":"orders","partitions":2}`)
	for i := range 5 {
		post(t, s, "/broker/topics/orders/produce-ndjson?partition=0&envelope=1", fmt.Sprintf(
			`{"value":{"order":%d,"amount":12.5,"to":{"city":"Oslo"}},"key":"customer-7","headers":{"a":"b"}}`, i))
	}
	post(t, s, "/broker/topics/a-topic-with-a-name-that-is-rather-long-for-a-phone.events.v2/produce?partition=0", "x")
	post(t, s, "/broker/commit", `{"topic":"orders","group":"billing","partition":0,"offset":2}`)
	post(t, s, "/broker/groups/billing/join", `{"member":"worker-1","topics":["orders"],"session_ms":300000}`)
	deadLetter(t, s)
	post(t, s, "/broker/schemas", avroSchema)
	post(t, s, "/broker/pipelines", `{"name":"copy","query":{"source":{"topic":"orders"}},"into":"copies"}`)
	s.Connect(t).MustDo(t, "PUT", "/broker/schedules/nightly", `{"cron":"@daily","topic":"copies","value":"v"}`)
	s.Connect(t).MustDo(t, "PUT", "/broker/links/up", `{"remote":"centre","push":"copies","paused":true}`)
	post(t, s, "/broker/topics/copies/link-open", `{"link":"plant-7","history":"h","partitions":1}`)
	toStream(t, s, "PUT", "chat/1", "application/json", `[{"say":"hello"},{"say":"world"}]`)
	post(t, s, "/kv/settings/theme", `{"dark":true}`)
	post(t, s, "/kv/settings/"+strings.Repeat("long", 40), strings.Repeat("value", 100))
}

// shown goes to a view and waits until it has what it shows.
func (p *tab) shown(v view) {
	p.Helper()
	p.run(`document.querySelector("main").replaceChildren(); location.hash = ` + quoted(v.hash))
	p.sees(v.shows)
	switch v.hash {
	case "#/latency", "#/groups/billing":
		p.until(`document.querySelector(".plot")`)
	case "#/messages/orders":
		p.openFirst()
		p.sees("Send again")
	case "#/queries/orders":
		p.until(`document.querySelector("textarea").value`)
		p.press("Run")
		p.until(`document.querySelector(".plot")`)
	case "#/sql/orders":
		p.sql(pagedWithWarning)
		p.sees("Rows 1–100 of")
	case "#/produce/orders":
		p.press("Add a header")
	}
}

// eachDialog opens the dialogs of a view, one after the other.
func (p *tab) eachDialog(v view, look func(name string)) {
	p.Helper()
	for _, name := range v.dialogs {
		p.press(name)
		p.until(`document.querySelector("dialog[open] .cost")?.textContent`)
		look(name)
		p.keys(escape)
		p.until(`!document.querySelector("dialog") && document.activeElement.textContent === ` + quoted(name))
	}
}

// TestKeyboardReachesEverything: in each view the tabulator comes to every control, and the focus can be seen there.
func TestKeyboardReachesEverything(t *testing.T) {
	p, s := newTab(t), server(t)
	furnish(t, s)
	p.size(390, 800)
	p.open(s.Addr, "dev", "#/cluster")
	p.run(`sessionStorage.setItem("ayder.namespaces", '["settings"]');
		addEventListener("keyup", () => {
			const at = document.activeElement;
			if (getComputedStyle(at).outlineStyle !== "none") at.reached = true;
		})`)
	const missed = `[...document.querySelectorAll("main :is(a, button, input, select, textarea, summary)")]
		.filter((e) => e.checkVisibility() && !e.disabled && !e.reached).map((e) => e.outerHTML).join("\n")`
	for _, v := range views {
		p.shown(v)
		p.run(`document.querySelector("main").focus()`)
		for presses := 0; p.ask(missed) != ""; presses++ {
			p.keys(tabKey, tabKey, tabKey, tabKey)
			if presses == 30 {
				t.Fatalf("%s: the keyboard does not reach %s", v.hash, p.ask(missed))
			}
		}
	}
}

// TestNothingScrollsSideways at the narrowest width that pages must still work at (WCAG 2.2, 1.4.10), and at others.
func TestNothingScrollsSideways(t *testing.T) {
	p, s := newTab(t), server(t)
	furnish(t, s)
	p.open(s.Addr, "dev", "#/cluster")
	p.run(`sessionStorage.setItem("ayder.namespaces", '["settings"]')`)
	for _, width := range testkit.BriefOrLong([]int64{320}, []int64{320, 390, 700}) {
		p.size(width, 700)
		for _, view := range views {
			p.shown(view)
			if wide := p.ask(`document.documentElement.scrollWidth > innerWidth`); wide != "false" {
				t.Errorf("%s at %d is too wide: %s", view.hash, width, p.ask(`[...document.querySelectorAll("*")]
					.filter((e) => e.getBoundingClientRect().right > innerWidth + 1)
					.map((e) => e.tagName + "." + e.className).slice(0, 5).join(" ")`))
			}
		}
	}
	p.size(320, 700)
	p.view("#/topics")
	p.until(`!document.querySelector("nav").checkVisibility()`)
	p.press("Menu")
	p.press("Groups")
	p.until(`document.querySelector("h1").textContent === "Groups" && !document.querySelector("nav").checkVisibility()`)
	p.mustBeClean()
}

// TestKeyboardAlone does a day's work without a mouse.
func TestKeyboardAlone(t *testing.T) {
	p, s := newTab(t), server(t)
	p.do(navigate("http://" + s.Addr + "/console"))
	p.until(`document.activeElement.type === "password"`)
	p.keys("dev", enter)
	p.sees("Largest topics")
	p.keys(tabKey)
	p.until(`document.activeElement.id === "skip" && document.activeElement.getBoundingClientRect().top >= 0`)
	p.keys(enter)
	p.until(`document.activeElement.id === "main"`)
	p.to("Topics")
	p.keys(enter)
	p.until(`document.activeElement.textContent === "Topics" && document.activeElement.tagName === "H1"`)
	p.to("Create a topic")
	p.keys(enter)
	p.until(`document.activeElement.labels?.[0].textContent === "Name"`)
	p.keys("typed", tabKey, tabKey, tabKey, tabKey)
	for range 12 { // the focus stays in the dialog, or goes to the browser's own controls
		p.keys(tabKey)
		p.until(`document.activeElement === document.body || document.activeElement.closest("dialog")`)
	}
	p.until(`document.querySelector("dialog[open]")`)
	p.run(`document.querySelector("dialog input").focus()`)
	p.keys(enter)
	p.sees("Topic typed is created.")
	p.until(`document.activeElement.textContent === "Create a topic"`)
	p.to("typed")
	p.keys(enter)
	p.until(`document.activeElement.tagName === "H1" && document.activeElement.textContent === "typed"`)
	p.to("Produce")
	p.keys(enter)
	p.until(`document.activeElement.tagName === "H1" && document.activeElement.textContent === "Produce"`)
	p.until(`document.querySelector("textarea")`)
	p.to("Value")
	p.keys("hello")
	p.to("Produce")
	p.keys(enter)
	p.sees("offset 0. Durable")
	p.until(`document.querySelector("#news").textContent.startsWith("Written to partition")`)
	p.view("#/messages/typed")
	p.to("Search for")
	p.keys("hell", enter)
	p.sees("1 match in 1 message")
	p.to("Download")
	p.keys(tabKey, enter)
	p.sees("Value (text)")
	p.to("Send again")
	p.keys(enter)
	p.sees("goes to the end of typed")
	p.keys(enter)
	p.sees("at offset 1.")
	p.mustBeClean()
}

// to moves the focus on by the tabulator until it is on the control with a label, in the view if there is one.
func (p *tab) to(label string) {
	p.Helper()
	for range 80 {
		p.keys(tabKey)
		at := p.ask(`(document.activeElement.labels?.[0] ?? document.activeElement).textContent`)
		if at != label {
			continue
		}
		if p.ask(`!document.activeElement.matches(":focus-visible") || `+
			`getComputedStyle(document.activeElement).outlineStyle === "none"`) == "true" {
			p.Fatalf("the focus on %q cannot be seen", label)
		}
		if p.ask(`!!document.activeElement.closest("main") || document.activeElement.closest("nav") !== null && `+
			quoted(label)+` === "Topics"`) == "true" {
			return
		}
	}
	p.Fatalf("the keyboard does not lead to %q", label)
}

// TestAxe has axe-core look at every view and dialog, light and wide, dark and narrow: it finds nothing.
func TestAxe(t *testing.T) {
	p, s := newTab(t), server(t)
	axe := axeCore(t)
	furnish(t, s)
	p.open(s.Addr, "dev", "#/cluster")
	p.run(`sessionStorage.setItem("ayder.namespaces", '["settings"]')`)
	p.run(axe)
	for i, theme := range themes {
		p.run(`document.documentElement.dataset.theme = ` + quoted(theme))
		p.size(widths[i], 800)
		for _, view := range views {
			p.shown(view)
			where := fmt.Sprintf("%s, %s, %d", view.hash, theme, widths[i])
			p.look(where)
			p.eachDialog(view, func(name string) { p.look(name + " in " + where) })
		}
	}
	p.press("Menu")
	p.look("the menu")
}

// TestAxeDocs has it look at the pages of the documentation, which follow the system's colours.
func TestAxeDocs(t *testing.T) {
	p, s := newTab(t), server(t)
	axe := axeCore(t)
	names := docs.Names()
	for n, name := range testkit.BriefOrLong(names[:2], append(names, "errors")) {
		p.do(chromedp.Navigate("http://" + s.Addr + strings.TrimSuffix("/docs/"+name, "/")))
		p.run(axe)
		for i, theme := range themes {
			p.prefers(theme)
			p.size(widths[i], 800)
			where := fmt.Sprintf("/docs/%s, %s, %d", name, theme, widths[i])
			if i == n%len(themes) { // the pages share their styles, and a long one takes axe many seconds
				p.look(where)
			}
			if p.ask(`document.documentElement.scrollWidth > innerWidth`) == "true" {
				p.Errorf("%s: wider than the screen", where)
			}
		}
	}
}

var (
	themes = testkit.BriefOrLong([]string{"dark"}, []string{"light", "dark"})
	widths = testkit.BriefOrLong([]int64{390}, []int64{1280, 390})
)

// axeCore is the text of axe-core, without which the test is skipped.
func axeCore(t *testing.T) string {
	t.Helper()
	axe, err := readAxe()
	if err != nil {
		t.Skip("there is no axe-core: npm ci --prefix tools/web")
	}
	return axe
}

func readAxe() (string, error) {
	root, err := proc.ModuleRoot()
	if err != nil {
		return "", err
	}
	installed := filepath.Join(root, "tools/web/node_modules/axe-core/axe.min.js")
	axe, err := os.ReadFile(cmp.Or(os.Getenv("AYDER_AXE"), installed))
	return string(axe), err
}

// prefers has the system prefer a colour scheme.
func (p *tab) prefers(scheme string) {
	p.Helper()
	media := emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
	}
	if _, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, media); err != nil {
		p.Fatal(err)
	}
}

// look has axe judge the page.
func (p *tab) look(where string) {
	p.Helper()
	found := p.ask(`axe.run(document, { resultTypes: ["violations"] }).then((r) =>
		r.violations.map((v) => v.impact + " " + v.id + ": " + v.nodes.slice(0, 3).map((n) => n.html.slice(0, 160) + " " + n.failureSummary).join(" | ")).join("\n"))`)
	if found != "" {
		p.Errorf("%s:\n%s", where, found)
	}
}
