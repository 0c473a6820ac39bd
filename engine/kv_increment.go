package engine

import (
	"bytes"
	"fmt"
	"strconv"

	"ayder/engine/internal/dedupe"
	"ayder/internal/codec"
	"ayder/internal/record"
)

// incrementKind is the idempotency keys of increments. An increment is logged as a put of its result, with its key in
// the same record. Each bucket has a window like a partition's, whose entries have the result in place of an offset.
var incrementKind = stateKind{
	name:               "increments",
	sections:           noSections,
	rollback:           nothingInFlight, // those in flight are among the shard's idempotencyKeys
	survivesLogFailure: true,
	dropDeleted:        nothingToDrop,
	checkpoint:         &extension{incrementsTag, captureIncrements, restoreIncrements},
	liveness:           needsNoRecords,
	repair:             nothingToRepair,
}

const incrementsTag = optionalTagMin + 1

// ParseInteger reads a decimal integer of 64 bits. White space may surround it, such as the newline of echo.
func ParseInteger(text []byte) (n int64, ok bool) {
	if len(text) > KVIntegerBytesMax {
		return 0, false
	}
	text = bytes.TrimSpace(text)
	if len(text) == 0 || len(bytes.TrimLeft(text, "+-0123456789")) > 0 { // every put asks, and an error allocates
		return 0, false
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	return n, err == nil
}

// Increment adds to the integer that a key holds.
type Increment struct {
	KVOptions        // TTLMs counts only for a new key
	By        int64  // may be negative
	Key       []byte // its idempotency key, or nil
	InSession bool   // Key is a session's call
}

// ValueReader returns an applied value, which only the log has.
type ValueReader func(KVEntry) ([]byte, error)

// FindIncrement looks for an earlier increment of the same key with the same idempotency key. First.Offset is its
// result. Errors: ErrSuperseded.
func (kv *KV) FindIncrement(bucket uint32, full []byte, inc *Increment, nowMs uint64) (Attempt, error) {
	k, h := kv.bucket(bucket), kv.incrementHash(full, inc.Key)
	if first, ok := kv.shard.keys.findIn(k.stream, &k.window, h, nowMs); ok {
		return Attempt{First: first}, nil
	}
	if inc.InSession {
		return kv.shard.engine.findCall(k.stream, inc.Key, h)
	}
	first, _ := kv.shard.engine.storedCall(k.stream, inc.Key, h)
	return Attempt{First: first}, nil
}

// incrementHash includes the key's name, because a bucket has the keys of many tenants.
func (kv *KV) incrementHash(full, idempotencyKey []byte) dedupe.Hash {
	kv.key = append(appendPrefixed(kv.key[:0], full), idempotencyKey...)
	return kv.shard.keys.hash(kv.key)
}

// Increment puts the sum into b, like Put. FindIncrement must have found no earlier attempt. Errors: ErrCAS,
// ErrKVLimit, ErrNotInteger, ErrOverflow, and those of read.
func (kv *KV) Increment(
	b *record.Batch, bucket uint32, full []byte, inc *Increment, read ValueReader,
) (r KVResult, err error) {
	k, h := kv.bucket(bucket), dedupe.Sum(full)
	st := k.current(b, full, h)
	if err := inc.check(&st); err != nil {
		return KVResult{CAS: st.clientCAS()}, err
	}
	var before int64
	if st.live {
		before, err = k.integerOf(&st, full, read)
	} else {
		st.expiry, err = kv.expiryIn(b, inc.TTLMs), kv.checkCapacity(bucket)
	}
	sum := before + inc.By
	switch {
	case err != nil:
		return r, err
	case (sum < before) != (inc.By < 0):
		return KVResult{Integer: before}, ErrOverflow
	}
	m := record.Record{Key: full, Value: strconv.AppendInt(kv.digits[:0], sum, 10)}
	if inc.Key != nil {
		m.HasIdem, m.Idem = true, inc.Key
		m.IsCall = inc.InSession
		key := pendingKey{k.stream, kv.incrementHash(full, inc.Key)}
		kv.shard.keys.addPending(key, pendingProduce{b, uint64(sum), 1})
	}
	return KVResult{CAS: k.change(b, &m, h, kvHead{kvPut, st.cas + 1, st.expiry}), Changed: true, Integer: sum}, nil
}

// integerOf returns what a live key holds, counting the changes in flight.
func (k *kvBucket) integerOf(st *kvState, full []byte, read ValueReader) (int64, error) {
	n, ok := st.integer, st.isInteger
	if st.batch == nil {
		if e := kvEntryOf(k.tree.Get(full)); e.Size <= KVIntegerBytesMax {
			value, err := read(e)
			if err != nil {
				return 0, err
			}
			n, ok = ParseInteger(value)
		}
	}
	if !ok {
		return 0, ErrNotInteger
	}
	return n, nil
}

// rememberIncrement applies the idempotency key of a put.
func (k *kvBucket) rememberIncrement(r *record.Record, sec *section) error {
	sum, ok := ParseInteger(r.Value)
	if !ok || len(r.Idem) == 0 {
		return fmt.Errorf("increment: %w", record.ErrMalformed)
	}
	s := k.owner.shard
	key := dedupe.Entry{Hash: k.owner.incrementHash(r.Key, r.Idem), First: uint64(sum), TimeMs: sec.timeMs, Count: 1}
	if !s.engine.putCall(r.Idem, r.IsCall, key, sec) {
		s.keys.windows.Put(&k.window, nil, []dedupe.Entry{key})
	}
	s.keys.removePending(pendingKey{k.stream, key.Hash})
	return nil
}

// captureIncrements encodes the windows that have keys:
//
//	extension 129  to the end: bucket varint | keys varint | keys × key
//
// A key is as a partition's, with the result as first, and a count of 1. The differences wrap around.
func captureIncrements(c *Capture) encoder {
	windows := map[uint32]dedupe.Snapshot{}
	for i := range c.engine.kv {
		if k := &c.engine.kv[i]; c.includes(k.owner.shard) {
			windows[k.stream.Partition] = k.owner.shard.keys.windows.Snapshot(&k.window)
		}
	}
	return func(dst []byte) []byte {
		for bucket := range uint32(KVBuckets) {
			if keys := windows[bucket].Unexpired(c.timeMs, c.windowMs); keys.Len() > 0 {
				dst = appendKeys(appendUvarints(dst, uint64(bucket), uint64(keys.Len())), keys, c.encoding)
			}
		}
		return dst
	}
}

func restoreIncrements(e *Engine, d *codec.Reader) error {
	for d.Len() > 0 && !d.Failed() {
		bucket, keys := d.Uvarint(), d.Uvarint()
		d.Require(bucket < KVBuckets && keys > 0)
		for key := (dedupe.Entry{Count: 1}); keys > 0 && !d.Failed(); keys-- {
			key.Hash = dedupe.Hash{d.Uint64(), d.Uint64()}
			key.First += d.Uvarint()
			count, later := d.Uvarint(), d.Uvarint()
			d.Require(count == 1 && key.TimeMs+later >= key.TimeMs)
			key.TimeMs += later
			k := &e.kv[bucket]
			k.owner.shard.keys.windows.Put(&k.window, nil, []dedupe.Entry{key})
		}
	}
	if d.Failed() {
		return fmt.Errorf("idempotency keys of increments: %w", record.ErrMalformed)
	}
	return nil
}
