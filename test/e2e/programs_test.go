package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ayder/internal/testkit/proc"
)

// deployed is the path of a file of the repository.
func deployed(t *testing.T, path string) string {
	t.Helper()
	return filepath.Join(moduleRoot(t), path)
}

// tool is the path of a program, or the test is skipped.
func tool(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Skip("not here: ", err)
	}
	return path
}

// mustRun runs a program in a directory.
func mustRun(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), proc.BuildEnv()...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", program, args, err, out)
	}
	return string(out)
}

// cutReadme cuts README at the section about clusters.
func cutReadme(t *testing.T, root string) (before, cluster, after string) {
	t.Helper()
	text := mustRead(t, filepath.Join(root, "README.md"))
	before, rest, _ := strings.Cut(string(text), "\n## Cluster\n")
	cluster, after, _ = strings.Cut(rest, "\n## ")
	return before, cluster, "\n## " + after
}
