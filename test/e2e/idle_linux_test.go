package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// schedulings has a line for each thread of a process, which changes whenever that runs.
func schedulings(t *testing.T, pid int) (all []string) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	if len(files) == 0 {
		t.Skip("the kernel keeps no statistics of its scheduler")
	}
	for _, file := range files {
		text, _ := os.ReadFile(file)
		all = append(all, string(text))
	}
	return all
}

// Of an idle server, no thread runs for seconds. That is not so with evio, which wakes ten times a second by itself.
func TestIdleServerSleeps(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	proc.NotEmulated(t, "the emulator has threads of its own")
	if !slices.Contains(proc.Backends(t), "uring") {
		t.Skip("no io_uring")
	}
	s := proc.Run(t, proc.Options{Backend: "uring", Args: []string{"--slow-after=1ms"}})
	c := s.Connect(t)
	c.MustProduce(t, "t", 0, []byte("x"))
	c.MustDo(t, "GET", "/metrics", "")
	c.Close()
	last, since := schedulings(t, s.Pid()), time.Now()
	testkit.Eventually(t, "six seconds in which no thread runs", func() bool {
		time.Sleep(100 * time.Millisecond)
		if now := schedulings(t, s.Pid()); !slices.Equal(now, last) {
			last, since = now, time.Now()
		}
		return time.Since(since) > 6*time.Second
	})
}
