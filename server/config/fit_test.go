package config

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

func fitted(t *testing.T, m Machine, args string) Config {
	t.Helper()
	c, err := Parse(strings.Fields(args), none)
	if err != nil {
		t.Fatal(err)
	}
	c.Fit(m)
	return c
}

func TestFit(t *testing.T) {
	const cluster = "--ha-enabled"
	for _, tt := range []struct {
		memory, volume int64 // MiB
		args           string
		want           string // MiB of segment, body, tail, uploads, rocket topics, heap and keys; connections
	}{
		{0, 0, "", "64 8 256 256 4096 0 2048 65536"},
		{65536, 1 << 20, "", "64 8 256 256 4096 52960 13240 65536"},
		{4096, 0, "", "64 8 256 256 1024 2272 568 65536"},
		{1024, 0, "", "64 8 128 64 128 608 152 16384"},
		{512, 0, "", "64 8 64 32 64 288 72 8192"},
		{256, 0, "", "32 8 32 16 32 144 36 4096"},
		{128, 0, "", "16 4 16 8 16 72 18 2048"},
		{64, 0, "", "8 2 8 4 8 36 9 1024"},
		{65536, 0, "--memory-limit 128MiB", "16 4 16 8 16 72 18 2048"},

		{0, 974, "", "64 8 256 256 4096 0 2048 65536"},
		{0, 300, "", "16 4 256 256 4096 0 2048 65536"},
		{0, 20, "", "4 1 256 256 4096 0 2048 65536"},

		{0, 0, "--segment-bytes 8MiB", "8 2 256 256 4096 0 2048 65536"},
		{0, 0, "--segment-bytes 32MiB", "32 8 256 256 4096 0 2048 65536"},
		{0, 0, "--body-bytes 20MiB", "80 20 256 256 4096 0 2048 65536"},
		{128, 0, "--body-bytes 8MiB", "32 8 16 8 16 48 12 2048"},
		{128, 0, "--segment-bytes 64MiB", "64 8 16 8 16 32 8 2048"},
		{
			128, 0, "--tail-bytes 32MiB --upload-bytes 2MiB --rocket-bytes 1MiB --idempotency-bytes 7MiB --conns 9",
			"16 4 32 2 1 71 7 9",
		},

		// The longest body is the same on all machines.
		{0, 0, cluster, "64 8 256 256 4096 0 2048 65536"},
		{192, 0, cluster, "36 8 32 16 32 82 20 4096"},
		{0, 300, cluster, "36 8 256 256 4096 0 2048 65536"},
		{128, 0, cluster + " --body-bytes 1MiB", "16 1 16 8 16 72 18 2048"},
	} {
		c := fitted(t, Machine{MemoryBytes: tt.memory * mib, VolumeBytes: tt.volume * mib}, tt.args)
		got := fmt.Sprint(c.SegmentBytes/mib, c.BodyBytesMax/mib, c.TailBytes/mib, c.UploadBytes/mib,
			c.RocketBytes/mib, c.HeapBytes()/mib, c.IdempotencyBytes/mib, c.ConnsMax)
		if err := c.checkSizes(); got != tt.want || err != nil {
			t.Errorf("%+v: got %s, %v", tt, got, err)
		}
	}
}

func TestGivenSizesThatDisagreeAreRefused(t *testing.T) {
	c := fitted(t, Machine{}, "--segment-bytes 8MiB --body-bytes 8MiB")
	if c.Resolve() == nil {
		t.Error("a segment may be as small as a body")
	}
}

func TestLoopsFollowTheBudget(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(17))
	for args, want := range map[string]int{
		"": 16, "--memory-limit 128MiB": 1, "--memory-limit 512MiB": 4, "--memory-limit 128MiB --loops 4": 4,
	} {
		if c := fitted(t, Machine{}, args); c.Resolve() != nil || c.Loops != want {
			t.Errorf("%q: %d loops, want %d", args, c.Loops, want)
		}
	}
}

func TestOnlyAGivenNumberOfCommitsIsABound(t *testing.T) {
	for variable, want := range map[string]int{"": 16, "2": 2, "40": 40} {
		env := map[string]string{"AYDER_COMMITS_IN_FLIGHT": variable}
		c, err := Parse(nil, func(name string) string { return env[name] })
		if got := c.CommitsInFlightMax(); err != nil || got != want {
			t.Errorf("%q: %d, %v", variable, got, err)
		}
	}
}
