package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"ayder/aof"
	"ayder/internal/auth"
	"ayder/internal/jwt"
)

const (
	issuerKeysFile = "issuer-keys.json"

	// shareKeysEvery is how often a node asks the others for their keys, and how long it waits for them. Asking only
	// in an outage would lose a key with the one node that has fetched it.
	shareKeysEvery = 3 * time.Second

	// unknownKeysAge is assumed of a file from the future, so that any other node's keys are newer.
	unknownKeysAge = 365 * 24 * time.Hour
)

// issuerKeys keeps JWTs working while their issuer is down. It stores the fetched keys for the next start, and takes
// newer ones from the other nodes.
type issuerKeys struct {
	store   *store
	tokens  *auth.Holder
	changed chan struct{}
	asking  sync.Mutex // held while the other nodes are asked

	saved      []jwt.Snapshot // as in the file
	saveFailed bool
}

// keySnapshots is the content of issuerKeysFile, and of a node's answer.
type keySnapshots struct {
	MadeMs  int64          `json:"made_ms"`
	Issuers []jwt.Snapshot `json:"issuers"`
}

func (s keySnapshots) encode() []byte {
	text, _ := json.Marshal(s) // texts, numbers and valid JSON
	return text
}

func loadIssuerKeys(st *store, tokens *auth.Holder) *issuerKeys {
	k := &issuerKeys{store: st, tokens: tokens, changed: make(chan struct{}, 1)}
	if err := k.load(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		st.o.Logger.Warn("cannot read "+issuerKeysFile+"; JWTs work once their keys are fetched", "error", err)
	}
	tokens.Fetcher().AskPeers = k.askPeers
	tokens.Fetcher().Changed = func() {
		select {
		case k.changed <- struct{}{}:
		default:
		}
	}
	return k
}

func (k *issuerKeys) load() error {
	text, err := aof.ReadFile(k.store.o.FS, filepath.Join(k.store.o.Config.DataDir, issuerKeysFile))
	if err != nil {
		return err
	}
	var file keySnapshots
	if err := json.Unmarshal(text, &file); err != nil {
		return err
	}
	k.saved = file.Issuers
	age := time.Since(time.UnixMilli(file.MadeMs))
	if age < 0 {
		age = unknownKeysAge
	}
	return k.adopt(file, time.Now().Add(-age)) // on the monotonic clock, like the fetches that it is compared with
}

func (k *issuerKeys) adopt(from keySnapshots, made time.Time) (err error) {
	for _, keys := range k.tokens.Load().FetchedKeys() {
		for _, s := range from.Issuers {
			err = errors.Join(err, keys.Adopt(s, made, k.tokens.Fetcher()))
		}
	}
	return err
}

func (k *issuerKeys) snapshots() keySnapshots {
	all := keySnapshots{MadeMs: time.Now().UnixMilli()}
	for _, keys := range k.tokens.Load().FetchedKeys() {
		if s, has := keys.Snapshot(); has {
			all.Issuers = append(all.Issuers, s)
		}
	}
	return all
}

// run lasts as long as the store. It keeps real time, as the fetches do.
func (k *issuerKeys) run() {
	tick := time.NewTicker(shareKeysEvery)
	defer tick.Stop()
	for ended := false; !ended; k.save() {
		select {
		case <-tick.C:
			k.askPeers()
		case <-k.changed:
		case <-k.store.lifetime.Done():
			ended = true
		}
	}
}

// save does not write for a new age alone. The file then overstates the age, which is safe: a set that another node has
// fetched since is the same or newer.
func (k *issuerKeys) save() {
	now := k.snapshots()
	same := func(a, b jwt.Snapshot) bool { return a.Source == b.Source && bytes.Equal(a.KeySet, b.KeySet) }
	if slices.EqualFunc(now.Issuers, k.saved, same) {
		return
	}
	err := k.store.replaceFile(issuerKeysFile, now.encode())
	if err == nil {
		k.saved = now.Issuers
	} else if !k.saveFailed {
		k.store.o.Logger.Warn("cannot store the issuers' keys for the next start; trying again", "error", err)
	}
	k.saveFailed = err != nil
}

// askPeers may be called by any goroutine. Concurrent calls share one round, since a node serves few pulls at a time.
func (k *issuerKeys) askPeers() {
	if k.store.cluster == nil || len(k.tokens.Load().FetchedKeys()) == 0 {
		return
	}
	defer k.asking.Unlock()
	if !k.asking.TryLock() {
		k.asking.Lock()
		return
	}
	ctx, cancel := context.WithTimeout(k.store.lifetime, shareKeysEvery)
	defer cancel()
	asked := time.Now()
	k.store.cluster.AskIssuerKeys(ctx, func(node string, text []byte) {
		var theirs keySnapshots
		err := json.Unmarshal(text, &theirs)
		if err == nil {
			err = k.adopt(theirs, asked)
		}
		if err != nil {
			k.store.o.Logger.Warn("cannot read another node's keys of issuers", "peer", node, "error", err)
		}
	})
}
