package engine

import "ayder/internal/record"

// ShardSet is a set of shard numbers.
type ShardSet [ShardsMax / 64]uint64

func (s *ShardSet) add(shard int) { s[shard>>6] |= 1 << (shard & 63) }

// Has reports whether a shard is in the set.
func (s *ShardSet) Has(shard int) bool { return s[shard>>6]>>(shard&63)&1 == 1 }

// ShardsOf returns the shards that own a section of f. A frame without sections goes to the catalogue's shard, because
// some shard must record that it was applied. Any goroutine may call it.
//
// It looks only at the frame, which may come from another node and name a topic that shard 0 has not created yet.
func (e *Engine) ShardsOf(f record.Frame) (set ShardSet) {
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		set.add(e.shardOf(&sec))
	}
	if set == (ShardSet{}) {
		set.add(CatalogueShard)
	}
	return set
}

// shardOf is the number of the shard that a section is for.
func (e *Engine) shardOf(sec *record.Section) int {
	if handlers[sec.Type].route != toStreamOwner {
		return CatalogueShard
	}
	return e.ShardOf(sec.Stream)
}

// HasCatalogue reports whether f changes the catalogue: every shard may need what it does before it can apply later
// frames.
func HasCatalogue(f record.Frame) bool {
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if handlers[sec.Type].route == toCatalogue {
			return true
		}
	}
	return false
}
