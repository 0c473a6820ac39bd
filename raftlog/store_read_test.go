package raftlog

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// leadersStore returns an empty store whose cache keeps one entry.
func leadersStore(t *testing.T) *store {
	log, err := aof.Open(aof.Options{
		Dir: "/log", FS: aoftest.NewMemFS(1), SegmentBytes: testSegmentBytes, FrameBytesMax: testFrameBytes,
		Unpaced: true,
	}, nil)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = log.Close() })
	allow := func(uint64) error { return nil }
	return &store{
		log: log, thread: log.NewThread(aof.ThreadOptions{}), cache: newEntryCache(1, 1),
		proposals: newProposals(log.Window()), prepare: allow, mayTruncate: allow,
		onlySent: func(uint64) bool { return true },
	}
}

// storeCommand appends a large value, and waits for the disk.
func storeCommand(t *testing.T, s *store, term uint64) (index uint64) {
	index = s.log.LastIndex() + 1
	b := record.NewBatch()
	b.AppendRecord(payload, index, &record.Record{Value: make([]byte, largeValueBytes)})
	frame := b.Seal(record.Header{Index: index, Term: term}, 0)
	testkit.Must(t, s.StoreLog(&raft.Log{Index: index, Term: term, Data: frame}))
	s.thread.Write(true)
	s.thread.WaitDurable(index)
	return index
}

// Raft pauses after a failed request, so the attempts for several followers alternate. It offers files only if GetLog
// says that an entry is gone.
func TestEveryFollowerBehindTheLogsFrontIsOfferedFiles(t *testing.T) {
	s := leadersStore(t)
	for s.log.Stats().Rolls.Load() < 3 {
		storeCommand(t, s, 1)
	}
	last := s.log.LastIndex()
	testkit.Must(t, s.log.WriteCheckpoint(last-1, []byte("state")))
	testkit.Must(t, s.log.WriteCheckpoint(last, []byte("state")))
	testkit.Eventually(t, "the front is dropped", func() bool {
		return s.log.DropBefore(last-1) == nil && s.log.FirstIndex() > 10
	})
	lacked := []uint64{3, 5, 7}
	for _, index := range lacked {
		if _, err := s.appendData(nil, &raft.Log{Index: index}); err == nil {
			t.Fatal("the log still has entry", index)
		}
	}
	for _, index := range lacked {
		if err := s.GetLog(index, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("raft is to send entry %d once more: %v", index, err)
		}
	}
}

// A leader whose directory was rolled back can replace entries that are committed here, but still wait to be applied.
func TestAReplacedEntryIsNotAppliedInPlaceOfTheCommittedOne(t *testing.T) {
	for name, later := range map[string]int{"from the cache": 0, "from the log": 1} {
		s := leadersStore(t)
		storeCommand(t, s, 1)
		var committed raft.Log
		testkit.Must(t, s.GetLog(storeCommand(t, s, 1), &committed))
		testkit.Must(t, s.DeleteRange(committed.Index, committed.Index))
		for range 1 + later {
			storeCommand(t, s, 2)
		}
		if f, err := s.frame(committed); err == nil {
			t.Errorf("%s: a frame of term %d is applied for an entry of term %d", name, f.Term, committed.Term)
		}
	}
}
