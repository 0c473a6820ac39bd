package aof

import (
	"fmt"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// Excerpt is a stretch of a log, for a replica that cannot read its own copy (see Refill).
type Excerpt struct {
	Last    uint64 // index where it ends
	Reduced bool   // space was reclaimed here: frames lack their commands and dead messages, or are left out
	Frames  []byte // back to back without padding, sealed with seed 0
}

// Excerpt returns the log from index from on, which must be durable. It ends at index to, or sooner: at the end of a
// segment, before a damaged frame, or after about a megabyte. It fails if it cannot even begin. It blocks, and may be
// called from any goroutine.
func (l *Log) Excerpt(from, to uint64) (*Excerpt, error) {
	l.mu.Lock()
	s, to := l.segmentOf(from), min(to, l.durable.Load())
	mark, end := format.Mark{Pos: BlockBytes}, int64(0)
	if s != nil {
		to, end = min(to, s.Last), s.End
		if len(s.Marks) > 0 {
			mark = format.MarkBefore(s.Marks, from)
		}
	} else if len(l.segs) > 0 {
		to = min(to, l.segs[0].First-1)
	}
	l.mu.Unlock()
	switch {
	case from == 0 || from > to:
		return nil, fmt.Errorf("%w: index %d", ErrNotFound, from)
	case s == nil || end == BlockBytes: // nothing was alive
		return &Excerpt{Last: to, Reduced: true}, nil
	}
	if img := s.acquireImage(); img != nil {
		defer img.release()
		return s.excerpt(format.ImageWalker(img.mem[:end], s.Seed), mark.Pos, from, to)
	}
	job := l.budget.Begin(slow.CatchUp)
	defer job.End()
	f, err := l.openFor(job, s)
	if err != nil {
		return nil, l.reportDamage(s, err)
	}
	defer f.Close()
	w := format.NewWalker(zeroFilled{l.files.pacedStripes.plain(s, f)}, end, s.Seed)
	x, err := s.excerpt(w, l.files.positionBefore(s, from), from, to)
	return x, l.reportDamage(s, err)
}

// zeroFilled is a file that has zeros where it cannot be read, or is too short.
type zeroFilled struct{ File }

func (f zeroFilled) ReadAt(p []byte, off int64) (int, error) {
	return disk.ReadTolerantly(f.File, p, off)
}

// positionBefore is where a frame at or before index starts in a sealed segment.
func (sf *segmentFiles) positionBefore(s *segment, index uint64) int64 {
	var mark format.Mark
	err := sf.withSidecar(s, func(side *format.Sidecar) (err error) {
		mark, err = side.MarkBefore(index)
		return err
	})
	if err == nil {
		return mark.Pos
	}
	if m := s.excerptMark.Load(); m != nil && m.Index <= index {
		return m.Pos
	}
	return BlockBytes
}

// excerpt walks from pos on, past any damage before index from. It leaves w before later damage, so that a caller who
// continues from there meets it.
func (s *segment) excerpt(w *format.Walker, pos int64, from, to uint64) (*Excerpt, error) {
	x := &Excerpt{Last: from - 1, Reduced: s.Rewritten()}
	for w.Pos = pos; x.Last < to && len(x.Frames) < excerptBytes; {
		before := w.Pos
		f, ok, err := w.Sweep()
		if err != nil {
			return nil, err
		}
		if ok && f.Index <= x.Last {
			s.excerptMark.Store(&format.Mark{Index: f.Index, Pos: f.Pos})
			continue
		}
		// A rewritten segment skips indexes, but no bytes.
		adjacent := s.Rewritten() && ((ok && f.Pos == before) || (!ok && before == s.End))
		if adjacent && (!ok || f.Index > to) {
			x.Last = to
			break
		}
		if !ok || (!adjacent && f.Index != x.Last+1) || format.CheckSections(&f) != nil {
			w.Pos = before
			break
		}
		x.Frames, x.Last = appendSealed(x.Frames, &f.Frame, 0), f.Index
	}
	if x.Last < from {
		return nil, &Damage{File: s.Path(), Pos: w.From, Index: from, Reason: "the frame cannot be read"}
	}
	return x, nil
}

// appendSealed appends a frame with the checksum that it has under seed.
func appendSealed(dst []byte, f *record.Frame, seed uint64) []byte {
	at := len(dst)
	dst = append(append(dst, disk.ZeroBlock[:record.FrameHeaderBytes]...), f.Payload...)
	record.PutHeader(dst[at:], &f.Header, seed)
	return dst
}

// each verifies that x is an excerpt from index from to at most index to, and visits its frames.
func (x *Excerpt) each(from, to uint64, visit func(*record.Frame) error) error {
	next := from
	for rest := x.Frames; len(rest) > 0; {
		f, err := record.ReadFrame(rest, 0)
		if err != nil {
			return fmt.Errorf("the excerpt from index %d: %w", from, err)
		}
		if f.Index < next || (f.Index > next && !x.Reduced) {
			return fmt.Errorf("the excerpt has index %d where %d was expected", f.Index, next)
		}
		if err := visit(&f); err != nil {
			return err
		}
		next, rest = f.Index+1, rest[f.Size:]
	}
	if x.Last < max(from, next-1) || x.Last > to || (x.Last >= next && !x.Reduced) {
		return fmt.Errorf("the excerpt from index %d claims to end at %d", from, x.Last)
	}
	return nil
}
