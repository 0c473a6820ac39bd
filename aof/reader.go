package aof

import (
	"fmt"
	"sync"
	"time"

	"ayder/aof/internal/cold"
	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// Reader reads one stream at a time, by offset. It belongs to one goroutine.
//
// Data in memory (the newest segments' images and their index) is visited in place, with no copy, no allocation and no
// lock held during the visit; a loop restricts itself to that with block=false. Older segments are read through the
// Reader's own window, which takes sections that lie close together at once, and are fetched ahead of it
// (reader_plan.go). Bytes from a file are used only after they are verified: by their section's sum in the sidecar, or
// else by their frame's checksum. Images are not verified, because this process filled them.
//
// Rejected: mapping whole segments (a page fault stalls a loop, and an unreadable sector is a SIGBUS instead of an
// error).
type Reader struct {
	OffLoop bool // even without block, it decompresses all that it finds in memory

	log       *Log
	unplanned bool // nothing is fetched ahead for it, other than by the system

	toVisit, toPlan entryList
	inline          inlineBudget

	// Of the Read that is under way.
	scan     *scan // nil until it needs a file, and for a single record
	served   int64 // bytes from files
	unjoined bool  // a read of several sections has failed

	// mu guards seg and file: a log that removes or replaces a segment closes the readers' files of it, so that its
	// space is free.
	mu    sync.Mutex
	seg   *segment // whose file is open
	file  File
	w     format.Walker
	frame record.Frame // the one at at, verified; it aliases the window
	at    int64        // where frame is, 0 if none

	blocks     cold.Reader // of a cold segment
	readsAhead bool        // the system may, in file

	release *time.Timer // see releaseLater
}

// NewReader returns a reader; Close gives its file and buffer back.
func (l *Log) NewReader() *Reader { return &Reader{log: l} }

// Close closes the file that the reader has open, and gives its memory back.
func (r *Reader) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closeFile()
	r.w = format.Walker{}
	r.frame = record.Frame{}
	r.blocks = cold.Reader{}
}

// closeFile gives the file back, under mu.
func (r *Reader) closeFile() {
	if r.file == nil {
		return
	}
	_ = r.file.Close() // it was only read
	r.seg = nil
	r.file = nil
	r.at = 0
	r.log.files.removeReader(r)
}

// readStored is Read, but leaves compressed sections as they are.
func (r *Reader) readStored(
	s record.Stream, offset, end uint64, block bool, fn func(record.Section) bool,
) (next uint64, err error) {
	defer func() { r.endRead(next) }()
	for offset < end {
		st, sp, err := r.log.locate(s, offset, end, block)
		if st == nil {
			return offset, err
		}
		before := offset
		var more bool
		offset, more, err = r.readSpan(st, sp, offset, end, block, fn)
		if err != nil && sp.seg.removed.Load() {
			continue // what the index has now is elsewhere
		}
		if err != nil || !more {
			return offset, r.log.reportDamage(sp.seg, err)
		}
		if offset == before {
			return offset, nil
		}
	}
	return offset, nil
}

// readSpan visits what one segment has. more is false when fn stopped.
func (r *Reader) readSpan(
	st *stream, sp span, offset, end uint64, block bool, fn func(record.Section) bool,
) (next uint64, more bool, err error) {
	img := sp.seg.acquireImage()
	if img != nil {
		defer img.release()
	} else if !block {
		return offset, false, ErrCold
	} else {
		r.beginScan(sp, offset, end)
		if sp.seg.Cold() {
			return r.readBlocks(sp, offset, end, 0, fn)
		}
	}
	for more = true; more && offset < end; {
		if err := r.list(&r.toVisit, st, sp, offset, block); err != nil {
			return offset, false, err
		}
		before := offset
		if offset, more, err = r.visit(sp, img, offset, end, fn); err != nil {
			return offset, false, err
		}
		if offset == before { // the run has nothing more below end
			break
		}
	}
	return offset, more, nil
}

// visit shows the sections of toVisit, as far as they lie in [offset, end).
func (r *Reader) visit(
	sp span, img *image, offset, end uint64, fn func(record.Section) bool,
) (next uint64, more bool, err error) {
	for i, e := range r.toVisit.entries {
		if e.Base > offset && offset < end && sp.seg.partlyIndexed { // what is missing may be alive
			return offset, false, sp.seg.damage.Load()
		}
		if e.Base >= end {
			break
		}
		if img == nil {
			r.planAhead(sp, max(e.Base, offset), end)
		}
		sec, err := r.section(sp, img, i, end)
		if err != nil {
			return offset, false, err
		}
		behind := sec.Base + uint64(sec.Count)
		if behind <= offset {
			continue
		}
		offset = behind
		if !fn(sec) {
			return offset, false, nil
		}
	}
	return offset, true, nil
}

// section finds the section of entry i of toVisit, in the image or in the file. No section from end on is wanted.
func (r *Reader) section(sp span, img *image, i int, end uint64) (record.Section, error) {
	e := r.toVisit.entries[i]
	var sec record.Section
	var err error
	if img != nil {
		sec, err = record.ReadSection(img.mem[int(e.Frame)+e.Pos():])
		sec.FrameMs = record.FrameTimeMs(img.mem[e.Frame:])
	} else {
		sec, err = r.coldSection(sp, i, end)
	}
	if err != nil {
		return sec, err
	}
	if sec.Base != e.Base || sec.Stream != sp.run.Stream || sec.Type != record.SectionRecords {
		return sec, &Damage{File: sp.seg.Path(), Pos: int64(e.Frame), Reason: "the sidecar points to the wrong data"}
	}
	return sec, nil
}

// coldSection reads a section from the segment's file, and with it about as much of the next ones as this Read has
// served. If that fails it reads the section alone, since the disk may have lost a block that is no part of it.
func (r *Reader) coldSection(sp span, i int, end uint64) (sec record.Section, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.open(sp.seg); err != nil {
		return sec, err
	}
	e, sum := r.toVisit.entries[i], r.toVisit.sum(i)
	r.w.Ahead = 0
	if !r.unjoined && !r.w.Holds(int64(e.Frame)+int64(e.Pos())) {
		r.w.Ahead = r.toVisit.joinedBytes(sp, i, end, min(r.served, joinedBytesMax))
	}
	if sec, err = r.verifiedSection(sp.seg, e, sum); err != nil && r.w.Ahead > 0 {
		r.w.Ahead, r.unjoined = 0, true
		sec, err = r.verifiedSection(sp.seg, e, sum)
	}
	r.served += int64(format.SectionBytes(&sec))
	return sec, err
}

// verifiedSection reads an entry's section. If it has no sum, or that does not hold, the whole frame is verified, once
// for all its sections. So only a frame's checksum ever declares damage.
func (r *Reader) verifiedSection(s *segment, e format.Entry, sum format.Sum) (sec record.Section, err error) {
	if pos := int64(e.Frame); r.at != pos {
		if sec, ok := r.readBySum(pos+int64(e.Pos()), sum); ok {
			return sec, nil
		}
		if err := r.readFrame(s, pos); err != nil {
			return sec, err
		}
	}
	at := e.Pos() - record.FrameHeaderBytes
	if at < 0 || at > len(r.frame.Payload) {
		return sec, &Damage{
			File: s.Path(), Pos: int64(e.Frame), Index: r.frame.Index, Reason: "the sidecar points past the frame",
		}
	}
	sec, err = record.ReadSection(r.frame.Payload[at:])
	if err != nil {
		return sec, &Damage{File: s.Path(), Pos: int64(e.Frame), Index: r.frame.Index, Reason: err.Error()}
	}
	sec.FrameMs = r.frame.TimeMs
	return sec, nil
}

// readBySum reads the section at pos and verifies it by its sum.
func (r *Reader) readBySum(pos int64, sum format.Sum) (sec record.Section, ok bool) {
	if sum.Size == 0 {
		return sec, false
	}
	r.at = 0
	b, err := r.w.View(pos, int(sum.Size))
	if err != nil || !sum.Matches(b) {
		return sec, false
	}
	sec, err = record.ReadSection(b)
	sec.FrameMs = sum.FrameMs
	return sec, err == nil
}

// readFrame verifies the frame at pos and keeps it in r.frame.
func (r *Reader) readFrame(s *segment, pos int64) error {
	r.at = 0
	f, bad, err := r.w.Frame(pos, s.Seed)
	if err != nil {
		return fmt.Errorf("%s: %w", s.Path(), err)
	}
	if bad != nil {
		return &Damage{File: s.Path(), Pos: pos, Index: f.Index, Reason: bad.Error()}
	}
	r.log.stats.FramesRead.Add(1)
	r.frame, r.at = f, pos
	return nil
}

// open makes s the segment whose file is read.
func (r *Reader) open(s *segment) error {
	if r.seg == s {
		return nil
	}
	buf, ahead := r.w.Mem[:0], r.w.Ahead
	r.closeFile()
	r.log.files.addReader(r) // before the file is open: whoever removes the segment meanwhile waits for mu
	f, err := r.log.files.open(s)
	if err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	r.seg = s
	r.file = f
	r.at = 0
	r.readsAhead = true
	if !r.unplanned {
		f = plannedFile{f, r, s.Path()}
	}
	r.w.Seed = s.Seed
	r.blocks.Reset(f, r.countRead)
	plain := r.log.files.stripes.plain(s, f)
	r.w.Window = format.Window{File: plain, Mem: buf, Size: s.Size, Ahead: ahead, OnRead: r.countRead}
	return nil
}

func (r *Reader) countRead(n int) {
	r.log.stats.ColdBytes.Add(uint64(n))
	r.releaseLater(n)
}
