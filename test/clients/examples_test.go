package clients

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

func serve(t *testing.T) (s *servertest.Server, env []string) {
	s = servertest.Start(t, servertest.Options{Args: []string{"--cors-origin=*"}})
	_, port, _ := net.SplitHostPort(testkit.MustFreeAddr(t))
	return s, []string{"AYDER_SERVER=http://" + s.Addr, "PORT=" + port}
}

func TestOrdersAreBookedOnce(t *testing.T) {
	begin(t)
	s, env := serve(t)
	c, db := s.Connect(t), filepath.Join(t.TempDir(), "shop.db")
	const produce = "/broker/topics/orders/produce-ndjson?partition=3"
	c.MustDo(t, "POST", produce, strings.Repeat(`{"customer":"ann","cents":1}`+"\n", 50))
	p := start(t, env, python, "orders.py", db)
	p.await("booked", 5)
	testkit.Must(t, p.process.Kill())
	testkit.Eventually(t, "the group is reset, so that orders are sure to come again", func() bool {
		reset := []byte(`{"topic":"orders","to":"earliest"}`)
		return testkit.Succeeded(c.Post("/broker/groups/bookkeeping/reset", reset)) == nil
	})
	for _, malformed := range []string{
		"\xff", "{", "[]", `{"customer":"ann"}`, `{"customer":"ann","cents":null}`, `{"customer":"\ud83d","cents":1}`,
		`{"customer":"ann","cents":99999999999999999999}`,
	} {
		c.MustDo(t, "POST", "/broker/topics/orders/produce?partition=3", malformed)
	}
	c.MustDo(t, "POST", produce, `{"customer":"bob","cents":1000}`)
	p = start(t, env, python, "orders.py", db)
	p.await("skipped", 5)
	p.await(`booked {"customer":"bob"`, 1)
	const show = `import sqlite3, sys; print(*sqlite3.connect(sys.argv[1]).execute("SELECT * FROM totals"))`
	start(t, nil, python, "-c", show, db).await("('ann', 50) ('bob', 1000)", 1)
}

func TestSinkLosesNoRowWhenItsDatabaseFails(t *testing.T) {
	begin(t)
	s, env := serve(t)
	c, db := s.Connect(t), filepath.Join(t.TempDir(), "events.db")
	sql := func(statement string) *program {
		const run = `import sqlite3, sys; print("rows", *sqlite3.connect(sys.argv[1]).execute(sys.argv[2]))`
		p := start(t, nil, python, "-c", run, db, statement)
		p.finish()
		return p
	}
	const produce = "/broker/topics/events/produce-ndjson?partition=3"
	c.MustDo(t, "POST", produce, "1\n2\n")
	start(t, env, python, "sink.py", db, "--once").finish()
	c.MustDo(t, "POST", produce, strings.Repeat("3\n", 1200))
	sql("CREATE TRIGGER full BEFORE INSERT ON events WHEN new.position = 700 BEGIN SELECT RAISE(ABORT, 'full'); END")
	failing := start(t, env, python, "sink.py", db)
	testkit.Eventually(t, "the sink fails", func() bool { return failing.result.Load() != nil })
	if !strings.Contains(failing.log.String(), "IntegrityError: full") {
		t.Fatal("it has ended for another reason")
	}
	sql("DROP TRIGGER full")
	start(t, env, python, "sink.py", db, "--once").finish()
	sql("SELECT count(*), max(position) FROM events").await("rows (1202, 1201)", 1)
}

func TestBackgroundJobs(t *testing.T) {
	begin(t)
	s, env := serve(t)
	worker, c := start(t, env, python, "jobs.py", "work"), s.Connect(t)
	start(t, env, python, "jobs.py", "add", "ann@example.com", "busy@example.com", "nobody").finish()
	worker.await("welcomed ann@example.com in attempt 1", 1)
	worker.await("welcomed busy@example.com in attempt 2", 1)
	testkit.Eventually(t, "there is a dead letter", func() bool {
		r, _ := c.Get("/broker/consume/signups.mail.dead/test")
		return strings.Contains(string(r.Body), "rejected: not an address")
	})
	testkit.Must(t, worker.process.Signal(os.Interrupt))
	worker.finish()
}

func TestInABrowser(t *testing.T) {
	begin(t)
	b := openBrowser(t)

	t.Run("the answer survives a reload", func(t *testing.T) {
		_, env := serve(t)
		agent, said := start(t, env, "node", "answer.mjs"), ""
		for _, piece := range []string{"Hello", "wide", "world"} {
			b.open(t, agent.await("open", 1)[0])
			agent.say(piece)
			said += piece + " "
			b.await(t, `document.querySelector("p").textContent`, said)
		}
		testkit.Must(t, agent.input.Close())
		b.await(t, `document.querySelector("p").ariaBusy`, "false")
	})

	t.Run("the dashboard loads a table and follows it", func(t *testing.T) {
		s := restorable{t: t, topic: "customer_totals"}
		s.Server, s.env = serve(t)
		s.post("/broker/topics", `{"name":"customer_totals","compact":true}`)
		put := func(key string, n int) { s.produceKeyed(key, fmt.Sprintf(`{"orders":%d,"cents":%d}`, n, 100*n)) }
		shows := func(want string) {
			t.Helper()
			b.await(t, `[...document.querySelectorAll("[aria-busy=false] tbody tr")].map((row) => row.innerText)
				.sort().join().replaceAll("\t", " ")`, want)
		}
		put("ann", 1)
		put("bob", 1)
		put("ann", 2)
		b.open(t, start(t, s.env, "node", "dashboard.mjs").await("open", 1)[0])
		shows("ann 2 200,bob 1 100")
		s.produceKeyed("bob&null=1", "")
		put("eve", 1)
		shows("ann 2 200,eve 1 100")

		// The page sleeps for two hours, and has a row whose tombstone is gone.
		b.await(t, `document.querySelector("tbody").insertRow().insertCell().textContent = "gone"`, "gone")
		b.await(t, `((now) => (Date.now = () => now() + 2 * 3600e3, "slept"))(Date.now)`, "slept")
		s.Pass(2 * time.Hour)
		put("eve", 2)
		shows("ann 2 200,eve 2 200")
	})

	t.Run("the client works from another origin", func(t *testing.T) {
		s, _ := serve(t)
		page := fmt.Appendf(nil, clientPage, testkit.MustFreeAddr(t)+","+s.Addr)
		testkit.Must(t, os.WriteFile(filepath.Join(project, "index.html"), page, 0o600))
		site := httptest.NewServer(http.FileServer(http.Dir(project)))
		defer site.Close()
		b.open(t, site.URL)
		b.await(t, "document.title", "255,0 255,0 cas_mismatch")
	})
}

const clientPage = `<!doctype html><script type="module">
import { Client } from "/node_modules/ayder/dist/index.js";
onerror = (message) => (document.title = message);
const client = new Client(%q, { token: "dev" }), seen = [];
await client.produce("t", new Uint8Array([255, 0]));
for (const records of [client.follow("t"), client.consume("t", "g")]) {
  for await (const record of records) if (seen.push(record.value)) break;
}
await client.put("n", "k", "v", { cas: 7n }).catch((error) => seen.push(error.code));
document.title = seen.join(" ");
</script>`

type browser struct{ ctx context.Context }

func openBrowser(t *testing.T) browser {
	path, err := exec.LookPath("chromium-headless-shell")
	if err != nil {
		t.Skip(err)
	}
	ctx, cancel := chromedp.NewExecAllocator(t.Context(), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.Flag("ignore-certificate-errors", true), // of a test's own authority
		// The browser's own services reach nobody.
		chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE "+testkit.Loopback))...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return browser{ctx}
}

func (b browser) open(t *testing.T, url string) {
	t.Helper()
	testkit.Must(t, chromedp.Do(b.ctx, chromedp.Navigate(url)))
}

func (b browser) await(t *testing.T, expression, want string) {
	t.Helper()
	var got string
	var err error
	if !testkit.Within(testkit.HangGuard, func() bool {
		got, err = chromedp.Run(b.ctx, chromedp.Evaluate[string](expression))
		return got == want
	}) {
		t.Fatalf("%s is %q, want %q: %v", expression, got, want, err)
	}
}
