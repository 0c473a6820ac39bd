package api

import (
	"errors"
	"strconv"

	"ayder/api/page"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/jsonscan"
)

// keyValues serves a loop's part of the key-value store. The next request reuses its memory.
type keyValues struct {
	loop    *loop
	fullKey []byte // the namespace and key of the current request
	value   *kvValue
}

// kvPut gives a key a value.
func kvPut(l *loop, x *exchange) (reply, error) {
	if len(x.body) > engine.KVValueBytesMax {
		return reply{}, problem.TooLarge.With("a value is limited to %d bytes", engine.KVValueBytesMax)
	}
	key, err := l.kv.key(x)
	if err != nil {
		return reply{}, err
	}
	got, err := l.broker.Keys().Put(key, x.body, x.args.kvOptions(), l.kv.condition(x))
	if err != nil {
		return reply{}, err
	}
	l.counters.BytesAppended.Add(uint64(len(x.args.kvKey) + len(x.body)))
	return l.kv.changed(x, got, ackKV)
}

// kvDelete takes a key away; one that is not there is no error.
func kvDelete(l *loop, x *exchange) (reply, error) {
	key, err := l.kv.key(x)
	if err != nil {
		return reply{}, err
	}
	got, err := l.broker.Keys().Delete(key, x.args.kvOptions(), l.kv.condition(x))
	if err != nil {
		return reply{}, err
	}
	return l.kv.changed(x, got, ackKVDelete)
}

// key is the request's key, valid until the loop's next request.
func (kv *keyValues) key(x *exchange) (broker.Key, error) {
	key, err := kv.loop.broker.Keys().Route(&x.Request, kv.fullKey, x.args.namespace, x.args.kvKey)
	kv.fullKey = key.Full
	return key, err
}

func (a *args) kvOptions() engine.KVOptions {
	return engine.KVOptions{CAS: a.cas, HasCAS: a.has(pCAS), TTLMs: a.ttlMs}
}

// changed answers a change of a key.
func (kv *keyValues) changed(x *exchange, got broker.Write, kind ackKind) (reply, error) {
	var w broker.Waiter
	a := &x.args
	if got.Changed || kind == ackKVIncrement { // whose repeat must be as safe as the first attempt
		conditional := a.hasAny(pCAS, pIncrement) || hasPreconditions(x.req)
		w.Concern = kv.loop.broker.WriteConcern(a.concern, a.has(pConcern), conditional)
	} else {
		a.set.remove(pTimeout) // which is for a change of its own: of this one there is nothing to say yet
	}
	answer := ack{kind: kind, offset: got.CAS, integer: got.Integer, duplicate: !got.Changed}
	return kv.loop.acks.acknowledge(x, got.Batch, &answer, w)
}

// appendKV renders the answer to a change of a key.
func (a *ack) appendKV(b []byte, o broker.Outcome) []byte {
	if a.kind == ackKVDelete {
		b = strconv.AppendBool(append(b, `,"deleted":`...), !a.duplicate)
		if a.duplicate {
			return b
		}
	}
	if a.kind == ackKVIncrement {
		b = strconv.AppendInt(append(b, `,"value":`...), a.integer, 10)
		if a.duplicate {
			return append(b, durability(true, o)...)
		}
	}
	b = append(jsonscan.AppendUintMember(b, "cas", a.offset), durability(false, o)...)
	return a.appendHistory(jsonscan.AppendUintMember(b, "batch_id", o.Index), o)
}

// appendHistory adds the history of the cas values that a write has made, if its frame is known.
func (a *ack) appendHistory(b []byte, o broker.Outcome) []byte {
	if o.Index == 0 {
		return b
	}
	return a.loop.server.broker.HistoryOfWrite(o.Index).AppendMember(b)
}

// find looks the request's key up.
func (kv *keyValues) find(x *exchange) (key broker.Key, e engine.KVEntry, err error) {
	if key, err = kv.key(x); err == nil {
		e, err = kv.loop.broker.Keys().Get(&x.Request, key)
	}
	return key, e, err
}

// kvMeta tells what is known of a key besides its value.
func kvMeta(l *loop, x *exchange) (reply, error) {
	key, e, err := l.kv.find(x)
	if err != nil {
		return reply{}, err
	}
	b := append(l.body[:0], `{"cas":`...)
	b = strconv.AppendUint(b, e.CAS, 10)
	b = l.kv.appendTTL(b, x, e.Expiry)
	b = jsonscan.AppendUintMember(b, "size", uint64(e.Size))
	b = l.server.broker.HistoryOfKeys(key.Bucket).AppendMember(b)
	l.body = append(page.AppendFollower(b, x.Follower), '}')
	return reply{status: 200, body: l.body}, nil
}

// appendTTL renders the time that a key has left.
func (kv *keyValues) appendTTL(b []byte, x *exchange, expiry uint64) []byte {
	if expiry == 0 {
		return append(b, `,"ttl_ms":null`...)
	}
	now := max(kv.loop.broker.Keys().TimeMs(&x.Request), kv.loop.broker.Shard().TimeMs())
	return jsonscan.AppendUintMember(b, "ttl_ms", max(expiry, now)-now)
}

// kvGet answers with a key's value.
func kvGet(l *loop, x *exchange) (reply, error) {
	key, e, err := l.kv.find(x)
	history := l.server.broker.HistoryOfKeys(key.Bucket)
	switch memory := x.conn.memory.begin(l); {
	case err != nil:
		return reply{}, err
	case x.args.raw && l.kv.notModified(x, e.CAS):
		return reply{status: 304, header: versionHeader(e.CAS, history)}, nil
	case memory.Fits(page.Estimate(int(e.Size))):
	case memory.offLoop:
		return l.kv.getCold(x, key, e)
	default:
		return reply{}, errNoMemory
	}
	v := l.kv.value
	v.begin(key, e, history, x.args.raw)
	v.out = l.body[:0]
	if err := v.readOnLoop(l); errors.Is(err, broker.ErrCold) {
		return l.kv.getCold(x, key, e)
	} else if err != nil {
		return reply{}, err
	}
	l.body = v.finish(x.Follower)
	return v.reply(l.body), nil
}

// getCold reads a value off the loop. If the key changes meanwhile and its old value is reclaimed, x is rerun.
func (kv *keyValues) getCold(x *exchange, key broker.Key, e engine.KVEntry) (reply, error) {
	l := kv.loop
	k, v := l.detach(x), newKVValue(l)
	v.beginOffLoop(key, e, l.server.broker.HistoryOfKeys(key.Bucket), x.args.raw)
	text := renderJob{&v.out, page.Estimate(int(e.Size)), broker.ShortRead, v.find}
	return reply{later: true}, k.conn.memory.offload(l, text, func(err error) {
		if err == nil && v.found {
			l.finishRendered(k, v.reply(v.finish(k.Follower)))
		} else if err = v.whyMissing(k, l, err); err != nil {
			l.responder.finishError(k.conn, &k.meta, err)
		} else {
			l.rerun(k)
		}
	})
}
