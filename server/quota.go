package server

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"

	"ayder/internal/config"
)

// busyPollNs turns polling off in a cluster, where it gains nothing, and where the process has no core to spare. Under
// a small CPU quota it would use up the quota, and the kernel would then stop the server for the rest of the period.
func busyPollNs(c *config.Config, cores int) int64 {
	if c.HA != nil || min(cores, runtime.NumCPU()) < 2 || cpuQuota(os.DirFS("/")) < 2 {
		return 0
	}
	return int64(c.BusyPoll)
}

// cpuQuota is how many cores' time the control groups of this process allow it; infinite if none sets a limit.
// GOMAXPROCS cannot tell, because Go rounds a quota up to two.
func cpuQuota(root fs.FS) float64 {
	read := func(name ...string) string {
		text, _ := fs.ReadFile(root, path.Join(name...)) // a missing file sets no limit
		return string(text)
	}
	least := math.Inf(1)
	for line := range strings.Lines(read("proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || fields[1] != "" && !slices.Contains(strings.Split(fields[1], ","), "cpu") {
			continue
		}
		// A container sees its own group at the root of the mount, so the walk goes all the way up.
		for group, last := path.Clean("/"+fields[2]), ""; group != last; group, last = path.Dir(group), group {
			dir := path.Join("sys/fs/cgroup", fields[1], group)
			limit := read(dir, "cpu.max") + read(dir, "cpu.cfs_quota_us") + read(dir, "cpu.cfs_period_us") // v2 or v1
			var quota, period float64
			if _, err := fmt.Sscan(limit, &quota, &period); err == nil && quota > 0 {
				least = min(least, quota/period)
			}
		}
	}
	return least
}
