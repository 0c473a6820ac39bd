package e2e

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// Two workers that join and poll with README's own commands read all partitions between them.
func TestReadmeWithTwoMembers(t *testing.T) {
	root := moduleRoot(t)
	readme, _, _ := cutReadme(t, root)
	s := runSmall(t, proc.Options{})
	const partitions = 8
	for p := range partitions {
		curl(t, "--data", "v", fmt.Sprintf("http://%s/broker/topics/events/produce?partition=%d", s.Addr, p))
	}
	run := func(row, worker string) (page testkit.Page) {
		_, call, _ := strings.Cut(readme, "| "+row+" | `")
		call, _, _ = strings.Cut(call, "`")
		call = strings.NewReplacer("127.0.0.1:1109", s.Addr, "worker-1", worker,
			"curl -s ", "curl -sS --fail-with-body --noproxy '*' ",
			`"session_ms":60000`, `"session_ms":300000`).Replace(call) // no session ends because the machine is slow
		out, err := exec.CommandContext(t.Context(), "sh", "-c", call).CombinedOutput()
		if err != nil || json.Unmarshal(out, &page) != nil {
			t.Fatalf("%s: %s: %v\n%s", row, call, err, out)
		}
		return page
	}
	workers := []string{"worker-1", "worker-2"}
	for _, worker := range workers {
		run("join a group", worker)
	}
	readBy := map[int]string{}
	for _, worker := range append(workers, workers...) {
		for _, m := range run("poll as a member", worker).Messages {
			if other := readBy[m.Partition]; other != "" && other != worker {
				t.Errorf("both read partition %d", m.Partition)
			}
			readBy[m.Partition] = worker
		}
	}
	if len(readBy) != partitions {
		t.Errorf("only these partitions are read: %v", readBy)
	}
}
