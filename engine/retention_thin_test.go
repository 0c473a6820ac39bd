package engine

import (
	"slices"
	"testing"

	"ayder/internal/record"
)

func TestThinnedIndexesKeepToTheirShares(t *testing.T) {
	const partitions, share = 8, 16
	const seconds = 300
	const bytesMax = partitions * (indexBytes + share*markBytes)
	w := newWorld(t, Config{Shards: 2})
	topic := w.topic("t", partitions)
	w.topic("empty", 100) // which takes no share
	var checkpoint []byte
	var frames int
	for second := range seconds {
		for _, p := range topic.partitions {
			w.produce(p, "v", "")
		}
		w.commit()
		w.later(1000)
		for i, b := range w.open {
			w.e.Shard(i).Floors().Thin(b, bytesMax, 100)
		}
		w.commit()
		if w.e.IndexesExceed(bytesMax) {
			t.Fatalf("%d bytes after %d s", w.e.indexMemory.sum(), second)
		}
		if second == seconds/2 {
			checkpoint, frames = w.checkpoint(), len(w.frames)
		}
	}
	p := topic.Partition(0)
	for offset := range p.Next() {
		if m := p.MarkBelow(offset); offset-m.Offset > seconds/5 || m.Bytes != m.Offset*(record.RecordHeaderBytes+1) {
			t.Fatalf("below %d: %+v", offset, m)
		}
	}
	sameState(t, w.e, w.recovered(Config{Shards: 3}, nil, 0))
	sameState(t, w.e, w.recovered(Config{}, checkpoint, frames))

	w.retention(RetentionUpdate{Scope: EveryTopic, SetTTL: true, Policy: Policy{TTLMs: 100_000}})
	w.retain()
	if p.Messages() < 99 || p.Messages() > 100+seconds/5 {
		t.Errorf("%d messages are kept", p.Messages())
	}
}

// A repair counts the bytes below a floor anew, and must not take a thinning for one.
func TestARepairLeavesAThinningAsItIs(t *testing.T) {
	w := newWorld(t, Config{})
	p := w.topic("t", 1).Partition(0)
	v, body := NewSalvager(w.e), []byte{8, 0, 0, 0, 0, 0, 0, 0}
	v.skip(p, 5)
	sec := section{Section: record.Section{Body: body}}
	if err := v.prepareFloor(p, &sec); err != nil || !slices.Equal(sec.Body, body) {
		t.Error(sec.Body, err)
	}
}
