package e2e

// The client against real servers when things go wrong: lost answers, interrupts, a frozen leader.
// Every line must come out exactly once. What does not need a cluster also runs against the last
// release, because clients are upgraded before their servers.

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"ayder/internal/cli"
	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

func eachRelease(t *testing.T, flags string, test func(t *testing.T, addr string)) {
	t.Parallel()
	o := proc.Options{Args: strings.Fields("--segment-bytes 4MiB --body-bytes 64KiB " + flags)}
	t.Run("this", func(t *testing.T) { test(t, proc.Run(t, o).Addr) })
	if !testing.Short() {
		t.Run("released", func(t *testing.T) {
			o.Bin = proc.V01.Binary(t)
			test(t, proc.Run(t, o).Addr)
		})
	}
}

// losingAnswers is a way to a server on which the first answer to each request breaks off.
func losingAnswers(t *testing.T, addr string) string {
	var seen sync.Map
	server := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	server.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	way := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if _, again := seen.LoadOrStore(r.RequestURI+string(body), true); again {
			server.ServeHTTP(w, r)
			return
		}
		server.ServeHTTP(httptest.NewRecorder(), r)
		w.Header().Set("Content-Length", "100")
		fmt.Fprint(w, "{")
	}))
	t.Cleanup(way.Close)
	return way.URL
}

func countedLines(from, to int) string {
	var b strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintln(&b, i)
	}
	return b.String()
}

func mustBeSameLines(t *testing.T, got, want string) {
	t.Helper()
	g, w := slices.Sorted(strings.Lines(got)), slices.Sorted(strings.Lines(want))
	if !slices.Equal(g, w) {
		t.Errorf("%d lines, want %d: %.200q", len(g), len(w), got)
	}
}

// clientRun is a command that runs between two pipes.
type clientRun struct {
	in        io.WriteCloser
	out       *bufio.Reader
	interrupt func()
	code      int          // valid after rest
	said      bytes.Buffer // likewise
}

func startClient(t *testing.T, addr, command string) *clientRun {
	ctx, interrupt := context.WithTimeout(t.Context(), 2*testkit.HangGuard)
	stdin, in := io.Pipe()
	out, stdout := io.Pipe()
	c := &clientRun{in: in, out: bufio.NewReader(out), interrupt: interrupt}
	go func() {
		args := append(strings.Fields(command), "-q", "--server", addr)
		c.code = cli.Run(ctx, args, func(string) string { return "" },
			cli.Streams{In: stdin, Out: stdout, Err: &c.said})
		stdin.Close()
		stdout.Close()
	}()
	return c
}

func (c *clientRun) line() string {
	line, _ := c.out.ReadString('\n')
	return line
}

func (c *clientRun) rest() string {
	rest, _ := io.ReadAll(c.out)
	return string(rest)
}

func TestClientOutlivesLostAnswers(t *testing.T) {
	eachRelease(t, "", func(t *testing.T, addr string) {
		way := losingAnswers(t, addr)
		mustAsk(t, way, countedLines(0, 2500), "produce", "t")
		mustAsk(t, way, "2500", "produce", "t", "--whole")
		mustAsk(t, way, "a:2501\nb:2502\n", "produce", "t", "--key-separator", ":")
		mustAsk(t, way, "", "topic", "create", "u")
		mustAsk(t, way, "", "topic", "grow", "t", "9")
		mustAsk(t, way, `{"source":{"topic":"u"}}`, "query", "-")
		mustBeSameLines(t, mustAsk(t, way, "", "consume", "t", "--group", "g", "--commit"), countedLines(0, 2503))
		mustBeSameLines(t, mustAsk(t, addr, "", "consume", "t", "--group", "g"), "")
	})
}

// produce reads the number of partitions from two of the server's error messages: this pins their wording.
func TestClientSendsBatchesToPartitionsInTurn(t *testing.T) {
	eachRelease(t, "--partitions 7", func(t *testing.T, addr string) {
		for _, topic := range []string{"new", "existing"} {
			out := mustAsk(t, addr, countedLines(0, 14), "produce", "t", "--batch", "1", "--json-answer")
			for p := range 7 {
				if strings.Count(out, fmt.Sprintf(`"partition":%d,`, p)) != 2 {
					t.Fatalf("%s topic: partition %d did not get two batches:\n%s", topic, p, out)
				}
			}
		}
	})
}

func TestClientProducesToATopicThatIsMadeAnew(t *testing.T) {
	t.Parallel()
	s := runSmall(t, proc.Options{Args: []string{"--partitions", "1"}})
	mustAsk(t, s.Addr, "", "topic", "create", "t", "--partitions", "4")
	c := startClient(t, s.Addr, "produce t --batch 1 --json-answer")
	fmt.Fprintln(c.in, "old")
	c.line()
	mustAsk(t, s.Addr, "", "topic", "delete", "t")
	fmt.Fprint(c.in, countedLines(0, 4))
	c.in.Close()
	if c.rest(); c.code != 0 {
		t.Fatal(&c.said)
	}
	mustBeSameLines(t, mustAsk(t, s.Addr, "", "consume", "t"), countedLines(0, 4))
}

// The first runs end within a batch, and the later ones have to split it.
func TestClientCompletesARunThatEndedEarly(t *testing.T) {
	eachRelease(t, "", func(t *testing.T, addr string) {
		var input string
		for _, n := range []int{3, 700, 2100, 2100} {
			input = strings.ReplaceAll(countedLines(0, n), "\n", strings.Repeat("x", 100)+"\r\n")
			mustAsk(t, addr, input, "produce", "t", "--idempotency-prefix", "run")
		}
		escaped := strings.Repeat("<", 60_000) + "\n"
		mustAsk(t, addr, escaped, "produce", "t")
		mustBeSameLines(t, mustAsk(t, addr, "", "consume", "t"), input+escaped)
		out, code := ask(t, addr, "1\n\n\r\n\n2\n\n{\n", "produce", "t", "--json", "--batch=2",
			"--idempotency-prefix=j")
		if code != 1 || !strings.Contains(out, "appended 2 messages") || !strings.Contains(out, "lines 1 to 6 were") {
			t.Errorf("blank lines: exit status %d: %s", code, out)
		}
	})
}

func TestClientCommitsWhatItPrinted(t *testing.T) {
	t.Parallel()
	for _, is := range []string{"next", "last"} {
		t.Run(is, func(t *testing.T) {
			eachRelease(t, "--commit-is "+is, func(t *testing.T, addr string) {
				mustAsk(t, addr, countedLines(0, 200), "produce", "t", "--batch", "25")
				const command = "consume t --group g --commit"
				c := startClient(t, addr, command+" --follow")
				got := c.line()
				c.interrupt()
				got += c.rest()
				for _, limit := range []string{"1", "2", "60", "60", "0", "0"} {
					got += mustAsk(t, addr, "", strings.Fields(command+" --limit "+limit)...)
				}
				mustBeSameLines(t, got, countedLines(0, 200))
			})
		})
	}
}

func TestClientStoresWhatItReadBeforeAnInterrupt(t *testing.T) {
	eachRelease(t, "", func(t *testing.T, addr string) {
		c := startClient(t, losingAnswers(t, addr), "produce t")
		fmt.Fprint(c.in, countedLines(0, 1500))
		fmt.Fprint(c.in, "half a li")
		c.interrupt()
		if c.rest(); c.code != 1 || !strings.Contains(c.said.String(), "lines 1 to 1500 were appended") {
			t.Errorf("exit status %d: %s", c.code, &c.said)
		}
		mustBeSameLines(t, mustAsk(t, addr, "", "consume", "t"), countedLines(0, 1500))
	})
}

func TestClientFollowsNewPartitions(t *testing.T) {
	t.Parallel()
	s := runSmall(t, proc.Options{Args: []string{"--partitions", "1"}})
	mustAsk(t, s.Addr, "skipped\nold\n", "produce", "t")
	c := startClient(t, s.Addr, "consume t --follow --offset 1 --limit 2")
	got := c.line()
	mustAsk(t, s.Addr, "", "topic", "grow", "t", "2")
	mustAsk(t, s.Addr, "new\n", "produce", "t", "--partition", "1")
	mustBeSameLines(t, got+c.rest(), "old\nnew\n")
}

// The leader stands still with requests in its sockets, and then dies.
func TestClientOutlivesAFailOver(t *testing.T) {
	t.Parallel()
	g := runGroup(t, 3, proc.Options{})
	leader := g.leader()
	servers := leader.Addr + "," + g.others(leader)[0].Addr + "," + g.others(leader)[1].Addr
	mustAsk(t, servers, "0\n", "produce", "t")
	consumer := startClient(t, servers, "consume t --group g --commit --follow --limit 3000 --retry 5m")
	producer := startClient(t, servers, "produce t --batch 100 --retry 5m")
	fmt.Fprint(producer.in, countedLines(1, 1500))
	got := consumer.line() + consumer.line()
	must(t, leader.Signal(syscall.SIGSTOP))
	fmt.Fprint(producer.in, countedLines(1500, 3000))
	producer.in.Close()
	mustKill(t, leader.Server)
	got += consumer.rest() + producer.rest()
	if consumer.code != 0 || producer.code != 0 {
		t.Errorf("consume: %s; produce: %s", &consumer.said, &producer.said)
	}
	mustBeSameLines(t, got+mustAsk(t, servers, "", "consume", "t", "--group", "g", "--commit"), countedLines(0, 3000))
}
