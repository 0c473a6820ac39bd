package engine

import (
	"cmp"
	"maps"
	"slices"

	"ayder/engine/internal/btree"
	"ayder/internal/record"
)

// salvageKV gives each key of the section the state that its first change there follows from, and then applies it.
func (v *Salvager) salvageKV(sec section) error {
	k := &v.kv[sec.Stream.Partition]
	if sec.alreadyRestored(k.skipTo) {
		return nil
	}
	k.next = max(k.next, sec.Base)
	seen := make(map[string]bool)
	it := sec.Records()
	for r, ok := it.Next(); ok; r, ok = it.Next() {
		h, valid := readKVHead(&r)
		if !valid || seen[string(r.Key)] {
			continue
		}
		seen[string(r.Key)] = true
		if h.cas == 1 { // there was no change before
			continue
		}
		before, had := k.tree.Put(r.Key, btree.Item{CAS: h.cas - 1})
		if before.Dead {
			k.dead--
		}
		if !had || before.Dead {
			k.keys.Add(1)
		}
	}
	return v.applyKV(sec)
}

// giveUpKeys deletes the keys whose values are lost.
func (v *Salvager) giveUpKeys() {
	d := &v.damage
	for i := range v.kv {
		k := &v.kv[i]
		gone := k.keysNotIn(v.held[k.stream].ranges)
		for _, full := range slices.Sorted(maps.Keys(gone)) {
			namespace, key, _ := SplitKVKey([]byte(full))
			v.reportLoss("key %q of namespace %s, written up to log index %d",
				key, namespace, cmp.Or(d.Checkpoint, d.End))
			k.tree.Put([]byte(full), btree.Item{Offset: gone[full].Offset, CAS: gone[full].CAS + 1, Dead: true})
			k.keys.Add(-1)
			k.addTombstone()
		}
		if len(gone) > 0 || len(d.Holes) > 0 || d.EndUnknown {
			k.resetWatchers(v.index)
		}
	}
}

// keysNotIn finds the live keys whose values are not held.
func (k *kvBucket) keysNotIn(held []Range) map[string]btree.Item {
	gone := map[string]btree.Item{}
	k.tree.Ascend(nil, func(full []byte, it *btree.Item) bool {
		if !it.Dead && !contains(held, it.Offset) {
			gone[string(full)] = *it
		}
		return true
	})
	return gone
}

// resetWatchers leaves a hole at the end of the bucket's stream, wider than any number of lost changes. A watcher that
// resumes runs into it and gets the present state.
func (k *kvBucket) resetWatchers(index uint64) {
	k.next += 1 << 32
	k.assigned = k.next
	k.asOf.Store(index)
	k.end.Store(k.next)
}

func (e *Engine) missingValues(held func(record.Stream) Range) string {
	for i := range e.kv {
		k := &e.kv[i]
		if h := held(k.stream); (h.First > 0 || h.Next == 0) && len(k.keysNotIn([]Range{h})) > 0 {
			return "values of keys"
		}
	}
	return ""
}
