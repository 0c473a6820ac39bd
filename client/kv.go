package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// KV is a namespace of keys and values.
//
// Its writes have no idempotency keys, and a second attempt could undo another client's change. So a write whose
// response is lost fails with [ErrUncertain]; read the key to see what happened.
type KV struct {
	client *Client
	path   string
}

// KV returns a namespace, which need not exist yet.
func (c *Client) KV(namespace string) KV { return KV{c, "/kv/" + url.PathEscape(namespace)} }

// Entry is the state of a key.
type Entry struct {
	Value []byte
	CAS   uint64 // grows with every change

	History string // of CAS, for [WithHistory]; it may be empty
}

// KeyOption changes one write of a key.
type KeyOption struct{ name, value string }

// IfCAS makes a write fail with [ErrCASMismatch] unless the key has this CAS. A key that does not exist has 0.
func IfCAS(cas uint64) KeyOption { return KeyOption{"cas", strconv.FormatUint(cas, 10)} }

// WithHistory makes [IfCAS] also fail if a restore has taken back what an [Entry] showed, because the key may have
// reached the same CAS again with another value. An empty history changes nothing.
func WithHistory(history string) KeyOption { return KeyOption{"history", history} }

// TTL makes the key expire.
func TTL(d time.Duration) KeyOption { return KeyOption{"ttl_ms", millis(d)} }

// Get returns a key's entry, or [ErrUnknownKey]. It sees every acknowledged write.
func (kv KV) Get(ctx context.Context, key string) (Entry, error) {
	return kv.do(ctx, http.MethodGet, key, nil, []KeyOption{{"consistency", "leader"}})
}

// Put sets a key, and returns its new CAS.
func (kv KV) Put(ctx context.Context, key string, value []byte, options ...KeyOption) (uint64, error) {
	e, err := kv.do(ctx, http.MethodPut, key, value, options)
	return e.CAS, err
}

// Delete removes a key.
func (kv KV) Delete(ctx context.Context, key string, options ...KeyOption) error {
	_, err := kv.do(ctx, http.MethodDelete, key, nil, options)
	return err
}

// Update replaces a key's value with what change makes of it, and starts over if another client gets in between.
// A key that does not exist has the value nil.
func (kv KV) Update(ctx context.Context, key string, change func([]byte) ([]byte, error), options ...KeyOption) error {
	for {
		e, err := kv.Get(ctx, key)
		if err != nil && !errors.Is(err, ErrUnknownKey) {
			return err
		}
		value, err := change(e.Value)
		if err != nil {
			return err
		}
		_, err = kv.Put(ctx, key, value, append(slices.Clip(options), IfCAS(e.CAS), WithHistory(e.History))...)
		if !errors.Is(err, ErrCASMismatch) {
			return err
		}
		sleep(ctx, rand.N(pauseMin))
	}
}

func (kv KV) do(ctx context.Context, method, key string, body []byte, options []KeyOption) (e Entry, err error) {
	if key == "" { // The path would be that of the namespace.
		return e, errors.New("the key is empty")
	}
	q := Request{Method: method, Path: kv.path + "/" + url.PathEscape(key), Query: url.Values{}, Body: body}
	for _, o := range options {
		if o.value != "" {
			q.Query.Set(o.name, o.value)
		}
	}
	err = kv.client.DoJSON(ctx, q, &e)
	return e, err
}
