package maintenance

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
	const segments, early = 48, 2
	disk := aoftest.NewMemFS(1)
	log := openLog(t, disk)
	thread := log.NewThread(aof.ThreadOptions{})
	for offset := range uint64(segments + 1) {
		b := record.NewBatch()
		b.AppendRecord(record.Stream{Topic: 1}, offset, &record.Record{Value: make([]byte, 16<<10)})
		testkit.Must(t, thread.Append([]*record.Batch{b}))
	}
	testkit.Eventually(t, "the sidecars", func() bool { return len(log.Verifiable()) == segments })
	m, _ := newMaintainer(t, disk, log)
	m.SegmentBytes = scrubStartBytes / early

	began := map[uint64]bool{}
	for range 10 {
		s := &scrubber{m: m}
		now := time.Now()
		before := disk.Traffic()
		readAfter := func(d time.Duration) int64 {
			s.tick(now.Add(d))
			return disk.Traffic().Sub(before).ReadBytes / testSegmentBytes
		}
		readAfter(0)
		got := [...]int64{readAfter(20 * time.Minute), readAfter(12*time.Hour + time.Minute), readAfter(scrubPeriod)}
		if got != [...]int64{early, early + segments/2, segments} {
			t.Fatal("segments read after a start, half a day and a day:", got)
		}
		began[s.segments[0]] = true
	}
	if len(began) == 1 {
		t.Error("every start reads the same segments")
	}
}
