package server

import (
	"testing"
	"testing/fstest"
	"time"

	"ayder/internal/slow"
)

func TestThrottledTime(t *testing.T) {
	for name, files := range map[string]map[string]string{
		"version 1": {
			"proc/self/cgroup":                     "3:cpuset:/\n2:cpu,cpuacct:/a\n",
			"sys/fs/cgroup/cpu,cpuacct/a/cpu.stat": "nr_periods 9\nnr_throttled 4\nthrottled_time 3000000000\n",
		},
		"version 2, with a parent that is throttled too": {
			"proc/self/cgroup":           "0::/a/b\n",
			"sys/fs/cgroup/a/b/cpu.stat": "usage_usec 77\nnr_throttled 4\nthrottled_usec 1000000\nburst_usec 5\n",
			"sys/fs/cgroup/a/cpu.stat":   "throttled_usec 2000000\n",
		},
	} {
		root := fstest.MapFS{}
		for path, text := range files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := throttledTime(root); got != 3*time.Second {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestUsage(t *testing.T) {
	got := usage(fstest.MapFS{
		"proc/stat":              {Data: []byte("cpu  800 0 100 90000 0 0 0 100 0 0\ncpu0 1 2\n")},
		"proc/self/cgroup":       {Data: []byte("0::/\n")},
		"sys/fs/cgroup/cpu.stat": {Data: []byte("nr_periods 40\nnr_throttled 7\nthrottled_usec 900\n")},
	})
	want := slow.Usage{
		slow.BusyUs: 10e6, slow.StolenUs: 1e6, slow.ThrottledUs: 900, slow.QuotaPeriods: 40, slow.ThrottledPeriods: 7,
	}
	if got != want {
		t.Error(got)
	}
}
