package raftlog

import (
	"runtime"
	"testing"
	"weak"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// A large entry is a part of its message, so whatever refers to it keeps all of that, beyond the cache's limit.
func TestOnlyTheCacheKeepsALargeEntry(t *testing.T) {
	log, err := aof.Open(aof.Options{
		Dir: "/log", FS: aoftest.NewMemFS(1), SegmentBytes: 1 << 20, FrameBytesMax: 2 * loadedBytesMax,
	}, nil)
	testkit.Must(t, err)
	defer log.Close()
	s := &store{
		log: log, thread: log.NewThread(aof.ThreadOptions{OpenMax: 1}), cache: newEntryCache(1, 1),
		prepare: func(uint64) error { return nil },
	}
	entry := func(index uint64, size int) *raft.Log {
		b := record.NewBatch()
		b.AppendRecord(record.Stream{Topic: 1}, index, &record.Record{Value: make([]byte, size)})
		return &raft.Log{Index: index, Term: 1, Data: b.Seal(record.Header{Index: index, Term: 1}, 0)}
	}
	large := entry(2, loadedBytesMax)
	message := weak.Make(&large.Data[0])
	testkit.Must(t, s.StoreLogs([]*raft.Log{entry(1, 10), large}))
	testkit.Must(t, s.StoreLog(entry(3, 10)))
	testkit.Eventually(t, "the message is collected", func() bool {
		runtime.GC()
		return message.Value() == nil
	})
	runtime.KeepAlive(s)
}

// Raft offers an entry again that it could not store, while the process is still on its way out.
func TestAFailedStoreRefusesWhatFollows(t *testing.T) {
	disk := aoftest.NewMemFS(1)
	log, err := aof.Open(aof.Options{Dir: "/log", FS: disk, SegmentBytes: 1 << 20, FrameBytesMax: 1 << 10}, nil)
	testkit.Must(t, err)
	defer log.Close()
	s := &store{
		log: log, thread: log.NewThread(aof.ThreadOptions{OnFail: func(error) {}}), cache: newEntryCache(1, 1),
		prepare: func(uint64) error { return nil }, fatal: func(error) {},
	}
	testkit.Must(t, s.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogNoop}))
	testkit.Eventually(t, "a failed write", func() bool {
		disk.FailWrite(1)
		next := &raft.Log{Index: log.LastIndex() + 1, Term: 1, Type: raft.LogNoop}
		if s.StoreLog(next) == nil { // a spare was written instead
			return false
		}
		if s.StoreLog(next) == nil {
			t.Error("the entry is stored on a disk that has failed")
		}
		return true
	})
}
