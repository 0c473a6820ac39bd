package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// A server without a terminal, whose output nobody reads any more, continues.
func TestNobodyReadsTheLog(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	pipe := namedPipe(t)
	r, err := os.OpenFile(pipe, os.O_RDWR, 0)
	testkit.Must(t, err)
	s := proc.Begin(t, proc.Options{Args: []string{"--log-level=debug"}, Wrap: stderrTo(pipe)})
	_, err = r.Read(make([]byte, 1)) // it has begun to speak
	testkit.Must(t, errors.Join(err, r.Close(), s.WaitReady(testkit.HangGuard)))
	mustServe(t, s)
	testkit.Must(t, s.Stop())
}

func stderrTo(path string) []string { return []string{"sh", "-c", `exec "$@" 2>"$0"`, path} }

func namedPipe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	testkit.Must(t, syscall.Mkfifo(path, 0o600))
	return path
}

func TestFullStderrStopsNothing(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	pipe := namedPipe(t)
	fd, err := syscall.Open(pipe, syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	testkit.Must(t, err)
	defer syscall.Close(fd)
	for err == nil {
		_, err = syscall.Write(fd, make([]byte, 4096))
	}
	o := proc.Options{Wrap: stderrTo(pipe)}
	g := cluster.Run(t, 3, o)
	g.Crash(g.Leader())
	g.Produce("t", 0, []byte("x"))
	s := proc.Run(t, o)
	mustServe(t, s)
	testkit.Must(t, s.Stop())
}

// The start is held up by a file of tokens that is a pipe.
func TestSIGHUPDuringTheStart(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	pipe := namedPipe(t)
	s := proc.Begin(t, proc.Options{Env: []string{"RF_BEARER_TOKENS_FILE=" + pipe}})
	w, err := os.OpenFile(pipe, os.O_RDWR, 0)
	testkit.Must(t, err)
	_, err = w.WriteString("old\n")
	// Until it has read from the pipe, the server may still come to open its name.
	testkit.Eventually(t, "the server reads its tokens", func() bool {
		unread, err := unix.IoctlGetInt(int(w.Fd()), unix.TIOCINQ)
		return err == nil && unread == 0
	})
	testkit.Must(t, errors.Join(err, os.Remove(pipe), os.WriteFile(pipe, []byte("dev\n"), 0o600),
		s.Signal(syscall.SIGHUP), w.Close()))
	mustSay(t, s, "tokens reloaded")
	mustServe(t, s)
}
