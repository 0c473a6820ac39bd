package aof

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"ayder/aof/internal/disk"
)

// dirChecker stops the log once its directory or its active segment is no longer the file of that name. Writes to an
// open file go on succeeding after that, but no restart would find them, and another process may have the directory.
//
// A commit asks for a check and does not wait for it. The check begins at once, or dirCheckEvery after the last one, so
// every commit is followed by one, and an idle log makes none. Only a clear answer of the file system stops the log: a
// check that hangs or fails holds nothing up.
type dirChecker struct {
	l       *Log
	lock    disk.Checker // nil: the file system cannot be checked
	commits chan struct{}
	asks    chan chan struct{} // each is closed after a check
	stop    chan struct{}
	failing atomic.Bool // the last check got no answer
}

func (c *dirChecker) init(l *Log) {
	c.l = l
	c.lock, _ = l.lock.(disk.Checker)
}

func (c *dirChecker) start() {
	if c.lock != nil {
		c.commits = make(chan struct{}, 1)
		c.asks = make(chan chan struct{})
		c.stop = make(chan struct{})
		go c.run()
	}
}

func (c *dirChecker) run() {
	commits := c.commits
	var rested <-chan time.Time
	for {
		select {
		case <-c.stop:
			return
		case <-rested:
			commits = c.commits
		case <-commits:
			commits, rested = nil, time.After(dirCheckEvery)
			_ = c.check() // it has stopped the log
		case done := <-c.asks:
			_ = c.check()
			close(done)
		}
	}
}

// end does not wait for the goroutine, which may hang in the file system.
func (c *dirChecker) end() {
	select {
	case <-c.stop:
	default:
		if c.stop != nil {
			close(c.stop)
		}
	}
}

// noteCommit never blocks, and takes no lock while a check is already due.
func (c *dirChecker) noteCommit() {
	select {
	case c.commits <- struct{}{}:
	default:
	}
}

// CheckDirectory stops the log if its directory or its active segment has gone, as a commit would. It is for those who
// ask how an idle log is. It blocks, but gives up on a slow file system after a moment.
func (l *Log) CheckDirectory() {
	c := &l.dirChecker
	if c.asks == nil {
		return
	}
	done, late := make(chan struct{}), time.After(dirCheckWait)
	select {
	case c.asks <- done:
	case <-late:
		return
	}
	select {
	case <-done:
	case <-late:
	}
}

// check returns the log's failure if the directory is lost. Work that writes or removes files by name calls it first,
// because it may begin long after the last commit. It blocks, and must be called without Log.maintenance.
func (c *dirChecker) check() error {
	l := c.l
	if c.lock == nil {
		return nil
	}
	if err := l.Err(); errors.Is(err, ErrDirectoryLost) {
		return err
	}
	err := c.look()
	if errors.Is(err, disk.ErrGone) {
		time.Sleep(dirCheckAgain) // a network file system may miss a name for a moment
		err = c.look()
	}
	if errors.Is(err, disk.ErrGone) {
		l.fail("check the directory", fmt.Errorf("%w: %w", ErrDirectoryLost, err))
		return l.Err()
	}
	if failed := c.failing.Swap(err != nil); err != nil && !failed && l.Err() == nil {
		l.o.Logger.Warn("cannot check the data directory; writes go on", "dir", l.dir, "err", err)
	}
	return nil
}

func (c *dirChecker) look() error {
	if err := c.lock.Check(); err != nil {
		return err
	}
	if err := c.lookAtSegment(); !errors.Is(err, disk.ErrGone) {
		return err
	}
	// The log itself may be renaming or truncating it.
	c.l.maintenance.Lock()
	defer c.l.maintenance.Unlock()
	return c.lookAtSegment()
}

func (c *dirChecker) lookAtSegment() error {
	s, f := c.l.activeFile()
	if f == nil {
		return nil
	}
	err := disk.CheckName(f, s.Path())
	if now, _ := c.l.activeFile(); now != s { // it may have been closed or rewritten since
		return nil
	}
	return err
}

func (l *Log) activeFile() (*segment, File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active == nil {
		return nil, nil
	}
	return l.active, l.active.file
}
