package testkit

import (
	"flag"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// ownProcessVariable holds the name of the test that a process was started for.
const ownProcessVariable = "AYDER_TEST_OWN_PROCESS"

// switches are the variables that choose what is tested.
var switches = []string{"AYDER_TEST_ALL", "AYDER_TEST_LONG", "AYDER_TEST_LOOPS", "AYDER_TEST_SHARDS", seedVariable}

// OwnProcess is for a test that counts the allocations, heap or goroutines of the whole process, to which the leftovers
// of other tests would add. It runs the test in a new process, takes over the result, and returns false. In that
// process it returns true:
//
//	if !testkit.OwnProcess(t) {
//		return
//	}
func OwnProcess(t *testing.T) bool {
	t.Helper()
	if os.Getenv(ownProcessVariable) == t.Name() {
		return true
	}
	for _, name := range switches {
		_ = os.Getenv(name) // go test's cache does not see what the other process reads
	}
	self, err := os.Executable()
	Must(t, err)
	words := append(strings.Fields(os.Getenv("AYDER_TEST_EXEC")), self, "-test.v", "-test.run="+exactly(t.Name()))
	for _, name := range []string{"test.short", "test.timeout"} {
		words = append(words, "-"+name+"="+flag.Lookup(name).Value.String())
	}
	cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
	cmd.Env = append(os.Environ(), ownProcessVariable+"="+t.Name())
	out, err := cmd.CombinedOutput()
	switch text := string(out); {
	case err != nil:
		t.Fatalf("in its own process: %v\n%s", err, text)
	case strings.Contains(text, "--- SKIP: "+t.Name()+" "):
		t.Skipf("in its own process:\n%s", text)
	case !strings.Contains(text, "--- PASS: "+t.Name()+" "):
		t.Fatalf("its own process has not run it:\n%s", text)
	default:
		t.Logf("in its own process:\n%s", text)
	}
	return false
}

// exactly returns the pattern of -test.run that selects one test or subtest.
func exactly(name string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
}
