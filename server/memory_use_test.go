package server

import (
	"log/slog"
	"strings"
	"testing"
)

func TestTheLargestKindsOfMemoryAreNamed(t *testing.T) {
	for _, c := range []struct {
		mib            map[string]int64
		reason, advice string // the end of one, and the beginning of the other
	}{
		{
			map[string]int64{"idempotency_keys": 30, "topics": 1, "jobs": 9},
			"about 30.0 MiB for idempotency keys, 9.0 MiB for delayed, blocked and leased jobs",
			"lower --idempotency-window",
		},
		{
			map[string]int64{"streams": 9, "pipelines": 12, "schemas": 8, "runners": 11},
			"about 12.0 MiB for pipelines, 11.0 MiB for runners, 9.0 MiB for durable streams", "delete pipelines",
		},
		{map[string]int64{"runners": 40}, "about 40.0 MiB for runners", "delete links"},
	} {
		var use memoryUse
		for i, kind := range storedKinds {
			use = append(use, memoryPart{&storedKinds[i], c.mib[kind.label] << 20})
		}
		p := use.sorted().problem()
		if !strings.HasSuffix(p.Reason, c.reason) || !strings.HasPrefix(p.Advice, c.advice) {
			t.Errorf("%v: %s; %s", c.mib, p.Reason, p.Advice)
		}
	}
}

func TestMemoryIsFullUntilATenthIsFree(t *testing.T) {
	m := &memoryLimit{limit: 100, logger: slog.New(slog.DiscardHandler), forced: func() bool { return false }}
	m.logIndex = func() int64 { return 0 }
	for i, step := range []struct {
		stored int64
		full   bool
	}{{0, false}, {99, false}, {100, true}, {91, true}, {90, false}, {99, false}} {
		m.stored = func() int64 { return step.stored }
		m.countAt.Store(0)
		if m.full() != step.full {
			t.Errorf("step %d: with %d bytes stored, full is %v", i, step.stored, !step.full)
		}
	}
}

func TestMessagesAreRefusedOnlyForTheLogsIndex(t *testing.T) {
	m := &memoryLimit{limit: 100, logger: slog.New(slog.DiscardHandler), forced: func() bool { return false }}
	for i, step := range []struct {
		stored, index int64
		refused       bool
	}{{200, 19, false}, {100, 49, false}, {100, 50, true}, {10, 125, true}, {10, 124, false}, {10, 139, false}} {
		m.stored, m.logIndex = func() int64 { return step.stored }, func() int64 { return step.index }
		m.countAt.Store(0)
		if m.fullForMessages() != step.refused || m.full() != (step.refused || step.stored >= 100) {
			t.Errorf("step %d: %+v", i, step)
		}
	}
}
