package console_test

import (
	"strings"
	"syscall"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// How the console gets to its server, and what it does when it cannot.

func TestDevModeSignsInByItself(t *testing.T) {
	p := newTab(t)
	s := servertest.Start(t, servertest.Options{})
	address := "http://" + s.Addr + "/console"
	testkit.Eventually(t, "the console's address", func() bool { return strings.Contains(s.Log(), "console="+address) })
	p.do(navigate(address))
	p.sees("There is no topic yet.")
	p.until(`!document.querySelector("dialog") && document.getElementById("sign-out").hidden`)
	p.mustBeClean()
	r, err := server(t).Connect(t).Get("/console/settings.js")
	if err != nil || strings.Contains(string(r.Body), "'dev'") {
		t.Errorf("a server with tokens says %s %v", r.Body, err)
	}
}

func TestReadsNameTheLastWrite(t *testing.T) {
	p, s := newTab(t), server(t)
	p.open(s.Addr, "dev", "#/topics")
	named := p.ask(`(async () => {
		const api = await import("/console/api.js"), send = fetch;
		let named;
		performance.now = () => 0;
		window.fetch = (url, o) => { named = o.headers["Ayder-Min-Batch-Id"] ?? named; return send(url, o); };
		const { batch_id } = await api.post("/kv/n/k", {});
		await api.get("/kv/n/k");
		return String(named == batch_id);
	})()`)
	if named != "true" {
		t.Error("the read does not name the write's batch")
	}
}

// Every request goes to the page's own origin, below the prefix.
func TestUnderAPrefix(t *testing.T) {
	p, s := newTab(t), server(t)
	furnish(t, s)
	root := "http://" + prefixed(t, s.Addr) + "/"
	p.do(navigate(root))
	p.fill("Token", "dev")
	p.press("Sign in")
	for _, page := range []string{"console/", "console/index.html", "console"} {
		p.do(navigate(root + page))
		p.sees("billing")
		p.until(`document.querySelector("nav .aside a").href === ` + quoted(root+"docs"))
	}
	p.run(`performance.setResourceTimingBufferSize(10000); sessionStorage.setItem("ayder.namespaces", '["settings"]')`)
	for _, view := range views {
		p.shown(view)
	}
	outside := p.ask(`performance.getEntriesByType("resource").map((r) => r.name).filter((name) => !name.startsWith(` +
		quoted(root) + `))`)
	if outside != "" {
		t.Errorf("it asked for %s", outside)
	}
	p.mustBeClean()
	p.view("#/topics")
	testkit.Must(t, s.Kill())
	p.sees("The server cannot be reached.") // though the proxy answers
}

// A process that is frozen keeps its connections open, as a machine without power does.
func TestFrozenServer(t *testing.T) {
	p := newTab(t)
	s := proc.Run(t, proc.Options{Env: tokens})
	p.open(s.Addr, "dev", "#/topics")
	p.sees("single node · ready")
	testkit.Must(t, s.Signal(syscall.SIGSTOP))
	defer func() { _ = s.SignalIfAlive(syscall.SIGCONT) }()
	p.sees("not reachable")
	p.sees("The server cannot be reached.")
	testkit.Must(t, s.Signal(syscall.SIGCONT))
	post(t, s, "/broker/topics", `{"name":"thawed","partitions":1}`)
	p.sees("single node · ready")
	p.sees("thawed")
}

func TestPollingKeepsNoListeners(t *testing.T) {
	p := newTab(t)
	p.open(server(t).Addr, "dev", "#/")
	left := p.ask(`(async () => {
		const [{ pause }, { get }] = await Promise.all([import("/console/poll.js"), import("/console/api.js")]);
		const { signal } = new AbortController(), listeners = new Set();
		signal.addEventListener = (_, f) => listeners.add(f);
		signal.removeEventListener = (_, f) => listeners.delete(f);
		for (let i = 0; i < 20; i++) await Promise.all([pause(0, signal), get("/health", { signal })]);
		return listeners.size;
	})()`)
	if left != "0" {
		t.Errorf("20 polls have left %s listeners", left)
	}
}
