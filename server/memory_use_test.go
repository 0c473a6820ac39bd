package server

import (
	"strings"
	"testing"
)

func TestTheLargestKindsOfMemoryAreNamed(t *testing.T) {
	for _, c := range []struct {
		mib            map[string]int64
		heldMiB        int64
		reason, advice string // the end of one, and the beginning of the other
	}{
		{
			map[string]int64{"idempotency_keys": 30, "topics": 1, "jobs": 9},
			40,
			"about 30.0 MiB for idempotency keys, 9.0 MiB for delayed, blocked and leased jobs",
			"lower --idempotency-window",
		},
		{
			map[string]int64{"streams": 9, "pipelines": 12, "schemas": 8, "runners": 11},
			40,
			"about 12.0 MiB for pipelines, 11.0 MiB for runners, 9.0 MiB for durable streams", "delete pipelines",
		},
		{map[string]int64{"runners": 80}, 40, "about 40.0 MiB for runners", "delete links"},
		{map[string]int64{"pipelines": 10}, 40, "indexes), 10.0 MiB for pipelines", "delete pipelines"},
		{map[string]int64{"pipelines": 1}, 40, "about 39.0 MiB for " + otherMemory.noun, otherMemory.advice},
	} {
		var use memoryUse
		for i, kind := range memoryKinds {
			use = append(use, memoryPart{&memoryKinds[i], c.mib[kind.label] << 20})
		}
		p := use.completed(c.heldMiB<<20, true).problem()
		if !strings.HasSuffix(p.Reason, c.reason) || !strings.HasPrefix(p.Advice, c.advice) {
			t.Errorf("%v: %s; %s", c.mib, p.Reason, p.Advice)
		}
	}
}
