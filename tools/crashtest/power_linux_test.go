package main

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// onDisk runs a test with the flags for a kind of disk, if that can be mounted here.
func onDisk(t *testing.T, fs string, writeThrough bool, test func(t *testing.T, args ...string)) {
	t.Run(fmt.Sprint(fs, ",write-through=", writeThrough), func(t *testing.T) {
		disk, err := newPowerLoss(&options{fs: fs, writeThrough: writeThrough}, t.TempDir())
		if err != nil {
			t.Skipf("no such disk to shut down here: %v", err)
		}
		testkit.Must(t, disk.close())
		test(t, "-mode", modeFS, "-fs", fs, fmt.Sprint("-write-through=", writeThrough))
	})
}

func onAllDisks(t *testing.T, test func(t *testing.T, args ...string)) {
	for _, fs := range fileSystems {
		onDisk(t, fs, false, test)
		onDisk(t, fs, true, test)
	}
}

// rolling has each round go on into segments that have got their zeros as spares.
var rolling = []string{"-rolls", "3", "-conns", "3", "-args", serverArgs + " --segment-bytes 4MiB"}

func TestPowerCuts(t *testing.T) {
	testkit.Slow(t)
	backends, turn := proc.Backends(t), 0
	onAllDisks(t, func(t *testing.T, args ...string) {
		turn++
		backend := backends[(turn+turn/2)%len(backends)] // so that each meets both kinds of cache
		args = append(args, "-rounds", testkit.BriefOrLong("1", "6"), "-backend", backend)
		crashes(t, append(args, rolling...)...)
	})
}

func TestPowerCutsInUnwrittenExtents(t *testing.T) {
	testkit.LongOnly(t)
	onAllDisks(t, func(t *testing.T, args ...string) {
		args = append(args, "-waves")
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
	bin := planted(t, "aof/internal/disk/direct_linux.go", "unix.O_DSYNC", "0")
	for _, fs := range []string{fsJournalled, fsXFS} {
		onDisk(t, fs, false, func(t *testing.T, args ...string) { mustCatch(t, bin, append(args, "-waves")...) })
	}
}

// On this disk alone, a commit that overwrites unsynced zeros is not durable.
func TestUnsyncedZerosAreCaught(t *testing.T) {
	testkit.LongOnly(t)
	bin := planted(t, "aof/zeros_unsynced.go", "u.file.Sync()", "error(nil)")
	onDisk(t, fsUnjournalled, true, func(t *testing.T, args ...string) {
		mustCatch(t, bin, append(args, rolling...)...)
	})
}

func mustCatch(t *testing.T, bin string, args ...string) {
	var out bytes.Buffer
	code := run(append(args, "-rounds", "6", "-backend", "evio", "-bin", bin, "-dir", t.TempDir()), &out, &out)
	t.Log(out.String())
	// If a later write has outlived the lost one, the server notices the gap itself, and does not start.
	caught := strings.Contains(out.String(), "LOST") || strings.Contains(out.String(), "damaged log")
	if code != 1 || !caught {
		t.Errorf("exit status %d", code)
	}
}

// planted builds a server with a fault.
func planted(t *testing.T, file, right, wrong string) string {
	overlay := proc.Plant(t, file, right, wrong)
	t.Setenv("AYDER_BUILD_FLAGS", os.Getenv("AYDER_BUILD_FLAGS")+" -overlay "+overlay)
	bin, err := proc.Build(t.TempDir())
	testkit.Must(t, err)
	return bin
}
