package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// root is the repository's directory, from that of this package.
const root = "../.."

func TestMain(m *testing.M) {
	testkit.RunAtOnce(6)
	os.Exit(proc.Main(m))
}

// read returns a file of the repository.
func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	testkit.Must(t, err)
	return string(text)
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

// dry runs a command that changes nothing.
func dry(t *testing.T, words ...string) {
	t.Helper()
	if _, err := exec.LookPath(words[0]); err != nil {
		t.Logf("not checked: %v", err)
		return
	}
	cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%q: %v\n%s", words, err, out)
	}
}
