package auth

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"net"
	"time"

	"ayder/internal/budget"
	"ayder/internal/jwt"
)

// Anybody can send JWTs, and each costs a signature's check. So few are checked at a time, the hosts take turns, and a
// refusal is held back for a moment, in which its connection can send no other. Remembered JWTs never come here.

const (
	turnBytes = budget.SmallBytes // the least that a semaphore counts

	// waitingBytes is what a goroutine takes that waits with a JWT, besides that.
	waitingBytes = budget.SmallBytes
)

// Verify checks a JWT that Remembered does not know, for a client at an address. It calls done on another goroutine,
// within a few seconds, and logs the reason of a refusal. token is not kept.
func (h *Holder) Verify(token []byte, address string, done func(*Scope, error)) {
	refuse := func(err error) {
		kind := cmp.Or(errors.Unwrap(err), err)
		h.refusals.Log(h.fetcher.Logger, "JWT refused", address, kind.Error(), err.Error())
		time.AfterFunc(refusalDelay, func() { done(nil, err) })
	}
	host, _, _ := net.SplitHostPort(address)
	v := &verification{Holder: h, host: host, waiting: h.queue.Claim(host)}
	switch {
	case len(token) > jwt.BytesMax:
		refuse(jwt.ErrTooLarge)
	case !v.waiting.Reserve(waitingBytes+len(token), nil):
		refuse(errBusy)
	default:
		v.text = bytes.Clone(token)
		go func() {
			if scope, err := v.run(); err != nil {
				refuse(err)
			} else {
				done(scope, nil)
			}
		}()
	}
}

// verification is one JWT on its way.
type verification struct {
	*Holder
	host    string
	text    []byte
	waiting *budget.Claim

	// Once an attempt has got so far.
	token *jwt.Token
	keys  *jwt.Keys
}

func (v *verification) run() (*Scope, error) {
	defer func() { v.waiting.Release() }()
	ctx, cancel := context.WithTimeout(context.Background(), verifyTimeout)
	defer cancel()
	scope, err := v.attempt(ctx)
	if err == nil || v.keys == nil || !v.keys.MayLack(v.token, err) {
		return scope, err
	}
	v.waiting.Release() // made-up keys must not fill the queue of those that are known
	if v.waiting = v.keyQueue.Claim(v.host); !v.waiting.Reserve(waitingBytes+claimBytesRatio*len(v.text), nil) {
		return nil, errBusy
	}
	if err := v.keys.Await(ctx, &v.fetcher, v.token); err != nil {
		return nil, err
	}
	return v.attempt(ctx)
}

// attempt checks the JWT with the keys that are known.
func (v *verification) attempt(ctx context.Context) (*Scope, error) {
	scope, err := v.check(ctx)
	if err != jwt.ErrUnavailable {
		return scope, err
	}
	v.keys.AwaitFirstFetch(&v.fetcher)
	return v.check(ctx)
}

// check waits for a turn, but for no fetch.
func (v *verification) check(ctx context.Context) (_ *Scope, err error) {
	turn := v.turns.Claim(v.host)
	defer turn.Release()
	if turn.Wait(ctx, turnBytes) != nil {
		return nil, errBusy
	}
	t, now := v.Load(), v.now()
	if !t.HasIssuers() {
		return nil, errUnknown
	}
	if scope := t.Remembered(v.text, now); scope != nil { // another connection has come with it first
		return scope, nil
	}
	if v.token, err = jwt.Parse(v.text); err != nil {
		return nil, err
	}
	from, err := t.issuerOf(v.token.Issuer, v.token.Audience, v.token.Text)
	if err != nil {
		return nil, err
	}
	v.keys = from.keys
	claims, err := v.keys.Verify(v.token, now)
	if err != nil {
		return nil, err
	}
	scope, err := t.admit(&proof{sha256.Sum256(v.text), len(v.text), claims})
	if scope.Expired(now) { // by its rule
		return nil, ErrExpired
	}
	return scope, err
}
