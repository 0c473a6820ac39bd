package server

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/test/testkit"
)

func TestNobodyWaitsForLoopsThatNeverBegan(t *testing.T) {
	s, err := Open(*storeOptions(t, "--listen=127.0.0.1:0"))
	testkit.Must(t, err)
	s.Abort()
	testkit.Must(t, s.Serve())
	var returned atomic.Bool
	go func() { s.Advance(time.Second); returned.Store(true) }()
	testkit.Eventually(t, "Advance returns", returned.Load)
}

func TestShardsFollowTheLoops(t *testing.T) {
	for _, want := range []struct {
		args                  string
		cores, shards, spared int
	}{
		{"--loops=1", 2, 1, 0},
		{"--loops=3", 4, 1, 0},
		{"--loops=7", 8, 1, 1},
		{"--loops=7", 2, 1, 0},
		{"--loops=15", 16, 2, 2},
		{"--loops=63", 64, 8, 8},
		{"--loops=7 --shards=3", 8, 3, 0},
		{"--loops=7 --shards=9", 8, 7, 0},
	} {
		c := &storeOptions(t, strings.Fields(want.args)...).Config
		testkit.Must(t, c.Resolve())
		if spared := sparedLoops(c, want.cores); c.Shards != want.shards || spared != want.spared {
			t.Errorf("%d shards and %d spared loops, want %+v", c.Shards, spared, want)
		}
	}
}
