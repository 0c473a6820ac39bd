package proc

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ayder/test/testkit"
)

func options(tb testing.TB) Options {
	tb.Helper()
	return Options{Bin: Self(tb), Dir: tb.TempDir()}
}

func TestRunWaitsUntilReadyAndKeepsWhatWasSaid(t *testing.T) {
	o := options(t)
	o.Args = []string{"--loops", "2"}
	s := Run(t, o)
	if status, err := s.Ready(); status != 200 || err != nil {
		t.Errorf("/ready: %d, %v", status, err)
	}
	if err := s.WaitLog("--data-dir "+o.Dir, testkit.HangGuard); err != nil {
		t.Error(err)
	}
	if !strings.Contains(s.Log(), "--loops 2") {
		t.Errorf("the flags did not arrive: %s", s.Log())
	}
}

// The variable gives a number of loops to servers whose test does not: the last of two flags counts.
func TestLoopsByTheVariable(t *testing.T) {
	t.Setenv("AYDER_TEST_LOOPS", "4")
	o := options(t)
	o.Args = []string{"--loops", "2"}
	if got := strings.Join(o.command("here:1"), " "); !strings.HasSuffix(got, "--loops 4 --loops 2") {
		t.Errorf("a server is started by %s", got)
	}
	t.Setenv("AYDER_TEST_LOOPS", "")
	got := strings.Join(o.command("here:1"), " ")
	if strings.Contains(got, "--loops 4") || strings.Contains(got, "--loops  ") {
		t.Errorf("without the variable a server is started by %s", got)
	}
}

func TestOnlyTestsGetSmallSegments(t *testing.T) {
	o := options(t)
	small := func(o Options) bool { return slices.Contains(o.command("here:1"), testkit.SmallLog[0]) }
	if small(o) || !small(o.ForTest(t)) {
		t.Errorf("small segments for a tool: %v, for a test: %v", small(o), small(o.ForTest(t)))
	}
	o.DefaultSizes = true
	if small(o.ForTest(t)) {
		t.Error("a test of the default sizes gets small segments")
	}
}

func TestTerminateReturnsTheExitStatus(t *testing.T) {
	s := Run(t, options(t))
	if code, err := s.Terminate(testkit.HangGuard); code != 7 || err != nil {
		t.Errorf("exit status %d, %v", code, err)
	}
	if s.Alive() {
		t.Error("alive after its end")
	}
	if err := s.Kill(); err != nil {
		t.Error("killing what has ended:", err)
	}
	if err := s.Signal(syscall.SIGTERM); !errors.Is(err, os.ErrProcessDone) {
		t.Error("a signal to what has ended:", err)
	}
}

// A server that reports a data race goes on, and one that has crashed may be started again: neither may pass for sound.
func TestABugIsAnErrorOfTheEnd(t *testing.T) {
	for _, said := range []string{
		"WARNING: DATA RACE", "panic: bug: one is two", "fatal error: concurrent map writes",
	} {
		o := options(t)
		o.Env = []string{envSay + "=" + said}
		s, err := Start(o)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.WaitLog(said+"\n", testkit.HangGuard); err != nil {
			t.Error(err)
		}
		if err := s.Kill(); err == nil || !strings.Contains(err.Error(), said) {
			t.Errorf("a server that said %q ended with %v", said, err)
		}
	}
}

func TestKillEndsWhatIgnoresSIGTERM(t *testing.T) {
	o := options(t)
	o.Env = []string{envStubborn + "=1"}
	s := Run(t, o)
	if _, err := s.Terminate(50 * time.Millisecond); err == nil {
		t.Fatal("it ended, although it ignores the signal")
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	if code, err := s.Exit(testkit.HangGuard); code != -1 || err != nil {
		t.Errorf("exit status %d, %v", code, err)
	}
}

func TestAgainUsesTheSamePortAndDirectory(t *testing.T) {
	first := Run(t, options(t))
	if err := first.Kill(); err != nil {
		t.Fatal(err)
	}
	second := first.Again(t)
	if second.Addr != first.Addr || second.Dir != first.Dir {
		t.Errorf("%s %s, then %s %s", first.Addr, first.Dir, second.Addr, second.Dir)
	}
}

func TestStartTellsWhyAServerEnded(t *testing.T) {
	o := options(t)
	o.Bin = "/bin/false"
	if _, err := Start(o); !errors.Is(err, ErrEnded) {
		t.Error(err)
	}
	o.Bin = "/nonexistent"
	if _, err := Start(o); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

func TestWaitReadyGivesUp(t *testing.T) {
	o := options(t)
	o.Env = []string{envMute + "=1"}
	s, err := Launch(o)
	if err != nil {
		t.Fatal(err)
	}
	defer end(t, s)
	if err := s.WaitReady(200 * time.Millisecond); err == nil || !strings.Contains(err.Error(), "is not ready") {
		t.Error(err)
	}
}

func TestServersDoNotInheritTheProductsSettings(t *testing.T) {
	t.Setenv("AYDER_LOOPS", "9")
	t.Setenv("RF_BEARER_TOKENS", "secret")
	o := options(t)
	o.Env = []string{"AYDER_CONNS=5"}
	r, err := Run(t, o).Connect(t).Get("/environment")
	if err != nil {
		t.Fatal(err)
	}
	text := string(r.Body)
	if strings.Contains(text, "AYDER_LOOPS") || strings.Contains(text, "RF_BEARER_TOKENS") ||
		!strings.Contains(text, "AYDER_CONNS=5") {
		t.Errorf("the server's environment: %s", text)
	}
}

// What needs an emulator is started by it, and stays one process with the given arguments.
func TestEmulatorIsPutInFront(t *testing.T) {
	NotEmulated(t, "plays an emulator itself")
	t.Setenv("AYDER_TEST_EXEC", "env EMULATED=yes")
	dir := t.TempDir()
	odd := filepath.Join(dir, "it's odd")
	if err := os.WriteFile(odd, []byte("#!/bin/sh\necho $$ $EMULATED $1\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	path, err := runnable(dir, odd)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path, "a  b")
	var out bytes.Buffer
	cmd.Stdout = &out
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprintf("%d yes a b\n", cmd.Process.Pid); out.String() != want {
		t.Errorf("it said %q, want %q", out.String(), want)
	}
	t.Setenv("AYDER_TEST_EXEC", "")
	if same, err := runnable(dir, odd); same != odd || err != nil {
		t.Errorf("without an emulator: %s, %v", same, err)
	}
}

func TestBuildNeedsTheModule(t *testing.T) {
	root, err := ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(root + "/cmd/ayder"); err != nil {
		t.Error(err)
	}
	t.Chdir(t.TempDir())
	if _, err := Build(t.TempDir()); !errors.Is(err, errNoModule) {
		t.Error(err)
	}
}

// go test runs a test again only if something has changed that is named in the test's log of opened files.
func TestACachedResultDependsOnTheProgramsSource(t *testing.T) {
	if os.Getenv("ONLY_BUILD") != "" {
		t.Setenv("PATH", "") // the compiler need not run
		_, _ = Build(t.TempDir())
		return
	}
	NotEmulated(t, "the test starts itself")
	log := filepath.Join(t.TempDir(), "log")
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.testlogfile="+log)
	cmd.Env = append(cmd.Environ(), "ONLY_BUILD=1")
	testkit.Must(t, cmd.Run())
	if opened, err := os.ReadFile(log); !strings.Contains(string(opened), "/cmd/ayder\n") {
		t.Errorf("cmd/ayder is not among %q, %v", opened, err)
	}
}
