package engine

import (
	"sync/atomic"

	"ayder/engine/internal/btree"
	"ayder/engine/internal/dedupe"
	"ayder/internal/record"
)

var kvKind = stateKind{
	name: "keys",
	sections: []handler{
		inInternalStreams(0, KVBuckets, (*Engine).applyKV, (*Salvager).salvageKV),
		{
			typ: record.SectionForgetKeys, apply: (*Engine).applyForget,
			salvage: func(v *Salvager, sec section) error { return v.applyForget(sec) },
		},
	},
	rollback:           func(s *Shard) { s.kv.rollback() },
	survivesLogFailure: true,
	dropDeleted:        nothingToDrop,
	checkpoint:         &extension{kvTag, captureKV, restoreKV},
	liveness:           liveness{snapshot: (*Shard).liveValues, hold: holdsNothing, missing: (*Engine).missingValues},
	repair:             repair{reserve: nothingToReserve, giveUp: (*Salvager).giveUpKeys},
}

// KVBuckets is how many streams namespaces are spread over. It is part of the disk format.
const KVBuckets = 64

// KV is a shard's part of the key-value store.
type KV struct {
	shard   *Shard
	buckets []*kvBucket // by number

	pending map[dedupe.Hash]kvPendingChange // keys with a change in flight
	order   []kvPendingRef
	applied int // how many changes at the front of order are no longer in flight

	// Scratch space, so that a change does not allocate.
	head   [kvHeadBytes]byte
	digits [KVIntegerBytesMax]byte
	key    []byte
}

// KV returns the shard's part of the key-value store.
func (s *Shard) KV() *KV { return &s.kv }

// kvBucket is one part of the store. It belongs to its shard's loop.
//
// Namespaces are spread over 64 buckets by a hash of their name. A bucket is a stream of topic 0 in the log. Values
// stay there; the tree has each key's offset.
//
//	record in stream {0, bucket}     key: namespace | 0 | key     headers: the head     value: the value, of a put
//	head                             0 op u8: 1 put, 2 delete, 3 expiry | 1 cas u64 | 9 expiry_ms u64, 0: none
//
// So one namespace has one owner, one order, and one sequence of offsets, by which a watch can be resumed.
//
// # cas
//
// Every change to a key, including its removal, takes the next number. The tree keeps that number for the kvDeadMax
// most recently deleted keys of a bucket. The highest number dropped from the tree is the bucket's base, and an unknown
// key starts above it, so a key never repeats a number. A conditional put is checked against both applied and in-flight
// changes, as idempotency keys are.
//
// # Expiry
//
// A key expires through a record in the log, never directly by a node's clock. When the leader's clock says that a key
// is due, the record is written first: a put or delete adds it to the same batch, a read waits for it, and the loop
// writes it for keys that nobody accesses. So a client that has seen a key expire never sees it again, whatever the
// next leader's clock says. Followers, and nodes that cannot write, hide a key once the time of their newest applied
// frame reaches its expiry, which only anticipates the record. So does a list, by the leader's clock: if it waited,
// keys that expire all the time would hold it up for ever.
type kvBucket struct {
	owner    *KV
	stream   record.Stream
	next     uint64 // one above the last applied offset
	assigned uint64 // the offset that the next change gets. Invariant: next <= assigned
	skipTo   uint64 // asOf when it was restored: replay leaves frames up to here out
	base     uint64 // the highest cas of a deleted key that was dropped
	dead     int    // deleted keys in the tree
	tree     btree.Tree
	past     *kvPast       // nil: no moment is open
	window   dedupe.Handle // the idempotency keys of increments
	keys     atomic.Int64  // that live; written by the owner alone
	memory   atomic.Int64  // the tree's bytes; as keys
	end      atomic.Uint64 // next, for other goroutines; written by the owner alone
	asOf     atomic.Uint64 // index of the last frame that changed this bucket; the owner writes it before end
}

// KVBucketOf returns the bucket that a namespace's keys are in.
func KVBucketOf(namespace []byte) uint32 { return uint32(bucket(namespace)) % KVBuckets }

// bucket spreads names by FNV-1a, folded to a byte.
func bucket(name []byte) byte {
	h := uint32(2166136261)
	for i := range len(name) {
		h = (h ^ uint32(name[i])) * 16777619
	}
	return byte(h ^ h>>8 ^ h>>16 ^ h>>24)
}

// KVStream is the stream that a bucket's changes are in.
func KVStream(bucket uint32) record.Stream {
	return record.Stream{Topic: internalTopic, Partition: bucket}
}

// AppendKVKey encodes a key of a namespace as streams and trees have it: the order of keys is kept, and a namespace's
// are together.
func AppendKVKey(dst, namespace, key []byte) []byte {
	dst = append(dst, namespace...)
	dst = append(dst, 0)
	return append(dst, key...)
}

// SplitKVKey is the reverse.
func SplitKVKey(full []byte) (namespace, key []byte, ok bool) {
	for i, c := range full {
		if c == 0 {
			return full[:i], full[i+1:], validKVKey(full[:i], full[i+1:])
		}
	}
	return nil, nil, false
}

func validKVKey(namespace, key []byte) bool {
	return ValidName(namespace) && len(key) > 0 && len(key) <= KVKeyBytesMax
}

// KVEntry is a key that is there.
type KVEntry struct {
	Offset uint64 // of the record that has its value
	CAS    uint64
	Expiry uint64 // Unix milliseconds, 0: never
	Size   uint32 // of the value, in bytes
}

func kvEntryOf(it *btree.Item) KVEntry {
	return KVEntry{Offset: it.Offset, CAS: it.CAS, Expiry: it.Expiry, Size: it.Size}
}

func isDue(expiry, now uint64) bool { return expiry != 0 && expiry <= now }

func (kv *KV) bucket(n uint32) *kvBucket {
	k := &kv.shard.engine.kv[n]
	if k.owner != kv {
		panic("bug: bucket used by a shard that does not own it")
	}
	return k
}

// KVFound says what a look at a key has found.
type KVFound uint8

// What Get finds.
const (
	KVAbsent KVFound = iota
	KVPresent
	KVDue // present, and expired by the clock: have it expired, or take it for absent where nothing can be written
)

// Get looks a key up among what was applied. now is the reader's clock, in Unix milliseconds; the shard's own time
// counts where that is later. It does not allocate.
func (kv *KV) Get(full []byte, bucket uint32, now uint64) (KVEntry, KVFound) {
	it := kv.bucket(bucket).tree.Get(full)
	switch {
	case it == nil || it.Dead:
		return KVEntry{}, KVAbsent
	case isDue(it.Expiry, max(now, kv.shard.timeMs)):
		return kvEntryOf(it), KVDue
	}
	return kvEntryOf(it), KVPresent
}

// Pending reports whether a change of the key is in flight.
func (kv *KV) Pending(full []byte) bool {
	_, pending := kv.pending[dedupe.Sum(full)]
	return pending
}

// KVEnd is the end of what was applied of a bucket's stream. Any goroutine may ask.
func (e *Engine) KVEnd(bucket uint32) uint64 { return e.kv[bucket].end.Load() }

// KVChangedAt is the index of the last frame that has changed a bucket. Any goroutine may ask.
func (e *Engine) KVChangedAt(bucket uint32) uint64 { return e.kv[bucket].asOf.Load() }

// List shows the keys of a namespace that begin with prefix and are above after, where that is not nil, in order,
// until fn returns false. Live is false for those that are deleted, or due at now and not being renewed. Key is valid
// during the call.
func (kv *KV) List(namespace, prefix, after []byte, now uint64, fn func(key []byte, e KVEntry, live bool) bool) {
	full := AppendKVKey(nil, namespace, prefix)
	from := full
	if after != nil {
		if above := append(AppendKVKey(nil, namespace, after), 0); string(above) > string(full) {
			from = above
		}
	}
	now = max(now, kv.shard.timeMs)
	kv.bucket(KVBucketOf(namespace)).tree.Ascend(from, func(key []byte, it *btree.Item) bool {
		if len(key) < len(full) || string(key[:len(full)]) != string(full) {
			return false
		}
		return fn(key[len(namespace)+1:], kvEntryOf(it), !it.Dead && (!isDue(it.Expiry, now) || kv.renewing(key, it)))
	})
}

// FirstNamespaces shows, for each bucket, the first namespace with a key that is not below from.
func (kv *KV) FirstNamespaces(from []byte, fn func(namespace []byte)) {
	for _, k := range kv.buckets {
		k.tree.Ascend(from, func(full []byte, it *btree.Item) bool {
			namespace, _, _ := SplitKVKey(full)
			if !it.Dead {
				fn(namespace)
			}
			return it.Dead
		})
	}
}

// KVKeys is how many keys live. Any goroutine may ask.
func (e *Engine) KVKeys() (n int64) {
	for i := range e.kv {
		n += e.kv[i].keys.Load()
	}
	return n
}

// DueMs returns when the next key expires, or 0 if none does.
func (kv *KV) DueMs() uint64 {
	due := uint64(btree.Never)
	for _, k := range kv.buckets {
		due = min(due, k.tree.NextDue())
	}
	if due == btree.Never {
		return 0
	}
	return due
}

// liveValues says that a bucket needs only each key's current value.
func (s *Shard) liveValues() (all []LiveSnapshot) {
	for _, k := range s.kv.buckets {
		if k.next > 0 {
			all = append(all, k.liveValues())
		}
	}
	return all
}

func (k *kvBucket) liveValues() LiveSnapshot {
	view := k.tree.View()
	return LiveSnapshot{k.stream, k.next, view, func(add func(offset uint64, expires bool)) {
		view.Ascend(func(_ []byte, it *btree.Item) bool {
			if !it.Dead {
				add(it.Offset, it.Expiry != 0)
			}
			return true
		})
	}}
}

// The head of a record.

type kvOp uint8

const (
	kvPut    kvOp = 1
	kvDelete kvOp = 2
	kvExpire kvOp = 3
)

const kvHeadBytes = 17

// KVChange is one change as its record has it; its slices alias the record.
type KVChange struct {
	Namespace, Key []byte
	CAS            uint64
	Expiry         uint64 // Unix milliseconds, 0: never
	Value          []byte
	Put, Expired   bool // neither: it was deleted
}

// ReadKVChange decodes a record of a bucket's stream.
func ReadKVChange(r *record.Record) (c KVChange, ok bool) {
	h, ok := readKVHead(r)
	if !ok {
		return c, false
	}
	c = KVChange{CAS: h.cas, Expiry: h.expiry, Value: r.Value, Put: h.op == kvPut, Expired: h.op == kvExpire}
	c.Namespace, c.Key, ok = SplitKVKey(r.Key)
	return c, ok
}
