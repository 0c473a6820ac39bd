package console_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/test/testkit/proc"
	"ayder/test/testkit/reverseproxy"
)

// Every view does its job, in a real browser against a real server.

func TestSignIn(t *testing.T) {
	p, s := newTab(t), server(t)
	p.do(navigate("http://" + s.Addr + "/console"))
	p.until(`document.activeElement.type === "password"`)
	p.keys("wrong", enter)
	p.sees("does not accept this token")
	p.keys("dev", enter)
	p.sees("single node · ready")
	if where := p.ask(`location.href`); strings.Contains(where, "dev") {
		t.Errorf("the token is in the address %s", where)
	}
	if kept := p.ask(`JSON.stringify(localStorage) + document.cookie`); kept != "{}" {
		t.Errorf("kept beyond the tab: %s", kept)
	}
	p.press("Sign out")
	p.until(`document.querySelector("dialog[open] input") && sessionStorage.length === 0`)
}

// A token that stops being accepted is asked for again, over the view that is open.
func TestTokenThatIsReplaced(t *testing.T) {
	p, s := newTab(t), server(t)
	p.open(s.Addr, "dev", "#/topics")
	p.sees("Sort by")
	p.run(`sessionStorage.setItem("ayder.token", "expired")`)
	p.sees("does not accept this token")
	p.fill("Token", "dev")
	p.press("Sign in")
	post(t, s, "/broker/topics", `{"name":"later","partitions":1}`)
	p.sees("later")
}

func TestOverview(t *testing.T) {
	p, s := newTab(t), server(t)
	p.open(s.Addr, "dev", "")
	p.sees("single (this node)")
	p.sees(" free")
	c := s.Connect(t)
	for range 50 {
		c.MustProduce(t, "busy", 0, []byte("message"))
	}
	p.sees("50 since the start")
	p.run(`const real = fetch; window.fetch = async (url, o) => !String(url).includes("totals=1") ? real(url, o) :
		new Response((await (await real(url, o)).text()).replace("compressed_bytes 0", "compressed_bytes 100")
			.replace("original_bytes 0", "original_bytes 900"))`)
	p.sees("900 B compressed to 100 B")
	p.mustBeClean()
}

func TestOverviewShowsTheBackup(t *testing.T) {
	p, dest := newTab(t), filepath.Join(t.TempDir(), "not-mounted")
	s := proc.Run(t, proc.Options{Args: []string{"--backup-to", dest, "--backup-every", "100ms"}})
	p.open(s.Addr, "dev", "")
	p.sees("s old.")
	p.sees("memory is held by: ")
	p.sees("single: the backup is failing: ")
	p.sees("not-mounted")
	p.mustBeClean()
}

func TestTopics(t *testing.T) {
	p, s := newTab(t), server(t)
	p.open(s.Addr, "dev", "#/topics")
	p.press("Create a topic")
	p.fill("Name", "orders")
	p.fill("Partitions", "3")
	p.fill("Keep for", "1.5")
	p.fill("Unit", "3600000")
	p.sees("Up to 3 members of a group can share it.")
	p.press("Create")
	p.sees("Topic orders is created.")
	post(t, s, "/broker/topics/orders/produce?partition=1", "hello")
	post(t, s, "/broker/commit", `{"topic":"orders","group":"billing","partition":1,"offset":1}`)
	p.press("orders")
	p.sees("hello")
	p.press("Details")
	p.sees("Kept for 1.5 h.")
	p.sees("billing")
	p.column("Partitions of orders", 3, "0 1 0")
	if focused := p.ask(`document.activeElement.textContent`); focused != "orders" {
		t.Errorf("the focus is on %q, not on the heading", focused)
	}
	p.press("Delete")
	p.sees("1 message (")
	p.fill("Type orders to confirm", "order")
	p.press("Delete the topic")
	p.sees("That is not orders.")
	p.fill("Type orders to confirm", "orders")
	p.press("Delete the topic")
	p.sees("Topic orders is deleted.")
	p.until(`document.querySelector("h1").textContent === "Topics" && ` +
		`![...document.querySelectorAll("tbody a")].some((a) => a.textContent === "orders")`)
	p.mustBeClean()
}

// What the server refuses is said in its words, and the dialog stays.
func TestTopicThatIsRefused(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics", `{"name":"taken","partitions":1}`)
	p.open(s.Addr, "dev", "#/topics")
	p.press("Create a topic")
	p.fill("Name", "taken")
	p.press("Create")
	p.sees("exists with different settings")
	p.until(`document.querySelector("dialog[open]")`)
	p.keys(escape)
	p.until(`!document.querySelector("dialog") && document.activeElement.textContent === "Create a topic"`)
}

func TestCompactedTopic(t *testing.T) {
	p, s := newTab(t), server(t)
	p.open(s.Addr, "dev", "#/topics")
	p.press("Create a topic")
	p.fill("Name", "devices")
	p.fill("Messages are", "compact")
	p.sees("Every message needs a key")
	p.press("Create")
	p.sees("Topic devices is created.")
	p.press("devices")
	p.press("Details")
	p.sees("The newest message of each key is kept")
	p.press("Change compaction")
	p.sees("What was removed does not come back.")
	p.press("Stop")
	p.sees("devices is no longer compacted.")
	p.press("Change compaction")
	p.fill("Type devices to confirm", "devices")
	p.press("Compact the topic")
	p.sees("devices is now compacted.")
	p.run(`location.hash = "#/produce/devices"`)
	p.fill("Key", "k")
	p.fill("Value is", "null")
	p.run(`document.querySelector("form.panel").requestSubmit()`)
	p.sees("offset 0. Durable")
	r, err := s.Connect(t).Get("/broker/consume/devices/g")
	if err != nil || !strings.Contains(string(r.Body), `"null":true`) {
		t.Error(&r, err)
	}
	p.mustBeClean()
}

func TestProduce(t *testing.T) {
	p, s := newTab(t), server(t)
	p.open(s.Addr, "dev", "#/produce")
	p.fill("Topic", "letters")
	p.fill("Partition", "2")
	p.fill("Key", "café & co")
	p.press("Add a header")
	p.fill("Name", "Source")
	p.run(`document.querySelector(".header-value").value = "web"`)
	p.run(`document.querySelector("textarea").value = '{"a": 1}'`)
	p.press("Produce")
	p.sees("Partition 2, offset 0. Durable")
	p.sees("Wait for the disk")
	c := s.Connect(t)
	page, err := c.Consume("letters", 2, 0, "")
	if err != nil || page.Count != 1 {
		t.Fatal(page, err)
	}
	r, err := c.Get("/broker/consume/letters/g/2?offset=0")
	if err != nil || !strings.Contains(string(r.Body), `"value":"{\"a\": 1}","key":"café & co"`) ||
		!strings.Contains(string(r.Body), `{"Source":"web"}`) {
		t.Fatalf("%s %v", r.Body, err)
	}
	p.fill("Value is", "hex")
	p.run(`document.querySelector("textarea").value = "00 FF 1"`)
	p.press("Produce")
	p.sees("two digits per byte")
	p.run(`document.querySelector("textarea").value = "00 FF 10"`)
	p.press("Produce")
	p.sees("Partition 2, offset 1.")
	s.Connect(t).MustFind(t, "letters", 2, 1, []byte{0, 255, 16})
	p.mustBeClean()
}

func TestKeys(t *testing.T) {
	p, s := newTab(t), server(t)
	for i := range 60 {
		post(t, s, fmt.Sprintf("/kv/settings/app/%03d", i), `{"on":true}`)
	}
	post(t, s, "/kv/settings/odd%FFkey", "\x00\x01binary")
	p.open(s.Addr, "dev", "#/kv")
	p.fill("Namespace", "settings")
	p.fill("Prefix", "app/")
	p.press("Show")
	p.sees("50 keys on this page")
	p.press("Next page")
	p.sees("10 keys on this page")
	p.sees("app/059")
	p.press("app/059")
	p.sees("Value (JSON)")
	p.press("Change")
	p.fill("Value", "changed")
	p.fill("Expires in (seconds)", "3600")
	post(t, s, "/kv/settings/app/059", "meanwhile")
	p.press("Write")
	p.sees("The key was changed in the meantime: its CAS is 2 now.")
	p.keys(escape)
	p.view("#/kv/settings/app%2F058")
	p.until(`document.querySelector("h1").textContent === "app/058"`)
	p.press("Change")
	p.fill("Value", "changed")
	p.fill("Expires in (seconds)", "3600")
	p.press("Write")
	p.sees("Written; its CAS is now 2.")
	p.until(`document.querySelector("pre")?.textContent === "changed" && document.body.innerText.includes("min")`)
	p.press("Delete")
	p.fill("Type app/058 to confirm", "app/058")
	p.press("Delete the key")
	p.sees("The key app/058 is deleted.")
	p.fill("Prefix", "odd")
	p.press("Show")
	p.press("0x 6f 64 64 ff 6b 65 79")
	p.sees("Value (binary)")
	p.sees("0000  00 01 62 69")
	p.mustBeClean()
}

func TestIncrementingAKey(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/kv/counters/big", "9007199254740990")
	post(t, s, "/kv/counters/text", "1.5")
	var losing atomic.Bool // A browser may repeat a request by itself.
	proxy := reverseproxy.Start(t, s.Addr, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodPatch && losing.Load() {
			server.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		server.ServeHTTP(w, r)
	})
	p.open(strings.TrimPrefix(proxy, "http://"), "dev", "#/kv/counters/text")
	p.sees("1.5")
	p.until(`!document.querySelector("main").innerText.includes("Increment")`)
	p.view("#/kv/counters/big")
	p.press("Increment")
	p.fill("Amount", "3")
	losing.Store(true)
	p.press("Add")
	p.sees("The change may or may not have been made.")
	losing.Store(false)
	p.press("Add")
	p.sees("Added; the sum is 9007199254740993.")
	p.press("Increment")
	p.fill("Amount", "9223372036854775807")
	p.press("Add")
	p.until(`document.querySelector("dialog .notice").checkVisibility()`)
	p.fill("Amount", "-9007199254740994")
	p.press("Add")
	p.sees("Added; the sum is -1.")
	p.until(`document.querySelector("pre")?.textContent === "-1"`)
}

func TestLatency(t *testing.T) {
	p, s := newTab(t), server(t)
	c := s.Connect(t)
	for range 200 {
		c.MustProduce(t, "busy", 0, []byte("message"))
	}
	p.open(s.Addr, "dev", "#/latency")
	p.until(`document.querySelectorAll(".history .plot path").length === 3`)
	p.until(routeChoice + `.value === "POST /broker/topics/{topic}/produce"`)
	p.until(stagesTable + `.innerText.includes("200")`)
	if at := p.ask(`document.querySelector(".history .plot").ariaLabel`); !strings.Contains(at, "in the last") {
		t.Errorf("the plot is called %q", at)
	}
	p.press("Start anew")
	p.sees("Measuring starts anew.")
	p.mustBeClean()
}

// TestHostileTexts: whatever a name or a value is, it is shown and does nothing.
func TestHostileTexts(t *testing.T) {
	p, s := newTab(t), server(t)
	const hostile = `"><img src=x onerror="window.hit=1"><script>window.hit=1</script>`
	escaped := `%22%3E%3Cimg%20src=x%20onerror=%22window.hit=1%22%3E%3Cscript%3Ewindow.hit=1%3C%2Fscript%3E`
	post(t, s, "/broker/topics/hostile/produce?partition=0&key="+escaped, hostile)
	post(t, s, "/kv/hostile/"+escaped, hostile)
	p.open(s.Addr, "dev", "#/messages/hostile/0")
	p.sees(`<script>window.hit=1`)
	p.run(`document.querySelector("details").open = true`)
	p.sees("Value (text)")
	p.view("#/kv/hostile")
	p.press(hostile)
	p.until(`document.querySelector("h1").textContent.includes("onerror") && document.querySelector("pre")`)
	p.view("#/topics/" + escaped)
	p.until(`document.querySelector("h1").textContent.includes("onerror")`)
	p.view("#/" + escaped)
	p.sees("Largest topics")
	const injected = `String(window.hit) + document.querySelectorAll("main img, main script, dialog script").length`
	if p.ask(injected) != "undefined0" {
		t.Error("a text of the server became a part of the page")
	}
	p.mustBeClean()
}

func TestDirectionOverridesAreShown(t *testing.T) {
	p, s := newTab(t), server(t)
	const escaped, shown = "a%E2%80%AEfdp.exe", "a<U+202E>fdp.exe"
	const obeyed = `/\p{Bidi_Control}/u.test(document.documentElement.textContent)`
	post(t, s, "/broker/topics/files/produce?key="+escaped, "{\"\u2067name\":\"a\\u202efdp.exe\"}")
	post(t, s, "/kv/files/"+escaped, "\u202d")
	p.open(s.Addr, "dev", "#/messages/files")
	p.openFirst()
	p.sees(`<U+2067>name: "` + shown)
	p.until("!" + obeyed)
	p.view("#/kv/files")
	p.press(shown)
	p.press("Delete")
	p.until("!" + obeyed)
	p.fill("Type "+shown+" to confirm", shown)
	p.press("Delete the key")
	p.sees("The key " + shown + " is deleted.")
}

// What a token may not do is said in words, and the rest works.
func TestScopesThatAreMissing(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics", `{"name":"rights","partitions":1}`)
	p.open(s.Addr, "reader", "#/topics")
	p.press("Create a topic")
	p.fill("Name", "x")
	p.press("Create")
	p.sees("Permission denied: the token lacks the admin role")
	p.open(s.Addr, "writer", "#/topics")
	p.sees("Permission denied: the token lacks the read role")
	p.view("#/produce/rights")
	p.fill("Value", "written blindly")
	p.press("Produce")
	p.sees("offset 0. Durable")
	p.open(s.Addr, "scoped", "#/topics")
	p.sees("There is no topic yet")
}

// Two namespaces have a key of the same name: its link leads into the one that is listed.
func TestKeyOfAnotherNamespace(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/kv/production/flag", "of production")
	post(t, s, "/kv/staging/flag", "of staging")
	post(t, s, "/kv/staging/other", "x")
	p.open(s.Addr, "dev", "#/kv/production")
	p.sees("1 key")
	p.fill("Namespace", "staging")
	p.press("Show")
	p.sees("2 keys")
	p.press("flag")
	p.sees("of staging")
	p.mustBeClean()
}

// A text field turns CR LF into LF, so such a value is not edited as text.
func TestKeyKeepsItsLineEnds(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/kv/lines/k", "a\r\nb")
	p.open(s.Addr, "dev", "#/kv/lines/k")
	p.press("Change")
	p.fill("Expires in (seconds)", "3600")
	p.press("Write")
	p.sees("Written; its CAS is now 2.")
	mustSay(t, s, "/kv/lines/k", `"YQ0KYg=="`)
}
