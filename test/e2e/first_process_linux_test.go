package e2e

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The job succeeds only once its orphan is gone, and a zombie still takes signals.
func TestAWorkerAsFirstProcessReapsOrphans(t *testing.T) {
	t.Parallel()
	proc.NotEmulated(t, "the emulator would be the first process")
	s := proc.Run(t, proc.Options{})
	c := s.Connect(t)
	c.MustProduce(t, "jobs", 0, []byte("x"))
	const job = `orphan=$(sleep 0.1 >/dev/null & echo $!); while kill -0 $orphan 2>/dev/null; do sleep 0.02; done`
	worker := exec.CommandContext(t.Context(), proc.Binary(t), "queue", "work", "jobs", "w", "--server", s.Addr, "--",
		"sh", "-c", job)
	worker.Stderr = t.Output()
	worker.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	if err := worker.Start(); err != nil {
		t.Skip("user "+strconv.Itoa(os.Getuid())+" cannot make a namespace of processes: ", err)
	}
	testkit.Eventually(t, "the orphan is reaped", func() bool {
		r, _ := testkit.Ask(s.Addr, "GET", "/broker/queues/jobs/w", nil)
		return strings.Contains(string(r.Body), `"acked":1`)
	})
	testkit.Must(t, worker.Process.Signal(syscall.SIGTERM))
	testkit.Must(t, worker.Wait())
}
