package kafka

import (
	"testing"

	"ayder/broker"
	"ayder/internal/record"
)

// framesAt is a partition with one record in each frame, given by the frames' times. It counts its reads.
type framesAt struct {
	broker.Reader
	timesMs []uint64
	reads   int
}

func (f *framesAt) Read(_ record.Stream, from, _ uint64, _ bool, visit func(record.Section) bool) (uint64, error) {
	f.reads++
	visit(record.Section{Base: from, Count: 1, FrameMs: f.timesMs[from]})
	return from + 1, nil
}

func TestRememberedEpochsStayTrueWhenAnEpochEnds(t *testing.T) {
	t.Parallel()
	var cache epochCache
	log, epochs := new(framesAt), leaderEpochs{}
	begin := func(number int32, afterMs uint64) {
		epochs.log = append(epochs.log, broker.LogEpoch{Number: number, AfterMs: afterMs})
	}
	check := func(what string, offset uint64, epoch int32, reads int) {
		t.Helper()
		log.reads = 0
		stored := broker.StoredRange{Reader: log, Next: uint64(len(log.timesMs))}
		want(t, what, cache.find(epochs, stored, offset), epoch)
		want(t, "reads for "+what, log.reads, reads)
	}
	begin(1, 0)
	check("an empty partition", 0, 1, 0)
	begin(2, 10)
	log.timesMs = []uint64{11, 12, 13, 14}
	check("its first record, which a later epoch has written", 0, 2, 1)
	check("a group that keeps up", 3, 2, 0)
	begin(3, 20)
	log.timesMs = append(log.timesMs, 21)
	check("the next epoch's first", 4, 3, 1)
	check("the last before it", 3, 2, 1)
	check("one between two that are known", 1, 2, 0)

	for i := range uint32(epochRangesMax) {
		cache.add(record.Stream{Topic: i + 1}, 0, 1)
	}
	want(t, "it keeps to its limit", len(cache.ranges) < epochRangesMax, true)
}
