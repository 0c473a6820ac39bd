package integration

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// The client's commands against real servers: what goes in comes out, nothing twice, and exit codes.

func TestClientProducesAndConsumesLines(t *testing.T) {
	u := newTypist(t)
	u.pipe("", "topic create lines --partitions 1")
	var lines []string
	for i := range 2500 {
		lines = append(lines, fmt.Sprintf("line %d", i))
	}
	lines = append(lines, "", `quo"te \ and`, "not UTF-8: \xff\xfe\x00", "ünïcode", strings.Repeat("long", 50_000))
	input := strings.Join(lines, "\n") + "\n"
	u.pipe(input, "produce lines")
	if got := u.pipe("", "consume lines"); got != input {
		t.Errorf("%d bytes came back, not the %d that went in", len(got), len(input))
	}
	if got := u.pipe("", "consume lines --offset 3 --limit 2"); got != "line 3\nline 4\n" {
		t.Errorf("from offset 3: %q", got)
	}
	// A group goes on where it was.
	for _, want := range []string{"line 0\nline 1\n", "line 2\nline 3\n"} {
		if got := u.pipe("", "consume lines --group g --commit --limit 2"); got != want {
			t.Errorf("the group got %q, want %q", got, want)
		}
	}
}

// Repeating a run with a prefix of one's own appends nothing, whatever the input's speed.
func TestClientRepeatsARunWithoutDuplicates(t *testing.T) {
	u := newTypist(t)
	input := strings.Repeat("x\n", 950)
	for range 3 {
		u.pipe(input, "produce once --partition 0 --batch 100 --idempotency-prefix run-1")
	}
	if got := u.pipe("", "consume once"); got != input {
		t.Errorf("%d bytes after three runs, want %d", len(got), len(input))
	}
}

// Messages with keys keep their order within a key, and all of a key are in one partition.
func TestClientSplitsKeys(t *testing.T) {
	u := newTypist(t)
	var input strings.Builder
	for i := range 300 {
		fmt.Fprintf(&input, "key%d:%06d\n", i%7, i)
	}
	u.pipe(input.String(), "produce keyed --key-separator :")
	type position struct {
		partition uint32
		value     string
	}
	last := map[string]position{}
	for line := range strings.Lines(u.pipe("", "consume keyed --format json")) {
		var m struct {
			Partition uint32 `json:"partition"`
			Key       []byte `json:"key_b64"`
			Value     []byte `json:"value_b64"`
		}
		testkit.Must(t, json.Unmarshal([]byte(line), &m))
		before, ok := last[string(m.Key)]
		if ok && (before.partition != m.Partition || before.value >= string(m.Value)) {
			t.Errorf("key %s: %s in partition %d after %v", m.Key, m.Value, m.Partition, before)
		}
		last[string(m.Key)] = position{m.Partition, string(m.Value)}
	}
	if len(last) != 7 {
		t.Errorf("%d keys, want 7", len(last))
	}
	out, code := clitest.Run(t, u.addr, "no separator\n", "produce", "keyed", "--key-separator", ":")
	if code != 1 || !strings.Contains(out, "line 1") {
		t.Errorf("exit status %d: %s", code, out)
	}
}

func TestClientTakesKeysFromAColumn(t *testing.T) {
	u := newTypist(t)
	u.pipe("", "topic create stock --partitions 1")
	const rows = "item;since\ntea;4.3.2026\n12;15.3.2026\n"
	for range 2 {
		u.pipe(rows, "produce stock --format csv --dates dmy --key-field item --resume first")
	}
	got := u.pipe("", "consume stock --format json")
	for want := range strings.FieldsSeq(`tea {"item":"tea","since":"2026-03-04"} 12 {"item":12,"since":"2026-03-15"}`) {
		if strings.Count(got, `_b64":"`+base64.StdEncoding.EncodeToString([]byte(want))+`"`) != 1 {
			t.Errorf("want %s once in %s", want, got)
		}
	}
	out, code := clitest.Run(t, u.addr, "{}\n", "produce", "stock", "--json", "--key-field", "item")
	if code != 1 || !strings.Contains(out, `line 1 has no field or column "item"`) {
		t.Errorf("exit status %d: %s", code, out)
	}
}

func TestAQuietImportStillWarns(t *testing.T) {
	var out strings.Builder
	args := []string{"produce", "stock", "--format", "csv", "-q", "--server", newTypist(t).addr}
	code := cli.Run(t.Context(), args, func(string) string { return "" },
		cli.Streams{In: strings.NewReader("code\n47E0210\n"), Out: &out, Err: &out})
	if code != 0 || !strings.HasPrefix(out.String(), `warning: standard input: column "code"`) {
		t.Errorf("exit status %d: %s", code, &out)
	}
}

func TestClientSendsFilesWhole(t *testing.T) {
	u := newTypist(t)
	file := filepath.Join(t.TempDir(), "message")
	body := bytes.Repeat([]byte("a\x00\n\xff"), 50_000)
	testkit.Must(t, os.WriteFile(file, body, 0o600))
	clitest.Must(t, u.addr, "", "produce", "files", file, "--whole", "--header", "name=message", "--partition", "2")
	if got := u.pipe("", "consume files --format raw --partition 2"); got != string(body) {
		t.Errorf("%d bytes came back, not the %d of the file", len(got), len(body))
	}
	got := u.pipe("", "consume files --format json")
	if !strings.Contains(got, `"headers":{"name":"message"}`) {
		t.Errorf("the header is missing: %.200s", got[max(0, len(got)-200):])
	}
}

// A topic that is in memory only takes no idempotency keys; the client finds out by itself.
func TestClientProducesToRocketTopics(t *testing.T) {
	u := newTypist(t)
	u.pipe("", "topic create r --mode rocket --partitions 1")
	u.pipe("a\nb\n", "produce r")
	u.pipe("k=c\n", "produce r --key-separator = --json-answer")
	if got := u.pipe("", "consume r"); got != "a\nb\nc\n" {
		t.Errorf("%q came back", got)
	}
	out, code := clitest.Run(t, u.addr, "a\n", "produce", "r", "--idempotency-prefix", "mine")
	if code != 1 || !strings.Contains(out, "needs_sealed") {
		t.Errorf("a prefix of one's own: exit status %d: %s", code, out)
	}
}

func TestClientExitCodes(t *testing.T) {
	u := newTypist(t)
	u.pipe("", "topic create t --partitions 2")
	for _, c := range []struct {
		code int
		want string
		args []string
	}{
		{2, "usage", []string{"topic", "create"}},
		{2, "unknown command", []string{"topic", "destroy", "t"}},
		{2, "--no-such", []string{"topic", "list", "--no-such"}},
		{2, "--format", []string{"consume", "t", "--format", "xml"}},
		{2, "--commit-each-page needs", []string{"consume", "t", "--commit-each-page"}},
		{2, "--commit needs --group", []string{"consume", "t", "--commit"}},
		{2, "--key", []string{"produce", "t", "--key", "k", "--key-separator", ":"}},
		{2, "--header", []string{"produce", "t", "--header", "x"}},
		{2, "2026", []string{"consume", "t", "--since", "yesterday"}},
		{2, "--to", []string{"group", "reset", "g", "t", "--to", "-1"}},
		{2, "KiB", []string{"topic", "create", "u", "--max-bytes", "lots"}},
		{4, "unknown_topic", []string{"consume", "nothing"}},
		{4, "unknown_topic", []string{"topic", "describe", "nothing"}},
		{5, "topic_exists", []string{"topic", "create", "t", "--partitions", "3"}},
		{6, "unauthorized", []string{"topic", "list", "--token", "wrong"}},
		{1, "line 1 is not a single JSON value", []string{"produce", "t", "--json"}},
		{0, "", []string{"topic", "create", "t", "--partitions", "2"}},
		{0, "", []string{"topic", "--help"}},
		{0, "", []string{"produce", "--help"}},
		{0, `{"ok":true}`, []string{"health"}},
		{0, `{"ready":true`, []string{"health", "--ready"}},
	} {
		if out, code := clitest.Run(t, u.addr, "{", c.args...); code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("ayder %v: exit status %d, want %d with %q: %s", c.args, code, c.code, c.want, out)
		}
	}
	nobody := testkit.MustFreeAddr(t)
	out, code := clitest.Run(t, nobody, "", "topic", "list", "--retry", "0s")
	if code != 1 || !strings.Contains(out, "refused") {
		t.Errorf("nobody there: exit status %d: %s", code, out)
	}
	if out, code := clitest.Run(t, nobody, "", "health"); code != 1 || !strings.Contains(out, "refused") {
		t.Errorf("nobody is healthy: exit status %d: %s", code, out)
	}
}

// Any node will do: writes are redirected, with the token and the body.
func TestClientFollowsRedirects(t *testing.T) {
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{Env: []string{cluster.Redirecting}})
	f := g.Follower().Addr()
	clitest.Must(t, f, "", "topic", "create", "t", "--partitions", "1")
	clitest.Must(t, f, "a\nb\nc\n", "produce", "t")
	testkit.Eventually(t, "the follower has the lines", func() bool {
		out, code := clitest.Run(t, f, "", "consume", "t")
		return code == 0 && out == "a\nb\nc\n"
	})
	// Several servers, the first of which is not there.
	clitest.Must(t, testkit.MustFreeAddr(t)+","+f, "d\n", "produce", "t")
}

func TestClientKeepsKeysAndValues(t *testing.T) {
	u := newTypist(t)
	binary := "\x00\xff\n" + strings.Repeat("v", 100_000)
	clitest.Must(t, u.addr, binary, "kv", "put", "n", "dir/with space/meta")
	if got := clitest.Must(t, u.addr, "", "kv", "get", "n", "dir/with space/meta"); got != binary {
		t.Errorf("%d bytes came back, not the %d that went in", len(got), len(binary))
	}
	if got := clitest.Must(t, u.addr, "", "kv", "meta", "n", "dir/with space/meta"); !strings.Contains(got, `"cas":1`) {
		t.Errorf("meta: %s", got)
	}
	u.pipe("", "kv put n many/\xff0000 v --cas 0")
	c := testkit.Connect(t, u.addr)
	c.MustDoMany(t, 1499, "PUT", func(i int) (string, string) { // more than a page
		return fmt.Sprintf("/kv/n/many/%%FF%04d", i+1), "v"
	})
	got := u.pipe("", "kv list n --prefix many/")
	if strings.Count(got, "\n") != 1500 || !strings.HasPrefix(got, "1\tmany/\xff0000\n1\tmany/\xff0001\n") {
		t.Errorf("%d keys: %.100q", strings.Count(got, "\n"), got)
	}
	if got := u.pipe("", "kv list n --json-answer"); strings.Count(got, `"cas"`) != 1501 {
		t.Errorf("%d keys as JSON", strings.Count(got, `"cas"`))
	}
	out, code := clitest.Run(t, u.addr, "", "kv", "put", "n", "many/\xff0001", "w", "--cas", "7")
	if code != 5 || !strings.Contains(out, "cas_mismatch") {
		t.Errorf("another version: exit status %d: %s", code, out)
	}
	for _, command := range []string{"put", "delete"} {
		out, code := clitest.Run(t, u.addr, "", "kv", command, "n", "many/\xff0001", "--cas=1",
			"--history=1.1.0.otherother")
		if code != 5 {
			t.Errorf("%s with another history: exit status %d: %s", command, code, out)
		}
	}
	u.pipe("", "kv delete n many/\xff0001")
	if out, code := clitest.Run(t, u.addr, "", "kv", "get", "n", "many/\xff0001"); code != 4 {
		t.Errorf("a deleted key: exit status %d: %s", code, out)
	}
}

func TestClientBacksUpOnlyForAnAdmin(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Env: []string{"RF_BEARER_TOKENS=dev:rw@read+write:part@admin/t"}})
	dest := filepath.Join(t.TempDir(), "dest")
	for _, token := range []string{"rw", "part"} {
		out, code := clitest.Run(t, s.Addr, "", "backup", dest, "--token", token)
		if code != 6 || !strings.Contains(out, "403") {
			t.Errorf("%s: %d %s", token, code, out)
		}
	}
	out, code := clitest.Run(t, s.Addr, "", "backup", dest, "--token", "nobody")
	if code != 6 || !strings.Contains(out, "401") {
		t.Errorf("%d %s", code, out)
	}
}
