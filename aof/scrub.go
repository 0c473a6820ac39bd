package aof

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/slow"
)

// Verifiable lists the first indexes of the sealed segments, oldest first.
func (l *Log) Verifiable() []uint64 {
	return l.firstIndexes(func(s *segment) bool { return s.indexed })
}

// Damaged lists the first indexes of the segments that are known to be damaged, oldest first.
func (l *Log) Damaged() []uint64 {
	if !l.everDamaged.Load() {
		return nil
	}
	return l.firstIndexes(func(s *segment) bool { return s.damage.Load() != nil })
}

// DamagedUpTo is the last index of the newest segment that is known to be damaged, or 0.
func (l *Log) DamagedUpTo() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range slices.Backward(l.segs) {
		if s.damage.Load() != nil {
			return s.Last
		}
	}
	return 0
}

func (l *Log) firstIndexes(wanted func(*segment) bool) (firsts []uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs {
		if wanted(s) {
			firsts = append(firsts, s.First)
		}
	}
	return firsts
}

// Verify reads the sealed segment that starts at index first, if there still is one. The error wraps ErrDamaged if
// acknowledged data is unreadable, and Damaged lists the segment from then on. It blocks, and may be called from any
// goroutine.
//
// Open trusts the sidecars of segments that a checkpoint covers, and an old segment may go unread for months. Damage
// should be found early, while there is another copy.
func (l *Log) Verify(first uint64) error {
	s := l.sealedAt(first)
	if s == nil {
		return nil
	}
	if s.placeholder {
		return fmt.Errorf("aof: %w", s.damage.Load())
	}
	err := l.verify(s)
	if err == nil {
		return l.clearDamage(s) // a read error may pass
	}
	l.maintenance.Lock() // a cut or a drop that is going on marks the segment as removed
	defer l.maintenance.Unlock()
	if s.removed.Load() {
		return nil
	}
	return fmt.Errorf("aof: %w", l.reportDamage(s, err))
}

// sealedAt returns the sealed segment that starts at first, or nil.
func (l *Log) sealedAt(first uint64) *segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.segmentOf(first); s != nil && s.First == first && s.indexed {
		return s
	}
	return nil
}

// verify reads all that a start or a reader may need of a sealed segment's file.
func (l *Log) verify(s *segment) error {
	job := l.budget.Begin(slow.Scrub)
	defer job.End()
	file, err := l.openFor(job, s)
	if err != nil {
		return err
	}
	defer file.Close()
	defer disk.DropCache(file)
	f := untilRemoved{file, s}
	if _, err := format.ReadSegmentHeader(f, s.Path()); err != nil {
		return err
	}
	if _, err := f.ReadAt(make([]byte, 1), s.FileBytes()-1); errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	walker := s.WalkPaced(f, func() error {
		job.Pause(0)
		return nil
	})
	if err := s.ScanAll(walker, format.CheckSections); err != nil {
		return err
	}
	return s.VerifyStored(f, s.Path())
}

// untilRemoved fails once its segment has gone, because the open file keeps its space, which the next spare may need.
type untilRemoved struct {
	File
	s *segment
}

func (f untilRemoved) ReadAt(p []byte, off int64) (int, error) {
	if f.s.removed.Load() {
		return 0, format.ErrGone
	}
	return f.File.ReadAt(p, off)
}

// VerifyCheckpoints reads the checkpoints, and returns the indexes of the damaged ones. Those no longer count when
// space is reclaimed, until WriteCheckpoint replaces them. It blocks, and may be called from any goroutine.
func (l *Log) VerifyCheckpoints() (damaged []uint64, err error) {
	defer l.o.Slow.Begin(slow.Scrub).End()
	c := &l.checkpoints
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.valid)
	if _, err := c.newestValid(); err != nil {
		return nil, err
	}
	for index, sound := range c.valid {
		if !sound {
			damaged = append(damaged, index)
		}
	}
	slices.Sort(damaged)
	return damaged, nil
}

// reportDamage takes an error from reading s, and returns it. If it means that the segment is damaged, that is noted
// and, the first time, told.
func (l *Log) reportDamage(s *segment, err error) error {
	if err == nil || s.removed.Load() {
		return err
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = &Damage{File: s.Path(), Reason: err.Error()}
	}
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	var d *Damage
	if !errors.As(err, &d) {
		d = &Damage{File: s.Path(), Reason: err.Error()}
	}
	l.everDamaged.Store(true)
	if s.damage.CompareAndSwap(nil, d) {
		l.o.Logger.Error("a segment is damaged", "err", d)
		if l.o.OnDamage != nil {
			l.o.OnDamage(d)
		}
	}
	return err
}
