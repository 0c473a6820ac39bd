package aof

import (
	"cmp"
	"fmt"
	"slices"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/record"
)

// A pass takes from the disk only what it needs: nothing while the segment is in memory, and else the frames that the
// sidecar shows to have live messages.

const (
	skippedBytesMin = 16 << 10 // of dead frames, below which another read costs the disk more than they do
	sectionBytesMin = 512      // on average, below which the list of a segment's frames is too long to be worth sorting
)

// openForPass is openFor, but reads from the segment's image for as long as there is one.
func (l *Log) openForPass(j *pacing.Job, s *segment) (File, error) {
	f, err := l.files.open(s)
	if err != nil {
		return nil, err
	}
	return &mirroredFile{File: j.Reading(f), raw: f, s: s, job: j}, nil
}

// mirroredFile is the file of a sealed segment. It holds the image only during a read, since a pass may take minutes.
type mirroredFile struct {
	File
	raw File
	s   *segment
	job *pacing.Job
}

// Unwrap implements disk.Wrapper.
func (f *mirroredFile) Unwrap() File { return f.raw }

func (f *mirroredFile) ReadAt(p []byte, off int64) (int, error) {
	img := f.s.acquireImage()
	if img == nil {
		return f.File.ReadAt(p, off)
	}
	clear(p[copy(p, img.mem[min(off, f.s.End):f.s.End]):]) // the rest of the image may be another segment's
	img.release()
	f.job.Pause(int64(len(p)))
	return len(p), nil
}

// indexedFrame is a frame that has messages.
type indexedFrame struct {
	pos  uint32
	live bool

	// One of its sections.
	stream record.Stream
	base   uint64
}

// check makes sure that f is the frame that was indexed. One that the disk has put in the wrong place has a good
// checksum, and the indexes of frames that are skipped are not known.
func (x *indexedFrame) check(f *record.Frame) error {
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if sec.Type == record.SectionRecords && sec.Stream == x.stream && sec.Base == x.base {
			return nil
		}
	}
	return fmt.Errorf("index %d lacks offset %d of %v", f.Index, x.base, x.stream)
}

// scanLive calls copyFrame for at least those frames of s that have something alive.
func (w *rewriter) scanLive(s *segment, file File) error {
	frames := w.indexedFrames(s)
	if !slices.ContainsFunc(frames, func(f indexedFrame) bool { return !f.live }) {
		return s.ScanAll(s.WalkPaced(file, w.pause), w.copyFrame)
	}
	disk.NoReadAhead(file)
	window, end := format.Window{File: file, Size: s.End}, int64(0)
	for i, at := range frames {
		pos := int64(at.pos)
		if !at.live {
			continue
		}
		if pos >= end {
			end = endOfRead(frames[i:], s.End)
			window.Ahead = int(min(end-pos, zeroChunkBytes))
		}
		frame, bad, err := window.Frame(pos, s.Seed)
		if bad == nil && err == nil {
			bad = at.check(&frame)
		}
		if bad != nil {
			return w.damageAt(s, file, pos, bad)
		}
		if err == nil {
			err = w.copyFrame(&format.Frame{Frame: frame, Pos: pos})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// endOfRead returns where the read of a live frame ends, which takes the next ones along if they are near.
func endOfRead(frames []indexedFrame, segmentEnd int64) (end int64) {
	from := int64(frames[0].pos)
	for i, f := range frames {
		next := segmentEnd
		if i+1 < len(frames) {
			next = int64(frames[i+1].pos)
		}
		if i > 0 && (next-from > zeroChunkBytes || int64(f.pos)-end >= skippedBytesMin) {
			break
		}
		if f.live {
			end = next
		}
	}
	return end
}

// damageAt describes a bad frame. Only a scan from the start can tell which indexes are lost.
func (w *rewriter) damageAt(s *segment, file File, pos int64, bad error) error {
	err := s.ScanAll(s.WalkPaced(file, w.pause), func(*format.Frame) error { return w.pause() })
	return cmp.Or(err, error(&Damage{File: s.Path(), Pos: pos, Reason: bad.Error()}))
}

// indexedFrames lists the frames of s that have messages, in order, or none if the sidecar is of no use for that. A
// wrong entry would lose messages, so the sidecar is read and verified anew: a mapped one may have changed on the disk.
func (w *rewriter) indexedFrames(s *segment) (frames []indexedFrame) {
	if s.Cold() {
		return nil
	}
	side, err := format.ReadSidecar(w.l.fs, format.SidecarPath(w.l.dir, s.First))
	if err != nil {
		return nil
	}
	defer side.Close()
	runs, err := side.Runs()
	if err != nil || side.Matches(s.Segment) != nil || side.Last != s.Last || side.End != s.End {
		return nil
	}
	for i := range runs {
		run := &runs[i]
		if int64(len(frames))+int64(run.Count) > s.End/sectionBytesMin {
			return nil
		}
		entries, err := side.From(run, 0, make([]format.Entry, run.Count), make([]format.Sum, run.Count))
		if err != nil {
			return nil
		}
		for k, e := range entries {
			next := run.Next
			if k+1 < len(entries) {
				next = entries[k+1].Base
			}
			live := w.live.Count(run.Stream, e.Base, next) > 0
			frames = append(frames, indexedFrame{e.Frame, live, run.Stream, e.Base})
		}
	}
	slices.SortFunc(frames, func(a, b indexedFrame) int { return cmp.Compare(a.pos, b.pos) })
	for i := len(frames) - 1; i > 0; i-- { // a frame is live if any of its sections is
		frames[i-1].live = frames[i-1].live || (frames[i].live && frames[i].pos == frames[i-1].pos)
	}
	return slices.CompactFunc(frames, func(a, b indexedFrame) bool { return a.pos == b.pos })
}
