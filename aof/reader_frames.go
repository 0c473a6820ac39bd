package aof

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/record"
)

// frameHint is the position of the frame that follows one just read (or the block boundary after it). Raft reads
// entries in sequence, so the log keeps a few hints for readers at different positions.
type frameHint struct {
	seg *segment
	format.Mark
}

// frameReader reads frames by index.
type frameReader struct {
	l     *Log
	hints [hintSlots]frameHint // by index modulo their number; under Log.mu

	mu     sync.Mutex
	r      *Reader // for segments that have no image
	growth int64   // Log.growth at its last read
}

// Entry returns the header and payload of the frame with this index. The frame must be durable, or have been appended
// by a Thread's Append that has returned. The payload is in buf, or in new memory if buf is too small. It returns
// ErrNotFound for an index outside the log. Old frames are read from a file; frames in memory are not verified, as with
// a Reader. It may be called from any goroutine.
func (l *Log) Entry(index uint64, buf []byte) (record.Header, []byte, error) {
	f, err := l.frames.read(index, buf, true)
	if errors.Is(err, ErrDamaged) { // perhaps only a frame on the way to it is
		if x, failed := l.Excerpt(index, index); failed == nil && !x.Reduced {
			f.Frame, err = record.ReadFrame(x.Frames, 0)
		}
	}
	return f.Header, f.Payload, err
}

// read finds a frame and copies its payload to buf. With entry set, the frame need not be durable, and is not verified
// if it is in memory.
//
// A segment has about one mark (index → position) per 64 KiB, on the heap while it is new and in its sidecar later. The
// headers are walked from there.
func (x *frameReader) read(index uint64, buf []byte, entry bool) (f format.Frame, err error) {
	l := x.l
	l.lookupMu.RLock()
	defer l.lookupMu.RUnlock()
	s, from := x.locate(index, entry)
	if s == nil {
		return f, fmt.Errorf("%w: index %d", ErrNotFound, index)
	}
	if img := s.acquireImage(); img != nil && from.Index != 0 {
		f, err = findFrame(format.ImageWalker(img.mem, s.Seed), s, from, index, buf, !entry)
		img.release()
	} else { // without a mark, an image that is still there is on its way out
		if img != nil {
			img.release()
		}
		f, err = x.find(s, from, index, buf)
	}
	if err == nil {
		x.storeHint(s, format.Mark{Index: index + 1, Pos: f.End()})
	}
	return f, l.reportDamage(s, err)
}

// locate returns the segment of an index, nil if the log does not have it, and a mark at or before it; the mark's index
// is 0 if only the sidecar has one.
func (x *frameReader) locate(index uint64, entry bool) (*segment, format.Mark) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.durable.Load()
	if entry {
		end = max(end, l.copied)
	}
	if index == 0 || index > end {
		return nil, format.Mark{}
	}
	s := l.segmentOf(index)
	if s != nil && s.Rewritten() {
		return nil, format.Mark{}
	}
	if h := &x.hints[index%hintSlots]; s != nil && h.seg == s && h.Index == index {
		return s, h.Mark
	}
	if s == nil || len(s.Marks) == 0 {
		return s, format.Mark{}
	}
	return s, format.MarkBefore(s.Marks, index)
}

// forgetHints must be called when segments leave the log. Under Log.mu.
func (x *frameReader) forgetHints() { clear(x.hints[:]) }

func (x *frameReader) storeHint(s *segment, m format.Mark) {
	l := x.l
	l.mu.Lock()
	x.hints[m.Index%hintSlots] = frameHint{s, m}
	l.mu.Unlock()
}

// find reads the frame from the segment's file, starting at a mark or using the sidecar. Only segments that have a
// sidecar lose their image.
func (x *frameReader) find(s *segment, from format.Mark, index uint64, buf []byte) (f format.Frame, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if from.Index == 0 {
		err := x.l.files.withSidecar(s, func(side *format.Sidecar) (err error) {
			from, err = side.MarkBefore(index)
			return err
		})
		if err != nil {
			return f, err
		}
	}
	if x.r == nil {
		x.r = &Reader{log: x.l, unplanned: true}
	}
	x.r.mu.Lock()
	defer x.r.mu.Unlock()
	if err := x.r.open(s); err != nil {
		return f, err
	}
	x.r.w.Ahead, x.r.w.OnRead = max(x.r.w.Ahead, readAheadMin), x.growReadAhead
	x.r.setReadAhead(x.r.file, x.r.w.Ahead == readAheadMax)
	return findFrame(&x.r.w, s, from, index, buf, true)
}

// growReadAhead counts a read and lengthens the next one, because readers of frames tend to continue. Commits wait
// behind these reads, so beside producers they are only as long as it takes to read twice as fast as the log grows.
func (x *frameReader) growReadAhead(n int) {
	x.r.countRead(n)
	growth := x.l.growth()
	needed := max(2*(growth-x.growth), pacing.PieceBytesMin)
	if x.l.budget.Idle() {
		needed = math.MaxInt64
	}
	x.growth = growth
	x.r.w.Ahead = int(min(2*int64(x.r.w.Ahead), needed, readAheadMax))
}

func (x *frameReader) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.r != nil {
		x.r.Close()
	}
}

// findFrame walks from a mark to index by headers and copies that frame's payload to buf.
func findFrame(
	w *format.Walker, s *segment, from format.Mark, index uint64, buf []byte, verify bool,
) (f format.Frame, err error) {
	w.Pos = from.Pos
	for at := from.Index; f.Index != index; at++ {
		var ok bool
		if f, ok, err = w.Skip(at); err == nil && !ok {
			err = fmt.Errorf("%w: no frame with index %d at byte %d", ErrDamaged, at, w.Pos)
		}
		if err != nil {
			return f, fmt.Errorf("%s: %w", s.Path(), err)
		}
	}
	b, err := w.View(f.Pos, int(f.Size))
	if err != nil {
		return f, fmt.Errorf("%s: %w", s.Path(), err)
	}
	if verify {
		if _, bad := record.ReadFrame(b, s.Seed); bad != nil {
			return f, &Damage{File: s.Path(), Pos: f.Pos, Index: index, Reason: bad.Error()}
		}
	}
	f.Payload = append(buf[:0], b[record.FrameHeaderBytes:]...)
	return f, nil
}
