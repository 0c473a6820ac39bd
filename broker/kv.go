package broker

import (
	"errors"
	"time"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

const (
	kvRecordsBytes = 4 << 10 // what two records of a key take at most, without the value
	kvExpireTurn   = 200     // keys that expire in one turn, so that a million with one deadline hold up nobody
	kvExpireEvery  = 5 * time.Millisecond
	kvExpireIdle   = 100 * time.Millisecond // between looks while keys that may expire are in flight
)

// Key names an entry of the key-value store. Keys live in the shard that owns their bucket, values in the log.
type Key struct {
	Bucket uint32
	Full   []byte // namespace and key, as the engine has them
}

// Key encodes a key into buf, and routes r to its bucket.
func (l *Loop) Key(r *Request, buf, namespace, key []byte) (Key, error) {
	k := Key{engine.KVBucketOf(namespace), engine.AppendKVKey(buf[:0], namespace, key)}
	return k, l.Route(r, engine.KVStream(k.Bucket))
}

// Condition may refuse a change to a key whose version, counting writes in flight, is cas (0 if the key does not
// exist). It may be nil.
type Condition func(cas uint64) error

// Write is the result of a change of a key or of a group's offset.
type Write struct {
	Batch   *record.Batch // Park on it before answering; nil: answer now
	Changed bool          // false: it was so already, or will be with Batch
	CAS     uint64        // of a key, its new version
}

// PutKey gives a key a value. It may build on a write in flight without waiting for that.
func (l *Loop) PutKey(k Key, value []byte, o engine.KVOptions, condition Condition) (Write, error) {
	c, err := l.roomForKey(aof.NoData, k, len(value), condition)
	if err != nil {
		return Write{}, err
	}
	got, err := l.shard.KV().Put(c.batch, k.Bucket, k.Full, value, o)
	if err != nil {
		return Write{}, kvError(err, got.CAS)
	}
	if o.TTLMs > 0 {
		l.checkKeysBy(l.net.Now() + int64(min(o.TTLMs, 1000))*1e6)
	}
	c.messages++
	return Write{c.batch, true, got.CAS}, nil
}

// DeleteKey removes a key. Reporting that the key did not exist reveals state, so it waits like a refusal (see Verify).
func (l *Loop) DeleteKey(r *Request, k Key, o engine.KVOptions, condition Condition) (Write, error) {
	c, err := l.roomForKey(aof.NoKeyDeletes, k, 0, condition)
	if err != nil {
		return Write{}, err
	}
	switch got, err := l.shard.KV().Delete(c.batch, k.Bucket, k.Full, o); {
	case err != nil:
		return Write{}, kvError(err, got.CAS)
	case got.Changed:
		c.messages++
		return Write{c.batch, true, got.CAS}, nil
	case l.LastBatch() != nil:
		return Write{Batch: l.LastBatch()}, nil
	}
	return Write{}, l.confirm(r)
}

func (l *Loop) roomForKey(refused aof.Shortage, k Key, valueBytes int, condition Condition) (*commit, error) {
	c, err := l.room(refused, len(k.Full)+valueBytes+kvRecordsBytes)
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

func kvError(err error, current uint64) error {
	switch {
	case errors.Is(err, engine.ErrCAS):
		return problem.CASMismatch.WithCAS(current)
	case errors.Is(err, engine.ErrKVLimit):
		return problem.LimitReached.With("%v", err)
	}
	return err
}

// KeyTime is the time against which keys expire for r. On a follower only logged expiries count.
func (l *Loop) KeyTime(r *Request) uint64 {
	if r.Follower {
		return 0
	}
	return l.broker.clock.now()
}

// GetKey locates a key's committed value. If the key has expired by the clock, the expiry is logged first, so that no
// reader sees the key again under any leader.
func (l *Loop) GetKey(r *Request, k Key) (engine.KVEntry, error) {
	e, state := l.shard.KV().Get(k.Full, k.Bucket, l.KeyTime(r))
	switch {
	case state == engine.KVPresent:
		return e, nil
	case state == engine.KVDue && !r.Follower:
		switch c, err := l.roomForKey(aof.NoKeyDeletes, k, 0, nil); err {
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

// checkKeysBy schedules a check for expired keys no later than the monotonic time at.
func (l *Loop) checkKeysBy(at int64) {
	if l.keysAt == 0 || at < l.keysAt {
		l.keysAt = at
	}
}

// expireKeys logs the end of keys that are due.
func (l *Loop) expireKeys() {
	at := l.net.Now()
	if l.keysAt == 0 || at < l.keysAt {
		return
	}
	l.keysAt = 0
	if l.failed != nil || l.term.over || l.net.Draining() {
		return
	}
	due := l.shard.KV().DueMs()
	now := l.broker.clock.now()
	switch {
	case due == 0 && l.LastBatch() == nil: // else one may be in flight
		return
	case due == 0:
		l.checkKeysBy(at + int64(kvExpireIdle))
	case due > now:
		l.checkKeysBy(at + int64(min(due-now, 1000))*1e6)
	default:
		l.logExpiries(at, now)
	}
}

func (l *Loop) logExpiries(at int64, now uint64) {
	c, err := l.room(aof.NoKeyDeletes, kvExpireTurn*kvRecordsBytes)
	if err != nil {
		l.checkKeysBy(at + int64(kvExpireIdle))
		return
	}
	c.messages += l.shard.KV().ExpireDue(c.batch, now, kvExpireTurn)
	l.checkKeysBy(at + int64(kvExpireEvery))
}
