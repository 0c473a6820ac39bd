package raftlog

import (
	"testing"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/test/testkit"
)

func TestALoopIsWokenOnceWhenItsIndexIsDurable(t *testing.T) {
	log, err := aof.Open(aof.Options{
		Dir: "/log", FS: aoftest.NewMemFS(1), SegmentBytes: 1 << 20, FrameBytesMax: 1 << 10,
	}, nil)
	testkit.Must(t, err)
	defer log.Close()
	s := &store{
		log: log, thread: log.NewThread(aof.ThreadOptions{}), cache: newEntryCache(1, 1),
		prepare: func(uint64) error { return nil },
	}
	wakes := 0
	p := (&Node{o: Options{Log: log}}).NewProposer(func() { wakes++ })
	p.WakeWhenDurable(2)
	for i, want := range []int{0, 1, 1} {
		testkit.Must(t, s.StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Type: raft.LogNoop})) // which syncs
		p.progress(true)
		if wakes != want {
			t.Errorf("%d wakes at index %d, want %d", wakes, p.DurableIndex(), want)
		}
	}
	p.WakeWhenDurable(3)
	if wakes != 2 {
		t.Error("no wake for an index that was durable already")
	}
}
