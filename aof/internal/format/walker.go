package format

import (
	"errors"
	"fmt"
	"math"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// Frame is a frame and its position in a segment.
type Frame struct {
	record.Frame
	Pos int64
}

// End is where the frame ends, padding included.
func (f *Frame) End() int64 { return f.Pos + int64(record.AlignedSize(int(f.Size))) }

// Precedes reports whether the next frame may start at pos.
func (f *Frame) Precedes(pos int64) bool { return pos == f.End() || pos == disk.BlockUp(f.End()) }

// Walker iterates over the frames of a segment in log order. A frame starts where the one before it ends or, if the
// writer found that block in flight, at the next block boundary.
//
// Its methods return ok false if there is no frame, and an error only if a read fails. A frame is valid until the next
// call.
type Walker struct {
	Window
	Seed uint64
	Pos  int64 // after the last frame

	// About the last step.
	From   int64 // where it began
	Reason error // why there was no frame there, nil if there was one
	Jumped bool  // the frame was found by searching, not where the log would have put it

	index  uint64 // of the last frame
	wasted int64  // bytes that searches have checksummed in vain
}

// NewWalker starts at the first frame of a file, of which size bytes count.
func NewWalker(f disk.File, size int64, seed uint64) *Walker {
	return &Walker{Window: Window{File: f, Size: size, Ahead: ScanAheadBytes}, Seed: seed, Pos: disk.BlockBytes}
}

// ImageWalker starts at the first frame of a segment that is in memory.
func ImageWalker(mem []byte, seed uint64) *Walker {
	return &Walker{Window: Window{Mem: mem, Size: int64(len(mem))}, Seed: seed, Pos: disk.BlockBytes}
}

// Reset starts again at pos, with another seed.
func (w *Walker) Reset(pos int64, seed uint64) {
	w.Pos = pos
	w.Seed = seed
	w.index = 0
	w.wasted = 0
}

// Next returns the next frame if its checksum is right and its index is between first and last, both inclusive.
func (w *Walker) Next(first, last uint64) (f Frame, ok bool, err error) {
	return w.step(first, last, true)
}

// Skip steps over the frame with this index. It reads only the header and verifies nothing.
func (w *Walker) Skip(index uint64) (f Frame, ok bool, err error) {
	return w.step(index, index, false)
}

// Sweep returns the next valid frame of any index, and searches past damage for it.
func (w *Walker) Sweep() (f Frame, ok bool, err error) {
	expect := w.index + 1
	if f, ok, err = w.Next(0, math.MaxUint64); err != nil || (ok && (f.Pos == w.From || f.Index == expect)) {
		return f, ok, err
	}
	if next, found, err := w.stepOver(expect); found || err != nil {
		return next, found, err
	}
	if !ok {
		return w.search(1)
	}
	// The step to the block boundary has left indexes out. Some of them may be intact, behind a damaged one.
	boundary := f.Pos
	if f, ok, err = w.search(1); err != nil || (ok && f.Pos < boundary) {
		return f, ok, err
	}
	w.Pos = w.From
	return w.Next(0, math.MaxUint64)
}

// stepOver goes back to where the last step began and, if the damaged frame with this index still has its header,
// returns the frame that follows it. That saves searching a payload, which holds whatever a client sent.
func (w *Walker) stepOver(index uint64) (f Frame, ok bool, err error) {
	from := w.From
	reason := w.Reason
	before := w.index
	last := index
	if from == disk.BlockBytes { // a segment may begin with any index
		last = math.MaxUint64
	}
	w.Pos = from
	if f, ok, err = w.step(index, last, false); ok {
		f, ok, err = w.Next(f.Index+1, f.Index+1)
	}
	w.From = from
	w.Reason = reason
	w.Jumped = ok
	if !ok {
		w.Pos, w.index = from, before
	}
	return f, ok, err
}

func (w *Walker) step(first, last uint64, verify bool) (f Frame, ok bool, err error) {
	w.From = w.Pos
	w.Reason = nil
	w.Jumped = false
	for f.Pos = w.Pos; ; f.Pos = disk.BlockUp(f.Pos) {
		var bad error
		if verify {
			f.Frame, bad, err = w.Frame(f.Pos, w.Seed)
		} else {
			f.Header, bad, err = w.header(f.Pos)
		}
		switch {
		case err != nil:
			return Frame{}, false, err
		case bad != nil:
		case first <= f.Index && f.Index <= last:
			w.Pos, w.index = f.End(), f.Index
			return f, true, nil
		case first == last:
			bad = fmt.Errorf("index %d where %d was expected", f.Index, first)
		default:
			bad = fmt.Errorf("index %d after %d", f.Index, first-1)
		}
		if w.Reason == nil || errors.Is(w.Reason, record.ErrEmpty) { // zeros explain least
			w.Reason = bad
		}
		if f.Pos == disk.BlockUp(f.Pos) {
			return Frame{}, false, nil
		}
	}
}

// search tries every position from Pos on for a frame with at least this index.
func (w *Walker) search(first uint64) (f Frame, ok bool, err error) {
	for at := w.Pos; ; at += 8 {
		if at, err = w.nextMagic(at); err != nil || at < 0 {
			return Frame{}, false, err
		}
		if f, ok, err = w.plausible(at, first); ok {
			w.Pos = f.End()
			w.index = f.Index
			w.Jumped = true
		}
		if ok || err != nil {
			return f, ok, err
		}
	}
}

// plausible reads the frame at pos if its header makes sense. A client may have filled a torn frame with headers that
// each claim megabytes, so checksums computed in vain come out of a budget, and when that is spent nothing is
// plausible. Only a damaged disk and such a client together could then hide a witness.
func (w *Walker) plausible(pos int64, first uint64) (f Frame, ok bool, err error) {
	h, bad, err := w.header(pos)
	if err != nil || bad != nil {
		return f, false, err
	}
	size := int64(h.Size)
	if h.Index < first || h.Durable >= h.Index || h.Term == 0 || h.Kind == 0 || h.Kind > record.KindPad ||
		pos+size > w.Size || w.wasted+size > searchSegments*w.Size {
		return f, false, nil
	}
	frame, bad, err := w.Frame(pos, w.Seed)
	if bad != nil {
		w.wasted += size
	}
	return Frame{frame, pos}, bad == nil && err == nil, err
}
