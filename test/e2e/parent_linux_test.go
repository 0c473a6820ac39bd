package e2e

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// A process manager or a shell that starts the server may die alone. The server then goes on, its
// directory stays taken, and whoever starts it again is told so, instead of two servers writing one log.
func TestOnlyTheParentKilled(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o proc.Options) {
		// The server must not be the shell itself, so the shell has something to do after it.
		o.Wrap = []string{"sh", "-c", `"$@" & echo "child $!"; wait; echo over`, "sh"}
		parent := proc.Run(t, o)
		child := childOf(t, parent)
		t.Cleanup(func() { killPid(t, child) })
		body := []byte("before")
		offset := parent.Connect(t).MustProduce(t, "orphan", 0, body).Offset
		testkit.Must(t, parent.Signal(syscall.SIGKILL))
		// The shell's pipes stay open in the child, so waiting for the end of its output would take for ever.
		testkit.Eventually(t, "the parent ends", func() bool { return !alive(parent.Pid()) })
		again := proc.Options{Backend: o.Backend, Dir: parent.Dir}
		c := parent.Connect(t)
		c.MustFind(t, "orphan", 0, offset, body)
		c.MustProduce(t, "orphan", 0, []byte("after"))
		if said := refused(t, again); !strings.Contains(said, "in use by another process") {
			t.Errorf("a second server is told: %s", said)
		}
		c.MustFind(t, "orphan", 0, offset+1, []byte("after"))
		killPid(t, child)
		proc.Run(t, again).Connect(t).MustFind(t, "orphan", 0, offset+1, []byte("after"))
	})
}

// childOf is the process id that the wrapping shell printed.
func childOf(t *testing.T, s *proc.Server) int {
	t.Helper()
	_, rest, _ := strings.Cut(s.Log(), "child ")
	word, _, _ := strings.Cut(rest, "\n")
	pid, err := strconv.Atoi(word)
	if err != nil {
		t.Fatalf("no child in %q", s.Log())
	}
	return pid
}

// alive reports whether a process runs: it exists, and is more than a zombie. The leader of a process can
// be a zombie while its other threads still hold the files.
func alive(pid int) bool {
	dir := "/proc/" + strconv.Itoa(pid)
	stat, err := os.ReadFile(dir + "/stat")
	if err != nil {
		return false
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	threads, _ := os.ReadDir(dir + "/task")
	return (!strings.HasPrefix(rest, "Z") && !strings.HasPrefix(rest, "X")) || len(threads) > 1
}

// killPid ends a process that is nobody's child any more, and waits until it is gone.
func killPid(t *testing.T, pid int) {
	t.Helper()
	if !alive(pid) {
		return
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Error(err)
	}
	testkit.Eventually(t, "the server ends", func() bool { return !alive(pid) })
}
