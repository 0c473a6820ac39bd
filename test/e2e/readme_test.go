package e2e

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ayder/internal/testkit/proc"
)

// README is executed word for word, as all pages are (reader_test.go), and every piece of code in its sentences is
// something that is known.

// readReadme reads what is about a single node: everything but the section about clusters, which has its own
// test (readme_cluster_test.go).
func readReadme(t *testing.T, root string) *commandPage {
	t.Helper()
	before, cluster, after := cutReadme(t, root)
	if cluster == "" {
		t.Error("README has no section about clusters")
	}
	return readPage("README.md", before+after)
}

// cutReadme cuts README at the section about clusters.
func cutReadme(t *testing.T, root string) (before, cluster, after string) {
	t.Helper()
	text := mustRead(t, filepath.Join(root, "README.md"))
	before, rest, _ := strings.Cut(string(text), "\n## Cluster\n")
	cluster, after, _ = strings.Cut(rest, "\n## ")
	return before, cluster, "\n## " + after
}

// TestReadmeCommandsAreReal checks that README hides no command in its sentences, where nothing would run it.
func TestReadmeCommandsAreReal(t *testing.T) {
	root := moduleRoot(t)
	r := readReadme(t, root)
	if len(r.steps) < 11 || r.steps[0].script != "go run ./cmd/ayder" ||
		r.find("go test").script != "go test -timeout 25m ./..." {
		t.Errorf("%d commands, starting is %q, testing is %q",
			len(r.steps), r.steps[0].script, r.find("go test").script)
	}
	for _, code := range append(r.inline, readCluster(t, root).inline...) {
		if strings.Contains(code, " ") {
			t.Errorf("nothing tests `%s`", code)
		}
	}
	dry(t, root, []string{"make", "-n"})
	dry(t, root, []string{"make", "-n", "build"})
	dry(t, root, []string{"go", "list", "./..."})
}

// dry runs a command that changes nothing.
func dry(t *testing.T, dir string, words []string) {
	t.Helper()
	if _, err := exec.LookPath(words[0]); err != nil {
		t.Logf("not checked: %v", err)
		return
	}
	cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%q: %v\n%s", words, err, out)
	}
}

// readmeAddr is where README says that the server listens.
const readmeAddr = "127.0.0.1:1109"

func TestReadmeWordForWord(t *testing.T) {
	t.Parallel()
	proc.NotEmulated(t, "the lines run what they build themselves")
	m := readReadme(t, moduleRoot(t))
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
	if query := m.find("/broker/query"); !strings.Contains(query.got, `"sum_n":3`) {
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

// readmeShell is a shell in dir without the product's settings and without proxies.
func readmeShell(ctx context.Context, dir, command string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-ec", command)
	cmd.Dir = dir
	cmd.Env = slices.Concat(proc.Environment(), proc.BuildEnv(), []string{"no_proxy=*", "NO_PROXY=*"})
	return cmd
}

func shell(ctx context.Context, dir, command string) (string, error) {
	out, err := readmeShell(ctx, dir, command).CombinedOutput()
	return string(out), err
}

// startShell starts a command in a process group of its own. What it said may be read once it has ended,
// or when a test has failed anyway.
func startShell(ctx context.Context, dir, command string) (*exec.Cmd, *strings.Builder, error) {
	cmd := readmeShell(ctx, dir, command)
	var said strings.Builder
	cmd.Stdout, cmd.Stderr = &said, &said
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd, &said, cmd.Start()
}

// succeeded tells whether answers are a success: JSON that does not say otherwise, metrics, events with a message, or
// the value that was stored.
func succeeded(answer string) bool {
	values, err := jsonValues(answer)
	if err != nil {
		return answer == "green" || strings.HasPrefix(answer, "# HELP ") ||
			strings.HasPrefix(answer, "retry: ") && strings.Contains(answer, "\ndata: {\"offset\":")
	}
	for _, v := range values {
		m, _ := v.(map[string]any)
		if ok, has := m["ok"]; has && ok != true {
			return false
		}
	}
	return len(values) > 0
}
