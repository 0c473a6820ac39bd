package aof

import (
	"errors"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
)

// Every error that the package returns wraps one of these or an error of the file system. Package raftlog returns the
// same ones.
var (
	// ErrFailed is final: nothing is retried.
	ErrFailed = errors.New("the log has stopped")
	// ErrDirectoryLost comes with ErrFailed. Package health knows its text.
	ErrDirectoryLost = errors.New("the data directory is no longer this server's")
	// ErrNoSpace goes away by itself when space returns.
	ErrNoSpace = errors.New("no space left for new batches")
	// ErrBusy is followed by a call of the writer's wake function when the segment is ready.
	ErrBusy = errors.New("the next segment is still being prepared")
	// ErrCold means: ask again with block=true, off the loop.
	ErrCold = errors.New("not in memory")

	ErrNotFound = errors.New("no such frame in the log")
	ErrClosed   = errors.New("log is closed")

	ErrDamaged   = disk.ErrDamaged     // acknowledged data is unreadable
	ErrLocked    = disk.ErrLocked      // another process has the directory
	ErrVersion   = format.ErrVersion   // a newer version wrote the file
	ErrForeign   = format.ErrForeign   // the file belongs to another log
	ErrRepairing = format.ErrRepairing // repair.Finish must run first
)

// Damage describes what is unreadable and where. It wraps ErrDamaged.
type Damage = disk.Damage

// NoSpace reports whether an error of the file system means that the disk, or our quota, is full.
func NoSpace(err error) bool { return disk.NoSpace(err) }
