package manual

import (
	"context"
	"encoding/json"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// README is executed word for word, as all pages are (reader_test.go), and every piece of code in its sentences is
// something that is known.

// readReadme reads what is about a single node: everything but the section about clusters.
func readReadme(t *testing.T) *commandPage {
	t.Helper()
	before, cluster, after := cutReadme(t)
	if cluster == "" {
		t.Error("README has no section about clusters")
	}
	return readPage("README.md", before+after)
}

// cutReadme cuts README at the section about clusters.
func cutReadme(t *testing.T) (before, cluster, after string) {
	t.Helper()
	before, rest, _ := strings.Cut(read(t, "README.md"), "\n## Cluster\n")
	cluster, after, _ = strings.Cut(rest, "\n## ")
	return before, cluster, "\n## " + after
}

// TestReadmeCommandsAreReal checks that README hides no command in its sentences, where nothing would run it.
func TestReadmeCommandsAreReal(t *testing.T) {
	t.Parallel()
	r := readReadme(t)
	if len(r.steps) < 11 || r.steps[0].script != "go run ./cmd/ayder" || r.find("go test").script != "go test ./..." {
		t.Errorf("%d commands, starting is %q, testing is %q",
			len(r.steps), r.steps[0].script, r.find("go test").script)
	}
	for _, code := range append(r.inline, readCluster(t).inline...) {
		if strings.Contains(code, " ") {
			t.Errorf("nothing tests `%s`", code)
		}
	}
	dry(t, "make", "-n")
	dry(t, "make", "-n", "build")
}

// readmeAddr is where README says that the server listens.
const readmeAddr = "127.0.0.1:1109"

func TestReadmeWordForWord(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	proc.NotEmulated(t, "the lines run what they build themselves")
	m := readReadme(t)
	r := newPageReader(t, m)
	r.alone(func() { r.follow(m.steps, func(ctx context.Context) { r.judgeReadme(ctx, m) }) })
}

// judgeReadme looks closer at what some commands of README have printed, then runs the offline tools on its data.
func (r *pageReader) judgeReadme(ctx context.Context, m *commandPage) {
	first := m.find("greetings/produce")
	if !strings.Contains(first.got, `"durable":true`) || !strings.Contains(first.got, `"synced":true`) ||
		!strings.Contains(first.got, `"hello"`) {
		r.t.Errorf("%s\nis not durable, or is not read back: %s", first.script, first.got)
	}
	if query := m.find("/broker/sql"); !strings.Contains(query.got, `"total":3`) {
		r.t.Errorf("the query returned %s", query.got)
	}
	out, err := shell(ctx, r.dir, "go run ./cmd/ayder backup ./copy && go run ./cmd/ayder restore ./copy ./again")
	if err != nil || !strings.Contains(out, "restored into ./again") {
		r.t.Errorf("backup: %v %s", err, out)
	}
	out, err = shell(ctx, r.dir, "go run ./cmd/ayder serve --help")
	if err != nil || !strings.Contains(out, "--listen") {
		r.t.Errorf("help: %v %s", err, out)
	}
	r.end(syscall.SIGINT, "") // what Ctrl-C does
	for _, command := range []string{"check", "dump", "repair"} {
		if out, err := shell(ctx, r.dir, "go run ./cmd/ayder "+command+" ./data"); err != nil || out == "" {
			r.t.Errorf("%s: %v %s", command, err, out)
		}
	}
}

// README's section about clusters is executed word for word too: the scripts of deploy/cluster in a copy of the
// tree, on the ports that they name, in a network of their own where the system allows it. What starts a node
// is started and kept, everything else is run to its end, in the order in which it is printed.

func readCluster(t *testing.T) *commandPage {
	t.Helper()
	_, text, _ := cutReadme(t)
	return readPage("README.md", text)
}

func TestReadmeClusterWordForWord(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	proc.NotEmulated(t, "the lines run what they build themselves")
	m := readCluster(t)
	r := newPageReader(t, m)
	err := inOwnNetwork(func() { r.follow(m.steps, func(ctx context.Context) { r.judgeCluster(ctx, m) }) })
	if err != nil {
		t.Skip("the ports of the example may be taken in the network that is there: ", err)
	}
}

// judgeCluster checks that both messages outlived the leader, and that the example's own script still gets one in.
func (r *pageReader) judgeCluster(ctx context.Context, m *commandPage) {
	if s := m.find("consume orders"); !strings.Contains(s.got, "first\nsecond\n") {
		r.t.Errorf("%s\n%s", s.script, s.got)
	}
	const script = "deploy/cluster/produce.sh orders third"
	r.ask(ctx, &step{page: "README.md", script: script}, script)
}

// Two workers that join and poll with README's own commands read all partitions between them.
func TestReadmeWithTwoMembers(t *testing.T) {
	t.Parallel()
	tool(t, "curl")
	readme, _, _ := cutReadme(t)
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	const partitions = 8
	for p := range partitions {
		c.MustProduce(t, "events", p, []byte("v"))
	}
	run := func(row, worker string) (page testkit.Page) {
		_, call, _ := strings.Cut(readme, "| "+row+" | `")
		call, _, _ = strings.Cut(call, "`")
		call = strings.NewReplacer("127.0.0.1:1109", s.Addr, "worker-1", worker,
			"curl -s ", "curl -sS --fail-with-body --noproxy '*' ",
			`"session_ms":60000`, `"session_ms":300000`).Replace(call) // no session ends because the machine is slow
		out, err := exec.CommandContext(t.Context(), "sh", "-c", call).CombinedOutput()
		if err != nil || json.Unmarshal(out, &page) != nil {
			t.Fatalf("%s: %s: %v\n%s", row, call, err, out)
		}
		return page
	}
	workers := []string{"worker-1", "worker-2"}
	for _, worker := range workers {
		run("join a group", worker)
	}
	readBy := map[int]string{}
	for _, worker := range append(workers, workers...) {
		for _, m := range run("poll as a member", worker).Messages {
			if other := readBy[m.Partition]; other != "" && other != worker {
				t.Errorf("both read partition %d", m.Partition)
			}
			readBy[m.Partition] = worker
		}
	}
	if len(readBy) != partitions {
		t.Errorf("only these partitions are read: %v", readBy)
	}
}
