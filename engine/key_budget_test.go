package engine

import (
	"fmt"
	"testing"

	"ayder/engine/internal/dedupe"
)

func TestKeysShareOneBudget(t *testing.T) {
	// Two quiet windows have a key each, and two busy ones share the rest.
	config := func(shards int, keys int64) Config {
		return Config{Shards: shards, IdemBytesMax: 4*dedupe.WindowBytes + (keys+2)*dedupe.KeyBytes}
	}
	w := newWorld(t, config(3, 100))
	tp := w.topic("t", 3)
	w.e.requestKeys.Add(w.open[CatalogueShard], "", []byte("request"), false)
	w.produce(tp.Partition(2), "", "idle")
	w.commit()
	for i := range 300 {
		w.later(1)
		w.produce(tp.Partition(uint32(i%2)), "", fmt.Sprint(i))
		w.commit()
	}
	now := w.e.shards[tp.Partition(1).Shard()].timeMs
	check := func(name string, e *Engine, keys int) {
		t.Helper()
		tp := e.Topic([]byte("t"))
		for i := range 300 {
			has := tp.Partition(uint32(i%2)).CountForIdempotencyKey(fmt.Append(nil, i), now) > 0
			if has != (i >= 300-keys) {
				t.Fatalf("%s: key %d is remembered: %v", name, i, has)
			}
		}
		if e.requestKeys.Stored("", []byte("request"), now) == 0 ||
			tp.Partition(2).CountForIdempotencyKey([]byte("idle"), now) == 0 {
			t.Fatalf("%s: the busy partitions have taken the keys of the quiet ones", name)
		}
		stats := e.IdempotencyStats(now)
		if reach := int(stats.ReachMs()); stats.Keys != keys+2 || reach < keys-2 || reach > keys ||
			e.IdempotencyKeyBytes() != stats.BytesMax {
			t.Fatalf("%s: %+v", name, stats)
		}
	}
	check("live", w.e, 100)
	check("replayed", w.recovered(config(2, 100), nil, 0), 100)
	checkpoint := EncodeCaptures([]*Capture{w.e.Shard(0).Capture(), w.e.Shard(1).Capture(), w.e.Shard(2).Capture()})
	for _, keys := range []int{100, 30} {
		e := New(config(2, int64(keys)))
		if err := e.Restore(checkpoint); err != nil {
			t.Fatal(err)
		}
		check("restored", e, keys)
	}
	w.e.LimitIdempotencyKeyBytes(config(3, 10).IdemBytesMax)
	w.produce(tp.Partition(2), "without a key", "")
	w.commit()
	check("lowered", w.e, 10)
}
