package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

func TestServerLikeC(t *testing.T) {
	t.Parallel()
	s := runSmall(t, proc.Options{Env: []string{"RF_COMPAT=c", "RF_BEARER_TOKENS=dev@50000:50000:1000000"}})
	c := s.Connect(t)
	var got struct {
		Batch    uint64 `json:"batch_id"`
		Synced   uint64 `json:"last_synced_batch_id"`
		Bytes    int64  `json:"sealed_bytes_after"`
		Finished bool
		Count    int
	}
	ask := func(method, path, body string) {
		t.Helper()
		r, err := c.Do(method, path, []byte(body))
		must(t, err)
		must(t, r.JSON(&got))
	}
	ask("POST", "/broker/topics/t/produce?partition=0", "kept")
	ask("GET", "/admin/sealed/status", "")
	testkit.Eventually(t, "a pass", func() bool {
		ask("POST", "/admin/sealed/gc", `{"max_age_ms":1,"max_bytes":1}`)
		return got.Finished
	})
	ask("GET", "/broker/consume/t/g/0", "")
	if got.Batch == 0 || got.Synced != got.Batch || got.Bytes == 0 || got.Count != 1 {
		t.Errorf("%+v", got)
	}

	out, err := exec.CommandContext(t.Context(), proc.Binary(t),
		"kv", "get", "n", "missing", "--server", "http://"+s.Addr, "--token", "dev").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "404") {
		t.Errorf("our own client has to see the refusal: %v, %s", err, out)
	}
}
