package integration

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"ayder/cmd/ayder/cli"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/reverseproxy"
)

// The client when things go wrong: lost responses, interrupts, a lost leader. Every line must come out exactly once.

// onAnyServer are the tests that also run against the last release, because clients are upgraded before their servers.
var onAnyServer = []struct {
	name, flags string
	run         func(t *testing.T, addr string)
}{
	{"lost answers", "", clientOutlivesLostAnswers},
	{"partitions in turn", "--partitions 7", clientSendsBatchesToPartitionsInTurn},
	{"a run that ended early", "", clientCompletesARunThatEndedEarly},
	{"commits the next offset", "--commit-is next", clientCommitsWhatItPrinted},
	{"commits the last offset", "--commit-is last", clientCommitsWhatItPrinted},
	{"an interrupt", "", clientStoresWhatItReadBeforeAnInterrupt},
}

// runOnServers runs each of those tests against a server of its own, which start makes from its flags.
func runOnServers(t *testing.T, start func(t *testing.T, args []string) (addr string)) {
	t.Parallel()
	for _, test := range onAnyServer {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			test.run(t, start(t, strings.Fields("--body-bytes 64KiB "+test.flags)))
		})
	}
}

func TestClientWithThisServer(t *testing.T) {
	runOnServers(t, func(t *testing.T, args []string) string {
		return servertest.Start(t, servertest.Options{Args: args}).Addr
	})
}

// The release is a process, but the client, which is what is tested, runs in this one.
func TestClientWithOldRelease(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the release")
	}
	runOnServers(t, func(t *testing.T, args []string) string {
		return proc.Run(t, proc.Options{Bin: proc.V08.Binary(t), Args: args}).Addr
	})
}

// losingAnswers is a way to a server on which the first answer to each request breaks off.
func losingAnswers(t *testing.T, addr string) string {
	var seen sync.Map
	return reverseproxy.Start(t, addr, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if _, again := seen.LoadOrStore(r.RequestURI+string(body), true); again {
			server.ServeHTTP(w, r)
			return
		}
		server.ServeHTTP(httptest.NewRecorder(), r)
		w.Header().Set("Content-Length", "100")
		fmt.Fprint(w, "{")
	})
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

func clientOutlivesLostAnswers(t *testing.T, addr string) {
	way := losingAnswers(t, addr)
	clitest.Must(t, way, countedLines(0, 2500), "produce", "t")
	clitest.Must(t, way, "2500", "produce", "t", "--whole")
	clitest.Must(t, way, "a:2501\nb:2502\n", "produce", "t", "--key-separator", ":")
	clitest.Must(t, way, "", "topic", "create", "u")
	clitest.Must(t, way, "", "topic", "grow", "t", "9")
	clitest.Must(t, way, `{"source":{"topic":"u"}}`, "query", "-")
	mustBeSameLines(t, clitest.Must(t, way, "", "consume", "t", "--group", "g", "--commit"), countedLines(0, 2503))
	mustBeSameLines(t, clitest.Must(t, addr, "", "consume", "t", "--group", "g"), "")
}

// produce reads the number of partitions from two of the server's error messages: this pins their wording.
func clientSendsBatchesToPartitionsInTurn(t *testing.T, addr string) {
	for _, topic := range []string{"new", "existing"} {
		out := clitest.Must(t, addr, countedLines(0, 14), "produce", "t", "--batch", "1", "--json-answer")
		for p := range 7 {
			if strings.Count(out, fmt.Sprintf(`"partition":%d,`, p)) != 2 {
				t.Fatalf("%s topic: partition %d did not get two batches:\n%s", topic, p, out)
			}
		}
	}
}

func TestClientProducesToATopicThatIsMadeAnew(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Args: []string{"--partitions", "1"}})
	clitest.Must(t, s.Addr, "", "topic", "create", "t", "--partitions", "4")
	c := startClient(t, s.Addr, "produce t --batch 1 --json-answer")
	fmt.Fprintln(c.in, "old")
	c.line()
	clitest.Must(t, s.Addr, "", "topic", "delete", "t")
	fmt.Fprint(c.in, countedLines(0, 4))
	c.in.Close()
	c.rest()
	if c.code != 0 {
		t.Fatal(&c.said)
	}
	mustBeSameLines(t, clitest.Must(t, s.Addr, "", "consume", "t"), countedLines(0, 4))
}

// The first runs end within a batch, and the later ones have to split it.
func clientCompletesARunThatEndedEarly(t *testing.T, addr string) {
	var input string
	for _, n := range []int{3, 700, 2100, 2100} {
		input = strings.ReplaceAll(countedLines(0, n), "\n", strings.Repeat("x", 100)+"\r\n")
		clitest.Must(t, addr, input, "produce", "t", "--idempotency-prefix", "run")
	}
	escaped := strings.Repeat("<", 60_000) + "\n"
	clitest.Must(t, addr, escaped, "produce", "t")
	mustBeSameLines(t, clitest.Must(t, addr, "", "consume", "t"), input+escaped)
	out, code := clitest.Run(t, addr, "1\n\n\r\n\n2\n\n{\n", "produce", "t", "--json", "--batch=2",
		"--idempotency-prefix=j")
	if code != 1 || !strings.Contains(out, "appended 2 messages") || !strings.Contains(out, "lines 1 to 6 were") {
		t.Errorf("blank lines: exit status %d: %s", code, out)
	}
}

func clientCommitsWhatItPrinted(t *testing.T, addr string) {
	clitest.Must(t, addr, countedLines(0, 200), "produce", "t", "--batch", "25")
	const command = "consume t --group g --commit"
	c := startClient(t, addr, command+" --follow")
	got := c.line()
	c.interrupt()
	got += c.rest()
	for _, limit := range []string{"1", "2", "60", "60", "0", "0"} {
		got += clitest.Must(t, addr, "", strings.Fields(command+" --limit "+limit)...)
	}
	mustBeSameLines(t, got, countedLines(0, 200))
}

func clientStoresWhatItReadBeforeAnInterrupt(t *testing.T, addr string) {
	c := startClient(t, losingAnswers(t, addr), "produce t")
	fmt.Fprint(c.in, countedLines(0, 1500))
	fmt.Fprint(c.in, "half a li")
	c.interrupt()
	c.rest()
	if c.code != 1 || !strings.Contains(c.said.String(), "lines 1 to 1500 were appended") {
		t.Errorf("exit status %d: %s", c.code, &c.said)
	}
	mustBeSameLines(t, clitest.Must(t, addr, "", "consume", "t"), countedLines(0, 1500))
}

func TestClientFollowsNewPartitions(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Args: []string{"--partitions", "1"}})
	clitest.Must(t, s.Addr, "skipped\nold\n", "produce", "t")
	c := startClient(t, s.Addr, "consume t --follow --offset 1 --limit 2")
	got := c.line()
	clitest.Must(t, s.Addr, "", "topic", "grow", "t", "2")
	clitest.Must(t, s.Addr, "new\n", "produce", "t", "--partition", "1")
	mustBeSameLines(t, got+c.rest(), "old\nnew\n")
}

func TestClientOutlivesPowerCuts(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--partitions=1"}})
	c := startClient(t, s.Addr, "produce t --batch 10 --retry 5m")
	for i := range 600 {
		fmt.Fprintln(c.in, i)
		if i%200 == 100 {
			s.crash()
		}
	}
	c.in.Close()
	c.rest()
	if c.code != 0 {
		t.Fatal(&c.said)
	}
	if got := clitest.Must(t, s.Addr, "", "consume", "t"); got != countedLines(0, 600) {
		t.Errorf("%d lines came back, not the 600 that went in", strings.Count(got, "\n"))
	}
}

// The leader is cut off with requests that it cannot commit, and then dies.
func TestClientOutlivesAFailOver(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{Env: []string{cluster.Redirecting}})
	leader := g.Leader()
	servers := leader.Addr() + "," + g.Others(leader)[0].Addr() + "," + g.Others(leader)[1].Addr()
	clitest.Must(t, servers, "0\n", "produce", "t")
	consumer := startClient(t, servers, "consume t --group g --commit --follow --limit 3000 --retry 5m")
	producer := startClient(t, servers, "produce t --batch 100 --retry 5m")
	fmt.Fprint(producer.in, countedLines(1, 1500))
	got := consumer.line() + consumer.line()
	g.Isolate(leader)
	fmt.Fprint(producer.in, countedLines(1500, 3000))
	producer.in.Close()
	g.Crash(leader)
	got += consumer.rest() + producer.rest()
	if consumer.code != 0 || producer.code != 0 {
		t.Errorf("consume: %s; produce: %s", &consumer.said, &producer.said)
	}
	got += clitest.Must(t, servers, "", "consume", "t", "--group", "g", "--commit")
	mustBeSameLines(t, got, countedLines(0, 3000))
}
