package console_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/heapprofiler"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The messages of a topic: live, paged, searched, opened, and what happens when the server goes.

const shownPlaces = `[...document.querySelectorAll(".messages .offset")]
	.map((o) => o.previousSibling.textContent + "/" + o.textContent)`

// lists waits until these messages are shown, each as partition/offset.
func (p *tab) lists(places string) {
	p.Helper()
	p.until(shownPlaces + `.join(" ") === ` + quoted(places))
}

// spans waits until the list begins and ends with these.
func (p *tab) spans(first, last string) {
	p.Helper()
	p.until(`((all) => all[0] + " " + all.at(-1))(` + shownPlaces + `) === ` + quoted(first+" "+last))
}

func (p *tab) openFirst() {
	p.Helper()
	p.until(`document.querySelector(".messages summary")`)
	p.run(`document.querySelector(".messages summary").click()`)
}

// numbered is NDJSON in envelopes: message n has the time n seconds after the start of 2024.
func numbered(from, to int) string {
	var lines []byte
	for n := from; n < to; n++ {
		lines = fmt.Appendf(lines, `{"value":{"n":%d},"ts_ms":%d}`+"\n", n, startOf2024.UnixMilli()+1000*int64(n))
	}
	return string(lines)
}

var startOf2024 = time.Date(2024, 1, 1, 0, 0, 0, 0, time.Local)

func TestMessagesLive(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/live/produce?partition=3&ts_ms=1", "old")
	p.open(s.Addr, "dev", "#/tail/live")
	p.sees("Live: 1 message")
	post(t, s, "/broker/topics/live/produce?partition=5&ts_ms=2", "\xff\xfe\x00")
	p.lists("5/0 3/0")
	p.sees("ff fe 00")
	p.press("Pause")
	post(t, s, "/broker/topics/live/produce?partition=3", "while paused")
	p.press("Go live")
	p.lists("3/1 5/0 3/0")
	p.fill("Partition", "5")
	p.lists("5/0")
	post(t, s, "/broker/topics/live/produce-ndjson?partition=5&envelope=1", numbered(0, 3000))
	p.spans("5/3000", "5/2951")
	for n := range 3 { // the page keeps a hundred, and the older ones follow without a gap
		post(t, s, "/broker/topics/live/produce-ndjson?partition=5&envelope=1", numbered(0, 20))
		p.until(shownPlaces + `[0] === ` + quoted(fmt.Sprint("5/", 3020+20*n)))
	}
	p.spans("5/3060", "5/2961")
	p.press("Older")
	p.spans("5/2960", "5/2911")
	p.fill("Topic", "none")
	p.sees("does not exist")
	p.mustBeClean()
}

func TestMessagesPaged(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/paged/produce-ndjson?partition=0&envelope=1", numbered(0, 120))
	p.open(s.Addr, "dev", "#/messages/paged")
	p.spans("0/119", "0/70")
	p.press("Older")
	p.spans("0/69", "0/20")
	p.sees("50 newer and 20 older")
	p.press("Newer")
	p.spans("0/119", "0/70")
	p.fill("Start at", "oldest")
	p.spans("0/0", "0/49")
	p.press("Newer")
	p.spans("0/50", "0/99")
	p.fill("Start at", "offset")
	p.fill("Offset", "117")
	p.lists("0/117 0/118 0/119")
	p.fill("Start at", "time")
	p.fill("Time", "2024-01-01T00:01:58")
	p.lists("0/118 0/119")
	p.do(chromedp.Reload()) // the address has it all
	p.lists("0/118 0/119")
	p.mustBeClean()
}

func TestMessagesSearched(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/searched/produce-ndjson?partition=1&envelope=1",
		`{"value":"a needle here","key":"k1","ts_ms":1}`+"\n"+
			`{"value":{"user":{"id":"7"}},"headers":{"Trace":"abc"},"ts_ms":2}`+"\n"+
			`{"value":{"user":{"id":7}},"key":"k2","ts_ms":3}`)
	post(t, s, "/broker/topics/searched/produce-ndjson?partition=0&envelope=1", numbered(0, 20000))
	p.open(s.Addr, "dev", "#/messages/searched")
	for _, c := range [][4]string{
		{"text", "", "needle", "1/0"},
		{"key", "", "k2", "1/2"},
		{"header", "trace", "abc", "1/1"},
		{"field", "user.id", "7", "1/2 1/1"},
	} {
		p.fill("Search in", c[0])
		if c[1] != "" {
			p.fill("Name", c[1])
		}
		p.fill("Search for", c[2])
		p.press("Search")
		p.lists(c[3])
		p.sees("in 20,003 messages")
		p.sees("All were searched.")
	}
	p.view("#/messages/searched?in=field&name=user.id&test=gt&for=10")
	p.sees("0 matches in 20,003 messages. All were searched. Some have the wrong type")
	post(t, s, "/broker/topics/quoted/produce-ndjson", `{"price":"12.5"}`)
	p.view("#/messages/quoted?in=field&name=price&test=gt&for=10")
	p.sees("No value of price is usable")
	p.view("#/messages/quoted?in=field&name=price&test=gt&for=10&start=offset")
	p.sees("In some or all of them, no value of price is usable")
	p.view("#/messages/searched?for=NEEDLE")
	p.sees("0 matches")
	p.fill("Case", "any")
	p.lists("1/0")
	p.mustBeClean()
}

// A long search comes in steps, shows how far it is, and can be stopped and taken up again. Here each step is given a
// millisecond, and waits until the test lets it go.
func TestLongSearch(t *testing.T) {
	p, s := newTab(t), server(t)
	for i := range 10 {
		post(t, s, "/broker/topics/long/produce-ndjson?partition=0&envelope=1", numbered(i*20000, (i+1)*20000))
	}
	p.open(s.Addr, "dev", "#/")
	p.run(`const real = window.real = fetch;
		window.fetch = async (url, options) => {
			if (!url.includes("/search")) return real(url, options);
			if (document.body.innerText.includes("Searching:")) await new Promise((go) => { window.go = go; });
			for (let ms = 1; ; ms++) {
				const answer = await real(url.replace(/timeout_ms=\d+/, "timeout_ms=" + ms), options);
				if (answer.ok) return answer;
			}
		}`)
	p.view("#/messages/long?in=field&name=n&for=3")
	p.sees("of 200,000 messages.")
	p.until(`document.querySelector(".status progress").checkVisibility()`)
	p.press("Stop")
	p.sees("older not searched.")
	p.run(`window.fetch = real; window.go?.()`)
	p.press("Older")
	p.lists("0/3")
	p.mustBeClean()
}

func TestMessageOpened(t *testing.T) {
	p, s := newTab(t), server(t)
	long := strings.Repeat("x", 5000)
	value := `{"n":12345678901234567890,"list":[` + strings.Repeat("1,", 149) + `2],"long":"` + long + `END"}`
	post(t, s, "/broker/topics/opened/produce-ndjson?partition=2&envelope=1",
		`{"value":`+value+`,"key":"k","headers":{"Source":"shop"},"ts_ms":1700000000000}`)
	p.open(s.Addr, "dev", "#/messages/opened")
	p.sees("Live")
	p.openFirst()
	for _, text := range []string{"n: 12345678901234567890", "xEND", "shop", "2023-11-1", "Go live"} {
		p.sees(text)
	}
	p.press("list: [150 items]")
	p.press("50 more")
	p.sees("149: 2")
	p.run(`navigator.clipboard.writeText = async (text) => { window.copied = text; }`)
	p.press("Copy the value")
	p.until(`window.copied === ` + quoted(value))
	p.press("Send again")
	p.sees("goes to the end of opened")
	p.press("Send")
	p.sees("Written to partition 2 at offset 1.")
	s.Connect(t).MustFind(t, "opened", 2, 1, []byte(value))

	p.press("Go live")
	p.lists("2/1 2/0")
	p.run(`const make = URL.createObjectURL; URL.createObjectURL = (blob) => make(window.saved = blob);
		HTMLAnchorElement.prototype.click = function () { window.savedAs = this.download; }`)
	p.press("Download")
	p.until(`window.savedAs === "opened.ndjson"`)
	saved := p.ask(`saved.text()`)
	if strings.Count(saved, `"key":"k","headers":{"Source":"shop"}`) != 2 {
		t.Errorf("downloaded: %.300s", saved)
	}
	post(t, s, "/broker/topics/opened/produce-ndjson?partition=0&envelope=1", saved)
	s.Connect(t).MustFind(t, "opened", 0, 1, []byte(value))
	p.mustBeClean()
}

func TestAMessageShowsEveryHeaderInItsOrder(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/relayed/produce-ndjson?partition=0&envelope=1",
		`{"value":"v","header_pairs":[["via","ZWRnZQ=="],["7","/wA="],["via","WsO8cmljaA=="]]}`)
	p.open(s.Addr, "dev", "#/messages/relayed")
	p.sees("Live")
	p.openFirst()
	p.sees("Headers")
	shown := p.ask(`[...document.querySelectorAll("h2 + .facts :is(dt, dd)")].map((e) => e.textContent).join("|")`)
	if shown != "via|edge|7|/wA= (base64)|via|Zürich" {
		t.Error(shown)
	}
	p.mustBeClean()
}

func TestMessagesDecoded(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/schemas", avroSchema)
	post(t, s, "/broker/schemas", `{"type":"proto","schema_text":"syntax=\"proto3\"; message M { string who = 1; }"}`)
	post(t, s, "/broker/topics/t/produce?partition=0", "\x00\x00\x00\x00\x01\x54")
	post(t, s, "/broker/topics/t/produce?partition=0", "\x0a\x03ada")
	p.open(s.Addr, "dev", "#/messages/t")
	p.sees(`{"id":42}`)
	p.until(`document.querySelector("option[value=proto-2]")`)
	p.fill("Decode", "proto-2")
	p.sees(`{"who":"ada"}`)
	p.openFirst()
	p.sees("Value (JSON, decoded by its schema)")
	p.run(`document.querySelector(".messages li:last-child summary").click()`)
	p.sees("It cannot be decoded")
	p.mustBeClean()
}

func TestMessageWithAnOddTime(t *testing.T) {
	p, s := newTab(t), server(t)
	for _, ms := range []string{"1700000000000", "1700000000000000001", "0"} {
		post(t, s, "/broker/topics/odd/produce?partition=0&ts_ms="+ms, "v")
	}
	p.open(s.Addr, "dev", "#/messages/odd")
	p.lists("0/2 0/1 0/0")
	p.sees("1700000000000000001")
	p.mustBeClean()
}

// heapBytes is what the page's scripts hold.
func (p *tab) heapBytes() float64 {
	p.Helper()
	_, err := chromedp.Call(p.ctx, heapprofiler.CollectGarbage, struct{}{})
	usage, errUsage := chromedp.Call(p.ctx, runtime.GetHeapUsage, struct{}{})
	if err != nil || errUsage != nil {
		p.Fatal(err, errUsage)
	}
	return usage.UsedSize
}

func TestLargeMessagesTakeLittleMemory(t *testing.T) {
	p := newTab(t)
	s := servertest.Start(t, servertest.Options{Args: []string{"--segment-bytes=8MiB", "--body-bytes=2MiB"}})
	value := "[" + strings.Repeat(`{"a":1},`, 1<<17) + "0]"
	for range 50 {
		post(t, s, "/broker/topics/large/produce?partition=0", value)
	}
	p.open(s.Addr, "dev", "#/messages/large")
	p.spans("0/49", "0/0")
	p.openFirst()
	p.sees("[131,073 items]")
	heap, nodes := p.heapBytes(), p.ask(`document.querySelectorAll("*").length`)
	if n, _ := strconv.Atoi(nodes); heap > 30<<20 || n > 2000 {
		t.Errorf("50 messages of 1 MiB, one of them open, take %.0f bytes and %d elements", heap, n)
	}
	t.Logf("the heap has %.1f MiB", heap/(1<<20))
}

// The topic is deleted and made anew: none of the new one's messages is skipped.
func TestMessagesOfATopicMadeAnew(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/anew/produce?partition=0", "old")
	p.open(s.Addr, "dev", "#/messages/anew")
	p.sees("Live: 1 message")
	p.run(`Object.defineProperty(document, "hidden", { value: true, configurable: true })`)
	if r, err := s.Connect(t).Do("DELETE", "/broker/topics/anew", nil); err != nil || r.Status != 200 {
		t.Fatal(r.Status, err)
	}
	post(t, s, "/broker/topics", `{"name":"anew","partitions":1}`)
	post(t, s, "/broker/topics/anew/produce-ndjson?partition=0", "\"new\"\n2\n")
	p.run(`delete document.hidden`)
	p.lists("0/1 0/0")
	p.sees(`"new"`)
	p.mustBeClean()
}

// The server is killed and comes back: every message is shown once, in order.
func TestMessagesSurviveTheServer(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/orders/produce?partition=0", "first")
	p.open(s.Addr, "dev", "#/messages/orders")
	p.sees("Live: 1 message")
	testkit.Must(t, s.Kill())
	p.sees("The server cannot be reached.")
	p.until(`document.querySelector("#node").className.includes("bad")`)
	s.Start()
	post(t, s, "/broker/topics/orders/produce?partition=0", "second")
	p.lists("0/1 0/0")
	p.until(`document.querySelector("#node").className.includes("good") && ` +
		`document.querySelector("main > .notice").hidden`)
}

// A field that is removed while somebody types in it reports a change. That must not start a search for a view that is
// gone.
func TestLeavingMessagesWhileTyping(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/typed/produce", "x")
	post(t, s, "/broker/topics/typed2/produce", "x")
	p.open(s.Addr, "dev", "#/messages/typed")
	p.sees("Live: 1 message")
	p.run(`const topic = document.querySelector("input[list]"); topic.focus(); topic.setSelectionRange(5, 5)`)
	p.keys("2")
	p.view("#/schemas")
	p.sees("Add a schema")
	if hash := p.ask(`location.hash`); hash != "#/schemas" {
		t.Errorf("the address is %s", hash)
	}
	p.mustBeClean()
}

// A key that is not text chooses the partition like any other.
func TestSendAgainByABinaryKey(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics", `{"name":"keyed","partitions":64}`)
	post(t, s, "/broker/topics/keyed/produce?key=%FF%01", "v")
	p.open(s.Addr, "dev", "#/messages/keyed")
	p.openFirst()
	partition := p.ask(`document.querySelector(".messages .partition").textContent`)
	p.press("Send again")
	p.fill("Partition", "")
	p.press("Send")
	p.sees("Written to partition " + partition + " at offset 1.")
	p.mustBeClean()
}

// A rocket topic's offsets jump when its server starts again. What lies between them is not counted as messages.
func TestLiveOverAJumpOfOffsets(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics", `{"name":"r","partitions":1,"mode":"rocket"}`)
	post(t, s, "/broker/topics/r/produce", "needle before")
	p.open(s.Addr, "dev", "#/messages/r?for=needle")
	p.sees("Live: 1 match in 1 message.")
	testkit.Must(t, s.Kill())
	s.Start()
	post(t, s, "/broker/topics/r/produce", "needle after")
	p.sees("needle after")
	p.sees("Live: 1 match in 1 message.")
}

func TestMessagesOnAPhone(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/orders/produce?partition=0&key=ann", "apples")
	p.size(390, 844)
	p.open(s.Addr, "dev", "#/topics")
	p.press("orders")
	p.sees("apples")
	p.until(`document.querySelector(".messages").getBoundingClientRect().top < innerHeight * 0.6`)
	p.until(`["partition", "offset", "time", "key", "preview"].every((column) => {
		const [heading, cell] = document.querySelectorAll(".lines ." + column);
		return heading.checkVisibility() && Math.abs(heading.offsetLeft - cell.offsetLeft) < 3;
	})`)
	p.press("Options")
	p.fill("Partition", "1")
	p.sees("Live: 0 messages")
	p.mustBeClean()
}
