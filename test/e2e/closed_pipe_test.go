package e2e

import (
	"bufio"
	"bytes"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The test reads like head: two pages and a few lines. The rest of the third page is more than a pipe holds.
func TestAClosedPipeCommitsWholePages(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := proc.Run(t, proc.Options{})
	lines := strings.Repeat(strings.Repeat("x", 1200)+"\n", 3000)
	clitest.Must(t, s.Addr, lines, "produce", "t", "--partition", "0")
	for group, c := range map[string]struct {
		flags string
		most  int // a slow run may also make a background commit of the third page's beginning
	}{
		"background": {"--commit", 2999},
		"each-page":  {"--commit --commit-each-page", 2000},
		"member":     {"--join", 2999},
	} {
		args := append(strings.Fields(c.flags), "--group", group, "--server", s.Addr)
		readAndClose(t, 2020, append([]string{"consume", "t"}, args...))
		unread := strings.Count(clitest.Must(t, s.Addr, "", "consume", "t", "--group", group), "\n")
		if committed := 3000 - unread; committed < 2000 || committed > c.most {
			t.Errorf("%s has committed %d messages", c.flags, committed)
		}
	}
}

// readAndClose closes a command's output after some lines. It must then die of SIGPIPE, and say nothing.
func readAndClose(t *testing.T, count int, args []string) {
	t.Helper()
	var said bytes.Buffer
	cmd := exec.CommandContext(t.Context(), proc.Binary(t), args...)
	cmd.Env, cmd.Stderr = proc.Environment(), &said
	out, err := cmd.StdoutPipe()
	testkit.Must(t, err)
	testkit.Must(t, cmd.Start())
	for lines := bufio.NewScanner(out); count > 0 && lines.Scan(); {
		count--
	}
	testkit.Must(t, out.Close())
	err = cmd.Wait()
	if cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGPIPE || said.Len() > 0 {
		t.Errorf("%v ends with %v: %s", args, err, &said)
	}
}
