package engine

import (
	"encoding/binary"
	"fmt"
	"math"

	"ayder/engine/internal/btree"
	"ayder/internal/record"
)

// kvHead is a record's metadata, apart from its key and value.
type kvHead struct {
	op     kvOp
	cas    uint64
	expiry uint64
}

// readKVHead checks all of the record, as nobody looks at it again.
func readKVHead(r *record.Record) (h kvHead, ok bool) {
	if len(r.Headers) != kvHeadBytes || !r.HasKey {
		return h, false
	}
	le := binary.LittleEndian
	h = kvHead{kvOp(r.Headers[0]), le.Uint64(r.Headers[1:]), le.Uint64(r.Headers[9:])}
	switch h.op {
	case kvPut:
		ok = len(r.Value) <= KVValueBytesMax
	case kvDelete, kvExpire:
		ok = len(r.Value) == 0 && h.expiry == 0 && !r.HasIdem
	}
	return h, ok && h.cas > 0
}

// applyKV applies a section of a bucket's stream.
//
// It rejects a change that is inconsistent with the state, such as a cas that is not the next one or the removal of a
// missing key, because that change was decided from a different state.
func (e *Engine) applyKV(sec section) error {
	k := &e.kv[sec.Stream.Partition]
	if sec.alreadyRestored(k.skipTo) {
		return nil
	}
	end := k.next + uint64(sec.Count)
	switch {
	case sec.Base != k.next:
		return fmt.Errorf("changes start at offset %d, not %d: %w", sec.Base, k.next, ErrDiverged)
	case sec.live && end > k.assigned:
		return fmt.Errorf("changes end at offset %d, assigned %d: %w", end, k.assigned, ErrDiverged)
	case sec.Count == 0 || end < k.next:
		return fmt.Errorf("%d changes: %w", sec.Count, record.ErrMalformed)
	}
	it := sec.Records()
	var r record.Record
	for it.Read(&r) {
		err := k.apply(&r)
		if err == nil && r.HasIdem {
			err = k.rememberIncrement(&r, &sec)
		}
		if err != nil {
			return fmt.Errorf("change at offset %d: %w", k.next, err)
		}
		k.next++
	}
	if it.Err() != nil || k.next != end {
		return fmt.Errorf("%d changes expected from offset %d: %w", sec.Count, sec.Base, record.ErrMalformed)
	}
	k.asOf.Store(sec.index)
	k.end.Store(end)
	k.noteMemory()
	k.assigned = max(k.assigned, end)
	return nil
}

// apply applies the change at offset next.
func (k *kvBucket) apply(r *record.Record) error {
	h, ok := readKVHead(r)
	if namespace, _, valid := SplitKVKey(r.Key); !ok || !valid || KVBucketOf(namespace) != k.stream.Partition {
		return record.ErrMalformed
	}
	before, had := k.tree.Put(r.Key,
		btree.Item{Offset: k.next, CAS: h.cas, Expiry: h.expiry, Size: uint32(len(r.Value)), Dead: h.op != kvPut})
	if had && k.past != nil {
		k.keepEarlier(before)
	}
	live := had && !before.Dead
	switch {
	case had && h.cas != before.CAS+1:
		return fmt.Errorf("cas %d follows %d: %w", h.cas, before.CAS, ErrDiverged)
	case h.op != kvPut && !live:
		return fmt.Errorf("removal of a key that does not exist: %w", ErrDiverged)
	}
	if before.Dead {
		k.dead--
	}
	switch {
	case h.op != kvPut:
		k.keys.Add(-1)
		k.addTombstone()
	case !live:
		k.keys.Add(1)
	}
	k.clearPending()
	return nil
}

// addTombstone counts a deleted key and drops the oldest where they are too many.
func (k *kvBucket) addTombstone() {
	k.dead++
	if k.dead > kvDeadMax {
		k.dropTombstone(math.MaxUint64)
	}
}

// dropTombstone drops the oldest deleted key, if it was deleted below an offset. There must be one.
func (k *kvBucket) dropTombstone(below uint64) bool {
	key, it := k.tree.OldestDead(k.owner.key)
	k.owner.key = key
	if it.Offset >= below {
		return false
	}
	k.base = max(k.base, it.CAS)
	k.tree.Remove(key)
	k.dead--
	k.noteMemory()
	return true
}

// clearPending forgets that the change at offset next was in flight. Changes are applied in the order in which they
// were decided, or not at all.
func (k *kvBucket) clearPending() {
	kv := k.owner
	if kv.applied == len(kv.order) {
		return
	}
	c := kv.order[kv.applied]
	if c.bucket != k.stream.Partition || c.offset != k.next {
		return // another node's
	}
	if f, ok := kv.pending[c.hash]; ok && f.offset == c.offset {
		delete(kv.pending, c.hash)
	}
	kv.applied++
	if kv.applied >= max(len(kv.order)/2, kvOrderMin) {
		kv.order = append(kv.order[:0], kv.order[kv.applied:]...)
		kv.applied = 0
	}
}
