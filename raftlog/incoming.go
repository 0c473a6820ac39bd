package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"ayder/aof"
	"ayder/raftlog/internal/transport"
)

// incoming is the follower's side of an install (install.go). It owns installDir, which raft's goroutine fetches into,
// and which a discard empties.
type incoming struct {
	o    *Options
	stop <-chan struct{}
	pull func(ctx context.Context, from Peer, name string, offset int64) (io.ReadCloser, int64, error)

	installable bool // raft's goroutine's own: a whole install may be in installDir, and nothing newer was stored

	mu        sync.Mutex
	discarded bool // no other install may begin or end
}

// change makes installDir and runs fn on it, with the log's reserve if the disk is full.
func (in *incoming) change(fn func(dir string) error) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.discarded {
		return ErrStopped
	}
	dir := filepath.Join(in.o.Dir, installDir)
	return in.o.Log.WithReserve(func() error {
		if err := in.o.FS.MakeDir(dir); err != nil {
			return err
		}
		return fn(dir)
	})
}

// complete has the next start install the files of list, which were all fetched.
func (in *incoming) complete(list []byte) error {
	return in.change(func(dir string) error {
		in.installable = true // first: a sync that fails leaves the list in place
		return writeList(in.o.FS, dir, list)
	})
}

// discardLog completes an install of no files, and allows no other after it.
func (in *incoming) discardLog() error {
	return in.change(func(dir string) error {
		in.discarded = true
		if names, _ := in.o.FS.List(dir); slices.Contains(names, installList) {
			return nil // the leader's files have just arrived, and replace the log anyway
		}
		if err := removeOthers(in.o.FS, dir, &offer{}); err != nil { // which makes space for the list
			return err
		}
		return writeList(in.o.FS, dir, []byte("{}"))
	})
}

// writeList completes an install. The list gets its name last: one that a crash or a full disk cut short would keep the
// node from starting.
func writeList(fsys aof.FS, dir string, list []byte) error {
	path := filepath.Join(dir, installList)
	if err := aof.WriteSynced(fsys, path+".tmp", list); err != nil {
		return err
	}
	if err := fsys.Rename(path+".tmp", path); err != nil {
		return err
	}
	return errors.Join(fsys.SyncDir(dir), fsys.SyncDir(filepath.Dir(dir)))
}

// cancel gives up an install that was to begin with a start that did not happen: what is stored from now on, and
// confirmed, is not in those files. They stay, because another offer may name them.
func (in *incoming) cancel() error {
	if !in.installable {
		return nil
	}
	dir := filepath.Join(in.o.Dir, installDir)
	err := in.o.FS.Remove(filepath.Join(dir, installList))
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = in.o.FS.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("raftlog: abandon an install: %w", err)
	}
	in.installable = false
	return nil
}

// fetch brings every file of a node's offer into installDir and syncs it. What is there already is kept, if the offer
// is the same.
func (in *incoming) fetch(from Peer, o *offer) error {
	err := in.change(func(dir string) error {
		if err := in.cancel(); err != nil { // an earlier install's list must go before its files do
			return err
		}
		return removeOthers(in.o.FS, dir, o)
	})
	if err != nil {
		return err
	}
	dir := filepath.Join(in.o.Dir, installDir)
	for _, f := range slices.Backward(o.Files) { // the checkpoint first: the leader makes new ones and drops the old
		if f.Name != filepath.Base(f.Name) || !offered(f.Name) || strings.Trim(f.ID, "0123456789abcdef") != "" {
			return fmt.Errorf("the offer names %q", f.request())
		}
		for tries := 0; ; tries++ {
			err := in.fetchFile(filepath.Join(dir, f.request()), from, f)
			if err == nil {
				break
			}
			if aof.NoSpace(err) {
				err = errors.Join(err, in.o.Log.DropSpares())
			}
			if tries == fetchTries || transport.Declined(err) {
				return err // the leader does not have it any more: its next offer names what there is
			}
			in.o.Logger.Warn("retrying the fetch after an error", "file", f.Name, "error", err)
			select {
			case <-in.stop:
				return ErrStopped
			case <-time.After(fetchPause):
			}
		}
	}
	return in.o.FS.SyncDir(dir)
}

// removeOthers removes what came of other offers.
func removeOthers(fsys aof.FS, dir string, o *offer) error {
	return removeFiles(fsys, dir, func(name string) bool {
		name = strings.TrimSuffix(name, partSuffix)
		return !slices.ContainsFunc(o.Files, func(f offerFile) bool { return f.request() == name })
	})
}

// resume opens a file for the rest of its size bytes, and returns how many it has.
func resume(fsys aof.FS, path string, size int64) (f aof.File, have int64, err error) {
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

// fetchFile gives a file its name only once it is whole and synced. Until then its size says how much has arrived, but
// only to this process: after a power cut there may be holes in it, so FinishInstall removes it.
func (in *incoming) fetchFile(path string, from Peer, f offerFile) error {
	if size, err := aof.FileSize(in.o.FS, path); err == nil && size == f.Size {
		return nil
	}
	part := path + partSuffix
	out, have, err := resume(in.o.FS, part, f.Size)
	if err != nil {
		return err
	}
	if err := in.pullRest(out, have, from, f); err != nil {
		return errors.Join(err, out.Close())
	}
	if err := errors.Join(out.Sync(), out.Close()); err != nil {
		return errors.Join(err, in.o.FS.Remove(part)) // a second sync would succeed without writing anything
	}
	return in.o.FS.Rename(part, path)
}

func (in *incoming) pullRest(out aof.File, have int64, from Peer, f offerFile) error {
	if have == f.Size {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	body, _, err := in.pull(ctx, from, f.request(), have)
	if err != nil {
		return err
	}
	defer body.Close()
	n, err := io.Copy(io.NewOffsetWriter(out, have), io.LimitReader(body, f.Size-have))
	if err == nil && have+n != f.Size {
		err = fmt.Errorf("%s does not have the offered size", f.Name)
	}
	return err
}
