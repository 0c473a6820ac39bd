package servertest

import (
	"context"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/test/testkit"
)

// FaultyStore is the store on a TierDisk, with faults that a test turns on. A node has a cache, so restart it to be
// sure that a read meets them.
type FaultyStore struct {
	objstore.Store
	reads atomic.Int64

	mu     sync.Mutex
	fault  storeFault
	change chan struct{} // is closed when the fault changes
}

type storeFault uint8

const (
	healthy storeFault = iota
	failing
	frozen
	filesLost
)

// UseFaultyTierStore gives a FaultyStore to all machines of a cluster, from their next start on. They need
// --tier-to with TierDir.
func (s *Server) UseFaultyTierStore() *FaultyStore {
	store, err := objstore.Open(s.TierDisk(), objstore.Location{URL: TierDir})
	if err != nil {
		panic("bug: a directory in memory cannot be opened: " + err.Error())
	}
	f := &FaultyStore{Store: store, change: make(chan struct{})}
	s.SetTierStore(func() objstore.Store { return f })
	return f
}

// Fail makes every request fail at once.
func (f *FaultyStore) Fail() { f.set(failing) }

// Freeze makes every request wait, until it is cancelled or the fault changes.
func (f *FaultyStore) Freeze() { f.set(frozen) }

// LoseFiles makes reads of Parquet files find none. Listings still show them.
func (f *FaultyStore) LoseFiles() { f.set(filesLost) }

// Heal ends the fault.
func (f *FaultyStore) Heal() { f.set(healthy) }

// Reads counts the requests for Parquet files or parts of them, also those that have failed or still wait.
func (f *FaultyStore) Reads() int64 { return f.reads.Load() }

func (f *FaultyStore) set(fault storeFault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.change)
	f.fault, f.change = fault, make(chan struct{})
}

// admit returns the error that the fault gives a request. reads is the name of the object that it reads, if any.
func (f *FaultyStore) admit(ctx context.Context, reads string) error {
	if path.Ext(reads) == ".parquet" {
		f.reads.Add(1)
	}
	for {
		f.mu.Lock()
		fault, change := f.fault, f.change
		f.mu.Unlock()
		switch {
		case fault == failing:
			return fmt.Errorf("%w: the test has turned it off", objstore.ErrUnavailable)
		case fault == filesLost && path.Ext(reads) == ".parquet":
			return objstore.ErrNotFound
		case fault != frozen:
			return nil
		}
		select {
		case <-change:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Put implements objstore.Store.
func (f *FaultyStore) Put(ctx context.Context, name string, data []byte, once bool) error {
	if err := f.admit(ctx, ""); err != nil {
		return err
	}
	return f.Store.Put(ctx, name, data, once)
}

// Get implements objstore.Store.
func (f *FaultyStore) Get(ctx context.Context, name string) ([]byte, error) {
	if err := f.admit(ctx, name); err != nil {
		return nil, err
	}
	return f.Store.Get(ctx, name)
}

// GetRange implements objstore.Store.
func (f *FaultyStore) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	if err := f.admit(ctx, name); err != nil {
		return nil, 0, err
	}
	return f.Store.GetRange(ctx, name, off, n)
}

// List implements objstore.Store.
func (f *FaultyStore) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) error {
	if err := f.admit(ctx, ""); err != nil {
		return err
	}
	return f.Store.List(ctx, folder, after, visit)
}

// Walk implements objstore.Store.
func (f *FaultyStore) Walk(ctx context.Context, folder string, visit func(objstore.Object) error) error {
	if err := f.admit(ctx, ""); err != nil {
		return err
	}
	return f.Store.Walk(ctx, folder, visit)
}

// Delete implements objstore.Store.
func (f *FaultyStore) Delete(ctx context.Context, name string) error {
	if err := f.admit(ctx, ""); err != nil {
		return err
	}
	return f.Store.Delete(ctx, name)
}

// Evict has the leader upload and evict all that a topic has now. Later messages stay local. It lets time pass.
func (s *Server) Evict(tb testing.TB, topic string) {
	tb.Helper()
	c, target := s.Connect(tb), "/broker/topics/"+topic+"/tier"
	defer c.Close()
	c.MustDo(tb, "PUT", target, `{"upload_ms":1,"local_ms":1}`)
	e := s.Broker().Engine()
	testkit.Eventually(tb, "topic "+topic+" is evicted", func() bool {
		for _, p := range broker.Partitions(e.Topic([]byte(topic))) {
			if p.FirstLocal() < p.Next() {
				s.Pass(time.Second)
				return false
			}
		}
		return true
	})
	c.MustDo(tb, "PUT", target, `{"upload_ms":0,"local_ms":0}`)
}
