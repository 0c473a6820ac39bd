package aof

import (
	"io"
	"path/filepath"
	"syscall"

	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/slow"
)

// Scratch is a file for what a compaction cannot keep in memory. It is read and written as background work, and never
// synced. The first write makes it, and Open removes one that a crash has left. A log has one at a time, which belongs
// to one goroutine.
type Scratch struct {
	log  *Log
	job  *pacing.Job
	file File // nil: nothing was written
	size int64
}

// NewScratch returns an empty Scratch, which needs Remove.
func (l *Log) NewScratch() *Scratch { return &Scratch{log: l, job: l.budget.Job(slow.Compaction)} }

func (s *Scratch) path() string { return filepath.Join(s.log.dir, format.ScratchName) }

// WriteAt implements io.WriterAt. The file takes at most half of the free space, and none that the log will soon need.
func (s *Scratch) WriteAt(p []byte, off int64) (n int, err error) {
	l := s.log
	if end := off + int64(len(p)); end > s.size {
		s.size = end
		if l.ShortOfSpace() || l.lacks(end) {
			return 0, syscall.ENOSPC
		}
	}
	if err = l.pauser(s.job)(); err == nil && s.file == nil {
		s.file, err = s.job.Open(s.path(), Create)
	}
	if err != nil {
		return 0, err
	}
	if n, err = s.file.WriteAt(p, off); err == nil && n < len(p) {
		err = io.ErrShortWrite
	}
	return n, err
}

// ReadAt implements io.ReaderAt, for what was written.
func (s *Scratch) ReadAt(p []byte, off int64) (int, error) {
	if err := s.log.pauser(s.job)(); err != nil {
		return 0, err
	}
	return s.file.ReadAt(p, off)
}

// Remove gives the space back. If that fails, the next Scratch or the next start does it.
func (s *Scratch) Remove() {
	if s.file != nil {
		_ = s.file.Close()
		_ = s.job.Remove(s.path())
	}
}
