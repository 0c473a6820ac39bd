package manual

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The workers of the guide start before their topic exists, get 503 from their first server, and lose their second,
// which leads. Each must do and acknowledge every job.
func TestGuideWorkers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	page := read(t, "docs/guide/queues.md")
	for _, w := range []struct{ language, file, command, needs string }{
		{"python", "worker.py", "python3 worker.py", "python3"},
		{"client", "", proc.Binary(t) + " queue work jobs mail --server SERVERS -- sh -c 'cat; echo'", "sh"},
	} {
		t.Run(w.language, func(t *testing.T) {
			t.Parallel()
			tool(t, w.needs)
			var asked atomic.Bool
			unready := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				asked.Store(true)
				http.Error(w, "no server is available", http.StatusServiceUnavailable)
			}))
			defer unready.Close()
			c, dir := servertest.StartCluster(t, 3, servertest.Options{}), t.TempDir()
			leader := c.Leader()
			servers := []string{unready.Listener.Addr().String(), leader.Addr(), c.Others(leader)[0].Addr()}
			if w.file != "" {
				_, code, _ := strings.Cut(page, "```"+w.language+"\n")
				code, _, _ = strings.Cut(code, "```")
				code = strings.ReplaceAll(code, "localhost:1109", strings.Join(servers, " "))
				code = strings.ReplaceAll(code, "wait_ms=15000", "wait_ms=100&lease_ms=2000")
				testkit.Must(t, os.WriteFile(filepath.Join(dir, w.file), []byte(code), 0o600))
			}
			flags := strings.Join(servers, ",") + " --lease 2s"
			var out testkit.Output
			cmd := shellCommand(t.Context(), dir, strings.Replace(w.command, "SERVERS", flags, 1))
			cmd.Stdout = &out
			cmd.Stderr = &out
			cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			testkit.Must(t, cmd.Start())
			defer func() {
				_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
				t.Log(cmd.Wait(), "\n", out.String())
			}()
			testkit.Eventually(t, "a take that waits for the topic", func() bool {
				r, _ := c.Ask(c.Leader(), "GET", "/metrics", nil)
				return asked.Load() && strings.Contains(string(r.Body), "\nayder_long_polls_waiting 1\n")
			})
			does := func(job, acked string) {
				c.MustDo("POST", "/broker/topics/jobs/produce?idempotency_key="+acked, job)
				testkit.Eventually(t, job, func() bool {
					group := c.Do("GET", "/broker/queues/jobs/mail", nil).Body
					return strings.Contains(out.String(), job+"\n") && strings.Contains(string(group), `"acked":`+acked)
				})
			}
			does(`one \n "job"`, "1")
			c.Crash(leader)
			does("another", "2")
		})
	}
}
