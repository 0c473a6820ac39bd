package engine

import (
	"encoding/binary"
	"strings"
	"testing"

	"ayder/internal/record"
)

// docs/guide/upgrading.md lets one go back to 0.8.0, unless a batch with delays and a key has stored more than 4 KiB.
// That release refuses a key that covers more than its section.
func TestASmallKeyedBatchWithoutDelaysStaysInOneSection(t *testing.T) {
	w := newWorld(t, Config{})
	p := w.topic("t", 1).Partition(0)
	another := &record.Record{Value: make([]byte, 3900), DeliverAtMs: 9000} // of another client, in the same commit
	if _, err := p.owner.Produce(w.open[p.Shard()], p, another, ProduceOptions{}); err != nil {
		t.Fatal(err)
	}
	w.open[p.Shard()].AllowSplits(1000)
	if _, err := w.many(p, "key", "a", strings.Repeat("b", 200)); err != nil {
		t.Fatal(err)
	}
	w.commit()
	f := w.frame(len(w.frames))
	sections := f.Iter()
	for sec, ok := sections.Next(); ok; sec, ok = sections.Next() {
		var r record.Record
		for it, left := sec.Records(), sec.Count; it.Read(&r); left-- {
			if r.HasIdem && binary.LittleEndian.Uint32(r.Idem) > left {
				t.Errorf("a key covers %d records, and its section has only %d more", r.Idem[0], left)
			}
		}
	}
}
