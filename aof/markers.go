package aof

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"ayder/aof/internal/format"
)

// Two facts about a log cannot be read from its frames: where it must begin (log_start.go), and how far it was known to
// be committed when a checkpoint was made or space was reclaimed. Each is the name of an empty file, a marker.
//
// A marker is renamed, and the directory synced, just before the change that relies on it. That takes no space. Both
// facts stay true for good. A marker that is missing or behind, as a restore or an older release leaves it, therefore
// just says less.

// markers are a log's two.
type markers struct {
	begin     marker // nothing before this index is alive
	committed marker

	reliesOn atomic.Uint64 // see Log.ReliesOn; it only grows, under Log.mu
}

// marker is an index that only grows.
type marker struct {
	l    *Log
	kind string

	mu    sync.Mutex
	index uint64 // 0: there is no file
}

// readMarkers follows a successful recovery.
func (l *Log) readMarkers() error {
	names, err := l.fs.List(l.dir)
	if err != nil {
		return err
	}
	m := &l.markers
	m.begin.l, m.begin.kind = l, format.BeginMarker
	m.committed.l, m.committed.kind = l, format.CommittedMarker
	err = errors.Join(m.begin.read(names), m.committed.read(names))
	m.reliesOn.Store(max(m.committed.index, l.o.KnownCommitted))
	return err
}

// read finds the marker among a directory's names, and removes those of a log that was there before. A log without
// segments may begin another history, even if a spare has kept its id.
func (m *marker) read(names []string) error {
	for _, name := range names {
		index, ok := format.ParseMarkerName(name, m.kind)
		path := filepath.Join(m.l.dir, name)
		switch {
		case !ok:
		case path == m.path(index) && m.index == 0 && len(m.l.segs) > 0:
			m.index = index
		default:
			if err := m.l.files.removeIfThere(path); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *marker) path(index uint64) string { return format.MarkerPath(m.l.dir, m.kind, index, m.l.id) }

func (m *marker) get() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.index
}

// raise moves the marker up to index. It stays behind on a disk that has no room even for a name, because what follows
// may be the only way to free some.
func (m *marker) raise(index uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index <= m.index {
		return nil
	}
	err := m.move(index)
	if err == nil {
		m.index = index
		err = m.l.fs.SyncDir(m.l.dir)
	}
	if err != nil && !NoSpace(err) {
		return fmt.Errorf("note index %d as %s: %w", index, m.kind, err)
	}
	return nil
}

func (m *marker) move(index uint64) error {
	if m.index != 0 {
		if err := m.l.fs.Rename(m.path(m.index), m.path(index)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	f, err := m.l.fs.Open(m.path(index), Create)
	if err != nil {
		return err
	}
	return f.Close()
}

// ReliesOn is a committed index that the files rely on: no checkpoint reflects a later frame, and no later frame is the
// reason why a message has been removed. So a start must apply the log up to there, although its last frames do not
// say that they are committed. It lies beyond the log's end while the last frames have yet to come from another node.
func (l *Log) ReliesOn() uint64 { return l.markers.reliesOn.Load() }

// noteCommitted precedes whatever acts for good on the owner's state, and follows the reading of that state. It makes
// sure that a start can reach the same state: a leader applies frames that only its followers have on their disks, and
// no frame says that the last one is committed. It blocks.
func (l *Log) noteCommitted() error {
	if l.o.Committed == nil {
		return nil
	}
	l.mu.Lock()
	index, thread := min(l.o.Committed(), l.last), l.thread
	l.mu.Unlock()
	if thread != nil {
		thread.WaitDurable(index)
	}
	if index > l.Durable() {
		return cmp.Or(l.Err(), ErrClosed)
	}
	l.mu.Lock()
	index = max(index, l.ReliesOn())
	l.markers.reliesOn.Store(index)
	l.mu.Unlock()
	return l.markers.committed.raise(index)
}
