package aof

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ayder/aof/internal/cold"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/record"
	"ayder/internal/slow"
	"ayder/internal/uring"
)

// rewriter replaces neighbouring sealed segments with one file that holds their live data.
//
//	segments a … z ──► verify, keep live sections ──► a.aof.tmp ──► synced ──► renamed to a.aof ──► b … z removed
//	                   index them                      ──► a.aof.idx.tmp ──► synced ──► renamed to a.idx
//
// A frame keeps its index, term, time, marks and kind. It loses its dead sections, its commands (a checkpoint holds
// their effect) and the dead part of any partly live section. Frames left empty are dropped. The rest are packed back
// to back, and the file ends after the last one. The header records the range of indexes that the file covers, so
// dropped frames leave no gap in the log, even if nothing is live.
//
// The first rename is the commit point. Before it the old files are the log; after it the new file is, and b … z are
// leftovers (inventory.go recognizes them from a's header). The segments are swapped in memory at the same moment. A
// reader in an old segment either continues with the file or image it holds, or finds it gone and retries its lookup.
//
// What is left of a segment can be larger than all of it was: see rewrite_growth.go.
//
// Rejected: rewriting in place (punching holes frees only whole blocks, and complicates every reader's position).
type rewriter struct {
	l      *Log
	dir    string // of the new files
	in     []*segment
	first  uint64               // the index with which out begins
	out    *segment             // the new one
	index  *format.IndexBuilder // of out alone
	file   File
	job    *pacing.Job
	pause  func() error
	blocks []byte // page-aligned; the end of the file that is not written yet
	at     int64  // of blocks in the file
	fill   int    // bytes in blocks
	frame  []byte
	plain  expandBuffer
	live   Liveness
	alive  []Range // of one section: those of a whole segment could take many times its size
	read   int64   // bytes of frames since the last rest

	compressed bool         // the new file is to be cold
	cold       *cold.Writer // then it takes the place of file and blocks

	growth growth

	rest      []*segment // a placeholder for the last indexes of in, if a refill leaves those for later
	reading   *segment   // of in
	whole     bool       // the new file lacks nothing: a refill is then an ordinary segment (refill.go)
	installed bool       // the new file is the log's
}

func newRewriter(l *Log, task slow.Task, in ...*segment) *rewriter {
	job := l.budget.Job(task)
	return &rewriter{l: l, dir: l.dir, in: in, first: in[0].First, job: job, pause: l.pauser(job)}
}

// rewriteMode says how segments are rewritten.
type rewriteMode struct {
	cold   bool // the new file is compressed
	forced bool // the dead data must go, even if that takes space
	growth growthRule
}

// rewriteOnce makes one file of a group, or of its first segments if they fill it, and returns the rewriter, whose in
// are those. It may use the reserve, because a disk can lack the space for a copy long before it counts as full.
func (r *reclaimer) rewriteOnce(group []*segment, mode rewriteMode, live Liveness, done *Reclaimed) (*rewriter, error) {
	task := slow.Rewrite
	compresses := mode.cold && !slices.ContainsFunc(group, (*segment).Cold)
	if compresses {
		task = slow.Compression
	}
	defer r.l.o.Slow.Begin(task).End()
	bytes := max(group[0].FileBytes(), min(fileBytes(group), r.l.o.SegmentBytes)) // a merge ends at about that size
	var w *rewriter
	err := r.l.reserve.beforeSpares(bytes, func() error {
		w = newRewriter(r.l, task, group...)
		w.compressed, w.job.Quota = mode.cold, pacing.RewriteQuota
		w.growth = growth{rule: mode.growth, forced: mode.forced}
		return w.rewrite(live)
	}, r.l.reserve.remove)
	if compresses && errors.Is(err, cold.ErrUnverified) { // the dead data must go all the same
		done.NotCompressed = fmt.Errorf("aof: compress %s: %w", group[0].Path(), err)
		mode.cold = false
		return r.rewriteOnce(group, mode, live, done)
	}
	return w, err
}

// rewrite returns nil without installing anything if a segment cannot be read, or has gone.
func (w *rewriter) rewrite(live Liveness) error {
	l, first := w.l, w.in[0]
	if !first.replacing.CompareAndSwap(false, true) {
		return nil
	}
	defer first.replacing.Store(false)
	side, err := w.writeFiles(func() error { return w.copyAllLive(live) })
	if err == nil {
		err = w.checkSpace(w.out.FileBytes() + int64(len(side.Data)))
	}
	if err == nil && w.growth.rule == keepSections && first.Rewritten() && w.out.End == first.End {
		err = errNothingDead // a new file would only have backups copy it again
	}
	if err == nil {
		err = w.install(side)
	}
	if err == nil || w.installed {
		return err
	}
	w.discard(side)
	if w.reading != nil && errors.Is(l.reportDamage(w.reading, err), ErrDamaged) {
		return nil // the next pass does without it
	}
	if w.reading != nil && errors.Is(err, record.ErrMalformed) {
		l.o.Logger.Error("a segment is not rewritten", "segment", w.reading.Path(), "err", err)
		w.reading.malformed = true
		return nil
	}
	if errors.Is(err, format.ErrGone) {
		return nil // dropped meanwhile
	}
	return err
}

// paths of what is being made.
func (w *rewriter) filePath() string { return newSegmentPath(w.dir, w.first) }
func (w *rewriter) sidePath() string { return newSidecarPath(w.dir, w.first) }

func newSegmentPath(dir string, first uint64) string {
	return format.SegmentPath(dir, first) + disk.TmpSuffix
}

func newSidecarPath(dir string, first uint64) string {
	return format.SegmentPath(dir, first) + format.SidecarSuffix + disk.TmpSuffix
}

// writeFiles writes the new segment and its sidecar under temporary names, durably. fill adds the frames.
func (w *rewriter) writeFiles(fill func() error) (*format.Sidecar, error) {
	err := w.beginFile()
	if err == nil {
		err = fill()
	}
	if err != nil {
		return nil, errors.Join(err, w.closeFile())
	}
	w.frame = nil // it may be large, and so is what verifying a cold file takes
	return w.finishFiles()
}

// beginFile needs closeFile or finishFiles, also after an error.
func (w *rewriter) beginFile() (err error) {
	h := format.SegmentHeader{Seed: w.l.o.newSeed(), CreatedMs: uint64(time.Now().UnixMilli()), Log: w.l.id}
	h.Extent = format.Extent{First: w.first, End: BlockBytes}
	w.index = format.NewIndexBuilder(format.NewSegment(h, format.SegmentPath(w.l.dir, w.first), w.first))
	w.out = &segment{Segment: w.index.Segment, indexed: true}
	w.out.Named = true
	if w.compressed {
		w.out.Stored = format.StoredUnknown
		w.cold, err = cold.NewWriter(w.job, w.filePath(), w.out.Seed, w.pause)
		return err
	}
	if w.blocks, err = uring.Anon(zeroChunkBytes); err != nil {
		return fmt.Errorf("aof: memory to rewrite a segment: %w", err)
	}
	w.at, w.fill = BlockBytes, 0 // the header comes last, when it is known
	w.file, err = w.job.Open(w.filePath(), CreateBlocks)
	return err
}

// finishFiles follows the last frame.
func (w *rewriter) finishFiles() (_ *format.Sidecar, err error) {
	w.completeHeader()
	if w.compressed {
		err = w.cold.Finish(w.out.Size, w.out.PutCold)
	} else {
		err = w.finishPlain()
	}
	if err = errors.Join(err, w.closeFile()); err != nil {
		return nil, err
	}
	return w.writeSidecar()
}

func (w *rewriter) closeFile() (err error) {
	if w.cold != nil {
		err = w.cold.Close()
	}
	if w.file != nil {
		err = w.file.Close()
	}
	if w.blocks != nil {
		disk.MustFree(w.blocks)
	}
	w.cold = nil
	w.file, w.blocks = nil, nil
	return err
}

func (w *rewriter) writeSidecar() (*format.Sidecar, error) {
	side := format.EncodeSidecar(w.out.Segment)
	if err := disk.WriteSynced(w.job, w.sidePath(), side.Data); err != nil {
		return side, err
	}
	mapped, err := format.ReadSidecar(w.l.fs, w.sidePath())
	if err != nil {
		return side, err
	}
	for _, r := range w.out.Runs() { // the sidecar has entries and marks now
		r.Heap = nil
	}
	w.out.Marks = nil
	return mapped, nil
}

func (w *rewriter) finishPlain() error {
	w.fill += copy(w.blocks[w.fill:], make([]byte, w.out.Size-w.out.End))
	if err := w.flush(); err != nil {
		return err
	}
	clear(w.blocks[:BlockBytes])
	w.out.SegmentHeader.Put(w.blocks)
	if err := disk.WriteBlocks(w.file, w.blocks[:BlockBytes], 0); err != nil {
		return err
	}
	if err := w.file.Sync(); err != nil {
		return err
	}
	disk.DropCache(w.file)
	return nil
}

func (w *rewriter) completeHeader() {
	s := w.out
	s.Last = s.Extent.Last
	s.Size = offeredSize(s.Extent.End, !w.whole)
	s.End = s.Extent.End
	if w.whole {
		s.Extent = format.Extent{}
	}
}

// copyAllLive adds what is alive in the old segments, or in as many as fill the file.
func (w *rewriter) copyAllLive(live Liveness) error {
	w.live = live
	for i, s := range w.in {
		if i > 0 && w.full(s) {
			w.in = w.in[:i]
			break
		}
		w.out.Extent.Last, w.reading = s.Last, s
		w.allowFor(s)
		if err := w.copyLive(s); err != nil {
			return err
		}
	}
	w.reading = nil
	return nil
}

// full reports whether the file should end before s. The live sizes by which it was planned are only estimates.
func (w *rewriter) full(s *segment) bool {
	end := w.out.Extent.End
	return end >= w.l.o.SegmentBytes || end+s.End-BlockBytes > SegmentBytesMax
}

// copyLive adds what is alive in one segment.
func (w *rewriter) copyLive(s *segment) error {
	runs, err := w.l.table(s)
	if err != nil {
		return err
	}
	lives := func(r *format.StreamRun) bool { return w.live.Count(r.Stream, r.First, r.Next) > 0 }
	if !slices.ContainsFunc(runs, lives) {
		return nil // it need not even be readable
	}
	file, err := w.l.openForPass(w.job, s)
	if err != nil {
		return err
	}
	defer file.Close()
	err = w.scanLive(s, file)
	disk.DropCache(file)
	return err
}

// copyFrame adds what is alive in a frame.
func (w *rewriter) copyFrame(f *format.Frame) error {
	w.read += int64(f.Size)
	if w.read >= zeroChunkBytes {
		w.read = 0
		if err := w.pause(); err != nil {
			return err
		}
	}
	w.frame = append(w.frame[:0], disk.ZeroBlock[:record.FrameHeaderBytes]...)
	sections := uint32(0)
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if sec.Type != record.SectionRecords {
			continue
		}
		n, err := w.copySection(&sec)
		if err != nil {
			return err
		}
		sections += n
	}
	if err := it.Err(); err != nil || sections == 0 {
		return err
	}
	if len(w.frame) > record.FrameBytesMax {
		return fmt.Errorf("%d bytes of live data: %w", len(w.frame), record.ErrMalformed)
	}
	if err := w.makeRoom(f.Index, sections); err != nil {
		return err
	}
	h := f.Header
	h.Size, h.Sections = uint32(len(w.frame)), sections
	record.PutHeader(w.frame, &h, w.out.Seed)
	return w.appendFrame(&h)
}

// copySection adds the parts of a section that are alive, each as a section, and returns how many there are.
func (w *rewriter) copySection(sec *record.Section) (n uint32, err error) {
	end := sec.Base + uint64(sec.Count)
	w.alive = w.live.Alive(w.alive[:0], sec.Stream, sec.Base, end)
	if w.growth.rule == keepSections && len(w.alive) > 0 {
		w.frame = sec.AppendTo(w.frame)
		return 1, nil
	}
	pos, offset := 0, sec.Base
	compressed := sec.IsCompressed()
	for _, run := range w.alive {
		from, to := run.First, run.Next
		part := *sec
		if from != sec.Base || to != end {
			if *sec, err = w.plain.expand(*sec, w.pause); err != nil {
				return 0, err
			}
			skip, ok := record.SkipRecords(sec.Body[pos:], from-offset)
			size, fits := record.SkipRecords(sec.Body[pos+skip:], to-from)
			if !ok || !fits {
				return 0, record.ErrMalformed
			}
			part.Flags = sec.Flags
			part.Base = from
			part.Count = uint32(to - from)
			part.Body = sec.Body[pos+skip : pos+skip+size]
			pos, offset = pos+skip+size, to
			if compressed {
				recompress(&part)
			}
		}
		w.frame = part.AppendTo(w.frame)
		n++
	}
	return n, nil
}

// copyWhole adds a frame as it is.
func (w *rewriter) copyWhole(f *record.Frame) error {
	w.frame = appendSealed(w.frame[:0], f, w.out.Seed)
	return w.appendFrame(&f.Header)
}

// appendFrame puts the frame after the last one and indexes it.
func (w *rewriter) appendFrame(h *record.Header) error {
	pos := w.out.Extent.End
	end := pos + int64(record.AlignedSize(len(w.frame)))
	if end > SegmentBytesMax {
		return fmt.Errorf("too large for one segment: %w", record.ErrMalformed)
	}
	w.out.Extent.End = end
	w.out.Extent.Frames++
	view := record.Frame{Header: *h, Payload: w.frame[record.FrameHeaderBytes:]}
	if err := w.index.Add(&format.Frame{Frame: view, Pos: pos}); err != nil {
		return err
	}
	if w.compressed {
		return w.cold.Add(&view, pos)
	}
	if err := w.write(w.frame); err != nil {
		return err
	}
	return w.write(disk.ZeroBlock[:end-pos-int64(len(w.frame))])
}

// write adds bytes to the file.
func (w *rewriter) write(p []byte) error {
	for len(p) > 0 {
		n := copy(w.blocks[w.fill:], p)
		p, w.fill = p[n:], w.fill+n
		if w.fill == len(w.blocks) {
			if err := w.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush writes what has gathered, in whole blocks, and rests.
func (w *rewriter) flush() error {
	n := disk.BlockUp(int64(w.fill))
	clear(w.blocks[w.fill:n])
	if err := disk.WriteBlocks(w.file, w.blocks[:n], w.at); err != nil {
		return err
	}
	w.at, w.fill = w.at+n, 0
	return w.pause()
}
