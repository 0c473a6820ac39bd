package integration

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/cmd/ayder/cli"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/reverseproxy"
)

// mustSay runs a command, and checks its exit status and standard error.
func mustSay(t *testing.T, addr, input, command string, code int, parts ...string) {
	t.Helper()
	var said bytes.Buffer
	got := cli.Run(t.Context(), strings.Fields(command+" --server "+addr), func(string) string { return "" },
		cli.Streams{In: strings.NewReader(input), Out: &said, Err: &said})
	for _, part := range parts {
		if got != code || !strings.Contains(said.String(), part) {
			t.Fatalf("%s: exit status %d, want %d and %q: %s", command, got, code, part, &said)
		}
	}
}

// endingRuns is a way to a server on which every third append is stored, but ends its run with an error.
func endingRuns(t *testing.T, addr string) string {
	var appends atomic.Int32
	server := reverseproxy.New(addr)
	server.ModifyResponse = func(r *http.Response) error {
		if r.Request.URL.Query().Has("writer") && r.StatusCode == http.StatusOK && appends.Add(1)%3 == 0 {
			r.StatusCode = http.StatusForbidden
		}
		return nil
	}
	way := httptest.NewServer(server)
	t.Cleanup(way.Close)
	return way.URL
}

func TestResumeStoresEachMessageOnce(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Args: []string{"--partitions=4", "--body-bytes=64KiB"}})
	for topic, c := range map[string]struct{ flags, header, line, value string }{
		"lines":     {"", "", "%0100[1]d", "%0100d"},
		"keyed":     {"--key-separator :", "", "%[2]d:%[1]d", "%d"},
		"envelopes": {"--envelope", "", `{"value":%d,"key":"%d"}`, "%d"},
		"rows":      {"--format csv --key k", "n\n", "%[1]d", `{"n":%d}`},
	} {
		var input, want strings.Builder
		input.WriteString(c.header)
		for i := range 2500 {
			fmt.Fprintf(&input, c.line+"\n", i, i%9)
			fmt.Fprintf(&want, c.value+"\n", i)
		}
		way, command := endingRuns(t, s.Addr), "produce "+topic+" --resume r "+c.flags
		for run := 0; ; run++ {
			args := strings.Fields(fmt.Sprint(command, " --batch ", 700+run))
			out, code := clitest.Run(t, way, input.String(), args...)
			if code == 0 {
				break
			} else if !strings.Contains(out, "the same command goes on") || run > 2500 {
				t.Fatal(topic, out)
			}
		}
		mustSay(t, s.Addr, input.String(), command, 0, "appended 0 messages", "skipped 2500 already")
		mustBeSameLines(t, clitest.Must(t, s.Addr, "", "consume", topic), want.String())
	}
	for partition := range 4 {
		consume := func(topic string) string {
			return clitest.Must(t, s.Addr, "", "consume", topic, "--partition", fmt.Sprint(partition))
		}
		if consume("keyed") != consume("envelopes") {
			t.Errorf("partition %d has other keys or another order with --key-separator", partition)
		}
	}
}

func TestResumeTellsAGrownInputFromAChangedOne(t *testing.T) {
	t.Parallel()
	addr := servertest.Start(t, servertest.Options{Args: []string{"--partitions=4"}}).Addr
	const command = "produce t --resume r --key-separator :"
	mustSay(t, losingAnswers(t, addr), "a:1\na:2\nb:3", command, 1, "appended 2 ", "line 3 has no line end")
	position := []byte(`"2:377f625324e109f2:4"`) // which later versions must arrive at too
	if r, err := testkit.Ask(addr, "GET", "/broker/topics/t/writers", nil); !bytes.Contains(r.Body, position) {
		t.Errorf("%s: %v", r.Body, err)
	}
	for _, changed := range []string{"", "a:1\n", "b:0\nc:0\na:1\na:9\nd:0\n", "a:2\na:1\n"} {
		mustSay(t, addr, changed, command, 1, "appended 0 ", "may only grow")
	}
	clitest.Must(t, addr, "", "topic", "grow", "t", "7")
	mustSay(t, addr, "a:1\na:2\nb:34", command+" --finished", 0, "appended 1 message,", "skipped 2", "first 4 part")
	mustSay(t, addr, "a:1\na:2\nb:34\nc:5\n", command, 0, "appended 1 message,", "skipped 3")
	mustBeSameLines(t, clitest.Must(t, addr, "", "consume", "t"), "1\n2\n34\n5\n")

	const mendable = `{"key":"a","value":1}` + "\n" + `{"key":"b",%q:2}` + "\n" + `{"key":"a","value":3}`
	mustSay(t, addr, fmt.Sprintf(mendable, "valeu"), "produce e --resume r --envelope", 1, "from line 2 of")
	mustSay(t, addr, fmt.Sprintf(mendable, "value"), "produce e --resume r --envelope", 0, "skipped")
	mustBeSameLines(t, clitest.Must(t, addr, "", "consume", "e"), "1\n2\n3\n")
}

func TestResumeRefusesFlagsThatChangeTheStoredRows(t *testing.T) {
	t.Parallel()
	addr := servertest.Start(t, servertest.Options{Args: []string{"--partitions=4"}}).Addr
	const command = "produce t --format csv --resume r --encoding cp1252 --skip-lines 1 --columns n,payee "
	const input, more = "Konto;S\xfcd\n1;B\xe4cker\n2;Caf\xe9\n", "3;\x80\n4;x\n"
	mustSay(t, losingAnswers(t, addr), input, command, 0, "appended 2 ")
	for _, other := range []string{"--skip-lines 0", "--skip-lines 2", "--columns payee,n", "--encoding cp1251"} {
		mustSay(t, addr, input+more, command+other, 1, "appended 0 ", "the input or the flags are not those")
	}
	mustSay(t, addr, input+more, command, 0, "appended 2 ", "skipped 2")
	mustBeSameLines(t, clitest.Must(t, addr, "", "consume", "t"), `{"n":1,"payee":"Bäcker"}
{"n":2,"payee":"Café"}
{"n":3,"payee":"€"}
{"n":4,"payee":"x"}
`)
}

func TestResumeStoresWhatIsBeforeABadLine(t *testing.T) {
	t.Parallel()
	addr := servertest.Start(t, servertest.Options{Args: []string{"--partitions=1"}}).Addr
	clitest.Must(t, addr, "", "topic", "create", "compacted", "--compact")
	for command, bad := range map[string]string{
		"keyed --key-separator :": "x", "envelopes --envelope": `{"key":1}`, "compacted --envelope": `{"value":1}`,
	} {
		file := filepath.Join(t.TempDir(), "input") // which, unlike a pipe, is sure to make one batch
		if err := os.WriteFile(file, []byte(`{"key":"a","value":1}`+"\n"+bad+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		mustSay(t, addr, "", "produce "+command+" --resume r "+file, 1, "appended 1 ", "line 2 of the input")
	}
}

func TestResumeTakesTheLargestMessage(t *testing.T) {
	t.Parallel()
	addr := servertest.Start(t, servertest.Options{Args: []string{"--body-bytes=64KiB"}}).Addr
	lines := strings.Repeat("<", 64<<10) + "\n" + strings.Repeat("\x01", 64<<10) + "\n"
	mustSay(t, addr, lines, "produce t --resume r", 0, "appended 2 ")
	mustBeSameLines(t, clitest.Must(t, addr, "", "consume", "t"), lines)
}

func TestClientPassesOnWarningsAboutEnvelopes(t *testing.T) {
	t.Parallel()
	addr := servertest.Start(t, servertest.Options{}).Addr
	for _, flags := range []string{"", "--resume r"} {
		mustSay(t, addr, `{"value":1,"deliver_at_ms":1798221600}`, "produce t --envelope "+flags, 0, "not seconds")
	}
}

func TestResumeOutlivesAFailOverBehindAFollower(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{})
	leader, follower := g.Leader(), g.Follower().Addr()
	c := startClient(t, follower, "produce t --resume r --batch 100 --retry 5m --json-answer")
	fmt.Fprint(c.in, countedLines(0, 3000))
	c.in.Close()
	c.line()
	g.Crash(leader)
	c.rest()
	if c.code != 0 {
		t.Fatal(&c.said)
	}
	mustSay(t, follower, countedLines(0, 3002), "produce t --resume r", 0, "appended 2 ", "skipped 3000")
	mustBeSameLines(t, clitest.Must(t, follower, "", "consume", "t", "--group", "g", "--commit"), countedLines(0, 3002))
}

func TestClientCountsRepeatedMessagesApart(t *testing.T) {
	t.Parallel()
	addr := servertest.Start(t, servertest.Options{}).Addr
	for _, command := range []string{"produce t", "produce keyed --key-separator :"} {
		mustSay(t, addr, "a:1\n", command+" --idempotency-prefix p", 0, "appended 1 message,")
		mustSay(t, addr, "a:1\na:2\na:3\n", command+" --idempotency-prefix p", 0, "appended 2 ", "skipped 1 ")
		mustSay(t, losingAnswers(t, addr), "a:1\n", command, 0, "appended 1 message,")
	}
}
