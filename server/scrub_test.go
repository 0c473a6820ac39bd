package server

import (
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// A start reads the same few segments' worth of a log of any size, and not always the same ones. The rest of the day
// reads each of the others once.
func TestScrubbingIsSpreadOverTheDay(t *testing.T) {
	const segments, segmentBytes, early = 48, 32 << 10, 2
	disk := aoftest.NewMemFS(1)
	log, err := aof.Open(aof.Options{Dir: "data", FS: disk, SegmentBytes: segmentBytes, FrameBytesMax: 20 << 10}, nil)
	testkit.Must(t, err)
	defer log.Close()
	thread := log.NewThread(aof.ThreadOptions{})
	for offset := range uint64(segments + 1) {
		b := record.NewBatch()
		b.AppendRecord(record.Stream{Topic: 1}, offset, &record.Record{Value: make([]byte, 16<<10)})
		testkit.Must(t, thread.Append([]*record.Batch{b}))
	}
	testkit.Eventually(t, "the sidecars", func() bool { return len(log.Verifiable()) == segments })
	st := &store{o: storeOptions(t), log: log, lifetime: t.Context()}
	st.o.Config.SegmentBytes = scrubStartBytes / early

	began := map[uint64]bool{}
	for range 10 {
		s, now, before := &scrubber{st: st}, time.Now(), disk.Traffic()
		readAfter := func(d time.Duration) int64 {
			s.tick(now.Add(d))
			return disk.Traffic().Sub(before).ReadBytes / segmentBytes
		}
		readAfter(0)
		got := [...]int64{readAfter(20 * time.Minute), readAfter(12*time.Hour + time.Minute), readAfter(scrubRound)}
		if got != [...]int64{early, early + segments/2, segments} {
			t.Fatal("segments read after a start, half a day and a day:", got)
		}
		began[s.segments[0]] = true
	}
	if len(began) == 1 {
		t.Error("every start reads the same segments")
	}
}
