package testkit

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestOwnProcessIsAnotherOne(t *testing.T) {
	t.Run("a (sub)test", func(t *testing.T) {
		if os.Getenv(ownProcessVariable) == "" {
			t.Setenv("PID_FILE", filepath.Join(t.TempDir(), "pid"))
		}
		file, pid := os.Getenv("PID_FILE"), strconv.Itoa(os.Getpid())
		if OwnProcess(t) {
			Must(t, os.WriteFile(file, []byte(pid), 0o644))
			return
		}
		if other, err := os.ReadFile(file); err != nil || string(other) == pid {
			t.Errorf("the test ran in process %q, beside %s: %v", other, pid, err)
		}
	})
}

func TestOwnProcessPassesAFailureOn(t *testing.T) {
	if os.Getenv("FAIL_ALONE") != "" {
		if OwnProcess(t) {
			t.Error("as asked")
		}
		return
	}
	words := append(strings.Fields(os.Getenv("AYDER_TEST_EXEC")), os.Args[0], "-test.run="+exactly(t.Name()))
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Env = append(os.Environ(), "FAIL_ALONE=1")
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "as asked") {
		t.Errorf("%v\n%s", err, out)
	}
}
