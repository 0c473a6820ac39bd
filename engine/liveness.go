package engine

import (
	"slices"
	"sort"

	"ayder/engine/internal/btree"
	"ayder/internal/record"
)

// KVSnapshot is a snapshot of a bucket, usable from any goroutine. StreamLog counts as one more bucket, without keys.
type KVSnapshot struct {
	bucket uint32
	next   uint64
	keys   int
	tree   btree.Tree

	streams *streamTable // of StreamLog
}

// KVSnapshots are those of the shard's buckets that anything has happened to. It takes microseconds.
func (s *Shard) KVSnapshots() (all []KVSnapshot) {
	for _, k := range s.kv.buckets {
		if k.next > 0 {
			all = append(all, s.kv.Snapshot(k.stream.Partition))
		}
	}
	if st := &s.engine.streams; st.owner == s && st.next > 0 {
		all = append(all, KVSnapshot{bucket: StreamLog.Partition, next: st.next, streams: st.table.snapshot()})
	}
	return all
}

// Snapshot is that of one of the shard's buckets.
func (kv *KV) Snapshot(bucket uint32) KVSnapshot {
	k := kv.bucket(bucket)
	return KVSnapshot{bucket: bucket, next: k.next, keys: int(k.keys.Load()), tree: k.tree.Snapshot()}
}

// Next is the end of what was applied of the bucket's stream.
func (s *KVSnapshot) Next() uint64 { return s.next }

// Ascend shows the keys that live from the first one not below from on, in order, until fn returns false. full is as
// AppendKVKey has it, and valid during the call.
func (s *KVSnapshot) Ascend(from []byte, fn func(full []byte, e KVEntry) bool) {
	s.tree.Ascend(from, func(key []byte, it *btree.Item) bool { return it.Dead || fn(key, kvEntryOf(it)) })
}

// KVAlive reports which records of the buckets' streams are still needed. It is immutable.
//
// Only each key's current value and the appends of existing durable streams are needed; the checkpoints hold the effect
// of deletions and expiries. It is computed from snapshots, off the loops, as one sorted list of offsets per bucket: 8
// bytes per record while it is in use. Records newer than the snapshot count as needed. Dead records never come back,
// so a stale list errs on the safe side.
type KVAlive struct {
	next    [KVBuckets + 1]uint64 // what it knows of each stream ends here
	offsets [KVBuckets + 1][]uint64
}

// NewKVAlive makes it of the snapshots of all shards. It takes a second for ten million keys.
func NewKVAlive(all []KVSnapshot) *KVAlive {
	a := &KVAlive{}
	for i := range all {
		s := &all[i]
		list := s.wanted()
		slices.Sort(list)
		a.next[s.bucket], a.offsets[s.bucket] = s.next, list
	}
	return a
}

func (s *KVSnapshot) wanted() []uint64 {
	if s.streams != nil {
		return s.streams.offsets()
	}
	list := make([]uint64, 0, s.keys)
	s.tree.Ascend(nil, func(_ []byte, it *btree.Item) bool {
		if !it.Dead {
			list = append(list, it.Offset)
		}
		return true
	})
	return list
}

// in returns the wanted offsets in [first, next) below what it knows, and where that ends.
func (a *KVAlive) in(s record.Stream, first, next uint64) (known []uint64, end uint64) {
	list, end := a.offsets[s.Partition], min(next, a.next[s.Partition])
	from := sort.Search(len(list), func(i int) bool { return list[i] >= first })
	to := sort.Search(len(list), func(i int) bool { return list[i] >= end })
	return list[from:max(from, to)], max(first, end)
}

// Count is how many offsets in [first, next) of a bucket's stream are wanted.
func (a *KVAlive) Count(s record.Stream, first, next uint64) uint64 {
	known, end := a.in(s, first, next)
	return uint64(len(known)) + next - end
}

// Each calls fn with the ranges that they form, which grow and do not touch.
func (a *KVAlive) Each(s record.Stream, first, next uint64, fn func(first, next uint64)) {
	known, end := a.in(s, first, next)
	for i := 0; i < len(known); {
		from := i
		for i++; i < len(known) && known[i] == known[i-1]+1; i++ {
			continue
		}
		if i == len(known) && known[i-1]+1 == end {
			fn(known[from], next)
			return
		}
		fn(known[from], known[i-1]+1)
	}
	if end < next {
		fn(end, next)
	}
}

// IsKVStream tells whether a stream is a bucket's, or StreamLog.
func IsKVStream(s record.Stream) bool { return s.Topic == kvTopic }
