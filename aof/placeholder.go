package aof

import (
	"cmp"
	"errors"
	"math"
	"path/filepath"
	"slices"
	"sort"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// A log that can be refilled (Options.Refillable) opens despite damage before its checkpoint, because nothing there is
// replayed. What it cannot read is represented by a placeholder: a damaged segment that covers the same indexes, until
// Refill replaces it.
//
// If the sidecar is sound, the placeholder has the segment's index. Otherwise it is partly indexed: it has an index of
// its sound frames at most, and nobody knows which other messages it held. So every other offset that it may have held
// reads as damaged, and it is never reclaimed. Without the header it is unknown whether the frames are still Raft's
// entries, so it counts as rewritten.

// readInventory lists the directory. Segments before the checkpoint that lack their header or their file are listed as
// placeholders.
func (r *recovery) readInventory() (*format.Inventory, error) {
	l := r.l
	r.unreadable = make(map[uint64]*Damage)
	v, err := format.ReadInventory(l.fs, l.dir, func(err error) error {
		var d *Damage
		if l.o.Refillable && errors.As(err, &d) {
			if first, ok := format.ParseSegmentName(filepath.Base(d.File)); ok {
				r.unreadable[first] = d
				return nil
			}
		}
		return err
	})
	if err != nil || !l.o.Refillable {
		return v, err
	}
	covered := uint64(0) // all segments that start before it end at or before the checkpoint
	for _, s := range v.Segments {
		if d := r.unreadable[s.First]; d != nil {
			return nil, d // there are two of them
		}
		if s.First <= l.o.ReplayAfter+1 {
			covered = s.First
		}
	}
	for _, h := range v.Orphans {
		if h.First < covered {
			r.unreadable[h.First] = &Damage{File: format.SegmentPath(l.dir, h.First), Reason: "the file is missing"}
		}
	}
	for first, d := range r.unreadable {
		if first >= covered {
			return nil, d
		}
		s := format.NewSegment(format.SegmentHeader{}, d.File, first)
		s.Named, v.Segments = true, append(v.Segments, s)
	}
	slices.SortFunc(v.Segments, func(a, b *format.Segment) int { return cmp.Compare(a.First, b.First) })
	return v, nil
}

// visitCovered adds a segment to the chain whose successor starts at next, at or before the checkpoint. Placeholders
// take the place of whatever cannot be read up to there.
func (r *recovery) visitCovered(s *segment, next uint64) error {
	visit := r.visitOrAddPlaceholder
	if r.unreadable[s.First] != nil {
		visit = r.placeholderFromSidecar
	}
	if err := visit(s, next); err != nil {
		return err
	}
	if first := r.end.Expect; first < next {
		missing := &Damage{File: format.SegmentPath(r.l.dir, first), Index: first, Reason: "the file is missing"}
		h := r.l.unknownHeader(first, next-1, BlockBytes+record.FrameHeaderBytes)
		r.addPartlyIndexed(h, first, next-1, cmp.Or(r.unreadable[first], missing))
	}
	return nil
}

// visitOrAddPlaceholder adds a segment that has its header, or a partly indexed placeholder if it has no sidecar and
// cannot be read.
func (r *recovery) visitOrAddPlaceholder(s *segment, next uint64) error {
	err := r.visit(s)
	switch {
	case err != nil:
		if s.indexed || !errors.Is(err, ErrDamaged) {
			return err
		}
	case !s.Rewritten() && r.end.Expect > next: // splitAtCheckpoint has copied its end
		err = &Damage{File: s.Path(), Index: next, Reason: "its later frames were moved to the next segment"}
	case !s.Rewritten() && r.end.Expect < next && !s.indexed:
		err = &Damage{File: s.Path(), Pos: r.end.Pos, Index: r.end.Expect, Reason: r.end.Reason.Error()}
	default:
		r.chain = append(r.chain, s)
		return nil
	}
	r.l.index.drop(s)
	return r.indexSoundFrames(r.addPartlyIndexed(s.SegmentHeader, s.First, cmp.Or(s.Extent.Last, next-1), err))
}

// indexSoundFrames makes what is left of a partly indexed placeholder readable. Its index stays on the heap.
func (r *recovery) indexSoundFrames(s *segment) error {
	file, err := r.l.files.open(s)
	if err != nil {
		return err
	}
	defer file.Close()
	for w := s.Walk(zeroFilled{file}); ; {
		f, ok, err := w.Sweep()
		if !ok || f.Index > s.Last {
			return err
		}
		if f.Index >= s.First && format.CheckSections(&f) == nil {
			if err := r.l.index.addFrame(s, &f.Frame, f.Pos); err != nil {
				return err
			}
		}
	}
}

// placeholderFromSidecar adds a placeholder for a segment without a header, if its sidecar is sound.
func (r *recovery) placeholderFromSidecar(s *segment, next uint64) error {
	first := s.First
	side, runs, err := format.ReadSidecarHead(r.l.fs, format.SidecarPath(r.l.dir, first))
	if err != nil || side.First != first || side.Last >= next || side.Log != r.l.id {
		return nil
	}
	h := r.l.unknownHeader(first, side.Last, side.End)
	h.Seed = side.Seed
	if side.Cold {
		h.Stored = format.StoredUnknown
	}
	return r.attach(r.addPlaceholder(h, first, r.unreadable[first]), &side, runs)
}

// unknownHeader makes up a header. It claims more frames than there can be, so that a copy of the segment is found to
// be damaged, too.
func (l *Log) unknownHeader(first, last uint64, end int64) format.SegmentHeader {
	h := format.SegmentHeader{Size: disk.BlockUp(end), Seed: l.o.newSeed(), Log: l.id}
	h.Extent = format.Extent{First: first, Last: last, End: end}
	if end > BlockBytes {
		h.Extent.Frames = math.MaxUint64
	}
	return h
}

func (l *Log) newPlaceholder(h format.SegmentHeader, first uint64) *segment {
	s := &segment{Segment: format.NewSegment(h, format.SegmentPath(l.dir, first), first)}
	s.Named = true
	s.indexed = true
	s.placeholder = true
	return s
}

func (r *recovery) addPlaceholder(h format.SegmentHeader, first uint64, damage error) *segment {
	s := r.l.newPlaceholder(h, first)
	r.chain = append(r.chain, s)
	_ = r.l.reportDamage(s, damage)
	return s
}

func (r *recovery) addPartlyIndexed(h format.SegmentHeader, first, last uint64, damage error) *segment {
	s := r.addPlaceholder(h, first, damage)
	r.l.markPartlyIndexed(s, last)
	r.end, r.open = format.ScanEnd{Pos: s.End, Expect: last + 1}, false
	return s
}

// newAbsent returns a placeholder for indexes that no file has. lost is as in segment.
func (l *Log) newAbsent(first, last uint64, lost map[record.Stream]Range) *segment {
	s := l.newPlaceholder(l.unknownHeader(first, last, BlockBytes+record.FrameHeaderBytes), first)
	s.lost = lost
	l.markPartlyIndexed(s, last)
	return s
}

// absent reports whether s stands for indexes of which nothing is known, so that they may have filled many segments.
func (s *segment) absent() bool { return s.partlyIndexed && s.Extent.Frames == math.MaxUint64 }

// markPartlyIndexed has one caller at a time: Open, then CheckFront, then Refill.
func (l *Log) markPartlyIndexed(s *segment, last uint64) {
	s.Last = last
	s.End = cmp.Or(s.End, s.Size)
	s.partlyIndexed = true
	all := slices.DeleteFunc(slices.Clone(l.partlyIndexedSegments()), func(s *segment) bool { return s.removed.Load() })
	l.partlyIndexed.Store(new(append(all, s)))
}

func (l *Log) partlyIndexedSegments() []*segment {
	if all := l.partlyIndexed.Load(); all != nil {
		return *all
	}
	return nil
}

// Incomplete reports whether a placeholder stands for a file that is missing or could not be read.
func (l *Log) Incomplete() bool {
	return l.everDamaged.Load() && len(l.firstIndexes(func(s *segment) bool { return s.placeholder })) > 0
}

// streamAt returns the stream in which to look for an offset, or nil if there is none. It fails if a partly indexed
// placeholder may hold the offset, which a reader would otherwise take for a dead one and skip.
func (l *Log) streamAt(id record.Stream, offset uint64) (*stream, error) {
	for _, s := range l.partlyIndexedSegments() {
		damage := s.damage.Load()
		if damage == nil || s.removed.Load() || (s.lost != nil && offset >= s.lost[id].Next) {
			continue
		}
		if st := l.index.get(id); st == nil || st.mayBeIn(s, offset) {
			return nil, damage
		}
	}
	return l.index.get(id), nil
}

// OffsetRange returns the offsets between which the log may have messages of a stream, counting those that a refill may
// bring.
func (l *Log) OffsetRange(id record.Stream) Range {
	u, _ := l.Stream(id)
	if _, err := l.streamAt(id, 0); err != nil {
		u.First = 0
	}
	if _, err := l.streamAt(id, u.Next); err != nil {
		u.Next = math.MaxUint64
	}
	return Range{First: u.First, Next: u.Next}
}

// mayBeIn reports whether offset is in no run, and s is or lies between the segments of the runs around it.
func (st *stream) mayBeIn(s *segment, offset uint64) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	i := sort.Search(len(st.spans), func(i int) bool { return st.spans[i].run.Next > offset })
	return (i == 0 || st.spans[i-1].seg.First <= s.First) &&
		(i == len(st.spans) || (st.spans[i].run.First > offset && st.spans[i].seg.First >= s.First))
}

// splitAtCheckpoint is for a segment that is damaged before the checkpoint and sound from there on. It copies the
// frames from the checkpoint's on to a segment of their own, so that the next attempt to open the log can use a
// placeholder for the others. It reports whether it did.
func (r *recovery) splitAtCheckpoint() bool {
	l, after := r.l, r.l.o.ReplayAfter
	if !l.o.Refillable || r.files == nil || r.replayed > 0 {
		return false
	}
	i := sort.Search(len(r.files.Segments), func(i int) bool { return r.files.Segments[i].First > after }) - 1
	if i < 0 || r.files.Segments[i].Rewritten() || !r.files.Segments[i].Named {
		return false
	}
	path := format.SegmentPath(l.dir, after)
	w := newRewriter(l, slow.Rewrite, &segment{Segment: format.NewSegment(format.SegmentHeader{}, path, after)})
	w.whole = true
	side, err := w.writeFiles(func() error { return w.copyTail(r.files.Segments[i]) })
	if err == nil {
		err = disk.Replace(l.fs, w.filePath(), path)
	}
	w.discard(side)
	return err == nil
}

// copyTail adds the frames of s from the new file's first index on. It fails unless the damage lies before them alone.
func (w *rewriter) copyTail(s *format.Segment) error {
	file, err := disk.OpenDurable(w.l.fs, s.Path())
	if err != nil {
		return err
	}
	defer file.Close()
	walker := s.Walk(zeroFilled{file})
	first := w.out.First
	sound := uint64(0)
	f, ok, err := walker.Sweep()
	for ; ok && f.Index < first; sound++ {
		f, ok, err = walker.Sweep()
	}
	if !ok || f.Index != first || sound == first-s.First {
		return cmp.Or(err, ErrNotFound)
	}
	for ; ok; f, ok, err = walker.Next(f.Index+1, f.Index+1) {
		w.out.Extent.Last = f.Index
		if err := w.copyWhole(&f.Frame); err != nil {
			return err
		}
	}
	rest, restErr := s.SearchResidue(file, walker.Pos, w.out.Extent.Last+1)
	if side, _, none := format.SidecarOf(w.l.fs, w.l.dir, s); rest.Witness != 0 ||
		(none == nil && side.Last > w.out.Extent.Last) {
		return ErrDamaged
	}
	return errors.Join(err, restErr)
}
