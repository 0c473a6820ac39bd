package format

import (
	"fmt"

	"ayder/aof/internal/disk"
)

// ScanEnd is where a scan ended and why.
type ScanEnd struct {
	Pos    int64  // after the last frame
	Expect uint64 // the index that was looked for
	Reason error
}

// Walk starts at the first frame of the segment's file.
func (h *SegmentHeader) Walk(f disk.File) *Walker { return NewWalker(h.Plain(f), h.Size, h.Seed) }

// Scan visits the segment's frames until one with the next index is missing. Whether that is the end of the log or
// damage is for the caller to find out (SearchResidue).
func (s *Segment) Scan(w *Walker, visit func(*Frame) error) (ScanEnd, error) {
	if s.Rewritten() {
		return ScanEnd{Pos: s.Extent.End, Expect: s.Extent.Last + 1}, s.scanRewritten(w, visit)
	}
	for expect := s.First; ; expect++ {
		f, ok, err := w.Next(expect, expect)
		if err != nil {
			return ScanEnd{}, fmt.Errorf("%s: %w", s.Path(), err)
		}
		if !ok {
			return ScanEnd{w.Pos, expect, w.Reason}, nil
		}
		if err := visit(&f); err != nil {
			return ScanEnd{}, s.frameError(&f, err)
		}
	}
}

// ScanAll is Scan for a segment whose last index is known: ending anywhere else is damage.
func (s *Segment) ScanAll(w *Walker, visit func(*Frame) error) error {
	end, err := s.Scan(w, visit)
	if err != nil || end.Expect == s.Last+1 {
		return err
	}
	return &disk.Damage{File: s.Path(), Pos: end.Pos, Index: end.Expect, Lost: s.Last, Reason: fmt.Sprint(end.Reason)}
}

// scanRewritten is Scan for a rewritten segment. All of it was durable before the file got its name, so anything that
// is not as the header says is damage.
func (s *Segment) scanRewritten(w *Walker, visit func(*Frame) error) error {
	x := s.Extent
	next, frames := x.First, uint64(0)
	damage := func(pos int64, reason string) error {
		return &disk.Damage{File: s.Path(), Pos: pos, Index: next, Lost: x.Last, Reason: reason}
	}
	for ; w.Pos < x.End; frames++ {
		f, _, err := w.Next(next, x.Last)
		if err != nil {
			return fmt.Errorf("%s: %w", s.Path(), err)
		}
		if w.Reason != nil { // also if there is a frame at the next block: rewriting leaves no gaps
			return damage(w.From, w.Reason.Error())
		}
		if err := visit(&f); err != nil {
			return s.frameError(&f, err)
		}
		next = f.Index + 1
	}
	if w.Pos != x.End || frames != x.Frames {
		reason := fmt.Sprintf("%d frames up to byte %d, the header says %d up to %d", frames, w.Pos, x.Frames, x.End)
		return damage(w.Pos, reason)
	}
	return nil
}

func (s *Segment) frameError(f *Frame, err error) error {
	return fmt.Errorf("%s: index %d at byte %d: %w", s.Path(), f.Index, f.Pos, err)
}

// CheckSections makes sure that the sections of a frame can be walked: a good checksum over nonsense is a bug or a
// newer version.
func CheckSections(f *Frame) error {
	it := f.Iter()
	for _, ok := it.Next(); ok; _, ok = it.Next() {
	}
	return it.Err()
}

// Residue is what a file holds after the end of the log.
type Residue struct {
	From, To int64  // first and last byte that is not zero; to is exclusive, both 0 if all is zero
	Witness  int64  // where a frame is that proves the missing index to have been durable, 0 if there is none
	Acked    uint64 // the highest index that a frame here says was durable
	Highest  uint64 // the highest index of a valid frame
}

// SearchResidue looks at everything from pos on for bytes that are not zero, for valid frames, and for a witness: a
// frame whose Durable mark says that the missing index was on disk when the frame was made.
func (h *SegmentHeader) SearchResidue(file disk.File, pos int64, missing uint64) (r Residue, err error) {
	w := h.Walk(file)
	if r.From, r.To, err = w.NonZero(pos); err != nil {
		return r, err
	}
	for w.Pos = (r.From + 7) &^ 7; w.Pos < r.To; {
		f, ok, err := w.search(missing)
		if !ok {
			return r, err
		}
		r.Highest, r.Acked = max(r.Highest, f.Index), max(r.Acked, f.Durable)
		if f.Durable >= missing && r.Witness == 0 {
			r.Witness = f.Pos
		}
	}
	return r, nil
}
