package aof

import (
	"errors"
	"fmt"
	"math"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/slow"
)

// compressSome compresses some of the segments that the plan names, and begins no further one after a time. It gives
// way to an erasure, which waits for the lock.
func (r *reclaimer) compressSome(planned []int, segs []*segment, d time.Duration, done *Reclaimed) error {
	l, began := r.l, time.Now()
	done.Postponed = done.Postponed || len(planned) > 0
	for n, i := range planned {
		s := segs[i]
		if d == 0 || (n > 0 && time.Since(began) >= d) || r.erasing.Load() > 0 {
			break
		}
		s.plainUntil = l.o.ColdBefore() + compressRetryMs
		err := r.compress(s)
		s.lackedWith = 0
		if NoSpace(err) {
			s.lackedWith = l.availableBytes() + 1
		}
		switch {
		case disk.Failed(err) || r.stopErr() != nil:
			return errors.Join(err, r.stopErr())
		case err == nil && s.removed.Load():
			done.Compressed++
		case err != nil && !errors.Is(err, format.ErrGone) && !errors.Is(err, ErrDamaged):
			done.NotCompressed = fmt.Errorf("aof: compress %s: %w", s.Path(), err)
			return nil
		}
	}
	return nil
}

func (r *reclaimer) compress(s *segment) error {
	l := r.l
	if !s.replacing.CompareAndSwap(false, true) {
		return nil
	}
	defer s.replacing.Store(false)
	defer l.o.Slow.Begin(slow.Compression).End()
	defer l.allocator.kick() // it may be waiting for the space
	write := func() error { return newRewriter(l, slow.Compression, s).compress() }
	return l.reserve.beforeSpares(s.Size, write, l.reserve.releaseSurplus)
}

// worthCompressing reports whether a plain segment is large enough, and ends before a time.
func (l *Log) worthCompressing(s *format.Segment, beforeMs uint64) bool {
	return !s.Cold() && s.End >= l.o.coldBytesMin && s.MaxTime < beforeMs
}

// compressible reports whether a sealed segment is to be compressed once it is old enough.
func (l *Log) compressible(s *segment, beforeMs uint64) bool {
	return l.worthCompressing(s.Segment, math.MaxUint64) && s.plainUntil <= beforeMs && s.damage.Load() == nil
}

// mayFitNow reports whether compressing s has found no space, and there is more now.
func (l *Log) mayFitNow(s *segment) bool {
	return s.lackedWith > 0 && s.damage.Load() == nil && l.availableBytes() > s.lackedWith+zeroChunkBytes
}

// availableBytes is the free space with the reserve.
func (l *Log) availableBytes() int64 {
	free, _ := l.fs.Space(l.dir)
	return int64(min(free, math.MaxInt64/2)) + l.reserve.size()
}

func (l *Log) dueForCompression(s *segment, beforeMs uint64) bool {
	return l.compressible(s, beforeMs) && s.MaxTime < beforeMs
}

// DueForCompression lists the first indexes of the plain segments that are old enough. It does not look at the disk, so
// an idle owner can ask whether another Reclaim is of use. It waits for one that is at work.
func (l *Log) DueForCompression() (firsts []uint64) {
	l.reclaimer.mu.Lock()
	defer l.reclaimer.mu.Unlock()
	beforeMs := l.o.ColdBefore()
	for _, s := range l.reclaimer.sealedSegments() {
		if l.dueForCompression(s, beforeMs) {
			firsts = append(firsts, s.First)
		}
	}
	return firsts
}

// compress replaces the rewriter's one segment with the same in a cold file.
func (w *rewriter) compress() error {
	l, s := w.l, w.in[0]
	in, err := l.openForPass(w.job, s)
	if err != nil {
		return l.reportDamage(s, err)
	}
	if free, size := l.fs.Space(l.dir); free < size/compressFreeDivisor {
		w.job.Quota = compressQuota
	}
	made, err := s.Compress(w.job, in, w.filePath(), w.pause)
	_ = in.Close() // it was only read
	err = l.reportDamage(s, err)
	var side *format.Sidecar
	if err == nil && (made.Stored < s.Size || !l.Full()) { // a full disk cannot spare even the tables
		w.out = &segment{Segment: made, indexed: true, sample: s.sample}
		w.whole = true
		made.Named = true
		if side, err = w.writeSidecar(); err == nil {
			err = w.install(side)
		}
	}
	if !w.installed {
		w.discard(side)
	}
	return err
}

// Compressed is the size of the cold segments on the disk, and the size that they would have without compression.
func (l *Log) Compressed() (stored, plain int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs {
		if s.Cold() {
			stored, plain = stored+s.Stored, plain+s.Size
		}
	}
	return stored, plain
}
