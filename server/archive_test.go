package server

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"ayder/aof"
	"ayder/backup/archive/archivetest"
	"ayder/backup/objstore"
	"ayder/test/testkit"
)

// onlyCopy is a server with a data directory of its own, which restores from vault.
func onlyCopy(t *testing.T, vault, listen string) Options {
	o := storeOptions(t, "--listen="+listen, "--data-dir="+t.TempDir(), "--backup-to="+vault, "--restore-if-empty",
		"--backup-every=100ms")
	o.FS = aof.OS()
	return *o
}

// produceAndStop runs a server for one write, which its stop uploads.
func produceAndStop(t *testing.T, o Options) (index uint64) {
	t.Helper()
	s, err := Open(o)
	testkit.Must(t, err)
	ended := make(chan error)
	go func() { ended <- s.Serve() }()
	r, err := http.NewRequest("POST", "http://"+s.listener.Addr().String()+"/broker/topics/t/produce",
		strings.NewReader("apples"))
	testkit.Must(t, err)
	r.Close = true
	r.Header.Set("Authorization", "Bearer dev")
	response, err := http.DefaultClient.Do(r)
	testkit.Must(t, err)
	response.Body.Close()
	s.Stop()
	if err := <-ended; err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(response.Status, err)
	}
	return s.store.log.LastIndex()
}

func objectsIn(t *testing.T, vault string) (names []string) {
	testkit.Must(t, filepath.WalkDir(vault, func(path string, _ fs.DirEntry, err error) error {
		names = append(names, path)
		return err
	}))
	return names
}

// beforeClaim calls do when the step that a claim would take is looked for.
type beforeClaim struct {
	objstore.Store
	step string
	do   func()
}

func (b beforeClaim) Get(ctx context.Context, name string) ([]byte, error) {
	if name == b.step {
		b.do()
	}
	return b.Store.Get(ctx, name)
}

func (b beforeClaim) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	return archivetest.RangeOf(ctx, b.Get, name, off, n)
}

func TestABackupIsClaimedLast(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	vault := t.TempDir()
	old := onlyCopy(t, vault, "127.0.0.1:0")
	produceAndStop(t, old)
	before := objectsIn(t, vault)

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer taken.Close()
	next := onlyCopy(t, vault, taken.Addr().String())
	if _, err := Open(next); err == nil || !slices.Equal(objectsIn(t, vault), before) {
		t.Fatalf("a start has changed the backup, and ended with %v", err)
	}

	// The old server goes on, and does so again at the last moment. The directory of the failed start still serves.
	produceAndStop(t, old)
	steps, _ := filepath.Glob(filepath.Join(vault, "steps", "*"))
	store, err := objstore.Open(aof.OS(), objstore.Location{URL: vault})
	testkit.Must(t, err)
	var last uint64
	next.Config.Listen = "127.0.0.1:0"
	next.BackupStore = beforeClaim{
		store, fmt.Sprintf("steps/%020d", len(steps)+1), sync.OnceFunc(func() { last = produceAndStop(t, old) }),
	}
	if index := produceAndStop(t, next); last == 0 || index <= last {
		t.Errorf("the new server has written index %d, and the old one %d", index, last)
	}
}
