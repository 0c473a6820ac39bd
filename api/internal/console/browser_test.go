package console_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The tests share one headless Chromium, which starts with the first that needs it. Each has a tab and a server of its
// own. They mostly wait for the console's next refresh, so they run side by side.

var chromium struct {
	once sync.Once
	ctx  context.Context
	stop []func()
	err  error
}

func TestMain(m *testing.M) {
	testkit.RunAtOnce(8)
	code := proc.Main(m)
	for _, stop := range chromium.stop {
		stop()
	}
	os.Exit(code)
}

// findChromium returns the path of a browser, or "". The headless shell has no interface of its own to draw, and so
// needs half the processor time.
func findChromium() string {
	for _, name := range []string{"chromium-headless-shell", "chromium", "chromium-browser"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

func startChromium() {
	dir, err := os.MkdirTemp("", "ayder-console-")
	if err != nil {
		chromium.err = err
		return
	}
	options := append(
		chromedp.DefaultExecAllocatorOptions[:], chromedp.NoSandbox, chromedp.DisableGPU, chromedp.UserDataDir(dir),
		chromedp.ExecPath(findChromium()),
		chromedp.Flag("disable-quic", true), chromedp.Flag("force-prefers-reduced-motion", true),
		chromedp.Flag("disable-component-update", true), chromedp.WindowSize(1280, 900),
		// The browser's own services reach nobody.
		chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE "+testkit.Loopback),
	)
	ctx, stopAllocator := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, stopBrowser := chromedp.NewContext(ctx)
	chromium.ctx, chromium.stop = ctx, []func(){stopBrowser, stopAllocator, func() { _ = os.RemoveAll(dir) }}
	chromium.err = chromedp.Do(ctx, chromedp.Navigate("about:blank"))
}

// tab is a page of the browser.
type tab struct {
	*testing.T
	ctx    context.Context
	errors *problems
}

// problems are what a page reported to the browser's console. Everything is: a violation of the policy, too.
type problems struct {
	mu   sync.Mutex
	list []string
}

// newTab opens a tab, or skips the test where there is no Chromium. It makes the test Slow and parallel, so it comes
// first.
func newTab(t *testing.T) *tab {
	t.Helper()
	testkit.Slow(t)
	t.Parallel()
	return openTab(t)
}

func openTab(t *testing.T) *tab {
	t.Helper()
	if testing.Short() {
		t.Skip("a browser is slow, and the tests of api make the same calls")
	}
	if findChromium() == "" {
		t.Skip("there is no chromium")
	}
	chromium.once.Do(startChromium)
	testkit.Must(t, chromium.err)
	ctx, stop := chromedp.NewContext(chromium.ctx)
	t.Cleanup(stop)
	p := &tab{t, ctx, &problems{}}
	// Only one tab can have the keyboard, but each must behave as if it had.
	focus := emulation.SetFocusEmulationEnabledParams{Enabled: true}
	_, err := chromedp.Call(ctx, emulation.SetFocusEmulationEnabled, focus)
	testkit.Must(t, err)
	go func() {
		for m, err := range chromedp.Console(ctx) {
			if err != nil {
				return
			}
			p.errors.mu.Lock()
			p.errors.list = append(p.errors.list, fmt.Sprintf("%+v", m))
			p.errors.mu.Unlock()
		}
	}()
	return p
}

// open goes to a view with a token in the session storage.
func (p *tab) open(addr, token, view string) {
	p.Helper()
	p.do(chromedp.Navigate("http://" + addr + "/health"))
	p.run(fmt.Sprintf(`sessionStorage.setItem("ayder.token", %q)`, token))
	p.do(chromedp.Navigate("http://" + addr + "/console" + view))
}

// view goes to another view inside the console.
func (p *tab) view(hash string) {
	p.Helper()
	p.run(fmt.Sprintf(`location.hash = %q`, hash))
}

func (p *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, testkit.HangGuard)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		p.Fatal(err)
	}
}

// run evaluates a statement; a promise is waited for.
func (p *tab) run(script string) { p.Helper(); p.ask(`(async () => { ` + script + `; return "" })()`) }

// ask evaluates an expression and returns its value as text.
func (p *tab) ask(expression string) string {
	p.Helper()
	v, err := p.try(expression)
	if err != nil {
		p.Fatalf("%s: %v", expression, err)
	}
	return v
}

func (p *tab) try(expression string) (string, error) {
	ctx, cancel := context.WithTimeout(p.ctx, testkit.HangGuard)
	defer cancel()
	return chromedp.Run(ctx,
		chromedp.Evaluate[string](`Promise.resolve(`+expression+`).then(String)`, chromedp.EvalAwaitPromise))
}

// until waits until an expression is true. The page itself keeps looking for a while, which costs far less than asking
// it each time.
func (p *tab) until(condition string) {
	p.Helper()
	var err error
	if !testkit.Within(testkit.HangGuard, func() bool {
		var v string
		v, err = p.try(`(async () => {
			for (let looks = 0; looks < 50; looks++) {
				if (` + condition + `) return true;
				await new Promise((later) => setTimeout(later, 20));
			}
		})()`)
		return err == nil && v == "true"
	}) {
		page, _ := p.try(`document.body.innerText`)
		p.Fatalf("never true: %s (%v)\nproblems: %q\nthe page:\n%s", condition, err, p.problems(), page)
	}
}

// sees waits until a text is shown in the view, or in a dialog.
func (p *tab) sees(text string) {
	p.Helper()
	p.until(fmt.Sprintf(`document.body.innerText.includes(%s)`, quoted(text)))
}

// press clicks the button, link or summary with a label.
func (p *tab) press(label string) {
	p.Helper()
	p.until(fmt.Sprintf(`(() => {
		const dialog = [...document.querySelectorAll('dialog[open]')].at(-1);
		const places = dialog ? [dialog] : [document.querySelector('main'), document];
		const found = places.flatMap((place) => [...place.querySelectorAll('button, a, summary')])
			.filter((b) => b.textContent.trim() === %s && !b.disabled && b.checkVisibility());
		found[0]?.focus();
		found[0]?.click();
		return found.length > 0;
	})()`, quoted(label)))
}

// doubleClick uses the mouse on the first element of a selector.
func (p *tab) doubleClick(selector string) {
	p.Helper()
	var at struct{ X, Y float64 }
	box := p.ask(`JSON.stringify(document.querySelector(` + quoted(selector) + `).getBoundingClientRect())`)
	testkit.Must(p, json.Unmarshal([]byte(box), &at))
	p.do(chromedp.MouseClickXY(at.X+8, at.Y+8), chromedp.MouseClickXY(at.X+8, at.Y+8, chromedp.ClickCount(2)))
}

func (p *tab) reload() { p.Helper(); p.do(chromedp.Reload()) }

// fill sets the control with a label, as typing does.
func (p *tab) fill(label, value string) {
	p.Helper()
	p.until(fmt.Sprintf(`(() => {
		const inside = [...document.querySelectorAll('dialog[open]')].at(-1) ?? document;
		const found = [...inside.querySelectorAll('label')].filter((l) => l.textContent === %s && l.control?.checkVisibility());
		if (!found.length) return false;
		const control = found.at(-1).control;
		control.focus();
		control.value = %s;
		control.dispatchEvent(new Event('input', { bubbles: true }));
		control.dispatchEvent(new Event('change', { bubbles: true }));
		return true;
	})()`, quoted(label), quoted(value)))
}

// keys presses keys, one after the other, wherever the focus is.
func (p *tab) keys(keys ...string) {
	p.Helper()
	for _, k := range keys {
		p.do(chromedp.KeyEvent(k))
	}
}

// size makes the page so many pixels wide.
func (p *tab) size(width, height int64) { p.Helper(); p.do(chromedp.EmulateViewport(width, height)) }

// problems are what the page has complained about so far, without the failed requests that a test causes on purpose.
func (p *tab) problems() (list []string) {
	p.errors.mu.Lock()
	defer p.errors.mu.Unlock()
	for _, m := range p.errors.list {
		if !strings.Contains(m, "Failed to load resource") {
			list = append(list, m)
		}
	}
	return list
}

// mustBeClean ends a test: nothing was reported.
func (p *tab) mustBeClean() {
	p.Helper()
	for _, m := range p.problems() {
		p.Error(m)
	}
}

func quoted(s string) string {
	b, err := json.Marshal(s)
	if err != nil {
		panic(err)
	}
	return string(b)
}

const (
	tabKey = kb.Tab
	enter  = kb.Enter
	escape = kb.Escape
)

// tokens are what the servers accept: "dev", and some that may do less.
var tokens = []string{"RF_BEARER_TOKENS=dev:reader@read:writer@write:scoped@read+write+admin/team-"}

// server starts a node for one test.
func server(t *testing.T) *servertest.Server {
	t.Helper()
	return servertest.Start(t, servertest.Options{Env: tokens})
}

// node is a server, in this process or in another.
type node interface {
	Connect(testing.TB) *testkit.Client
}

// post calls the server, as a client besides the console would.
func post(t *testing.T, s node, target, body string) {
	t.Helper()
	r, err := s.Connect(t).Post(target, []byte(body))
	if err != nil || r.Status >= 300 {
		t.Fatalf("%s: %v %v", target, r, err)
	}
}

func navigate(address string) chromedp.Action[chromedp.Void] { return chromedp.Navigate(address) }
