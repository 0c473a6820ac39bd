package raftlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"ayder/aof"
	"ayder/internal/slow"
	"ayder/raftlog/internal/transport"
)

// incoming is the follower's side of an install (install.go). It owns InstallDir, which raft's goroutine fetches into,
// and which a discard empties.
type incoming struct {
	o    *Options
	stop <-chan struct{}
	pull func(ctx context.Context, from Peer, name string, offset int64) (io.ReadCloser, int64, error)
	// lastHeartbeat is when the leader last sent a heartbeat.
	lastHeartbeat func() time.Time

	// These are raft's goroutine's own.
	dirRemoved  bool   // InstallDir is known not to exist
	configIndex uint64 // of the last offer to this process

	mu        sync.Mutex
	discarded bool // no other install may begin or end
}

// change makes InstallDir and runs fn on it, with the log's reserve if the disk is full.
func (in *incoming) change(fn func(dir string) error) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.discarded {
		return ErrStopped
	}
	dir := filepath.Join(in.o.Dir, InstallDir)
	return in.o.Log.WithReserve(func() error {
		if err := in.o.FS.MakeDir(dir); err != nil {
			return err
		}
		return fn(dir)
	})
}

// complete has the next start install the files of list, which were all fetched.
func (in *incoming) complete(list *offer) error {
	in.dirRemoved = false
	return in.change(func(dir string) error { return writeList(in.o.FS, dir, list) })
}

// discardLog completes an install of no files, and allows no other after it.
func (in *incoming) discardLog() error {
	return in.change(func(dir string) error {
		in.discarded = true
		if names, _ := in.o.FS.List(dir); slices.Contains(names, installList) {
			return nil // the leader's files have just arrived, and replace the log anyway
		}
		if err := removeFiles(in.o.FS, dir, anyName); err != nil { // which makes space for the list
			return err
		}
		return writeList(in.o.FS, dir, &offer{})
	})
}

// writeList completes an install. The list gets its name last: one that a crash or a full disk cut short would keep the
// node from starting.
func writeList(fsys aof.FS, dir string, list *offer) error {
	body, err := json.Marshal(list)
	if err != nil {
		return err
	}
	if err := aof.WriteAtomically(fsys, filepath.Join(dir, installList), body); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(dir)) // dir itself may be new
}

// cancel gives up an install that entries have overtaken, because another leader has them or a restart did not happen.
// What is stored from now on, and confirmed, is not in those files, and they would take their space for ever.
func (in *incoming) cancel() error {
	if in.dirRemoved {
		return nil
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.discarded {
		return nil // the log's thread is closed, and stores nothing
	}
	if err := removeDir(in.o.FS, filepath.Join(in.o.Dir, InstallDir)); err != nil {
		return fmt.Errorf("raftlog: abandon an install: %w", err)
	}
	in.dirRemoved = true
	return nil
}

// fetch brings what this node lacks of an offer into InstallDir, and returns the list of the new log's files. The own
// log is known to be committed up to an index.
func (in *incoming) fetch(from Peer, o *offer, committed uint64) (*offer, error) {
	in.dirRemoved = false
	if err := in.change(func(dir string) error { return prepareFetch(in.o.FS, dir, o) }); err != nil {
		return nil, err
	}
	dir := filepath.Join(in.o.Dir, InstallDir)
	names, err := in.o.Log.Splice(aof.SpliceOptions{
		Files: o.Files, Last: o.Index, Committed: committed, Dir: dir,
		Fetch: func(f aof.FileInfo) (string, error) {
			path := filepath.Join(dir, pullName(f)+partSuffix)
			return path, in.fetchWithRetries(path, from, f)
		},
	})
	if aof.NoSpace(err) {
		err = errors.Join(err, in.o.Log.DropSpares())
	}
	list := &offer{Index: o.Index, Term: o.Term}
	for _, name := range names {
		list.Files = append(list.Files, aof.FileInfo{Name: name})
	}
	return list, err
}

// prepareFetch removes an earlier install's list, which must go before its files do, and the unfinished files that the
// offer does not continue.
func prepareFetch(fsys aof.FS, dir string, o *offer) error {
	parts := make(map[string]bool, len(o.Files))
	for _, f := range o.Files {
		if !aof.Owns(f.Name) || strings.Trim(f.ID, "0123456789abcdef") != "" {
			return fmt.Errorf("invalid file name %q in the snapshot", pullName(f))
		}
		parts[pullName(f)+partSuffix] = true
	}
	if err := removeList(fsys, dir); err != nil {
		return err
	}
	return removeFiles(fsys, dir, func(name string) bool { return !aof.Owns(name) && !parts[name] })
}

// fetchWithRetries tries again after an error, as long as the sender leads. This node cannot vote meanwhile.
func (in *incoming) fetchWithRetries(path string, from Peer, f aof.FileInfo) error {
	for tries := 0; ; tries++ {
		err := in.fetchFile(in.o.Log.Background(slow.CatchUp), path, from, f)
		if err == nil || tries == fetchTries || transport.Declined(err) { // the next offer names what there is
			return err
		}
		if aof.NoSpace(err) {
			err = errors.Join(err, in.o.Log.DropSpares())
		}
		in.o.Logger.Warn("retrying the fetch after an error", "file", f.Name, "error", err)
		select {
		case <-in.stop:
			return ErrStopped
		case <-time.After(fetchPause):
		}
		if time.Since(in.lastHeartbeat()) > fetchPause {
			return err
		}
	}
}

// openPartial opens a file for the rest of its size bytes, and returns how many it has.
func openPartial(fsys aof.FS, path string, size int64) (f aof.File, have int64, err error) {
	if f, err = fsys.Open(path, aof.Extend); err != nil {
		return nil, 0, err
	}
	if have, err = f.Size(); err == nil && have <= size {
		return f, have, nil
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, 0, err
	}
	f, err = fsys.Open(path, aof.Create) // it was of another offer
	return f, 0, err
}

// fetchFile continues a file where it broke off. Its size says how much has arrived, but only to this process: after a
// power cut there may be holes in it, so FinishInstall removes it.
func (in *incoming) fetchFile(fsys aof.FS, path string, from Peer, f aof.FileInfo) error {
	out, have, err := openPartial(fsys, path, f.Size)
	if err != nil {
		return err
	}
	return errors.Join(in.pullRest(out, have, from, f), out.Close())
}

func (in *incoming) pullRest(out aof.File, have int64, from Peer, f aof.FileInfo) error {
	if have == f.Size {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	body, _, err := in.pull(ctx, from, pullName(f), have)
	if err != nil {
		return err
	}
	defer body.Close()
	n, err := io.Copy(io.NewOffsetWriter(out, have), io.LimitReader(body, f.Size-have))
	if err == nil && have+n != f.Size {
		err = fmt.Errorf("%s does not have the size that the snapshot lists", f.Name)
	}
	return err
}
