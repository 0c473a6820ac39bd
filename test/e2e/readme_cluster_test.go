package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ayder/internal/config"
	"ayder/internal/testkit/proc"
)

// README's section about clusters is executed word for word too: the scripts of deploy/cluster in a copy of the
// tree, on the ports that they name, in a network of their own where the system allows it. What starts a node
// is started and kept, everything else is run to its end, in the order in which it is printed.

func readCluster(t *testing.T, root string) *commandPage {
	t.Helper()
	_, text, _ := cutReadme(t, root)
	return readPage("README.md", text)
}

// TestClusterEnvironment reads the example's settings as the server does.
func TestClusterEnvironment(t *testing.T) {
	root := moduleRoot(t)
	text := mustRead(t, filepath.Join(root, "deploy", "cluster", "cluster.env"))
	env := map[string]string{
		"AYDER_HA_NODE_ID": "node2", "AYDER_HA_TLS_CA": "/dev/zero", "AYDER_HA_TLS_CERT": "/dev/zero",
		"AYDER_HA_TLS_KEY": "/dev/zero",
	}
	for line := range strings.Lines(string(text)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(name, "#") {
			env[name] = value
		}
	}
	c, err := config.Parse(nil, func(name string) string { return env[name] })
	if err == nil {
		err = c.Resolve()
	}
	must(t, err)
	w := c.Warnings()
	if w != nil || c.HA == nil || len(c.HA.Nodes) != 3 || c.HA.WriteConcern != 2 || c.HA.TLS == nil ||
		c.Listen != "127.0.0.1:8001" {
		t.Errorf("%+v, listening on %s, %q", c.HA, c.Listen, w)
	}
}

// TestUnit has systemd read the unit, with a program that exists.
func TestUnit(t *testing.T) {
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("no systemd here: ", err)
	}
	root := moduleRoot(t)
	text := mustRead(t, filepath.Join(root, "deploy", "systemd", "ayder.service"))
	unit := filepath.Join(t.TempDir(), "ayder.service")
	text = []byte(strings.Replace(string(text), "/usr/local/bin/ayder", proc.Binary(t), 1))
	must(t, os.WriteFile(unit, text, 0o644))
	out, err := exec.CommandContext(t.Context(), "systemd-analyze", "verify", "--man=no", unit).CombinedOutput()
	if err != nil || len(out) > 0 {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestReadmeClusterWordForWord(t *testing.T) {
	t.Parallel()
	proc.NotEmulated(t, "the lines run what they build themselves")
	m := readCluster(t, moduleRoot(t))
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
