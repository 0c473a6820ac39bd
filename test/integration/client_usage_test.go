package integration

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// typist runs command lines of the client against one server.
type typist struct {
	t    *testing.T
	addr string
}

func newTypist(t *testing.T) typist {
	t.Parallel()
	return typist{t, servertest.Start(t, servertest.Options{}).Addr}
}

func (u typist) pipe(input, command string) string {
	u.t.Helper()
	return clitest.Must(u.t, u.addr, input, strings.Fields(command)...)
}

// terminal returns what a terminal shows, with single spaces between words.
func (u typist) terminal(command string) string {
	var out bytes.Buffer
	cli.Run(u.t.Context(), strings.Fields(command+" --server "+u.addr), func(string) string { return "" },
		cli.Streams{Out: &out, Err: &out, OutTerminal: true})
	return strings.Join(strings.Fields(out.String()), " ")
}

func TestClientPrintsTextAndKeepsBase64(t *testing.T) {
	u := newTypist(t)
	u.pipe(`{"key":"k","value":"<ä>","ts_ms":1}`+"\n"+`{"value_b64":"/w==","ts_ms":2}`+"\n"+
		`{"key":"","value":"","ts_ms":3}`, "produce t --envelope --partition 0")
	mustBeSameLines(t, u.pipe("", "consume t --format json"),
		`{"offset":0,"partition":0,"value_b64":"PMOkPg==","key_b64":"aw==","ts_ms":1,"topic":"t","key":"k","value":"<ä>"}
{"offset":1,"partition":0,"value_b64":"/w==","key_b64":null,"ts_ms":2,"topic":"t","key":null}
{"offset":2,"partition":0,"value_b64":"","key_b64":"","ts_ms":3,"topic":"t","key":"","value":""}
`)
	const short = `{"offset":0,"partition":0,"ts_ms":1,"topic":"t","key":"k","value":"<ä>"}`
	mustBeSameLines(t, u.pipe("", "consume t -o json --limit 1"), short+"\n")
	mustBeSameLines(t, u.terminal("consume t --format json --limit 1"), short)
}

func TestClientCopiesATopic(t *testing.T) {
	u := newTypist(t)
	var keyed strings.Builder
	for i := range 40 {
		fmt.Fprintf(&keyed, "%s%d\t%d\n", []string{"k", "\xff"}[i%2], i%7, i)
	}
	u.pipe(keyed.String(), `produce from --key-separator \t --header a=b`)
	u.pipe("\xff\x00\n\nno key\n", "produce from --partition 1 --header bytes=\xfe")
	for i, format := range []string{"--format json", "-o json"} {
		to, lines := fmt.Sprint("to", i), u.pipe("", "consume from "+format)
		half := lines[:strings.LastIndexByte(lines[:len(lines)/2], '\n')]
		for _, input := range []string{half, lines, lines} {
			u.pipe(input, "produce --envelope --batch 17 --idempotency-prefix p "+to)
		}
		mustBeSameLines(t, u.pipe("", "consume "+to+" "+format), strings.ReplaceAll(lines, `"from"`, `"`+to+`"`))
	}
	// With more partitions, keys go where the server would put them.
	u.pipe("", "topic create copy --partitions 11")
	u.pipe("", "topic create direct --partitions 11")
	u.pipe(keyed.String(), `produce small --partition 0 --key-separator \t`)
	u.pipe(keyed.String(), `produce direct --key-separator \t`)
	u.pipe(u.pipe("", "consume small -o json"), "produce copy --envelope")
	for p := range 11 {
		consume := fmt.Sprint("consume --partition ", p)
		mustBeSameLines(t, u.pipe("", consume+" copy"), u.pipe("", consume+" direct"))
	}
	u.pipe(`{"topic":"x","partition":1,"offset":7,"tstype":"create","ts":5,"broker":1,"headers":["a","b"],`+
		`"key":null,"payload":"v"}`, "produce kcat --envelope")
	mustBeSameLines(t, u.pipe("", "consume kcat -o json"),
		`{"offset":0,"partition":1,"ts_ms":5,"headers":{"a":"b"},"topic":"kcat","key":null,"value":"v"}`+"\n")
}

func TestClientSaysWhichEnvelopesWereStored(t *testing.T) {
	u := newTypist(t)
	for i, c := range []struct{ second, said, stored string }{
		{"[]", "line 2 of the input: it is a JSON array", "1\n"},
		{`{"key":2}`, "its key cannot be a JSON number; lines 1 to 1 were appended", "1\n"},
		{`{"partition":1}`, "of lines 1 to 3, only those for partitions [0] and those before line 2", "1\n3\n"},
	} {
		topic := fmt.Sprint("t", i)
		out, code := clitest.Run(t, u.addr, `{"partition":0,"value":1}`+"\n"+c.second+"\n"+`{"partition":0,"value":3}`,
			"produce", topic, "--envelope", "--idempotency-prefix", "p")
		if code != 1 || !strings.Contains(out, c.said) {
			t.Errorf("%s: status %d: %s", c.second, code, out)
		}
		mustBeSameLines(t, u.pipe("", "consume "+topic), c.stored)
	}
	out, _ := clitest.Run(t, u.addr, `{"partition":0}`+"\n"+`{"partition":1}`,
		"produce", "none", "--envelope", "--idempotency-prefix", "p")
	if !strings.HasSuffix(out, "nothing was appended (400 bad_ndjson)\n") {
		t.Errorf("the first request is refused: %s", out)
	}
}

func TestClientBeginsWhereItIsTold(t *testing.T) {
	u := newTypist(t)
	u.pipe(`{"value":"old","ts_ms":1000000000000}`, "produce t --envelope --partition 0")
	u.pipe("1\n2\n3\n", "produce t --partition 0")
	u.pipe("4\n", "produce t --partition 1")
	u.pipe("", "group reset g t --to 7d")
	for flags, want := range map[string]string{
		"--offset=-2": "2 3 4", "--offset -1 --partition 0": "3", "--offset=-10": "old 1 2 3 4", "--group g": "1 2 3 4",
		"--since 1h": "1 2 3 4", "--since 2002-01-01": "1 2 3 4", "--since 2001-01-01": "old 1 2 3 4",
	} {
		mustBeSameLines(t, u.pipe("", "consume t "+flags), strings.ReplaceAll(want+" ", " ", "\n"))
	}
	for _, want := range []int{2, 2, 1, 0} {
		pages := u.pipe("", "consume t --json-answer --group pages --commit --limit 2")
		if strings.Count(pages, `"value":`) != want ||
			strings.Count(pages, "next_offset") != strings.Count(pages, "\n") {
			t.Errorf("want pages with %d messages: %s", want, pages)
		}
	}
}

func TestClientWaitsForATopic(t *testing.T) {
	u := newTypist(t)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.HangGuard)
	defer cancel()
	for topic, flags := range map[string]string{"a": "--offset latest", "b": "--partition 0 --offset=-1"} {
		r, w := io.Pipe()
		go func() {
			defer w.Close()
			cli.Run(ctx, strings.Fields("consume -f --limit 2 --server "+u.addr+" "+topic+" "+flags),
				func(string) string { return "" }, cli.Streams{Out: w, Err: w})
		}()
		c := clientRun{out: bufio.NewReader(r)}
		if said := c.line(); !strings.HasPrefix(said, "waiting for topic") {
			t.Fatal(said)
		}
		u.pipe("1\n2\n", "produce --partition 0 "+topic)
		mustBeSameLines(t, c.rest(), "1\n2\n")
	}
}

func TestClientShowsTablesOnlyToPeople(t *testing.T) {
	u := newTypist(t)
	u.pipe("", "topic create t --partitions 1 --ttl 7d --max-bytes 1GB")
	u.pipe("1\n2\n3\n", "produce t")
	u.pipe("", "group commit g t 0 1")
	u.pipe(`{"name":"p","query":{"source":{"topic":"t"}},"into":"u"}`, "pipeline create -")
	for _, c := range []struct{ command, piped, shown string }{
		{"topic list", "TOPIC", "t 1 sealed (604800000 1000000000|7d 953.7MiB) 3 "},
		{"group list", "{", `^GROUP STATE MEMBERS PARTITIONS LAG LOST TOPICS g \w+ 0 1 2 0 t$`},
		{"group describe g", "{", "NEXT_OFFSET LAG LOST AT_RISK MEMBER t 0 1 3 2 0 0 -$"},
		{"pipeline list", "{", "^NAME STATE LAG ROWS REASON p "},
		{"pipeline describe p", "{", `^NAME .* SPEC \{"into":"u"`},
		{"kv put n k v --ttl 1d -q", "{", "^$"},
		{"kv list n", "4\tk\n", "^CAS KEY 4 k$"},
		{"backup " + t.TempDir(), "index ", "^index "},
	} {
		if out := u.pipe("", c.command); !strings.HasPrefix(out, c.piped) {
			t.Errorf("%s into a pipe: %s", c.command, out)
		}
		asked := strings.Join(strings.Fields(u.pipe("", c.command+" -o table")), " ")
		for _, out := range []string{asked, u.terminal(c.command)} {
			if !regexp.MustCompile(c.shown).MatchString(out) {
				t.Errorf("%s as a table: %s", c.command, out)
			}
		}
		if out := u.terminal(c.command + " -o json"); !strings.HasPrefix(out, "{") {
			t.Errorf("%s -o json: %s", c.command, out)
		}
	}
}

func TestCompletionKnowsNames(t *testing.T) {
	u := newTypist(t)
	u.pipe("1\n", "produce orders --partition 0")
	u.pipe("", "group commit office orders 0 1")
	for typed, want := range map[string]string{
		"consume ": "orders", "produce --partition 0 o": "orders", "topic retention o": "orders", "consume x": "",
		"consume orders --group ": "office", "group reset ": "office", "group reset office ": "orders",
		"topic create ": "", "produce orders ": "", "consume --limit ": "", "consume --token wrong ": "", "topic ": "",
	} {
		env := map[string]string{"AYDER_SERVER": u.addr}
		var got string
		testkit.Eventually(t, "a completion of "+typed, func() bool { // it gives up on a server that is slow
			got = strings.Join(cli.Complete(t.Context(), "ayder "+typed, func(v string) string { return env[v] }), " ")
			return got != "" || want == ""
		})
		if got != want {
			t.Errorf("%q is completed to %q, want %q", typed, got, want)
		}
	}
}

func TestClientAndServerAgreeOnBlankLines(t *testing.T) {
	u := newTypist(t)
	u.pipe("1\n \r\n\uFEFF\n\uFEFF\uFEFF\n2\n", "produce t --json --idempotency-prefix p")
	mustBeSameLines(t, u.pipe("", "consume t"), "1\n2\n")
}

// Only the leader has the messages of a rocket topic, and knows where they end.
func TestClientReadsTheLastMessagesThroughAFollower(t *testing.T) {
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{Args: []string{cluster.IgnorePriorities}})
	round := 0
	g.Steadily(func(*cluster.Node) error {
		round++
		topic := fmt.Sprint("t", round)
		for _, command := range []string{"topic create --mode rocket --partitions 1 ", "produce "} {
			out, code := clitest.Run(t, g.Nodes[1].Addr(), "1\n2\n3\n", strings.Fields(command+topic)...)
			if code != 0 {
				return fmt.Errorf("%s: %s", command, out)
			}
		}
		for _, n := range g.Nodes {
			clitest.Await(t, n.Addr(), []string{"topic", "describe", topic}, 0)
			if out, _ := clitest.Run(t, n.Addr(), "", "consume", topic, "--offset=-1"); out != "3\n" {
				return fmt.Errorf("%s: %q", n.ID, out)
			}
		}
		return nil
	})
}

func TestClientShowsAWatermarkAsATime(t *testing.T) {
	u := newTypist(t)
	u.pipe(`{"at":1700000000000}`, "produce t")
	u.pipe(`{"name":"p","into":"u","query":{"source":{"topic":"t"},"window":{"size_ms":1000,"ts_field":"at"},`+
		`"aggregate":{"measures":[{"op":"count"}]}}}`, "pipeline create -")
	testkit.Eventually(t, "the watermark", func() bool {
		return strings.Contains(u.terminal("pipeline describe p"), "2023-11-1")
	})
}
