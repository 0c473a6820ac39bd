package server

import (
	"math"
	"testing"
	"testing/fstest"

	"ayder/internal/config"
)

func TestCPUQuota(t *testing.T) {
	for name, c := range map[string]struct {
		groups string
		files  map[string]string
		want   float64
	}{
		"no control groups": {want: math.Inf(1)},
		"no limit":          {"0::/a\n", map[string]string{"a/cpu.max": "max 100000\n"}, math.Inf(1)},
		"container":         {"0::/\n", map[string]string{"cpu.max": "50000 100000\n"}, 0.5},
		"limit of a parent": {
			"0::/a/b\n", map[string]string{"a/b/cpu.max": "400000 100000\n", "a/cpu.max": "150000 100000\n"}, 1.5,
		},
		"version 1, container": {
			"5:cpuset:/x\n4:cpu,cpuacct:/docker/1\n",
			map[string]string{"cpu,cpuacct/cpu.cfs_quota_us": "25000\n", "cpu,cpuacct/cpu.cfs_period_us": "100000\n"},
			0.25,
		},
		"version 1, no limit": {
			"4:cpu:/\n",
			map[string]string{"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n"},
			math.Inf(1),
		},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cpuQuota(root); got != c.want {
			t.Errorf("%s: %v cores, want %v", name, got, c.want)
		}
	}
}

func TestWhoDoesNotPoll(t *testing.T) {
	if ns := busyPollNs(&config.Config{BusyPoll: 1000}, 1); ns != 0 {
		t.Errorf("one core polls for %d ns", ns)
	}
	if ns := busyPollNs(&config.Config{BusyPoll: 1000, HA: &config.HA{}}, 8); ns != 0 {
		t.Errorf("a node of a cluster polls for %d ns", ns)
	}
}
