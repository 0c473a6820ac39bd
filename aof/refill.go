package aof

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// QuarantineDir is the directory beside the log in which damaged files are kept.
const QuarantineDir = "quarantine"

// Source returns an Excerpt of another replica's log. It must return only frames that both logs have in common, and a
// reduced excerpt only once what it lacks is dead here, too. It may block.
type Source func(from, to uint64) (*Excerpt, error)

// refiller replaces a damaged sealed segment with a sound one of the same indexes.
//
// Segments end at different indexes on every replica, so the new file is put together from excerpts. The damaged file
// itself is asked first, and the other replicas where it fails. So a frame needs only one good copy, wherever that is.
//
// If all frames are as they were written, the result is an ordinary segment, whose frames are still Raft's entries.
// Otherwise it is a rewritten one, which needs a checkpoint after it. Either takes the old file's place as a rewrite
// does (rewrite.go). Where many files are missing, it ends at the size of a segment, and a placeholder takes the rest.
type refiller struct {
	*rewriter
	old     *segment
	sources []Source
	reduced bool
	missing bool // the old segment has no file
}

// Refill replaces the segment that starts at index first, if it is still damaged. If the sources have reclaimed space
// there, it calls checkpoint, which must make one of the present state. It blocks, and may be called from one goroutine
// at a time.
func (l *Log) Refill(first uint64, others []Source, checkpoint func() error) (err error) {
	for s := l.sealedAt(first); s != nil && s.damage.Load() != nil; {
		s, err = l.refill(s, others, checkpoint)
	}
	return err
}

// refill replaces s, and returns the placeholder for what it has left, if there is one.
func (l *Log) refill(s *segment, others []Source, checkpoint func() error) (rest *segment, err error) {
	if !s.replacing.CompareAndSwap(false, true) {
		return nil, fmt.Errorf("aof: refill %s: it is being rewritten", s.Path())
	}
	defer s.replacing.Store(false)
	defer l.o.Slow.Begin(slow.CatchUp).End()
	r := &refiller{old: s, sources: append([]Source{l.Excerpt}, others...)}
	switch err := r.run(l, checkpoint); {
	case err != nil && !errors.Is(err, format.ErrGone):
		return nil, fmt.Errorf("aof: refill %s: %w", s.Path(), err)
	case err == nil && len(r.rest) > 0:
		return r.rest[0], nil
	}
	return nil, nil
}

func (r *refiller) run(l *Log, checkpoint func() error) error {
	r.reduced = r.old.Rewritten() && !r.old.placeholder
	_, err := l.fs.Stat(r.old.Path())
	r.missing = errors.Is(err, fs.ErrNotExist)
	r.old.refillAttempts++
	if r.old.missingIndex != 0 { // asking is cheaper than copying up to there again
		if _, err := r.fetch(r.old.missingIndex); err != nil {
			return err
		}
	}
	var side *format.Sidecar
	write := func(cold bool) error {
		return l.WithReserve(func() (err error) {
			r.rewriter = newRewriter(l, slow.CatchUp, r.old)
			r.compressed = cold
			if side, err = r.writeFiles(r.copyAll); err != nil {
				r.discard(side)
			}
			return err
		})
	}
	err = write(r.old.Cold())
	if errors.Is(err, errGrows) {
		err = write(true)
	}
	if err != nil {
		return err
	}
	if r.reduced {
		if err = checkpoint(); err == nil && l.checkpoints.newest.Load() <= r.old.Last {
			err = errors.New("there is no checkpoint after it yet")
		}
	}
	var kept string
	if err == nil {
		kept = r.quarantineOld()
		r.leaveRest()
		err = r.install(side)
	}
	if !r.installed {
		for _, s := range r.rest {
			s.markRemoved()
		}
		r.discard(side)
		return err
	}
	if disk.Failed(err) {
		l.fail("refill a segment", err)
	}
	l.stats.Refilled.Add(1)
	l.o.Logger.Info("a damaged segment has been refilled", "segment", r.old.Path(), "quarantine", kept)
	return err
}

// leaveRest makes a placeholder for the indexes that the new file does not reach.
func (r *refiller) leaveRest() {
	if first := r.out.Last + 1; first <= r.old.Last {
		s := r.l.newAbsent(first, r.old.Last, r.old.lost)
		s.damage.Store(&Damage{File: s.Path(), Index: first, Reason: "the file is missing"})
		r.rest = []*segment{s}
	}
}

// copyAll adds the frames of the old segment's indexes.
func (r *refiller) copyAll() error {
	r.out.Extent.Last = r.old.Last
	for next := r.old.First; next <= r.old.Last; {
		if r.full() {
			r.out.Extent.Last = next - 1
			break
		}
		x, err := r.fetch(next)
		if err != nil {
			r.old.missingIndex = next
			return err
		}
		if err := x.each(next, r.old.Last, r.copyWhole); err != nil {
			return err
		}
		next, r.reduced = x.Last+1, r.reduced || x.Reduced
		// The source has compacted compressed batches, and what is left of them is many times their size.
		if !r.compressed && r.reduced && r.l.o.CompressedBatches() && r.out.Extent.End >= r.plainBytesMax() {
			return errGrows
		}
	}
	r.whole = !r.reduced
	return nil
}

// plainBytesMax is the size from which a rewritten file is made a cold one instead.
func (r *refiller) plainBytesMax() int64 { return max(r.old.Size, r.l.o.SegmentBytes) }

// full reports whether a placeholder is to take the remaining indexes. That gives up what sound frames the old file has
// there, so if there is such a file, the new one goes on for as long as the format allows.
func (r *refiller) full() bool {
	end := r.out.Extent.End
	if r.old.absent() {
		return end >= r.l.o.SegmentBytes
	}
	if r.missing {
		return r.reduced && end >= r.plainBytesMax()
	}
	return r.reduced && end >= max(r.old.Size, SegmentBytesMax-excerptBytes-record.FrameBytesMax)
}

// fetch returns an excerpt that begins at from. It prefers frames as they were written, while that can still give an
// ordinary segment, and for the first few attempts even from a replica that does not answer: all may be starting.
func (r *refiller) fetch(from uint64) (found *Excerpt, err error) {
	var errs []error
	silent := false
	for i, source := range r.sources {
		x, err := source(from, r.old.Last)
		if err == nil {
			err = x.each(from, r.old.Last, func(*record.Frame) error { return nil })
		}
		switch {
		case err != nil:
			errs, silent = append(errs, err), silent || i > 0
		case !x.Reduced || r.reduced:
			return x, nil
		default:
			found = cmp.Or(found, x)
		}
	}
	if found == nil || (silent && r.old.refillAttempts <= refillWaitAttempts) {
		return nil, fmt.Errorf("no copy of index %d can be read: %v", from, errors.Join(errs...))
	}
	return found, nil
}

// quarantineOld copies the damaged file to the quarantine, for whoever wants to know what the disk did, and says where
// it is or why not. Moving the file would leave a moment in which the log lacks its sound frames.
func (r *refiller) quarantineOld() string {
	l, s := r.l, r.old
	needed := s.FileBytes() + quarantineFreeSegments*l.o.SegmentBytes
	if free, size := l.fs.Space(l.dir); size > 0 && int64(free) < needed {
		return "no disk space"
	}
	in, err := l.openFor(r.job, s)
	if err != nil {
		return "no file"
	}
	defer in.Close()
	path := filepath.Join(l.dir, QuarantineDir, filepath.Base(s.Path())+"."+format.SeedID(s.Seed))
	if err := copyReadable(r.job, path, in); err != nil {
		_ = l.fs.Remove(path) // there may be none
		return err.Error()
	}
	return path
}

// copyReadable copies a file, with zeros for what cannot be read.
func copyReadable(fsys FS, path string, in File) error {
	size, err := in.Size()
	if err = errors.Join(err, fsys.MakeDir(filepath.Dir(path))); err != nil {
		return err
	}
	out, err := fsys.Open(path, Create)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(out, 0), io.NewSectionReader(zeroFilled{in}, 0, size))
	return errors.Join(err, out.Close())
}
