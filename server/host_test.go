package server

import (
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"ayder/internal/health"
	"ayder/internal/slow"
)

const (
	rootMount    = "32 2 254:0 / / rw,relatime - ext4 /dev/vda rw\n"
	ext4Options  = "proc/fs/ext4/dm-0/options"
	governorFile = "sys/devices/system/cpu/cpufreq/policy1/scaling_governor"
)

// goodHost has nothing that hurts, except in the given files.
func goodHost(changed map[string]string) *host {
	files := map[string]string{
		"proc/self/mountinfo": rootMount + "33 32 0:1 / /my rw - tmpfs tmpfs rw\n",
		"proc/self/cgroup":    "0::/\n", "sys/fs/cgroup/cpu.max": "50000 100000\n",
		ext4Options: "rw\nbarrier\nnodiscard\n", "sys/dev/block/254:0/uevent": "MAJOR=254\nDEVNAME=dm-0\n",
		"proc/meminfo": "SwapTotal: 4096 kB\nSwapFree: 4000 kB\n", "proc/self/status": "VmSwap:\t 0 kB\n",
		governorFile: "performance\n",
	}
	maps.Copy(files, changed)
	root := fstest.MapFS{}
	for name, text := range files {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	period := func(ms int64) slow.Period {
		return slow.Period{
			ToMs: ms, Commits: slow.Times{Count: 100, P50Us: 1000, P99Us: 20_000},
			Steal: &slow.Steal{BusyUs: 10e6, StolenUs: 10e3}, Quota: &slow.Quota{Periods: 40},
		}
	}
	return &host{
		root: root, system: "linux", dataDir: "/my data/ayder", past: period(3600e3), present: period(60e3),
		filesMax: 65536,
	}
}

// inState returns the names of the checks that have a state, and what they found.
func inState(h *host, state string) (checks, found string) {
	for _, f := range h.check() {
		if f.State == state && (f.Advice != "") == (state == health.Hurts) {
			checks, found = checks+" "+f.Check, found+f.Found
		}
	}
	return strings.TrimSpace(checks), found
}

func TestHostFindings(t *testing.T) {
	const mounts, volume = "proc/self/mountinfo", rootMount + `40 32 0:2 / /my\040data rw shared:1 - `
	for _, c := range []struct{ file, text, check, found string }{
		{"nothing", "", "", ""},
		{mounts, volume + "tmpfs tmpfs rw\n", "file_system", "tmpfs, mounted at /my data"},
		{mounts, volume + "fuse.sshfs a:/b rw\n", "file_system", "fuse.sshfs"},
		{mounts, rootMount + "41 32 0:3 / / rw - overlay overlay rw\n", "file_system", "overlay"},
		{mounts, volume + "ext4 /dev/b rw,nobarrier\n", "mount_options", "nobarrier"},
		{mounts, volume + "xfs /dev/b rw,discard\n", "discard", "discard"},
		{mounts, volume + "btrfs /dev/b rw,discard=async\n", "", ""},
		{ext4Options, "rw\nnobarrier\n", "mount_options", "nobarrier"},
		{ext4Options, "rw\ndiscard\n", "discard", "discard"},
		{"proc/stat", "cpu  800 0 100 90000 0 0 0 100 0 0\n", "", ""}, // that is since the boot
		{"sys/fs/cgroup/cpu.stat", "nr_periods 40\nnr_throttled 7\n", "", ""},
		{governorFile, "powersave\n", "governor", "powersave"},
		{"proc/self/status", "VmSwap:\t 12 kB\n", "swap", "12 KiB"},
		{"proc/meminfo", "SwapTotal: 4096 kB\nSwapFree: 1024 kB\n", "swap", "3 of 4 MiB"},
	} {
		checks, found := inState(goodHost(map[string]string{c.file: c.text}), health.Hurts)
		if checks != c.check || !strings.Contains(found, c.found) {
			t.Errorf("%q: %q hurts: %s", c.text, checks, found)
		}
	}
	h := goodHost(nil)
	h.past.Commits.P99Us, h.filesMax = 1e6, 1024
	if checks, _ := inState(h, health.Hurts); checks != "sync open_files" {
		t.Errorf("%q hurts", checks)
	}
}

func TestWhatCannotBeReadOfAHostIsUnknown(t *testing.T) {
	const want = "file_system mount_options discard cpu_quota steal governor swap"
	mac, bare := goodHost(nil), goodHost(nil)
	mac.system, bare.root = "darwin", fstest.MapFS{}
	bare.past.Steal, bare.present.Steal = nil, nil
	for _, h := range []*host{mac, bare} {
		if checks, _ := inState(h, health.Unknown); checks != want {
			t.Errorf("%s: %q is unknown", h.system, checks)
		}
	}
}

func TestACheckThatCouldNotLookIsUnknown(t *testing.T) {
	const mounts, volume = "proc/self/mountinfo", rootMount + `40 32 0:2 / /my\040data rw - `
	for _, c := range []struct{ file, text, checks string }{
		{"nothing", "", ""},
		{ext4Options, "", "mount_options discard"},
		{mounts, volume + "zfs tank rw\n", "mount_options discard"},
		{mounts, volume + "overlay overlay rw\n", "mount_options discard"},
		{mounts, volume + "xfs /dev/b rw\n", ""},
		{"sys/fs/cgroup/cpu.max", "", "cpu_quota"},
		{governorFile, "", "governor"},
		{"proc/self/status", "", "swap"},
	} {
		if checks, found := inState(goodHost(map[string]string{c.file: c.text}), health.Unknown); checks != c.checks {
			t.Errorf("%s with %q: %q is unknown: %s", c.file, c.text, checks, found)
		}
	}
}

func TestTheHostIsJudgedByItsRecentPast(t *testing.T) {
	stuck := slow.Times{Count: 7, P50Us: 3e6, P99Us: 3e6, MaxUs: 3e6}
	for _, c := range []struct {
		change       func(*host)
		check, found string
	}{
		{func(h *host) { h.past.Quota.ThrottledPeriods = 7 }, "cpu_quota", "in 7 of 40 periods in the last 1h."},
		{func(h *host) { h.past.Steal.StolenUs = 1e6 }, "steal", "10.0% of the processors' busy time in the last 1h."},
		{func(h *host) { h.present.Steal.StolenUs = 1e6 }, "steal", "in the last 1m."},
		{func(h *host) { h.past.Steal = &slow.Steal{BusyUs: 20e3, StolenUs: 10e3} }, "", ""},
		{func(h *host) { h.present.Commits = stuck }, "sync", "7 commits took up to 3s in the last 1m"},
		{func(h *host) { h.present.Commits = slow.Times{Count: 1, P50Us: 3e6, P99Us: 3e6} }, "", ""},
		{func(h *host) { h.replicas, h.present = true, slow.Period{Disk: stuck} }, "sync", "7 syncs took up to 3s"},
	} {
		h := goodHost(nil)
		c.change(h)
		if checks, found := inState(h, health.Hurts); checks != c.check || !strings.Contains(found, c.found) {
			t.Errorf("want %q with %q; %q hurts: %s", c.check, c.found, checks, found)
		}
	}
}

func TestADirectoryInMemoryIsWarnedOf(t *testing.T) {
	dir, link := realPath(t.TempDir()), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	for kind, want := range map[string]bool{"tmpfs": true, "ramfs": true, "xfs": false} {
		var said strings.Builder
		mount := "40 32 0:2 / " + dir + " rw - " + kind + " x rw"
		h := goodHost(map[string]string{"proc/self/mountinfo": rootMount + mount})
		h.warnOfMemory(slog.New(slog.NewTextHandler(&said, nil)), link, "--data-dir", "all")
		if strings.Contains(said.String(), "--data-dir is in memory") != want {
			t.Errorf("%s: %q", kind, &said)
		}
	}
}
