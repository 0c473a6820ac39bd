package senders

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// need returns the absolute path of something that install.sh fetches.
func need(t *testing.T, installed string) string {
	t.Helper()
	testkit.Slow(t)
	proc.NotEmulated(t, "the senders are this machine's programs")
	if _, err := os.Stat(installed); err != nil {
		t.Skipf("run tools/senders/install.sh first: %v", err)
	}
	path, err := filepath.Abs(installed)
	testkit.Must(t, err)
	return path
}

// fromGuide returns the text of the guide that the pattern's group matches.
func fromGuide(t *testing.T, pattern string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/guide/webhooks.md")
	testkit.Must(t, err)
	found := regexp.MustCompile(pattern).FindSubmatch(page)
	if found == nil {
		t.Fatalf("the guide has nothing like %s", pattern)
	}
	return string(found[1])
}

// spawn runs a program until the test ends, and shows its output if that fails.
func spawn(t *testing.T, env []string, argv ...string) *proc.Process {
	t.Helper()
	p, err := proc.Spawn(proc.Command{Argv: argv, Env: env})
	testkit.Must(t, err)
	t.Cleanup(func() {
		_ = p.Kill()
		if t.Failed() {
			t.Logf("%s said:\n%.4000s", filepath.Base(argv[0]), p.Log())
		}
	})
	return p
}
