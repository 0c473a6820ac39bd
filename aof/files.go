package aof

import (
	"fmt"
	"io"
	"math"
	"path/filepath"

	"ayder/aof/internal/format"
)

// FileInfo is one file of a log.
type FileInfo struct {
	Name string // in the log's directory
	Size int64  // bytes
	ID   string // see FileID; differs between nodes, and after a rewrite
}

// Files lists the segments up to index, oldest first, and the checkpoint at index. It returns ErrNotFound if no sealed
// segment ends at index, or no checkpoint was made there.
//
// These files are immutable, and together form a complete log from which another node can start. A rewritten segment
// keeps its name but gets a new ID.
func (l *Log) Files(index uint64) ([]FileInfo, error) {
	files, last := l.sealedUpTo(index)
	if last != index {
		return nil, fmt.Errorf("%w: no sealed segment ends at index %d", ErrNotFound, index)
	}
	path := format.CheckpointPath(l.dir, index)
	f, err := l.fs.Open(path, ReadOnly)
	if err != nil {
		return nil, fmt.Errorf("%w: checkpoint at index %d: %w", ErrNotFound, index, err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("aof: %w", err)
	}
	id, err := FileID(f)
	if err != nil {
		return nil, fmt.Errorf("aof: %s: %w", path, err)
	}
	return append(files, FileInfo{filepath.Base(path), size, id}), nil
}

// Sealed is the last index of the newest sealed segment that is durable and renamed, or 0 if there is none.
func (l *Log) Sealed() uint64 {
	_, last := l.sealedUpTo(math.MaxUint64)
	return last
}

// sealedUpTo lists named segments that end at or before index, and where they end.
func (l *Log) sealedUpTo(index uint64) (files []FileInfo, last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs {
		if s == l.active || !s.Named || s.Last > index || s.Last > l.durable.Load() {
			break
		}
		files, last = append(files, FileInfo{filepath.Base(s.Path()), s.Size, format.SeedID(s.Seed)}), s.Last
	}
	return files, last
}

// FileID distinguishes a segment or checkpoint from every other file with the same name.
func FileID(r io.ReaderAt) (string, error) { return format.FileID(r) }

// Owns tells whether a name is that of a segment, spare, sidecar or checkpoint.
func Owns(name string) bool { return format.Owns(name) }
