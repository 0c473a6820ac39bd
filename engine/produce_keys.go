package engine

import (
	"encoding/binary"
	"fmt"
	"maps"
	"sync"

	"ayder/engine/internal/dedupe"
	"ayder/internal/record"
)

// idempotencyKeys are the keys of a shard's partitions: those in flight, and the windows of the applied ones.
type idempotencyKeys struct {
	shard *Shard

	// mu is held while the owner changes pending or adds to a window, and while another loop looks for a first
	// attempt, as after a topic has grown. Sending each such write here to ask would end pipelining.
	mu sync.Mutex

	pending map[pendingKey]pendingProduce
	windows *dedupe.Set
	encoded [idemPrefixBytes + idemKeyBytesMax]byte

	lastKey  []byte // see hash
	lastHash dedupe.Hash
}

// hash is dedupe.Sum for the shard's own loop. A batch for many partitions brings the same key to each.
func (ks *idempotencyKeys) hash(key []byte) dedupe.Hash {
	if len(key) == 0 || string(key) != string(ks.lastKey) {
		ks.lastKey, ks.lastHash = append(ks.lastKey[:0], key...), dedupe.Sum(key)
	}
	return ks.lastHash
}

// pendingKey names an idempotency key among all partitions of a shard.
type pendingKey struct {
	stream record.Stream
	hash   dedupe.Hash
}

// pendingProduce is where the first produce with a key is on its way.
type pendingProduce struct {
	batch *record.Batch
	first uint64
	count uint32
}

// find looks for an earlier produce with the same key.
func (ks *idempotencyKeys) find(p *Partition, h dedupe.Hash, nowMs uint64) (Append, bool) {
	return ks.findIn(p.stream, &p.window, h, nowMs)
}

func (ks *idempotencyKeys) findIn(s record.Stream, window *dedupe.Handle, h dedupe.Hash, nowMs uint64) (Append, bool) {
	if f, ok := ks.pending[pendingKey{s, h}]; ok {
		return Append{Offset: f.first, Count: f.count, Duplicate: true, Pending: f.batch}, true
	}
	k, ok := ks.windows.Lookup(window, h, nowMs)
	if !ok {
		return Append{}, false
	}
	return Append{Offset: k.First, Count: k.Count, Duplicate: true}, true
}

// CountForIdempotencyKey is how many messages the partition has, or has in flight, under an idempotency key.
// Any goroutine may ask.
func (p *Partition) CountForIdempotencyKey(key []byte, nowMs uint64) uint32 {
	ks, h := &p.owner.keys, dedupe.Sum(key)
	ks.mu.Lock()
	defer ks.mu.Unlock()
	first, ok := ks.find(p, h, nowMs)
	if !ok {
		first, _ = p.owner.engine.storedCall(p.stream, key, h)
	}
	return first.Count
}

// encode returns the encoding of a key in a record. It is valid until the next call.
//
// The first produce with a key stores it in its first record, with the number of records that it covers, so the window
// can be rebuilt from the log alone:
//
//	idempotency key of a record:  count u32 | the client's key
func (ks *idempotencyKeys) encode(count uint32, key []byte) []byte {
	binary.LittleEndian.PutUint32(ks.encoded[:], count)
	return append(ks.encoded[:idemPrefixBytes], key...)
}

// decodeKey splits what a record carries.
func decodeKey(b []byte) (count uint32, key []byte, ok bool) {
	if len(b) <= idemPrefixBytes {
		return 0, nil, false
	}
	count = binary.LittleEndian.Uint32(b)
	return count, b[idemPrefixBytes:], count > 0
}

// applyKeys remembers the idempotency keys of a section.
func (p *Partition) applyKeys(sec section) error {
	it := sec.Records()
	offset, end := sec.Base, sec.Base+uint64(sec.Count)
	keys := make([]dedupe.Entry, 0, rememberKeys)
	for r, ok := it.Next(); ok; r, ok = it.Next() {
		if r.HasIdem {
			count, key, ok := decodeKey(r.Idem)
			if !ok || (uint64(count) > end-offset && !sec.IsReadSingly()) { // or else its batch is in small sections
				return fmt.Errorf("idempotency key at offset %d: %w", offset, record.ErrMalformed)
			}
			k := dedupe.Entry{Hash: p.owner.keys.hash(key), First: offset, TimeMs: sec.timeMs, Count: count}
			if p.owner.engine.putCall(key, r.IsCall, k, &sec) {
				p.owner.keys.removePending(pendingKey{p.stream, k.Hash})
			} else {
				keys = append(keys, k)
			}
			if len(keys) == rememberKeys {
				p.addToWindow(keys)
				keys = keys[:0]
			}
		}
		offset++
	}
	p.addToWindow(keys)
	if it.Err() != nil || offset != end {
		return fmt.Errorf("%d records expected from offset %d: %w", sec.Count, sec.Base, record.ErrMalformed)
	}
	return nil
}

// isPending may be called from any goroutine.
func (ks *idempotencyKeys) isPending(k pendingKey) bool {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	_, is := ks.pending[k]
	return is
}

func (ks *idempotencyKeys) addPending(k pendingKey, p pendingProduce) {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	ks.pending[k] = p
}

// removePending notes that a key is no longer in flight.
func (ks *idempotencyKeys) removePending(k pendingKey) {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	delete(ks.pending, k)
}

// addToWindow puts keys into the window, and they are no longer in flight.
func (p *Partition) addToWindow(keys []dedupe.Entry) {
	if len(keys) == 0 {
		return
	}
	ks := &p.owner.keys
	ks.mu.Lock()
	defer ks.mu.Unlock()
	for _, k := range keys {
		delete(ks.pending, pendingKey{p.stream, k.Hash})
	}
	ks.windows.Put(&p.window, p, keys)
}

// ExpireIdempotencyKeys frees some keys that have expired at nowMs, without a frame. No later frame may have an earlier
// time, and so no produce can tell.
func (s *Shard) ExpireIdempotencyKeys(nowMs uint64) {
	for range sweepsMax {
		s.keys.sweep(nowMs)
		s.engine.sessions.Expire(nowMs, sweepKeysMax)
		if s.number == CatalogueShard {
			s.engine.requestKeys.sweep()
		}
	}
}

// sweep drops some keys that have expired or exceed the budget, so that partitions which nobody writes to give their
// memory back too.
func (ks *idempotencyKeys) sweep(nowMs uint64) {
	ks.shard.engine.keyBudget.Trim(nowMs, sweepKeysMax)
	for _, c := range ks.shard.captures {
		nowMs = min(nowMs, c.timeMs) // it may not have reached the partition yet
	}
	ks.windows.Expire(nowMs, sweepKeysMax)
}

func (ks *idempotencyKeys) rollback() {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	clear(ks.pending)
}

func (ks *idempotencyKeys) dropDeleted() {
	ks.windows.DropDeleted()
	ks.mu.Lock()
	defer ks.mu.Unlock()
	maps.DeleteFunc(ks.pending, func(k pendingKey, _ pendingProduce) bool {
		return ks.shard.engine.catalogue.deleted(k.stream.Topic)
	})
}
