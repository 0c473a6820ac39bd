package raftlog

import (
	"testing"
	"testing/synctest"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// withAWriteUnderWay runs a test in virtual time, on a node whose log has placed its first entry and not written it.
func withAWriteUnderWay(t *testing.T, test func(n *Node)) {
	synctest.Test(t, func(t *testing.T) {
		fs := aoftest.NewMemFS(1)
		release := make(chan struct{})
		log, err := aof.Open(aof.Options{Dir: "/d", FS: fs, SegmentBytes: 1 << 20, FrameBytesMax: 64 << 10}, nil)
		if err != nil {
			t.Fatal(err)
		}
		thread := log.NewThread(aof.ThreadOptions{})
		testkit.Eventually(t, "capacity", log.CanAppend)
		synctest.Wait() // or a spare segment may be half written, under a lock that stops virtual time
		fs.Pace(func(int) { <-release })
		b := record.NewBatch()
		b.Load(&record.Header{Kind: record.KindRaft, Term: 1}, []byte("x"))
		if err := thread.Append([]*record.Batch{b}); err != nil {
			t.Fatal(err)
		}
		test(newNode(Options{Log: log, Fatal: func(error) {}}))
		close(release)
		thread.Close()
		if err := log.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Neither the first look at a write nor the time in which the process was paused is a sign of a disk that hangs.
func TestOnlyADiskThatHangsEndsTheNode(t *testing.T) {
	withAWriteUnderWay(t, func(n *Node) {
		var d diskWatch
		look := func(after time.Duration) {
			time.Sleep(after)
			n.ticks.Add(1)
			d.check(n)
		}
		look(0)
		look(2 * diskHangsExit)
		if n.failed.Load() {
			t.Error("the node blames its disk for a pause")
		}
		for range diskHangsExit/monitorEvery + 1 {
			look(monitorEvery)
		}
		if !n.failed.Load() {
			t.Error("the node goes on with a disk that hangs")
		}
	})
}
