package raftlog

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/raftlog/internal/transport"
)

// outgoing is the leader's side of an install (install.go): it lists the log's files and serves them.
type outgoing struct {
	o       *Options
	space   *space
	fetched atomic.Pointer[time.Time] // when another node was last given a file, by the monotonic clock
}

// offer lists the files that make up the state at m and the log before it, as JSON.
func (out *outgoing) offer(m *raft.SnapshotMeta) ([]byte, error) {
	files, err := out.o.Log.Files(m.Index)
	if err != nil {
		return nil, fmt.Errorf("raftlog: offer: %w", err)
	}
	o := offer{Index: m.Index, Term: m.Term}
	for _, f := range files {
		o.Files = append(o.Files, offerFile{f.Name, f.Size, f.ID})
	}
	return json.Marshal(&o)
}

// offerBytes is the space that an empty node needs for this node's files and one more segment. It is 0 while such a
// node would be sent entries instead, which take as much space as they did before.
func (out *outgoing) offerBytes() int64 {
	if out.o.Log.FirstIndex() <= 1 {
		return 0
	}
	return out.o.Log.CopyBytes()
}

func (out *outgoing) fetchedLately() bool {
	at := out.fetched.Load()
	return at != nil && time.Since(*at) < offerPause
}

// bulk serves a pull: a file of the log.
func (out *outgoing) bulk(peer transport.Hello, name string, offset int64) (io.ReadCloser, int64, error) {
	name, id, _ := strings.Cut(name, "@")
	if name != filepath.Base(name) || !offered(name) {
		return nil, 0, fmt.Errorf("no file %q", name)
	}
	f, err := out.o.FS.Open(filepath.Join(out.o.Dir, name), aof.ReadOnly)
	if err != nil {
		return nil, 0, err
	}
	size, err := f.Size()
	if err == nil && id != "" {
		err = mustBeFile(f, name, id)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	if out.space.of(peer.NodeID) == aof.NoShortage { // else it may be waiting for this log to shrink
		now := time.Now()
		out.fetched.Store(&now)
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, offset, max(size-offset, 0)), f}, size, nil
}

// mustBeFile refuses a file that has taken the place of the one that was offered.
func mustBeFile(f aof.File, name, id string) error {
	switch is, err := aof.FileID(f); {
	case err != nil:
		return err
	case is != id:
		return fmt.Errorf("%s has been replaced", name)
	}
	return nil
}
