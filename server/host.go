package server

import (
	"cmp"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"ayder/backup/objstore"
	"ayder/internal/health"
	"ayder/internal/metrics"
)

// From these on, the host gets advice.
const (
	syncsMin        = 100 // fewer commits give no 99th percentile
	syncMedianMax   = 5 * time.Millisecond
	syncTailMax     = 50 * time.Millisecond
	stolenShareMax  = 0.01 // of the time in which the processors had work
	openFilesMin    = 4096
	openFilesMargin = 0.8 // of the limit
)

// host is a machine as far as it matters for latency and durability. Checking it only reads.
type host struct {
	root      fs.FS
	system    string // GOOS
	dataDir   string // absolute, and without links
	replicas  bool   // a commit waits for other nodes too
	syncs     metrics.SyncTimes
	filesMax  uint64 // 0: unknown
	filesOpen int    // 0: unknown
}

// checkHost may block on the data directory.
func (s *Server) checkHost() []health.Finding {
	var m metrics.Sample
	s.broker.Observe(&m)
	h := host{root: os.DirFS("/"), system: runtime.GOOS, replicas: s.store.cluster != nil, syncs: m.SyncTimes()}
	h.dataDir = realPath(s.o.Config.DataDir)
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		h.filesMax = uint64(files.Cur)
	}
	for _, l := range s.listener.Loops() {
		h.filesOpen += int(l.Stats().Conns)
	}
	return h.check()
}

func (h *host) check() (all []health.Finding) {
	for _, c := range []struct {
		name  string
		linux bool
		check func() health.Finding
	}{
		{"sync", false, h.sync},
		{"file_system", true, h.onVolume(fileSystem)},
		{"mount_options", true, h.onVolume(mountOptions)},
		{"discard", true, h.onVolume(discard)},
		{"cpu_quota", true, h.quota},
		{"steal", true, h.steal},
		{"governor", true, h.governor},
		{"swap", true, h.swap},
		{"open_files", false, h.openFiles},
	} {
		f := unknown("This can be read only on Linux, and the server runs on %s.", h.system)
		if !c.linux || h.system == "linux" {
			f = c.check()
		}
		f.Check = c.name
		all = append(all, f)
	}
	return all
}

func good(format string, args ...any) health.Finding {
	return health.Finding{State: health.Good, Found: fmt.Sprintf(format, args...)}
}

func unknown(format string, args ...any) health.Finding {
	return health.Finding{State: health.Unknown, Found: fmt.Sprintf(format, args...)}
}

// hurtsIf turns a good finding into one with advice.
func hurtsIf(is bool, f health.Finding, advice string) health.Finding {
	if is {
		f.State, f.Advice = health.Hurts, advice
	}
	return f
}

// read returns "" for a file that cannot be read, which each check reports as unknown.
func (h *host) read(name string) string {
	text, _ := fs.ReadFile(h.root, name)
	return string(text)
}

// numberAfter finds the line that begins with the word name, and returns the number that follows.
func numberAfter(text, name string) (n int64, found bool) {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == name {
			n, err := strconv.ParseInt(words[1], 10, 64)
			return n, err == nil
		}
	}
	return 0, false
}

func (h *host) sync() health.Finding {
	s, what := h.syncs, "commits"
	advice := "Every synced write waits for this. Use a local SSD with power-loss protection, and keep other " +
		"writers off it."
	if h.replicas {
		what = "commits as the leader, with their replication,"
		advice += " Check the followers' disks and the network too."
	}
	if s.Count < syncsMin {
		return unknown("The node has timed only %d commits of its own, and %d are needed.", s.Count, syncsMin)
	}
	bound := func(d time.Duration) string {
		if d == math.MaxInt64 {
			return "many seconds"
		}
		return "up to " + d.String()
	}
	return hurtsIf(s.Median > syncMedianMax || s.P99 > syncTailMax,
		good("Half of %d %s took %s, and 99%% %s.", s.Count, what, bound(s.Median), bound(s.P99)), advice)
}

// volume is a line of /proc/self/mountinfo.
type volume struct {
	point, kind string
	options     []string // of the mount and of the file system
}

var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// volumeOf finds the mount that holds dir, which is absolute and without links. A later mount hides earlier ones at its
// point. The result is zero if there is none.
func (h *host) volumeOf(dir string) (v volume) {
	for line := range strings.Lines(h.read("proc/self/mountinfo")) {
		before, after, _ := strings.Cut(line, " - ")
		mount, system := strings.Fields(before), strings.Fields(after)
		if len(mount) < 6 || len(system) < 2 || dir == "" {
			continue
		}
		point := mountEscapes.Replace(mount[4])
		if len(point) >= len(v.point) && strings.HasPrefix(dir+"/", strings.TrimSuffix(point, "/")+"/") {
			v = volume{point, system[0], strings.Split(mount[5]+","+system[len(system)-1], ",")}
		}
	}
	return v
}

func (v volume) inMemory() bool {
	return slices.Contains([]string{"tmpfs", "ramfs", "devtmpfs", "rootfs"}, v.kind)
}

// onVolume applies a check to the mount that holds the data directory.
func (h *host) onVolume(check func(volume) health.Finding) func() health.Finding {
	return func() health.Finding {
		v := h.volumeOf(h.dataDir)
		if v.point == "" {
			return unknown("The volume of the data directory cannot be found.")
		}
		return check(v)
	}
}

// warnOfMemory says which of the server's directories a reboot would empty.
func (s *Server) warnOfMemory() {
	h, c := host{root: os.DirFS("/")}, &s.o.Config
	h.warnOfMemory(s.o.Logger, c.DataDir, "--data-dir", "every write, also those that were answered as durable")
	if to := c.Backup.To; to != "" && !objstore.IsBucket(to) {
		go h.warnOfMemory(s.o.Logger, to, "--backup-to", "the backup") // One that hangs must not hold up the start.
	}
}

func (h *host) warnOfMemory(logger *slog.Logger, dir, flag, loss string) {
	if v := h.volumeOf(realPath(dir)); v.inMemory() {
		logger.Warn(flag+" is in memory, so a reboot loses "+loss, "dir", dir, "file_system", v.kind)
	}
}

// realPath is absolute and without links, or empty if dir cannot be found.
func realPath(dir string) string {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, _ = filepath.EvalSymlinks(dir)
	}
	return dir
}

func fileSystem(v volume) health.Finding {
	f := good("The data is on %s, mounted at %s.", v.kind, v.point)
	if v.inMemory() {
		return hurtsIf(true, f, "That is memory, so a reboot loses every write. Move --data-dir to a disk.")
	}
	switch kind, _, _ := strings.Cut(v.kind, "."); kind {
	case "overlay", "aufs":
		return hurtsIf(true, f, "That is usually a container's own layer, which is deleted with it. Mount a volume.")
	case "nfs", "nfs4", "cifs", "smb3", "ceph", "lustre", "9p", "virtiofs", "vboxsf", "fuse", "fuseblk":
		return hurtsIf(true, f, "Its syncs pass through a network or another program, so they are slow and may not "+
			"reach a disk. Move --data-dir to a local disk.")
	}
	return f
}

func mountOptions(v volume) health.Finding {
	for _, option := range []string{"nobarrier", "barrier=0", "volatile", "fsync=volatile", "nostrictsync"} {
		if slices.Contains(v.options, option) {
			return hurtsIf(true, good("The volume is mounted with %s.", option),
				"A sync then does not wait for the disk, so a power cut can lose acknowledged writes. Remove it.")
		}
	}
	return good("No mount option weakens syncs.")
}

func discard(v volume) health.Finding {
	if !slices.Contains(v.options, "discard") && !slices.Contains(v.options, "discard=sync") {
		return good("The volume does not discard blocks as they are freed.")
	}
	return hurtsIf(true, good("The volume is mounted with discard."),
		"Freeing old segments then takes time from syncs. Mount it without, and run fstrim at a quiet time.")
}

func (h *host) quota() health.Finding {
	if h.read("proc/self/cgroup") == "" {
		return unknown("The control groups of the process cannot be read.")
	}
	cores := cpuQuota(h.root)
	if math.IsInf(cores, 1) {
		return good("No CPU quota is visible to the process.")
	}
	var periods, throttled int64
	for _, stat := range groupLimits(h.root, "cpu", "cpu.stat") {
		all, _ := numberAfter(stat, "nr_periods")
		if n, _ := numberAfter(stat, "nr_throttled"); n >= throttled && all > 0 {
			periods, throttled = all, n
		}
	}
	return hurtsIf(throttled > 0,
		good("The CPU quota is %.3g cores, and was used up in %d of %d periods.", cores, throttled, periods),
		"Each time, the kernel stops the server for the rest of the period. Raise or remove the quota; in "+
			"Kubernetes, set a CPU request and no limit.")
}

func (h *host) steal() health.Finding {
	var user, nice, system, idle, wait, irq, soft, stolen float64
	_, err := fmt.Sscanf(h.read("proc/stat"), "cpu %f %f %f %f %f %f %f %f",
		&user, &nice, &system, &idle, &wait, &irq, &soft, &stolen)
	if err != nil {
		return unknown("The kernel does not say how much time was stolen.")
	}
	share := stolen / max(user+nice+system+irq+soft+stolen, 1)
	return hurtsIf(share >= stolenShareMax,
		good("A hypervisor has taken %.1f%% of the processors' busy time since the boot.", 100*share),
		"The server stands still meanwhile. Use a machine with dedicated cores.")
}

func (h *host) governor() health.Finding {
	files, _ := fs.Glob(h.root, "sys/devices/system/cpu/cpufreq/policy*/scaling_governor") // the pattern is valid
	if len(files) == 0 {
		return unknown("The kernel shows no CPU governor, as is usual in a virtual machine.")
	}
	slow := ""
	for _, file := range files {
		if name := strings.TrimSpace(h.read(file)); name != "performance" {
			slow = cmp.Or(name, "unreadable")
		}
	}
	return hurtsIf(slow != "", good("The CPU governor is %s.", cmp.Or(slow, "performance")),
		"A core that has been idle answers more slowly. For the lowest latency: cpupower frequency-set -g performance")
}

func (h *host) swap() health.Finding {
	info := h.read("proc/meminfo")
	total, known := numberAfter(info, "SwapTotal:")
	free, _ := numberAfter(info, "SwapFree:")
	own, _ := numberAfter(h.read("proc/self/status"), "VmSwap:")
	switch {
	case !known:
		return unknown("The kernel does not say whether there is swap.")
	case total == 0 && own == 0:
		return good("The host has no swap.")
	}
	return hurtsIf(own > 0 || free < total/2,
		good("The host uses %d of %d MiB of swap, and the server has %d KiB there.", (total-free)>>10, total>>10, own),
		"A request that touches swapped memory waits for the disk. Add memory, or keep the server out of swap "+
			"(MemorySwapMax=0 in systemd).")
}

func (h *host) openFiles() health.Finding {
	if h.filesMax == 0 {
		return unknown("The limit of open files cannot be read.")
	}
	return hurtsIf(h.filesMax < openFilesMin || float64(h.filesOpen) > openFilesMargin*float64(h.filesMax),
		good("The server may open %d files, and has %d connections.", h.filesMax, h.filesOpen),
		"Each connection takes one, and further ones are refused. Raise the limit (LimitNOFILE in systemd, ulimit -n).")
}
