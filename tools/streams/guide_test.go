package streams

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The guide's two programs as they stand there: the server's in Node, the page's in a browser that reloads.
func TestGuideAnswerSurvivesAReload(t *testing.T) {
	need(t, "node_modules/@durable-streams/client")
	need(t, "node_modules/.bin/rolldown")
	if _, err := exec.LookPath("chromium"); err != nil {
		t.Skip(err)
	}
	page, err := os.ReadFile("../../docs/guide/streams.md")
	programs := regexp.MustCompile("(?s)```js\n(.*?)```").FindAllSubmatch(page, -1)
	if err != nil || len(programs) != 2 {
		t.Fatal(len(programs), err)
	}
	s := start(t, 1, proc.Options{Env: []string{"RF_BEARER_TOKENS=secret"}})

	// Each line of the input is a token of the model's answer. The first line of the output is the ticket's URL.
	agent := exec.CommandContext(t.Context(), "node", "--input-type=module", "-e",
		strings.ReplaceAll(string(programs[0][1]), "http://127.0.0.1:1109", urlOf(s.Nodes[0]))+`
		const lines = (await import("node:readline")).createInterface({ input: process.stdin })[Symbol.asyncIterator]();
		console.log(await answer("42", lines));`)
	agent.Env, agent.Stderr = append(os.Environ(), "AYDER_TOKEN=secret"), os.Stderr
	tokens, _ := agent.StdinPipe()
	output, _ := agent.StdoutPipe()
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	url, _ := bufio.NewReader(output).ReadString('\n')

	script := bundle(t, fmt.Sprintf("const url = %q;\n%s", strings.TrimSpace(url), programs[1][1]))
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<!doctype html><p id="answer"></p><script type="module">%s</script>`, script)
	}))
	defer app.Close()
	browser, said := openBrowser(t), ""
	for _, words := range []string{"Hello\n wide\n", " world\n"} {
		err := chromedp.Do(browser, chromedp.Navigate(app.URL))
		_, _ = io.WriteString(tokens, words)
		said += strings.ReplaceAll(words, "\n", "")
		shown := ""
		testkit.Eventually(t, "the page shows "+said, func() bool {
			if err != nil {
				t.Fatalf("the page shows %q, want %q: %v", shown, said, err)
			}
			shown, err = chromedp.Run(browser, chromedp.Evaluate[string](`answer.textContent`))
			return shown == said
		})
	}
	_ = tokens.Close()
	if agent.Wait() != nil {
		t.Error("the agent has failed")
	}
}

// bundle does what a web application's build does.
func bundle(t *testing.T, source string) []byte {
	f, err := os.CreateTemp("node_modules", "page-*.mjs") // where its import is found
	if err != nil {
		t.Fatal(err)
	}
	defer os.Remove(f.Name())
	_, _ = f.WriteString(source)
	_ = f.Close()
	out, err := exec.CommandContext(t.Context(), "node_modules/.bin/rolldown", "--platform=browser", f.Name()).Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func openBrowser(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*testkit.HangGuard)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.NoSandbox, chromedp.DisableGPU, chromedp.Flag("disable-component-update", true))...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return ctx
}
