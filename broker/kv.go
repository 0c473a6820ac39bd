package broker

import (
	"cmp"
	"errors"
	"time"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
)

const (
	kvRecordsBytes = 4 << 10 // what two records of a key take at most, without the value
	kvExpireTurn   = 200     // keys that expire in one turn, so that a million with one deadline hold up nobody
	kvExpireEvery  = 5 * time.Millisecond
	kvExpireIdle   = 100 * time.Millisecond // between checks while keys that may expire are in flight
)

// Keys is a loop's part of the key-value store: the buckets that it owns, and the expiry of their keys.
type Keys struct {
	loop    *Loop
	checkAt int64 // when to look for keys that have expired; 0: none is known of
}

// Keys returns the loop's part of the key-value store.
func (l *Loop) Keys() *Keys { return &l.keys }

// Key names an entry of the key-value store. Keys live in the shard that owns their bucket, values in the log.
type Key struct {
	Bucket uint32
	Full   []byte // namespace and key, as the engine has them
}

// KeyOf encodes a key into buf.
func KeyOf(buf, namespace, key []byte) Key {
	return Key{engine.KVBucketOf(namespace), engine.AppendKVKey(buf[:0], namespace, key)}
}

// HistoryOfKeys returns a history that covers what the caller has read of a bucket before.
func (b *Broker) HistoryOfKeys(bucket uint32) History {
	return b.HistoryAt(b.Engine().KVChangedAt(bucket))
}

// Route encodes a key into buf, and routes r to its bucket.
func (ks *Keys) Route(r *Request, buf, namespace, key []byte) (Key, error) {
	k := KeyOf(buf, namespace, key)
	return k, ks.loop.Route(r, engine.KVStream(k.Bucket))
}

// Condition may refuse a change to a key whose version, counting writes in flight, is cas (0 if the key does not
// exist). It may be nil.
type Condition func(cas uint64) error

// Write is the result of a change of a key or of a group's offset.
type Write struct {
	Batch   *record.Batch // Park on it before answering; nil: answer now
	Changed bool          // false: it was so already, or will be with Batch
	CAS     uint64        // of a key, its new version
	Integer int64         // that an increment has made
}

// Put gives a key a value. It may build on a write in flight without waiting for that.
func (ks *Keys) Put(k Key, value []byte, o engine.KVOptions, condition Condition) (Write, error) {
	c, err := ks.batchFor(aof.NoData, k, len(value), condition)
	if err != nil {
		return Write{}, err
	}
	if err := ks.loop.broker.MayGrow(); err != nil && ks.loop.shard.KV().Current(c.batch, k.Bucket, k.Full) == 0 {
		return Write{}, err
	}
	return ks.put(c, k, value, o)
}

func (ks *Keys) put(c *pendingBatch, k Key, value []byte, o engine.KVOptions) (Write, error) {
	got, err := ks.loop.shard.KV().Put(c.batch, k.Bucket, k.Full, value, o)
	return ks.stored(c, got, o.TTLMs, err)
}

// stored follows up on a value that the engine has put into c, or has refused.
func (ks *Keys) stored(c *pendingBatch, got engine.KVResult, ttlMs uint64, err error) (Write, error) {
	if err != nil {
		return Write{}, kvError(err, got)
	}
	if ttlMs > 0 {
		ks.checkBy(ks.loop.net.Now() + int64(min(ttlMs, 1000))*1e6)
	}
	c.messages++
	return Write{c.batch, true, got.CAS, got.Integer}, nil
}

// Increment adds to the integer that a key holds, like Put. A repeat changes nothing, and gets the first one's result.
func (ks *Keys) Increment(
	k Key, inc engine.Increment, read engine.ValueReader, s Session, condition Condition,
) (Write, error) {
	l, kv := ks.loop, ks.loop.shard.KV()
	inc.InSession = s.Named
	if inc.Key != nil {
		found, err := kv.FindIncrement(k.Bucket, k.Full, &inc, l.broker.clock.now())
		if first := found.First; first.Duplicate {
			l.counters.Duplicates.Add(1)
			return Write{Batch: first.Pending, Integer: int64(first.Offset)}, nil
		}
		if err := cmp.Or(l.broker.judgeCall(s, found, err), l.broker.Require(raftlog.VersionIncrements)); err != nil {
			return Write{}, err
		}
	}
	c, err := ks.batchFor(aof.NoData, k, len(inc.Key)+engine.KVIntegerBytesMax, condition)
	if err != nil {
		return Write{}, err
	}
	ownKey := inc.Key != nil && !s.Named // sessions have their own limit
	if err := l.broker.MayGrow(); err != nil && (ownKey || kv.Current(c.batch, k.Bucket, k.Full) == 0) {
		return Write{}, err
	}
	got, err := kv.Increment(c.batch, k.Bucket, k.Full, &inc, read)
	return ks.stored(c, got, inc.TTLMs, err)
}

// Delete removes a key. Reporting that the key did not exist reveals state, so it waits like a refusal (see
// ConfirmRefusal).
func (ks *Keys) Delete(k Key, o engine.KVOptions, condition Condition) (Write, error) {
	c, err := ks.batchFor(aof.NoKeyDeletes, k, 0, condition)
	if err != nil {
		return Write{}, err
	}
	return ks.delete(c, k, o)
}

func (ks *Keys) delete(c *pendingBatch, k Key, o engine.KVOptions) (Write, error) {
	l := ks.loop
	switch got, err := l.shard.KV().Delete(c.batch, k.Bucket, k.Full, o); {
	case err != nil:
		return Write{}, kvError(err, got)
	case got.Changed:
		c.messages++
		return Write{Batch: c.batch, Changed: true, CAS: got.CAS}, nil
	}
	return Write{Batch: l.LastBatch()}, nil
}

func (ks *Keys) batchFor(refused aof.Shortage, k Key, valueBytes int, condition Condition) (*pendingBatch, error) {
	l := ks.loop
	c, err := l.batches.batchFor(refused, len(k.Full)+valueBytes+kvRecordsBytes)
	if err != nil {
		return nil, err
	}
	// The batch's time decides whether the key has expired, and the batch may have been open for long.
	l.broker.clock.advance(c.batch)
	if condition != nil {
		err = condition(l.shard.KV().Current(c.batch, k.Bucket, k.Full))
	}
	return c, err
}

// LostCAS refuses a cas whose history this log has lost. The key may have the same number again, with another value.
func LostCAS(current uint64) error {
	return problem.CASMismatch.With("the cas was read before a restore, or from another server; read the key again").
		WithCAS(current)
}

func kvError(err error, got engine.KVResult) error {
	switch {
	case errors.Is(err, engine.ErrCAS):
		return problem.CASMismatch.WithCAS(got.CAS)
	case errors.Is(err, engine.ErrNotInteger):
		return problem.NotAnInteger
	case errors.Is(err, engine.ErrOverflow):
		return problem.Overflow.With("the key holds %d and was not changed: the sum does not fit 64 bits", got.Integer)
	case errors.Is(err, engine.ErrKVLimit):
		return problem.LimitReached.With("%v", err)
	}
	return err
}

// TimeMs is the time against which keys expire for r. On a follower only logged expiries count.
func (ks *Keys) TimeMs(r *Request) uint64 {
	if r.Follower {
		return 0
	}
	return ks.loop.broker.clock.now()
}

// Get locates a key's committed value. If the key has expired by the clock, the expiry is logged first, so that no
// reader sees the key again under any leader.
func (ks *Keys) Get(r *Request, k Key) (engine.KVEntry, error) {
	l := ks.loop
	e, state := l.shard.KV().Get(k.Full, k.Bucket, ks.TimeMs(r))
	switch {
	case state == engine.KVPresent:
		return e, nil
	case state == engine.KVDue && !r.Follower:
		switch c, err := ks.batchFor(aof.NoKeyDeletes, k, 0, nil); err {
		case nil:
			return e, &Wait{batch: l.shard.KV().Expire(c.batch, k.Bucket, k.Full)}
		case ErrStall, ErrNotLeader:
			return e, err
		} // nothing can be written: the clock must do
	case l.broker.options.Cluster != nil && l.shard.KV().Pending(k.Full):
		return e, &problem.Absent{Err: problem.UnknownKey, Shard: l.index}
	}
	return e, problem.UnknownKey
}

// checkBy schedules a check for expired keys no later than the monotonic time at.
func (ks *Keys) checkBy(at int64) {
	if ks.checkAt == 0 || at < ks.checkAt {
		ks.checkAt = at
	}
}

// expire logs the end of keys that are due.
func (ks *Keys) expire() {
	l := ks.loop
	at := l.net.Now()
	if ks.checkAt == 0 || at < ks.checkAt {
		return
	}
	ks.checkAt = 0
	if l.batches.failed != nil || l.term.over || l.net.Draining() {
		return
	}
	due := l.shard.KV().DueMs()
	now := l.broker.clock.now()
	switch {
	case due == 0 && l.LastBatch() == nil: // else one may be in flight
		return
	case due == 0:
		ks.checkBy(at + int64(kvExpireIdle))
	case due > now:
		ks.checkBy(at + int64(min(due-now, 1000))*1e6)
	default:
		ks.logExpiries(at, now)
	}
}

func (ks *Keys) logExpiries(at int64, now uint64) {
	c, err := ks.loop.batches.batchFor(aof.NoKeyDeletes, kvExpireTurn*kvRecordsBytes)
	if err != nil {
		ks.checkBy(at + int64(kvExpireIdle))
		return
	}
	c.messages += ks.loop.shard.KV().ExpireDue(c.batch, now, kvExpireTurn)
	ks.checkBy(at + int64(kvExpireEvery))
}
