package server

import (
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"ayder/internal/health"
	"ayder/internal/metrics"
)

const (
	rootMount    = "32 2 254:0 / / rw,relatime - ext4 /dev/vda rw\n"
	governorFile = "sys/devices/system/cpu/cpufreq/policy1/scaling_governor"
)

// goodHost has nothing that hurts, except in the given files.
func goodHost(changed map[string]string) *host {
	files := map[string]string{
		"proc/self/mountinfo": rootMount + "33 32 0:1 / /my rw - tmpfs tmpfs rw\n",
		"proc/self/cgroup":    "0::/\n", "sys/fs/cgroup/cpu.max": "50000 100000\n",
		"proc/stat":    "cpu  900 0 100 90000 0 0 0 1 0 0\n",
		"proc/meminfo": "SwapTotal: 4096 kB\nSwapFree: 4000 kB\n", "proc/self/status": "VmSwap:\t 0 kB\n",
		governorFile: "performance\n",
	}
	maps.Copy(files, changed)
	root := fstest.MapFS{}
	for name, text := range files {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	syncs := metrics.SyncTimes{Count: 100, Median: time.Millisecond, P99: 20 * time.Millisecond}
	return &host{root: root, system: "linux", dataDir: "/my data/ayder", syncs: syncs, filesMax: 65536}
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
		{"sys/fs/cgroup/cpu.stat", "nr_periods 40\nnr_throttled 7\n", "cpu_quota", "used up in 7 of 40"},
		{"proc/stat", "cpu  800 0 100 90000 0 0 0 100 0 0\n", "steal", "10.0%"},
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
	h.syncs.P99, h.filesMax = time.Second, 1024
	if checks, _ := inState(h, health.Hurts); checks != "sync open_files" {
		t.Errorf("%q hurts", checks)
	}
}

func TestWhatCannotBeReadOfAHostIsUnknown(t *testing.T) {
	const want = "file_system mount_options discard cpu_quota steal governor swap"
	mac, bare := goodHost(nil), goodHost(nil)
	mac.system, bare.root = "darwin", fstest.MapFS{}
	for _, h := range []*host{mac, bare} {
		if checks, _ := inState(h, health.Unknown); checks != want {
			t.Errorf("%s: %q is unknown", h.system, checks)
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
