package server

import (
	"cmp"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/backup/objstore"
	"ayder/internal/health"
	"ayder/internal/slow"
)

// From these on, the host gets advice.
const (
	syncsMin        = 100 // fewer commits give no 99th percentile
	medianSyncsMin  = 5
	syncMedianMax   = 5 * time.Millisecond
	syncTailMax     = 50 * time.Millisecond
	stolenShareMax  = 0.01        // of the time in which the processors had work
	busyMin         = time.Second // of which a share can be told, since the kernel counts in hundredths
	openFilesMin    = 4096
	openFilesMargin = 0.8 // of the limit
)

// host is a machine as far as it matters for latency and durability. Checking it only reads.
type host struct {
	root      fs.FS
	system    string      // GOOS
	dataDir   string      // absolute, and without links
	replicas  bool        // a commit waits for other nodes too
	past      slow.Period // the time that was asked about
	present   slow.Period // its last minute
	filesMax  uint64      // 0: unknown
	filesOpen int         // 0: unknown
}

// checkHost may block on the data directory. What changes, it judges by the time since so long ago.
func (s *Server) checkHost(since time.Duration) []health.Finding {
	h := host{root: s.o.root(), system: runtime.GOOS, replicas: s.store.cluster != nil, filesMax: s.o.filesMax()}
	h.past = s.slow.History(since, 0, 0).Total
	h.present = s.slow.History(min(since, time.Minute), 0, 0).Total
	if !s.o.Simulated {
		h.dataDir = realPath(s.o.Config.DataDir)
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
		{"sync", false, h.overTime(h.sync)},
		{"file_system", true, h.onVolume(fileSystem)},
		{"mount_options", true, h.onVolume(mountOptions)},
		{"discard", true, h.onVolume(discard)},
		{"cpu_quota", true, h.overTime(h.quota)},
		{"steal", true, h.overTime(h.steal)},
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

// overTime applies a check to the time that was asked about. If that finds nothing, the last minute is judged too,
// because a good hour would hide it.
func (h *host) overTime(check func(p *slow.Period, when string) health.Finding) func() health.Finding {
	judge := func(p *slow.Period) health.Finding {
		return check(p, "in the last "+wholeSeconds(time.Duration(p.ToMs-p.FromMs)*time.Millisecond))
	}
	return func() health.Finding {
		past, present := judge(&h.past), judge(&h.present)
		if past.State != health.Hurts && present.State == health.Hurts {
			return present
		}
		return past
	}
}

// wholeSeconds writes a time like 25s, 1m5s or 1h.
func wholeSeconds(d time.Duration) string {
	text := max(d, time.Second).Round(time.Second).String()
	return strings.Replace(strings.Replace(text, "m0s", "m", 1), "h0m", "h", 1)
}

func (h *host) sync(p *slow.Period, when string) health.Finding {
	s, what := p.Commits, "commits"
	advice := "Every synced write waits for this. Use a local SSD with power-loss protection, and keep other " +
		"writers off it."
	switch {
	case !h.replicas:
	case p.Disk.Count > 2*s.Count: // it has followed for most of the time
		s, what = p.Disk, "syncs"
	default:
		what = "commits as the leader, with their replication,"
		advice += " Check the followers' disks and the network too."
	}
	us := func(n int64) time.Duration {
		d := time.Duration(n) * time.Microsecond
		if d > 10*time.Millisecond {
			return d.Round(time.Millisecond)
		}
		return d
	}
	slowMedian := s.Count >= medianSyncsMin && s.P50Us > syncMedianMax.Microseconds()
	switch {
	case s.Count == 0:
		return unknown("The node has timed no commits %s.", when)
	case s.Count >= syncsMin:
		return hurtsIf(slowMedian || s.P99Us > syncTailMax.Microseconds(),
			good("Half of %d %s took up to %v %s, 99%% up to %v, and the slowest %v.",
				s.Count, what, us(s.P50Us), when, us(s.P99Us), us(s.MaxUs)), advice)
	case slowMedian:
		return hurtsIf(true, good("Half of %d %s took up to %v %s, and the slowest %v.",
			s.Count, what, us(s.P50Us), when, us(s.MaxUs)), advice)
	}
	return unknown("The node has timed only %d of the %d commits that are needed %s. The slowest took %v.",
		s.Count, syncsMin, when, us(s.MaxUs))
}

// volume is a line of /proc/self/mountinfo.
type volume struct {
	point, kind    string
	device, source string   // as in 254:0, and /dev/vda
	options        []string // of the mount and of the file system
	hidden         string   // says what else can be set, if options may not be all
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
			v = volume{point: point, kind: system[0], device: mount[2], source: system[1]}
			v.options = strings.Split(mount[5]+","+system[len(system)-1], ",")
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
		h.addOwnOptions(&v)
		return check(v)
	}
}

// addOwnOptions looks for the settings of a volume that the list of mounts leaves out.
func (h *host) addOwnOptions(v *volume) {
	switch v.kind {
	case "xfs", "btrfs", "f2fs", "tmpfs", "ramfs":
	case "ext2", "ext3", "ext4":
		name := filepath.Base(v.source) // which can be a link, such as /dev/root or /dev/mapper/data
		for line := range strings.FieldsSeq(h.read("sys/dev/block/" + v.device + "/uevent")) {
			if own, is := strings.CutPrefix(line, "DEVNAME="); is {
				name = strings.ReplaceAll(own, "/", "!")
			}
		}
		all := strings.Fields(h.read("proc/fs/ext4/" + name + "/options"))
		v.options = append(v.options, all...)
		if len(all) == 0 {
			v.hidden = "the volume's own default options cannot be read (tune2fs -l shows them)"
		}
	case "zfs":
		v.hidden = "ZFS does not show its settings to the server (zfs get sync and zpool get autotrim do)"
	default:
		v.hidden = "the server cannot see all that decides it on " + v.kind
	}
}

// warnOfMemory says which of the server's directories a reboot would empty.
func (s *Server) warnOfMemory() {
	if s.o.Simulated {
		return
	}
	h, c := host{root: s.o.root()}, &s.o.Config
	h.warnOfMemory(s.o.Logger, c.DataDir, "--data-dir", "every write, also those that were answered as durable")
	if to := c.Backup.To; to != "" && !objstore.IsBucket(to) {
		go h.warnOfMemory(s.o.Logger, to, "--backup-to", "the backup") // One that hangs must not hold up the start.
	}
	if to := c.Tier.To; to != "" && !objstore.IsBucket(to) {
		go h.warnOfMemory(s.o.Logger, to, "--tier-to", "the files of tiered topics")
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
				"A sync then does not wait for the disk, so a power cut can lose acknowledged writes. Remove it "+
					"from the mount's options, or from the volume's defaults (tune2fs -o).")
		}
	}
	if v.hidden != "" {
		return unknown("Syncs may not wait for the disk: %s.", v.hidden)
	}
	return good("No mount option weakens syncs.")
}

func discard(v volume) health.Finding {
	switch {
	case slices.Contains(v.options, "discard") || slices.Contains(v.options, "discard=sync"):
		return hurtsIf(true, good("The volume is mounted with discard."),
			"Freeing old segments then takes time from syncs. Mount it without, and run fstrim at a quiet time.")
	case v.hidden != "":
		return unknown("The volume may discard blocks as they are freed: %s.", v.hidden)
	}
	return good("The volume does not discard blocks as they are freed.")
}

func (h *host) quota(p *slow.Period, when string) health.Finding {
	if strings.Join(groupLimits(h.root, "cpu", "cpu.max", "cpu.cfs_quota_us", "cpu.stat"), "") == "" {
		return unknown("The control groups of the process cannot be read.")
	}
	cores, q := cpuQuota(h.root), p.Quota
	switch {
	case math.IsInf(cores, 1):
		return good("No CPU quota is visible to the process.")
	case q == nil:
		return unknown("The CPU quota is %.3g cores, and the kernel does not say how often it was used up.", cores)
	}
	return hurtsIf(q.ThrottledPeriods > 0,
		good("The CPU quota is %.3g cores, and was used up in %d of %d periods %s.",
			cores, q.ThrottledPeriods, q.Periods, when),
		"Each time, the kernel stops the server for the rest of the period. Raise or remove the quota; in "+
			"Kubernetes, set a CPU request and no limit.")
}

func (h *host) steal(p *slow.Period, when string) health.Finding {
	switch {
	case p.Steal == nil:
		return unknown("The kernel does not say how much time was stolen.")
	case p.Steal.BusyUs < busyMin.Microseconds():
		return unknown("The processors had too little work %s to tell whether time is stolen.", when)
	}
	share := float64(p.Steal.StolenUs) / float64(p.Steal.BusyUs)
	return hurtsIf(share >= stolenShareMax,
		good("A hypervisor has taken %.1f%% of the processors' busy time %s.", 100*share, when),
		"The server stands still meanwhile. Use a machine with dedicated cores.")
}

func (h *host) governor() health.Finding {
	files, _ := fs.Glob(h.root, "sys/devices/system/cpu/cpufreq/policy*/scaling_governor") // the pattern is valid
	if len(files) == 0 {
		return unknown("The kernel shows no CPU governor, as is usual in a virtual machine.")
	}
	other, unreadable := "", false
	for _, file := range files {
		if name := strings.TrimSpace(h.read(file)); name != "performance" {
			other, unreadable = cmp.Or(name, other), unreadable || name == ""
		}
	}
	if other == "" && unreadable {
		return unknown("The CPU governor cannot be read.")
	}
	return hurtsIf(other != "", good("The CPU governor is %s.", cmp.Or(other, "performance")),
		"A core that has been idle answers more slowly. For the lowest latency: cpupower frequency-set -g performance")
}

func (h *host) swap() health.Finding {
	info := h.read("proc/meminfo")
	total, known := numberAfter(info, "SwapTotal:")
	free, _ := numberAfter(info, "SwapFree:")
	own, ownKnown := numberAfter(h.read("proc/self/status"), "VmSwap:")
	switch {
	case !known:
		return unknown("The kernel does not say whether there is swap.")
	case total == 0 && own == 0:
		return good("The host has no swap.")
	case !ownKnown && free >= total/2:
		return unknown("The kernel does not say whether the server is swapped out.")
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
