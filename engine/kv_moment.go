package engine

import (
	"bytes"

	"ayder/engine/internal/btree"
)

const (
	// A page is copied on the loop, and any number of watches may each hold one.
	kvPageKeysMax  = 128
	kvPageBytesMax = 8 << 10

	// A bucket keeps earlier items for 1/kvEarlierDivisor of its keys, and for kvEarlierMin besides.
	kvEarlierDivisor = 4
	kvEarlierMin     = 4096
)

// KVMoment is a bucket at one moment, for a reader that may take any time. Only the bucket's loop may use it, and it
// must be released.
//
// A snapshot of the tree would cost up to a copy of the bucket for each reader. Instead, all moments of a bucket share
// the items that were replaced since. When those get too many, the moments are lost.
type KVMoment struct {
	bucket *kvBucket
	past   *kvPast
	next   uint64
}

// kvPast is what the open moments of a bucket need besides its tree. It is no part of the state.
type kvPast struct {
	open    int
	newest  uint64                // the next of the newest moment
	earlier map[uint64]btree.Item // by the offset of a change: its key's item at the last moment before it, if any
}

// Moment returns one of the shard's buckets as it is now.
func (kv *KV) Moment(bucket uint32) *KVMoment {
	k := kv.bucket(bucket)
	if k.past == nil {
		k.past = &kvPast{earlier: map[uint64]btree.Item{}}
	}
	k.past.open++
	k.past.newest = k.next
	return &KVMoment{k, k.past, k.next}
}

// Release may be called twice.
func (m *KVMoment) Release() {
	if m.past == nil {
		return
	}
	m.past.open--
	if m.past.open == 0 && m.past == m.bucket.past {
		m.bucket.dropPast()
	}
	m.past = nil
}

func (k *kvBucket) dropPast() { k.past.earlier, k.past = nil, nil }

// keepEarlier is told which item the change at offset next has replaced.
func (k *kvBucket) keepEarlier(replaced btree.Item) {
	p, had := k.past, true
	if offset := replaced.Offset; offset >= p.newest { // no moment has seen it, so a busy key takes one entry
		replaced, had = p.earlier[offset]
		delete(p.earlier, offset)
	}
	if had {
		p.earlier[k.next] = replaced
	}
	if len(p.earlier) > kvEarlierMin+int(k.keys.Load())/kvEarlierDivisor {
		k.dropPast()
	}
}

// KVPage is some keys of a moment, in order.
type KVPage struct {
	Keys []KVPageKey
	From []byte // where the next page begins; nil: there is none
	Next uint64 // the end of the bucket's stream at the moment
}

// KVPageKey is a key that lived, named as AppendKVKey has it.
type KVPageKey struct {
	Full []byte
	KVEntry
}

// Page returns the first keys with a prefix that are not below from, or false if the moment is lost. It leaves out a
// key that has since been deleted and forgotten.
func (m *KVMoment) Page(prefix, from []byte) (page KVPage, ok bool) {
	if m.past == nil || m.past != m.bucket.past {
		return page, false
	}
	page.Next = m.next
	seen, size := 0, 0
	m.bucket.tree.Ascend(from, func(full []byte, now *btree.Item) bool {
		if !bytes.HasPrefix(full, prefix) {
			return false
		}
		if seen == kvPageKeysMax || size >= kvPageBytesMax {
			page.From = bytes.Clone(full)
			return false
		}
		seen++
		it, had := *now, true
		for had && it.Offset >= m.next {
			it, had = m.past.earlier[it.Offset]
		}
		if had && !it.Dead {
			page.Keys, size = append(page.Keys, KVPageKey{bytes.Clone(full), kvEntryOf(&it)}), size+len(full)
		}
		return true
	})
	return page, true
}
