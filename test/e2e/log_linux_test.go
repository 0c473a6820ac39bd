package e2e

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// A server without a terminal, whose output nobody reads any more, goes on.
func TestNobodyReadsTheLog(t *testing.T) {
	r, w, err := os.Pipe()
	must(t, err)
	o := withBinary(t, proc.Options{})
	o.Port = freePort(t)
	cmd := exec.Command(o.Bin, "serve", "--data-dir", o.Dir, "--listen", "127.0.0.1:"+strconv.Itoa(o.Port),
		"--log-level", "debug")
	cmd.Env = proc.Environment()
	cmd.Stderr = w
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it has ended already if the test failed
		_ = cmd.Wait()
	})
	if _, err := r.Read(make([]byte, 1)); err != nil { // it has begun to speak
		t.Fatal(err)
	}
	if r.Close() != nil || w.Close() != nil {
		t.Fatal("close")
	}
	addr := "127.0.0.1:" + strconv.Itoa(o.Port)
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		c, err := testkit.Dial(addr)
		if err == nil {
			mustProduce(t, c, "quiet", 0, []byte("x"))
			c.Close()
			return
		}
		if time.Since(began) > testkit.HangGuard || !alive(cmd.Process.Pid) {
			t.Fatal("the server does not serve: ", err)
		}
	}
}

func namedPipe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	must(t, syscall.Mkfifo(path, 0o600))
	return path
}

func TestFullStderrStopsNothing(t *testing.T) {
	t.Parallel()
	pipe := namedPipe(t)
	fd, err := syscall.Open(pipe, syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	must(t, err)
	defer syscall.Close(fd)
	for err == nil {
		_, err = syscall.Write(fd, make([]byte, 4096))
	}
	o := proc.Options{Args: tinyLog, Wrap: []string{"sh", "-c", `exec "$@" 2>"$0"`, pipe}}
	g := runGroup(t, 3, o)
	mustKill(t, g.leader().Server)
	g.put("t", 0, []byte("x"))
	s := proc.Run(t, o)
	mustServe(t, s)
	mustStop(t, s)
}

// The start is held up by a file of tokens that is a pipe.
func TestSIGHUPDuringTheStart(t *testing.T) {
	pipe := namedPipe(t)
	s := launched(t, proc.Options{Args: tinyLog, Env: []string{"RF_BEARER_TOKENS_FILE=" + pipe}})
	var w *os.File
	testkit.Eventually(t, "the server reads its tokens", func() bool {
		w, _ = os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return w != nil
	})
	_, err := w.WriteString("old\n")
	must(t, errors.Join(err, os.Remove(pipe), os.WriteFile(pipe, []byte("dev\n"), 0o600),
		s.Signal(syscall.SIGHUP), w.Close()))
	mustSay(t, s, "tokens reloaded")
	mustServe(t, s)
}
