package server

import (
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"ayder/aof"
	"ayder/internal/units"
	"ayder/server/config"
)

// root has the machine's proc and sys.
func (o *Options) root() fs.FS {
	if o.Simulated {
		return noFiles{}
	}
	return os.DirFS("/")
}

type noFiles struct{}

func (noFiles) Open(string) (fs.File, error) { return nil, fs.ErrNotExist }

// filesMax is the process's limit of open files, or 0 if that is unknown.
func (o *Options) filesMax() uint64 {
	var files syscall.Rlimit
	if o.Simulated || syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return 0
	}
	return uint64(files.Cur)
}

// shareOfFiles is most, or the limit of open files ÷ divisor if that is less.
func (o *Options) shareOfFiles(divisor uint64, most int) int {
	if files := o.filesMax(); files > 0 {
		return int(min(files/divisor, uint64(most)))
	}
	return most
}

// busyPollNs turns polling off in a cluster, where it gains nothing, and where the process has no core to spare. Under
// a small CPU quota it would use up the quota, and the kernel would then stop the server for the rest of the period.
func busyPollNs(root fs.FS, c *config.Config, cores int) int64 {
	if c.HA != nil || min(cores, runtime.NumCPU()) < 2 || cpuQuota(root) < 2 {
		return 0
	}
	return int64(c.BusyPoll)
}

// cpuQuota is how many cores' time the control groups of this process allow it; infinite if none sets a limit.
// GOMAXPROCS cannot tell, because Go rounds a quota up to two.
func cpuQuota(root fs.FS) float64 {
	least := math.Inf(1)
	for _, limit := range groupLimits(root, "cpu", "cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us") {
		var quota, period float64
		if _, err := fmt.Sscan(limit, &quota, &period); err == nil && quota > 0 {
			least = min(least, quota/period)
		}
	}
	return least
}

// MachineMemory is how many bytes this process can have: the lowest limit of its control groups, or else the machine's
// memory. It is 0 on systems other than Linux.
func MachineMemory() int64 { return memoryQuota(os.DirFS("/")) }

func memoryQuota(root fs.FS) int64 {
	var least int64
	info, _ := fs.ReadFile(root, "proc/meminfo")
	if _, err := fmt.Sscanf(string(info), "MemTotal: %d kB", &least); err != nil {
		return 0
	}
	least <<= 10
	for _, limits := range groupLimits(root, "memory", "memory.max", "memory.high", "memory.limit_in_bytes") {
		for limit := range strings.FieldsSeq(limits) {
			if n, err := strconv.ParseInt(limit, 10, 64); err == nil && n > 0 {
				least = min(least, n)
			}
		}
	}
	return least
}

// groupLimits returns a text for each control group of this process, of version 1 or 2, and for each of their parents.
// It is the content of those of the named files that the group has.
func groupLimits(root fs.FS, controller string, files ...string) (limits []string) {
	read := func(name ...string) string {
		text, _ := fs.ReadFile(root, path.Join(name...)) // a missing file sets no limit
		return string(text)
	}
	for line := range strings.Lines(read("proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || (fields[1] != "" && !slices.Contains(strings.Split(fields[1], ","), controller)) {
			continue
		}
		// A container sees its own group at the root of the mount, so the walk goes all the way up.
		for group, last := path.Clean("/"+fields[2]), ""; group != last; group, last = path.Dir(group), group {
			limit := ""
			for _, file := range files {
				limit += read("sys/fs/cgroup", fields[1], group, file)
			}
			limits = append(limits, limit)
		}
	}
	return limits
}

// volumeBytes is the size of the volume that dir is on, or will be on once it is made; 0 if that cannot be told.
func volumeBytes(fsys aof.FS, dir string) int64 {
	for last := ""; dir != last; dir, last = filepath.Dir(dir), dir {
		if _, size := fsys.Space(dir); size > 0 {
			return int64(min(size, math.MaxInt64))
		}
	}
	return 0
}

// logSizes says what Fit has chosen.
func logSizes(c *config.Config, logger *slog.Logger) {
	size := units.FormatSize
	logger.Info("sizes", "memory", size(c.MemoryLimit>>20<<20), "heap", size(c.HeapBytes()),
		"stored", size(c.StoredBytes()),
		"segment", size(c.SegmentBytes), "tail", size(c.TailBytes), "body", size(c.BodyBytesMax),
		"uploads", size(c.UploadBytes), "rocket", size(c.RocketBytes), "idempotency_keys", c.IdempotencyKeys,
		"idempotency_bytes", size(c.IdempotencyBytes), "conns", c.ConnsMax)
}
