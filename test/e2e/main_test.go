package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) {
	testkit.RunAtOnce(testkit.BriefOrLong(8, 4)) // in long runs, more would starve each other's clusters
	os.Exit(proc.Main(m))
}

// exitSettings is the exit status for wrong settings.
const exitSettings = 78

// eachBackend runs a test once for every backend that works here, side by side.
func eachBackend(t *testing.T, test func(t *testing.T, o proc.Options)) {
	t.Helper()
	for _, b := range proc.Backends(t) {
		t.Run(b, func(t *testing.T) {
			t.Parallel()
			test(t, proc.Options{Backend: b})
		})
	}
}

// ayder runs the program to its end and returns what it printed and its exit status.
func ayder(t *testing.T, env []string, args ...string) (output string, code int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), proc.Binary(t), args...)
	cmd.Env = append(proc.Environment(), env...)
	cmd.Dir = t.TempDir() // ./data is where the program would write by default
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// mustExit runs the program, which must end with the status and print the text.
func mustExit(t *testing.T, status int, want string, args ...string) string {
	t.Helper()
	out, code := ayder(t, nil, args...)
	if code != status || !strings.Contains(out, want) {
		t.Fatalf("ayder %v: exit status %d, want %d and %q:\n%s", args, code, status, want, out)
	}
	return out
}

// refused starts a server that must fail by itself, and returns what it said.
func refused(t *testing.T, o proc.Options) string {
	t.Helper()
	s := proc.Begin(t, o)
	if code, err := s.Exit(testkit.HangGuard); code != 1 || err != nil {
		t.Errorf("exit status %d, %v", code, err)
	}
	return s.Log()
}

// mustServe shows that the server still answers and still stores.
func mustServe(t *testing.T, s *proc.Server) {
	t.Helper()
	c := s.Connect(t)
	defer c.Close() // an idle connection would hold up a stop
	body := []byte("still here")
	a := c.MustProduce(t, "alive", 0, body)
	c.MustFind(t, "alive", 0, a.Offset, body)
}

func mustSay(t *testing.T, s *proc.Server, texts ...string) {
	t.Helper()
	for _, text := range texts {
		testkit.Must(t, s.WaitLog(text, testkit.HangGuard))
	}
}

func mustRead(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	testkit.Must(t, err)
	return text
}
