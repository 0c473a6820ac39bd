package engine

import (
	"encoding/binary"

	"ayder/engine/internal/btree"
	"ayder/engine/internal/dedupe"
	"ayder/internal/record"
)

// kvState is the state of a key that its next change builds on.
type kvState struct {
	cas    uint64
	expiry uint64
	live   bool
	batch  *record.Batch // where the change that made it so is in flight, nil: applied

	// The value of a put in flight, for an increment. The log cannot be read for it yet.
	integer   int64
	isInteger bool
}

// kvPendingChange is a key's latest change in flight.
//
// Changes in flight count, so dependent puts need not wait for each other. They are looked up by the key's hash, 128
// bits of SHA-256 as for idempotency keys, because two colliding keys would see each other's state.
type kvPendingChange struct {
	kvState
	offset  uint64
	removed uint64 // cas of the latest deletion or expiry in flight, 0: none
}

// kvPendingRef is one change in flight. They are kept in the order they were decided, so applying one needs no second
// hash.
type kvPendingRef struct {
	hash   dedupe.Hash
	offset uint64
	bucket uint32
}

// KVOptions are what a change may ask for.
type KVOptions struct {
	CAS    uint64 // the key must have it, 0: must not exist; if HasCAS
	HasCAS bool
	TTLMs  uint64 // from the batch's time on, 0: for ever
}

// KVResult is the outcome of a change.
type KVResult struct {
	CAS     uint64 // of the change; of the key as it is, beside ErrCAS, 0: it does not exist
	Changed bool   // false: there was nothing to delete
	Integer int64  // that an increment has made; beside ErrOverflow, that the key holds
}

// Put gives a key a value with a record in b, which the caller has checked for space. full is AppendKVKey's, and the
// value has at most KVValueBytesMax. It keeps neither and does not allocate but for the memory of new keys, later.
// Errors: ErrCAS, ErrKVLimit.
func (kv *KV) Put(b *record.Batch, bucket uint32, full, value []byte, opt KVOptions) (KVResult, error) {
	k := kv.bucket(bucket)
	h := dedupe.Sum(full)
	st := k.current(b, full, h)
	if err := opt.check(&st); err != nil {
		return KVResult{CAS: st.clientCAS()}, err
	}
	if err := kv.checkCapacity(bucket); err != nil && !st.live {
		return KVResult{}, err
	}
	head := kvHead{kvPut, st.cas + 1, kv.expiryIn(b, opt.TTLMs)}
	return KVResult{CAS: k.change(b, &record.Record{Key: full, Value: value}, h, head), Changed: true}, nil
}

func (kv *KV) expiryIn(b *record.Batch, ttlMs uint64) uint64 {
	if ttlMs == 0 {
		return 0
	}
	return kv.shard.now(b) + ttlMs
}

func (kv *KV) checkCapacity(bucket uint32) error {
	if !kv.HasCapacity(bucket, 1) {
		return ErrKVLimit
	}
	return nil
}

// HasCapacity reports whether Put will find capacity for a new key in a bucket, even as the last of so many more
// changes.
func (kv *KV) HasCapacity(bucket uint32, changes int) bool {
	return kv.bucket(bucket).keys.Load()+int64(len(kv.pending)+changes) <= kvKeysMax
}

// KVChangeBytes is the most space that a Put or Delete takes in a batch, with the expiry that may precede it.
func KVChangeBytes(full, value []byte) int {
	return 2*(2*record.SectionHeaderBytes+record.RecordHeaderBytes+kvHeadBytes+len(full)) + len(value)
}

// Delete takes a key away with a record in b, if it is there. Errors: ErrCAS.
func (kv *KV) Delete(b *record.Batch, bucket uint32, full []byte, opt KVOptions) (KVResult, error) {
	k := kv.bucket(bucket)
	h := dedupe.Sum(full)
	st := k.current(b, full, h)
	if err := opt.check(&st); err != nil {
		return KVResult{CAS: st.clientCAS()}, err
	}
	if !st.live {
		return KVResult{}, nil
	}
	return KVResult{CAS: k.remove(b, full, h, kvDelete, st.cas), Changed: true}, nil
}

// Current is the cas that a change of the key in b would be judged by, 0 if the key does not exist. Like a change it
// counts what is in flight, and logs the key's expiry in b if that is due.
func (kv *KV) Current(b *record.Batch, bucket uint32, full []byte) uint64 {
	st := kv.bucket(bucket).current(b, full, dedupe.Sum(full))
	return st.clientCAS()
}

// Expire has a key that Get found due expired in b. It returns the batch whose end decides: b, or one in flight
// that has changed the key already.
func (kv *KV) Expire(b *record.Batch, bucket uint32, full []byte) *record.Batch {
	k := kv.bucket(bucket)
	h := dedupe.Sum(full)
	if f, ok := kv.pending[h]; ok {
		return f.batch
	}
	if it := k.tree.Get(full); it != nil && !it.Dead {
		k.remove(b, full, h, kvExpire, it.CAS)
	}
	return b
}

// ExpireDue has up to most keys that are due at now expired in b, and returns how many.
func (kv *KV) ExpireDue(b *record.Batch, now uint64, most int) (n int) {
	for _, k := range kv.buckets {
		if k.tree.NextDue() > now {
			continue
		}
		k.tree.EachDue(now, 0, func(key []byte, it *btree.Item) bool {
			if n >= most {
				return false
			}
			h := dedupe.Sum(key)
			if _, ok := kv.pending[h]; !ok {
				k.remove(b, key, h, kvExpire, it.CAS)
				n++
			}
			return true
		})
	}
	return n
}

func (o *KVOptions) check(st *kvState) error {
	if o.HasCAS && o.CAS != st.clientCAS() {
		return ErrCAS
	}
	return nil
}

// clientCAS is the cas as clients know it: a key that is not there has none.
func (st *kvState) clientCAS() uint64 {
	if !st.live {
		return 0
	}
	return st.cas
}

// current returns the key's state, in which it has not expired by the time of b: else its expiry is in b now.
func (k *kvBucket) current(b *record.Batch, full []byte, h dedupe.Hash) kvState {
	st := k.state(full, h)
	if st.live && isDue(st.expiry, k.owner.shard.now(b)) {
		st = kvState{cas: k.remove(b, full, h, kvExpire, st.cas), batch: b}
	}
	return st
}

func (k *kvBucket) state(full []byte, h dedupe.Hash) kvState {
	if f, ok := k.owner.pending[h]; ok {
		return f.kvState
	}
	it := k.tree.Get(full)
	if it == nil {
		return kvState{cas: k.base}
	}
	return kvState{cas: it.CAS, expiry: it.Expiry, live: !it.Dead}
}

// remove encodes the deletion or expiry that follows the change with cas, and returns its own.
func (k *kvBucket) remove(b *record.Batch, full []byte, h dedupe.Hash, op kvOp, cas uint64) uint64 {
	return k.change(b, &record.Record{Key: full}, h, kvHead{op: op, cas: cas + 1})
}

// change completes the record of a change, encodes it, and returns its cas.
func (k *kvBucket) change(b *record.Batch, r *record.Record, h dedupe.Hash, head kvHead) uint64 {
	kv, le := k.owner, binary.LittleEndian
	kv.head[0] = byte(head.op)
	le.PutUint64(kv.head[1:], head.cas)
	le.PutUint64(kv.head[9:], head.expiry)
	r.TimeMs = b.TimeMs
	r.HasKey, r.Headers = true, kv.head[:]
	b.KeepSmall(k.stream, r)
	b.AppendRecord(k.stream, k.assigned, r)
	c := kvPendingChange{offset: k.assigned, removed: head.cas}
	c.kvState = kvState{cas: head.cas, expiry: head.expiry, live: head.op == kvPut, batch: b}
	if c.live {
		c.removed = kv.pending[h].removed
		c.integer, c.isInteger = ParseInteger(r.Value)
	}
	kv.pending[h] = c
	kv.order = append(kv.order, kvPendingRef{h, k.assigned, k.stream.Partition})
	k.assigned++
	return head.cas
}

// renewing reports whether a put is in flight that replaces the applied item before it expired.
func (kv *KV) renewing(full []byte, it *btree.Item) bool {
	f, ok := kv.pending[dedupe.Sum(full)]
	return ok && f.removed <= it.CAS
}

func (kv *KV) rollback() {
	clear(kv.pending)
	kv.order, kv.applied = kv.order[:0], 0
	for _, k := range kv.buckets {
		k.assigned = k.next
	}
}
