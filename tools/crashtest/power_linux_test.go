package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// onFileSystems runs a test for each file system that can be mounted here, with the flags for it.
func onFileSystems(t *testing.T, test func(t *testing.T, args ...string)) {
	for _, fs := range []string{"ext4", "xfs"} {
		t.Run(fs, func(t *testing.T) {
			disk, err := newPowerLoss(&options{fs: fs}, t.TempDir())
			if err != nil {
				t.Skipf("no %s to shut down here: %v", fs, err)
			}
			testkit.Must(t, disk.close())
			test(t, "-mode", modeFS, "-fs", fs, "-waves")
		})
	}
}

func TestPowerCutsInUnwrittenExtents(t *testing.T) {
	testkit.LongOnly(t)
	onFileSystems(t, func(t *testing.T, args ...string) {
		for _, backend := range proc.Backends(t) {
			crashes(t, append(args, "-rounds", "2", "-backend", backend)...)
		}
		crashes(t, append(args, "-rounds", "2", "-args", serverArgs+" --loops 3 --shards 2")...)
		crashes(t, append(args, "-rounds", "2", "-raft")...)
	})
}

// Without the sync, a direct write still reaches the loop device, so only the lost conversion of its extent can show.
func TestAMissingSyncIsCaught(t *testing.T) {
	testkit.LongOnly(t)
	bin := withoutSync(t)
	onFileSystems(t, func(t *testing.T, args ...string) {
		var out bytes.Buffer
		args = append(args, "-rounds", "6", "-backend", "evio", "-bin", bin, "-dir", t.TempDir())
		code := run(args, &out, &out)
		t.Log(out.String())
		// If a later write has outlived the lost one, the server notices the gap itself, and does not start.
		caught := strings.Contains(out.String(), "LOST") || strings.Contains(out.String(), "damaged log")
		if code != 1 || !caught {
			t.Errorf("exit status %d", code)
		}
	})
}

// withoutSync builds a server that opens its segments without O_DSYNC.
func withoutSync(t *testing.T) string {
	overlay := proc.Plant(t, "aof/internal/disk/direct_linux.go", "unix.O_DSYNC", "0")
	t.Setenv("AYDER_BUILD_FLAGS", os.Getenv("AYDER_BUILD_FLAGS")+" -overlay "+overlay)
	bin, err := proc.Build(t.TempDir())
	testkit.Must(t, err)
	return bin
}
