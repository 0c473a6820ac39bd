package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The files are compiled outside the module's tree, so like anybody's program they cannot import what is internal.
func TestProgramsRunUnchanged(t *testing.T) {
	testkit.Slow(t)
	proc.NotEmulated(t, "the test runs what it builds itself")
	t.Parallel()
	dir, cmd := t.TempDir(), exec.CommandContext(t.Context(), "go", "run")
	for _, r := range proc.Releases {
		file := filepath.Join(dir, r.Version+".go")
		testkit.Must(t, os.WriteFile(file, setOf(t, r).read(t, "program.go"), 0o600))
		cmd.Args = append(cmd.Args, file)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
