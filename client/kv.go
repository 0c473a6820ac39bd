package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// KV is a namespace of keys and values.
//
// Puts and deletions have no idempotency keys, and a second attempt could undo another client's change. So one whose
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

// IncrementOption is a [KeyOption], an [IdempotencyKey] or [ReportDuplicate].
type IncrementOption interface{ forIncrement() ProduceOption }

func (o KeyOption) forIncrement() ProduceOption     { return ProduceOption{name: o.name, value: o.value} }
func (o ProduceOption) forIncrement() ProduceOption { return o }

// Increment adds an amount, which may be negative, to a key that holds a decimal integer, and returns the new value.
// A key that does not exist starts at 0, and only then does a [TTL] apply. After [ErrNotAnInteger] or [ErrOverflow],
// the key is unchanged.
//
// All attempts have the same idempotency key, so the amount is added once. If an [IdempotencyKey] had been used before,
// nothing is added, and the value is the one that its first use has returned.
func (kv KV) Increment(ctx context.Context, key string, by int64, options ...IncrementOption) (int64, error) {
	parameters := []KeyOption{{"increment", strconv.FormatInt(by, 10)}}
	var all []ProduceOption
	for _, option := range options {
		o := option.forIncrement()
		parameters, all = append(parameters, KeyOption{o.name, o.value}), append(all, o)
	}
	var result struct {
		Value     int64
		Duplicate bool
	}
	q, err := kv.request(http.MethodPatch, key, parameters)
	if err == nil {
		q.AutoKey = true
		err = kv.client.DoJSON(ctx, q, &result)
	}
	reportDuplicate(all, result.Duplicate && q.Query.Has(keyParameter))
	if hasCode(err, "method_not_allowed") {
		err = fmt.Errorf("%w: %w", errNoIncrements{}, err)
	}
	return result.Value, err
}

// errNoIncrements is [ErrOldServer] with the version that an increment needs.
type errNoIncrements struct{}

func (errNoIncrements) Error() string {
	return "upgrade the server: an increment needs version 0.9.0 or newer"
}

func (errNoIncrements) Unwrap() error { return ErrOldServer }

func (kv KV) do(ctx context.Context, method, key string, body []byte, options []KeyOption) (e Entry, err error) {
	q, err := kv.request(method, key, options)
	if err != nil {
		return e, err
	}
	q.Body = body
	err = kv.client.DoJSON(ctx, q, &e)
	return e, err
}

func (kv KV) request(method, key string, options []KeyOption) (Request, error) {
	if key == "" { // The path would be that of the namespace.
		return Request{}, errors.New("the key is empty")
	}
	q := Request{Method: method, Path: kv.path + "/" + url.PathEscape(key), Query: url.Values{}}
	for _, o := range options {
		if o.value != "" {
			q.Query.Set(o.name, o.value)
		}
	}
	return q, nil
}
