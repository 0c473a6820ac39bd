package jwt

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/internal/textfile"
)

const (
	refreshEvery = 5 * time.Minute  // so a key that the issuer has withdrawn works for this long at most
	retryEvery   = 10 * time.Second // after a fetch has failed
	refetchEvery = 3 * time.Second  // at most, for tokens with unknown keys, which anybody can send

	// firstFetchWait is how long adopted keys wait for the first fetch. The issuer may have withdrawn one of them while
	// this node was down.
	firstFetchWait = 2 * time.Second
)

// Source says where an issuer's keys are fetched.
type Source struct {
	Issuer string `json:"issuer"`           // its URL, at which the key set is discovered,
	Remote string `json:"remote,omitempty"` // unless the key set is at the URL of this remote
}

// Keys are the present keys of an issuer. A fetch that fails leaves them as they are. Any goroutine may use them.
type Keys struct {
	source Source                 // zero if they come from a file
	set    atomic.Pointer[keySet] // replaced as a whole, with mu held

	ready     chan struct{} // is closed when the first fetch has ended, or has taken firstFetchWait
	makeReady func()

	mu           sync.Mutex
	fetched      time.Time     // when the fetch of set began, on whichever node
	changed      chan struct{} // is closed and replaced when the keys change
	done         chan struct{} // of the fetch that is under way or planned; nil: there is none
	begun, ended int           // fetches
	err          error         // of the last one
	refreshAt    time.Time
	refetchAt    time.Time // the earliest that a token can cause the next one
}

// ReadKeys reads a JWK set, or public keys and certificates in PEM.
func ReadKeys(files textfile.Files, path string) (*Keys, error) {
	set, err := readFile(files, path)
	if err != nil {
		return nil, err
	}
	k := new(Keys)
	k.set.Store(&set)
	return k, nil
}

// NewKeys returns keys that have yet to be fetched.
func NewKeys(source Source) *Keys {
	k := &Keys{source: source, changed: make(chan struct{}), ready: make(chan struct{})}
	k.makeReady = sync.OnceFunc(func() { close(k.ready) })
	k.set.Store(new(keySet))
	return k
}

// SameSource reports whether both are fetched, and from the same place.
func (k *Keys) SameSource(other *Keys) bool { return k.IsFetched() && k.source == other.source }

// IsFetched reports whether the keys come from the issuer, and not from a file.
func (k *Keys) IsFetched() bool { return k.source != Source{} }

// Verify checks the signature and the times. It is too slow for a loop. ErrUnavailable asks for AwaitFirstFetch.
func (k *Keys) Verify(t *Token, now time.Time) (*Claims, error) {
	ready := k.isReady()
	claims, err := k.set.Load().verify(t, now)
	if err == nil && !ready {
		return nil, ErrUnavailable
	}
	return claims, err
}

// AwaitFirstFetch blocks for firstFetchWait at most.
func (k *Keys) AwaitFirstFetch(f *Fetcher) {
	k.Refresh(f)
	<-k.ready
}

func (k *Keys) isReady() bool {
	select {
	case <-k.ready:
		return true
	default:
		return !k.IsFetched()
	}
}

// HaveSigned reports whether the key of a verified token is still one of them.
func (k *Keys) HaveSigned(c *Claims) bool { return k.set.Load().has(c.signer) }

// MayLack reports whether a fetch could bring the key of a token that Verify has refused with err.
func (k *Keys) MayLack(t *Token, err error) bool {
	byKey := errors.Is(err, ErrUnknownKey) || errors.Is(err, ErrSignature) || errors.Is(err, ErrAlgorithm)
	return k.IsFetched() && byKey && (errors.Is(err, ErrUnknownKey) || !k.set.Load().hasKeyOf(t))
}

// Await returns nil once the key that t names is known, or a fetch that began after the call has succeeded. A token
// waits for the limit on fetches rather than being refused by it, or a flood would shut out the issuer's next key.
func (k *Keys) Await(ctx context.Context, f *Fetcher, t *Token) error {
	k.mu.Lock()
	wanted, changed := k.begun+1, k.changed
	k.mu.Unlock()
	for !k.set.Load().hasKeyOf(t) {
		done, err := k.refetch(f, wanted)
		if done == nil {
			return err
		}
		select {
		case <-done:
		case <-changed: // by another node's, while the fetch hangs
			changed = nil
		case <-ctx.Done():
			return ErrUnavailable
		}
	}
	return nil
}

// refetch returns the end of the next fetch. If the one with the wanted number has ended, it returns its result.
func (k *Keys) refetch(f *Fetcher, wanted int) (done <-chan struct{}, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.ended >= wanted && k.err != nil:
		return nil, ErrUnavailable
	case k.ended >= wanted:
		return nil, nil
	case k.done == nil:
		wait := max(time.Until(k.refetchAt), 0)
		k.refetchAt = time.Now().Add(wait + refetchEvery)
		k.fetchAfter(wait, f)
	}
	return k.done, nil
}

// Refresh begins a fetch if one is due. It does not block.
func (k *Keys) Refresh(f *Fetcher) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.IsFetched() && k.done == nil && !time.Now().Before(k.refreshAt) {
		k.fetchAfter(0, f)
	}
}

// Err returns why the last fetch has failed, if it has, and whether any keys are known.
func (k *Keys) Err() (known bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(*k.set.Load()) > 0, k.err
}

// fetchAfter is called with mu held.
func (k *Keys) fetchAfter(wait time.Duration, f *Fetcher) {
	k.done = make(chan struct{})
	time.AfterFunc(wait, func() {
		k.mu.Lock()
		k.begun++
		if k.begun == 1 {
			defer time.AfterFunc(firstFetchWait, k.makeReady).Stop()
		}
		k.mu.Unlock()
		began := time.Now()
		set, err := f.fetch(k.source)
		if err == nil {
			k.replace(set, began, f)
		} else if f.AskPeers != nil {
			f.AskPeers()
		}
		k.endFetch(f, err)
	})
}

// replace takes a set unless the present one was fetched later, so that a withdrawn key does not come back.
func (k *Keys) replace(set keySet, fetched time.Time, f *Fetcher) {
	k.mu.Lock()
	if fetched.Before(k.fetched) {
		k.mu.Unlock()
		return
	}
	old := *k.set.Swap(&set)
	k.fetched = fetched
	withdrawn := slices.ContainsFunc(old, func(one *key) bool { return !set.has(one.thumbprint) })
	if !withdrawn && len(set) == len(old) {
		k.mu.Unlock()
		return
	}
	close(k.changed)
	k.changed = make(chan struct{})
	k.mu.Unlock()
	f.Logger.Info("using an issuer's new keys", "issuer", k.source.Issuer, "keys", len(set), "fetched", fetched)
	if withdrawn {
		f.Withdrawn()
	}
	if f.Changed != nil {
		f.Changed()
	}
}

func (k *Keys) endFetch(f *Fetcher, err error) {
	k.mu.Lock()
	failed := k.err != nil
	k.err, k.refreshAt = err, time.Now().Add(refreshEvery)
	if err != nil {
		k.refreshAt = time.Now().Add(retryEvery)
	}
	k.ended++
	k.makeReady()
	close(k.done)
	k.done = nil
	k.mu.Unlock()
	if err != nil && !failed {
		f.Logger.Warn("an issuer's keys cannot be fetched; those that are known stay in use",
			"issuer", k.source.Issuer, "error", err)
	} else if err == nil && failed {
		f.Logger.Info("an issuer's keys can be fetched again", "issuer", k.source.Issuer)
	}
}
