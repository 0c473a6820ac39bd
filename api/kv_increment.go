package api

import (
	"errors"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
)

func (a *args) putIncrement(v []byte) (ok bool) {
	a.increment, ok = engine.ParseInteger(v)
	return ok
}

// kvIncrement adds to the integer that a key holds.
func kvIncrement(l *loop, x *exchange) (reply, error) {
	a := &x.args
	if !a.has(pIncrement) || len(x.body) > 0 {
		return reply{}, wire.ErrBadParameter.With("PATCH takes the query parameter increment, and no body")
	}
	session, err := x.session(a.idem)
	if err != nil {
		return reply{}, err
	}
	key, err := l.kv.key(x)
	if err != nil {
		return reply{}, err
	}
	var stored engine.KVEntry
	read := func(e engine.KVEntry) ([]byte, error) {
		stored = e
		return l.kv.storedInteger(x, key, e)
	}
	inc := engine.Increment{KVOptions: a.kvOptions(), By: a.increment, Key: a.idem}
	got, err := l.broker.Keys().Increment(key, inc, read, session, l.kv.condition(x))
	switch {
	case errors.Is(err, broker.ErrCold):
		return l.kv.loadInteger(x, key, stored)
	case err != nil:
		return reply{}, err
	case got.Changed:
		l.counters.BytesAppended.Add(uint64(len(a.kvKey)))
	}
	return l.kv.changed(x, got, ackKVIncrement)
}

// storedInteger returns the text of a key's value, until the loop's next request.
func (kv *keyValues) storedInteger(x *exchange, key broker.Key, e engine.KVEntry) ([]byte, error) {
	if v := x.loaded; v != nil && v.entry == e {
		return v.out, nil
	}
	v := kv.value
	v.begin(key, e, broker.History{}, true)
	v.out = kv.loop.body[:0]
	err := v.readOnLoop(kv.loop)
	return v.out, err
}

// loadInteger reads an old value off the loop, and reruns x. The request keeps the value, since the cache may not.
func (kv *keyValues) loadInteger(x *exchange, key broker.Key, e engine.KVEntry) (reply, error) {
	l := kv.loop
	k, v := l.detach(x), newKVValue(l)
	v.beginOffLoop(key, e, broker.History{}, true)
	job := func(r broker.Reader) error { return v.find(r, true) }
	return reply{later: true}, l.broker.OffloadRead(broker.ShortRead, job, func(err error) {
		if err == nil && v.found {
			k.loaded = v
			l.rerun(k)
		} else {
			l.rerunUnless(k, v.whyMissing(k, l, err))
		}
	})
}
