package auth

import (
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/internal/budget"
	"ayder/internal/jwt"
	"ayder/internal/remote"
	"ayder/internal/warn"
)

// Holder holds a running server's tokens, and verifies JWTs against them. Its methods are safe for concurrent use and
// never block.
type Holder struct {
	// current is replaced as a whole and what it points to never changes, so a reader sees one set
	// or the other.
	current atomic.Pointer[Tokens]
	swap    sync.Mutex // held to replace it

	now      func() time.Time
	fetcher  jwt.Fetcher
	memory   memory
	refusals warn.Refusals

	// These are shared fairly among the clients' hosts.
	queue    *budget.Semaphore // memory of the JWTs that wait for a turn
	keyQueue *budget.Semaphore // and of those that wait for a key
	turns    *budget.Semaphore
}

// Options are what a Holder needs for JWTs.
type Options struct {
	Remotes *remote.File
	Now     func() time.Time
	Logger  *slog.Logger
	Memory  budget.Budget
}

// NewHolder returns a holder of t. Until Configure is called it has no remotes, and logs nothing.
func NewHolder(t *Tokens) *Holder {
	h := &Holder{}
	none, _ := remote.Open(nil, "") // without a path it cannot fail
	h.Configure(Options{Remotes: none, Now: time.Now, Logger: slog.New(slog.DiscardHandler)})
	h.Swap(t)
	return h
}

// Configure must be called before the holder is shared.
func (h *Holder) Configure(o Options) {
	h.now = o.Now
	h.fetcher = jwt.Fetcher{Remotes: o.Remotes, Direct: remote.Direct(), Logger: o.Logger, Withdrawn: h.republish}
	h.memory.scopes.bytesMax = o.Memory.Share(rememberedBytesMax)
	h.memory.buckets.bytesMax = o.Memory.Share(bucketsBytesMax)
	h.queue = budget.NewSemaphore(o.Memory.Share(queueBytesMax))
	h.keyQueue = budget.NewSemaphore(o.Memory.Share(queueBytesMax))
	h.turns = budget.NewSemaphore(max(1, runtime.GOMAXPROCS(0)/2) * turnBytes) // the other cores are the loops'
}

// Load returns the current set. As long as Load returns the same pointer, an earlier Check holds.
func (h *Holder) Load() *Tokens { return h.current.Load() }

// Swap replaces the set and returns the one it replaced. A token that is in both goes on with what it has used of its
// limits, and an issuer with the keys that were fetched. t must not be in use yet.
func (h *Holder) Swap(t *Tokens) *Tokens {
	h.swap.Lock()
	defer h.swap.Unlock()
	old := h.Load()
	t.inherit(old)
	if t.HasIssuers() {
		t.memory = &h.memory
		t.inheritKeys(old)
	}
	h.publish(t)
	return old
}

func (t *Tokens) inheritKeys(old *Tokens) {
	if !old.HasIssuers() {
		return
	}
	for _, i := range t.issuers {
		for _, o := range old.issuers {
			if i.keys.SameSource(o.keys) {
				i.keys = o.keys
			}
		}
	}
}

// republish has everything checked again, as after a reload, because a key has been withdrawn.
func (h *Holder) republish() {
	h.swap.Lock()
	defer h.swap.Unlock()
	h.publish(new(*h.Load()))
}

func (h *Holder) publish(t *Tokens) {
	h.current.Store(t)
	h.memory.scopes.clear() // or they would keep the old set in memory
}

// RefreshKeys begins the fetches that are due. It is to be called every few seconds.
func (h *Holder) RefreshKeys() {
	for _, keys := range h.Load().FetchedKeys() {
		keys.Refresh(&h.fetcher)
	}
}

// FetchedKeys lists the keys that do not come from a file, once for each issuer.
func (t *Tokens) FetchedKeys() (all []*jwt.Keys) {
	for _, i := range t.issuers {
		if i.keys.IsFetched() && !slices.Contains(all, i.keys) {
			all = append(all, i.keys)
		}
	}
	return all
}

// Fetcher is what fetches them. Its hooks may be set until the first fetch.
func (h *Holder) Fetcher() *jwt.Fetcher { return &h.fetcher }

// FailedIssuer is an issuer whose keys could not be fetched at the last try.
type FailedIssuer struct {
	Name     string
	Err      error
	HaveKeys bool // from an earlier fetch
}

// FailedIssuers lists them in the order of their lines.
func (t *Tokens) FailedIssuers() (failed []FailedIssuer) {
	for _, i := range t.issuers {
		if known, err := i.keys.Err(); err != nil {
			failed = append(failed, FailedIssuer{i.name, err, known})
		}
	}
	return failed
}
