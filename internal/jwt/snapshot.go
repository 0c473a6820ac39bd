package jwt

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Snapshot is an issuer's fetched keys, for another node or the next start.
type Snapshot struct {
	Source
	AgeMs  int64           `json:"age_ms"` // since the fetch; not a time, because the nodes' clocks may differ
	KeySet json.RawMessage `json:"key_set"`
}

// Snapshot returns false if no keys have been fetched.
func (k *Keys) Snapshot() (Snapshot, bool) {
	k.mu.Lock()
	set, fetched := *k.set.Load(), k.fetched
	k.mu.Unlock()
	if fetched.IsZero() {
		return Snapshot{}, false
	}
	var all jose.JSONWebKeySet
	for _, one := range set {
		all.Keys = append(all.Keys, jose.JSONWebKey{Key: one.public, KeyID: one.id, Algorithm: one.algorithm})
	}
	text, _ := json.Marshal(all) // newKey has checked their types
	// The age is rounded up, or a set would get younger as nodes pass it around.
	return Snapshot{Source: k.source, AgeMs: time.Since(fetched).Milliseconds() + 1, KeySet: text}, true
}

// Adopt takes the keys of a snapshot, if they are from the same source and newer. It was made at the time made, or
// later.
func (k *Keys) Adopt(s Snapshot, made time.Time, f *Fetcher) error {
	if !k.IsFetched() || s.Source != k.source {
		return nil
	}
	set, unusable := parseJSON(s.KeySet)
	if err := set.check(); err != nil {
		return cmp.Or(unusable, err)
	}
	k.replace(set, made.Add(-max(time.Duration(s.AgeMs)*time.Millisecond, 0)), f)
	return nil
}
