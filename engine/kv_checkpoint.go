package engine

import (
	"encoding/binary"
	"fmt"

	"ayder/engine/internal/btree"
	"ayder/internal/codec"
)

// kvTag is the tag of the store's part of a checkpoint.
const kvTag = 3

// capturedKV is a bucket at one moment.
type capturedKV struct {
	number           uint32
	asOf, next, base uint64
	keys             uint64
	tree             *btree.View
}

// captureKV opens views of the trees; keys are encoded in order, with prefix compression.
func captureKV(c *Capture) encoder {
	var all []capturedKV
	for i := range c.engine.kv {
		if k := &c.engine.kv[i]; c.includes(k.owner.shard) && k.asOf.Load() > 0 {
			captured := k.capture()
			all, c.views = append(all, captured), append(c.views, captured.tree)
		}
	}
	if all == nil {
		return nil
	}
	return func(dst []byte) []byte { return appendKV(dst, all, c.encoding) }
}

func (k *kvBucket) capture() capturedKV {
	return capturedKV{
		number: k.stream.Partition, asOf: k.asOf.Load(), next: k.next, base: k.base,
		keys: uint64(k.keys.Load()) + uint64(k.dead), tree: k.tree.View(),
	}
}

// appendKV encodes extension 3 of a checkpoint:
//
//	extension    buckets u32 | bucket …, in ascending order; untouched buckets are omitted
//	bucket       number u32 | as_of u64 | next u64 | base u64 | keys u64 | key …
//	key          varint shared << 1 | dead | varint rest_size | rest | varint next - offset | varint cas |
//	             varint expiry_ms | varint size
//	             dead: neither expiry_ms nor size
//
// rest and shared make the key with its namespace, as in the stream.
func appendKV(dst []byte, all []capturedKV, work *encoding) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(all)))
	for i := range all {
		dst = all[i].appendTo(dst, work)
	}
	return dst
}

func (c *capturedKV) appendTo(dst []byte, work *encoding) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, c.number)
	dst = le.AppendUint64(dst, c.asOf)
	dst = le.AppendUint64(dst, c.next)
	dst = le.AppendUint64(dst, c.base)
	dst = le.AppendUint64(dst, c.keys)
	var before []byte
	c.tree.Ascend(func(key []byte, it *btree.Item) bool {
		shared := btree.CommonPrefix(before, key)
		head := uint64(shared) << 1
		if it.Dead {
			head |= 1
		}
		dst = binary.AppendUvarint(dst, head)
		dst = binary.AppendUvarint(dst, uint64(len(key)-shared))
		dst = append(dst, key[shared:]...)
		dst = binary.AppendUvarint(dst, c.next-it.Offset)
		dst = binary.AppendUvarint(dst, it.CAS)
		if !it.Dead {
			dst = binary.AppendUvarint(dst, it.Expiry)
			dst = binary.AppendUvarint(dst, uint64(it.Size))
		}
		before = append(before[:0], key...)
		dst = work.appended(dst)
		return true
	})
	return dst
}

func restoreKV(e *Engine, d *codec.Reader) error {
	last := -1
	for range d.Uint32() {
		number := d.Uint32()
		if d.Failed() || number >= KVBuckets || int(number) <= last {
			return fmt.Errorf("bucket %d after %d is impossible", number, last)
		}
		last = int(number)
		if err := e.kv[number].restore(d); err != nil {
			return fmt.Errorf("bucket %d: %w", number, err)
		}
	}
	return nil
}

func (k *kvBucket) restore(d *codec.Reader) error {
	asOf := d.Uint64()
	next := d.Uint64()
	base := d.Uint64()
	keys := d.Uint64()
	switch {
	case d.Failed() || keys > uint64(d.Len())/kvKeyBytesMin:
		return errShort
	case k.asOf.Load() != 0 || asOf == 0 || next == 0:
		return fmt.Errorf("as of %d, ends at %d: duplicate or empty", asOf, next)
	}
	r := kvRestorer{next: next}
	for i := range keys {
		if err := r.key(d, k.stream.Partition); err != nil {
			return fmt.Errorf("key %d of %d: %w", i, keys, err)
		}
	}
	k.asOf.Store(asOf)
	k.skipTo = asOf
	k.next = next
	k.assigned = next
	k.base = base
	k.dead, k.tree = r.dead, r.build.Tree()
	k.keys.Store(int64(keys) - int64(r.dead))
	k.end.Store(next)
	k.noteMemory()
	if k.dead > kvDeadMax {
		return fmt.Errorf("%d deleted keys", k.dead)
	}
	return nil
}

// kvRestorer takes a bucket's keys and makes its tree.
type kvRestorer struct {
	next  uint64
	build btree.Builder
	full  []byte
	found []byte // the key before
	dead  int
}

func (r *kvRestorer) key(d *codec.Reader, bucket uint32) error {
	head, size := d.Uvarint(), d.Uvarint()
	rest := d.Bytes(size)
	behind, cas := d.Uvarint(), d.Uvarint()
	it := btree.Item{CAS: cas, Dead: head&1 == 1}
	if !it.Dead {
		it.Expiry = d.Uvarint()
		value := d.Uvarint()
		if value > KVValueBytesMax {
			return fmt.Errorf("a value of %d bytes", value)
		}
		it.Size = uint32(value)
	}
	shared := head >> 1
	if d.Failed() || shared > uint64(len(r.full)) || behind == 0 || behind > r.next || cas == 0 {
		return errShort
	}
	it.Offset = r.next - behind
	r.found = append(r.found[:0], r.full...)
	r.full = append(r.full[:shared], rest...)
	namespace, _, ok := SplitKVKey(r.full)
	if !ok || KVBucketOf(namespace) != bucket || string(r.full) <= string(r.found) {
		return fmt.Errorf("key %q after %q is impossible", r.full, r.found)
	}
	if it.Dead {
		r.dead++
	}
	r.build.Add(r.full, &it)
	return nil
}
