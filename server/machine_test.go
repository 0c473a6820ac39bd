package server

import (
	"math"
	"testing"
	"testing/fstest"

	"ayder/aof"
	"ayder/server/config"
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
	if ns := busyPollNs(noFiles{}, &config.Config{BusyPoll: 1000}, 1); ns != 0 {
		t.Errorf("one core polls for %d ns", ns)
	}
	if ns := busyPollNs(noFiles{}, &config.Config{BusyPoll: 1000, HA: &config.HA{}}, 8); ns != 0 {
		t.Errorf("a node of a cluster polls for %d ns", ns)
	}
}

func TestMemoryQuota(t *testing.T) {
	const machine, unlimited = 1 << 30, "9223372036854771712\n"
	for name, c := range map[string]struct {
		groups string
		files  map[string]string
		want   int64
	}{
		"no control groups":     {want: machine},
		"no limit":              {"0::/a\n", map[string]string{"a/memory.max": "max\n"}, machine},
		"more than the machine": {"0::/\n", map[string]string{"memory.max": "2000000000\n"}, machine},
		"container":             {"0::/\n", map[string]string{"memory.max": "5000\n", "memory.high": "max\n"}, 5000},
		"throttled earlier":     {"0::/\n", map[string]string{"memory.max": "max\n", "memory.high": "4000\n"}, 4000},
		"limit of a parent": {
			"0::/a/b\n", map[string]string{"a/b/memory.max": "9000\n", "a/memory.max": "6000\n"}, 6000,
		},
		"version 1, container": {
			"4:memory:/docker/1\n0::/\n", map[string]string{"memory/memory.limit_in_bytes": "7000\n"}, 7000,
		},
		"version 1, no limit": {"4:memory:/\n", map[string]string{"memory/memory.limit_in_bytes": unlimited}, machine},
	} {
		root := fstest.MapFS{
			"proc/self/cgroup": {Data: []byte(c.groups)},
			"proc/meminfo":     {Data: []byte("MemTotal:        1048576 kB\nMemFree:  5 kB\n")},
		}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := memoryQuota(root); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
	if got := memoryQuota(fstest.MapFS{}); got != 0 {
		t.Errorf("%d bytes on a system without /proc", got)
	}
}

// The first start must choose the same sizes as the later ones.
func TestVolumeOfDirectoryThatIsYetToBeMade(t *testing.T) {
	dir := t.TempDir()
	if got := volumeBytes(aof.OS(), dir+"/not/yet"); got == 0 {
		t.Error("the volume has no size")
	}
}
